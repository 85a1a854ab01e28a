//! Finds the timeline and the objects for a point in time. No I/O.

use std::fmt;

use state::{Revision, Timestamp};

use super::doubt::Doubt;
use super::moment::{self, Moment};
use super::replay::Goal;
use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::name::{Link, Point, TimelineId};
use crate::succession::Succession;
use crate::timestamp;

/// The state to restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// The newest that the archive has.
    #[default]
    Latest,
    /// The state that was current at this time, by the leader's clock.
    Time(Timestamp),
    /// A state with exactly this revision.
    Revision(Revision),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("the latest state"),
            Self::Time(time) => write!(f, "the state at {}", timestamp::format(*time)),
            Self::Revision(revision) => write!(f, "revision {revision}"),
        }
    }
}

/// The operator's choice of a state in an archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The point in time.
    pub target: Target,
    /// The timeline; required only if several have the target.
    pub timeline: Option<TimelineId>,
}

/// The way to a target in one timeline.
pub(super) struct Route<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) doubts: Vec<Doubt>,
    place: Place,
}

/// Where a target is in a timeline, as far as the names tell.
#[derive(Clone, Copy)]
enum Place {
    End,
    Time(Moment),
    Revision(Revision),
}

impl Route<'_> {
    pub(super) const fn goal(&self) -> Goal {
        match self.place {
            Place::End => Goal::Last,
            Place::Time(moment) => Goal::Time { time: moment.time, after: moment.after.link.slot },
            Place::Revision(revision) => Goal::Revision(revision),
        }
    }

    /// True if the target is the end of the timeline, or a time after that.
    pub(super) fn leads_to_end(&self) -> bool {
        matches!(self.place, Place::End)
            || self.doubts.iter().any(|doubt| matches!(doubt, Doubt::PastEnd { .. }))
    }

    /// True if a replay from a checkpoint at `start` can arrive at the target.
    pub(super) fn may_start_at(&self, start: Point) -> bool {
        match self.place {
            Place::End => true,
            Place::Time(moment) => moment.follows(start),
            Place::Revision(revision) => start.revision <= revision,
        }
    }

    /// The last entry that a replay from `start` may have to read.
    pub(super) fn last_needed(&self, start: Point) -> Link {
        let last = match self.place {
            Place::End => None,
            Place::Time(moment) => moment.before,
            Place::Revision(revision) => {
                let ends = self.timeline.segments().iter().map(|segment| segment.end);
                let later = ends.filter(|end| end.link.slot > start.link.slot);
                [start].into_iter().chain(later).find(|end| end.revision >= revision)
            }
        };
        last.unwrap_or_else(|| self.timeline.end()).link
    }
}

impl Selection {
    /// The timelines that may have the target, oldest first. There are several only for a revision,
    /// because the names do not show which revisions a timeline has skipped.
    pub(super) fn routes(self, catalog: &Catalog) -> Result<Vec<Route<'_>>, Error> {
        self.check_newest(catalog)?;
        let is_named = |timeline: &&Timeline| self.timeline.is_none_or(|id| id == timeline.id());
        let timelines: Vec<&Timeline> = catalog.timelines().filter(is_named).collect();

        let routes = match self.target {
            Target::Latest => Vec::from_iter(self.to_end(timelines, catalog.succession())?),
            Target::Time(time) => {
                Vec::from_iter(self.to_time(timelines, catalog.succession(), time)?)
            }
            Target::Revision(revision) => to_revision(&timelines, revision),
        };
        if routes.is_empty() { Err(self.not_found(catalog)) } else { Ok(routes) }
    }

    /// Chooses the current timeline.
    fn to_end<'a>(
        self,
        timelines: Vec<&'a Timeline>,
        succession: &Succession,
    ) -> Result<Option<Route<'a>>, Error> {
        match last_among(timelines, succession)[..] {
            [] => Ok(None),
            [timeline] => Ok(Some(Route { timeline, doubts: Vec::new(), place: Place::End })),
            // Two stores have run at once, as in a restore drill. Only the operator knows which one
            // counts.
            ref several => Err(self.ambiguous(several.iter().copied())),
        }
    }

    /// Chooses the timeline that was current at `time`.
    fn to_time<'a>(
        self,
        mut timelines: Vec<&'a Timeline>,
        succession: &Succession,
        time: Timestamp,
    ) -> Result<Option<Route<'a>>, Error> {
        timelines.retain(|timeline| moment::has_begun(timeline, time));
        let mut rivals = last_among(timelines, succession);
        let Some(newest) = rivals.pop() else { return Ok(None) };
        let newest_end = newest.end().time;

        let mut doubts = Vec::new();
        let (timeline, moment) = match rivals[..] {
            [] => (newest, moment::locate(newest, time)?),
            [rival] => match moment::locate(rival, time) {
                // It has an entry from between the end of the newer one and `time`, so that one was
                // a drill.
                Ok(moment) if moment.after.time > newest_end => {
                    doubts.push(Doubt::LaterTimeline { timeline: newest.id(), end: newest_end });
                    (rival, moment)
                }
                _ => return Err(self.ambiguous([rival, newest].into_iter())),
            },
            _ => return Err(self.ambiguous(rivals.into_iter().chain([newest]))),
        };

        doubts
            .extend(moment.step.map(|step| Doubt::ClockWentBack { from: step.from, to: step.to }));
        let end = timeline.end().time.max(moment.after.time);
        if moment.before.is_none() && end < time {
            doubts.push(Doubt::PastEnd { end });
        }
        Ok(Some(Route { timeline, doubts, place: Place::Time(moment) }))
    }

    pub(super) fn ambiguous<'a>(self, timelines: impl Iterator<Item = &'a Timeline>) -> Error {
        let ranges = ranges(timelines);
        Error::Refused(format!(
            "several timelines have {}: choose one with --timeline{ranges}",
            self.target
        ))
    }

    /// Refuses to take a timeline that was not named, if it is abandoned or one that has replaced
    /// it is. The first may have a drill's writes, and the second may lack real ones.
    pub(super) fn check_not_abandoned(
        self,
        catalog: &Catalog,
        succession: &Succession,
        id: TimelineId,
    ) -> Result<(), Error> {
        let matters = |timeline: &&Timeline| match self.target {
            Target::Latest => true,
            Target::Time(time) => moment::has_begun(timeline, time),
            // A revision names its state itself, unless several timelines have it.
            Target::Revision(_) => false,
        };
        let abandoned = succession.abandoned_from(id);
        let mut abandoned = abandoned.into_iter().filter_map(|id| catalog.timeline(id));
        match abandoned.find(matters) {
            Some(abandoned) if self.timeline.is_none() => Err(Error::Refused(format!(
                "{} is in timeline {}, which was abandoned: choose one with --timeline. If a copy \
                 of the store has written its end, also name a time before that, or the revision \
                 at which the real store ended when it was refused{}",
                self.target,
                abandoned.id(),
                ranges(catalog.timelines())
            ))),
            _ => Ok(()),
        }
    }

    /// Refuses to fall back silently to an older timeline when the newest has lost its checkpoints.
    fn check_newest(self, catalog: &Catalog) -> Result<(), Error> {
        catalog.require_backup()?;
        let id = catalog.last_id();
        if self.timeline.is_none() && catalog.timeline(id).is_none() {
            return Err(Error::Damaged(format!(
                "timeline {id} has no complete checkpoint; an earlier one can be chosen with \
                 --timeline"
            )));
        }
        Ok(())
    }

    pub(super) fn not_found(self, catalog: &Catalog) -> Error {
        let place = self.timeline.map_or_else(String::new, |id| format!(" in timeline {id}"));
        let ranges = ranges(catalog.timelines());
        Error::Refused(format!("the archive does not have {}{place}; it has:{ranges}", self.target))
    }
}

/// Those of `timelines` that none of the others has replaced. Abandoned ones count only if there is
/// no other.
fn last_among<'a>(mut timelines: Vec<&'a Timeline>, succession: &Succession) -> Vec<&'a Timeline> {
    let is_kept = |timeline: &&Timeline| !succession.is_abandoned(timeline.id());
    let unabandoned = succession.without_abandonments();
    let mut succession = succession;
    if timelines.iter().any(is_kept) {
        timelines.retain(is_kept);
    } else {
        succession = &unabandoned;
    }

    let ids: Vec<TimelineId> = timelines.iter().map(|timeline| timeline.id()).collect();
    timelines.retain(|it| !succession.line_from(it.id()).skip(1).any(|later| ids.contains(&later)));
    timelines
}

/// The timelines whose revisions may include `revision`.
fn to_revision<'a>(timelines: &[&'a Timeline], revision: Revision) -> Vec<Route<'a>> {
    let mut begun = timelines.to_vec();
    begun.retain(|timeline| timeline.start().revision <= revision);

    let mut candidates = begun.clone();
    candidates.retain(|timeline| timeline.end().revision >= revision);
    if candidates.is_empty() {
        // The revision in a name can be a lower bound, so the one that ends nearest below may have
        // it.
        candidates.extend(begun.into_iter().max_by_key(|timeline| timeline.end().revision));
    }

    let route = |timeline| Route { timeline, doubts: Vec::new(), place: Place::Revision(revision) };
    candidates.into_iter().map(route).collect()
}

fn ranges<'a>(timelines: impl Iterator<Item = &'a Timeline>) -> String {
    timelines.map(|timeline| format!("\n  {timeline}")).collect()
}
