//! Decides which objects have expired. No I/O.
//!
//! The times in the names come from wall clocks, and a clock that is a month ahead would make
//! everything look expired. So an object's age is the running time since its first [`Sighting`],
//! and an object that has none is kept.
//!
//! Being old is not enough to expire. A moment is restored from the last checkpoint before it, so
//! the oldest retained moment needs a checkpoint that is older than the retention. Each timeline
//! therefore keeps the newest of its old checkpoints and all that follows it. Only a timeline that
//! has ended, and whose end is old, goes as a whole; the leader's own never does.
//!
//! The packs of an expired checkpoint may still be named by later ones, which `packs` finds out.
//!
//! A leader may be that of a drill, with a retention of its own. So it deletes nothing of the other
//! side of a fork, and of a store that it has replaced only what that one would have deleted too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use basics::Retention;

use crate::catalog::{Catalog, Timeline};
use crate::name::{Content, Name, Point, TimelineId};
use crate::note::Sighting;

/// The ages of the objects in one listing.
pub(super) struct Ages<'a> {
    catalog: &'a Catalog,
    /// The timeline of the leader that asks.
    own: &'a Timeline,
    /// The running time now.
    running: Duration,
    /// The last object of each timeline, even of one that has lost its checkpoints.
    ends: BTreeMap<TimelineId, Point>,
    /// The sightings of each timeline that cover more than all before them, oldest first.
    sightings: BTreeMap<TimelineId, Vec<Sighting>>,
}

impl<'a> Ages<'a> {
    pub(super) fn new(catalog: &'a Catalog, own: &'a Timeline, running: Duration) -> Self {
        // The last name of each timeline stays in the map. Collecting would first copy all of them.
        let mut ends = BTreeMap::new();
        ends.extend(catalog.names().map(|name| (name.end.timeline, name.end)));

        let mut sightings = BTreeMap::<_, Vec<Sighting>>::new();
        for sighting in catalog.sightings() {
            let earlier = sightings.entry(sighting.timeline).or_default();
            if earlier.last().is_none_or(|last| sighting.goes_beyond(last)) {
                earlier.push(sighting);
            }
        }
        Self { catalog, own, running, ends, sightings }
    }

    /// The objects that may be deleted, oldest first.
    pub(super) fn expired(&self, retention: Retention) -> Vec<Name> {
        // There may be many timelines, but they have few retentions.
        let mut protected = BTreeMap::<_, BTreeSet<_>>::new();
        for &timeline in self.ends.keys() {
            if let Some(theirs) = self.further_retention(timeline) {
                protected.entry(theirs).or_default().insert(timeline);
            }
        }

        let is_expired = self.expiry_by(retention);
        let mut expired = Vec::from_iter(self.catalog.names().filter(is_expired));
        for (theirs, timelines) in protected {
            let is_allowed = self.expiry_by(theirs);
            expired.retain(|it| !timelines.contains(&it.end.timeline) || is_allowed(it));
        }
        expired
    }

    /// The age of the newest checkpoint of the own timeline.
    pub(super) fn of_newest_checkpoint(&self) -> Duration {
        let seen = self.first_seen(self.own.newest_checkpoint().end);
        seen.map(|seen| self.running.saturating_sub(seen.running)).unwrap_or_default()
    }

    /// The retention that protects a timeline besides the leader's own.
    fn further_retention(&self, timeline: TimelineId) -> Option<Retention> {
        let succession = self.catalog.succession();
        let own = self.own.id();
        if timeline == own || succession.is_abandoned(timeline) {
            return None;
        }
        // Without a checkpoint it is the rest of an expired timeline, or the beginning of a new
        // one.
        if self.catalog.timeline(timeline).is_none() {
            return (timeline > own).then_some(Retention::Unlimited);
        }

        let is_replaced = succession.successor(timeline).is_some();
        let writer = succession.writer(timeline);
        if is_replaced && writer.is_some() && writer == succession.writer(own) {
            None
        } else if is_replaced && !succession.is_forked() {
            self.catalog.origin(timeline).map(|origin| origin.retention)
        } else {
            Some(Retention::Unlimited)
        }
    }

    /// Tells of an object whether it has outlived `retention`.
    fn expiry_by(&self, retention: Retention) -> impl Fn(&Name) -> bool {
        // Both kinds of retention come down to a horizon in running time. What was seen by then is
        // old.
        let oldest_counted = match retention {
            Retention::Checkpoints(count) => {
                self.own.checkpoints().iter().nth_back(count.get() - 1)
            }
            Retention::Age(_) | Retention::Unlimited => None,
        };
        let oldest_counted = oldest_counted.map(|checkpoint| checkpoint.end);

        let horizon = match retention {
            Retention::Age(_) if basics::planted("expiry-before-retention") => Some(self.running),
            Retention::Age(age) => self.running.checked_sub(age),
            _ => oldest_counted.and_then(|oldest| self.first_seen(oldest)).map(|seen| seen.running),
        };

        let is_old = |point: Point| {
            let is_seen = self.first_seen(point).is_some_and(|seen| Some(seen.running) <= horizon);
            // A cluster that runs beside this one can have been seen along with the oldest
            // checkpoint, and still be newer.
            is_seen && oldest_counted.is_none_or(|oldest| point.time <= oldest.time)
        };

        // The checkpoint that each timeline is cut at. One without an old checkpoint loses nothing.
        let mut oldest_needed = BTreeMap::new();
        for timeline in self.catalog.timelines() {
            let mut ends = timeline.checkpoints().iter().map(|checkpoint| checkpoint.end);
            oldest_needed.extend(ends.rfind(|end| is_old(*end)).map(|end| (timeline.id(), end)));
        }
        oldest_needed.extend(oldest_counted.map(|end| (self.own.id(), end)));

        let others = self.ends.iter().filter(|(id, _)| **id != self.own.id());
        let over: BTreeSet<_> =
            others.filter(|(_, end)| is_old(**end)).map(|(id, _)| *id).collect();

        // A segment that goes on beyond the cut is needed, even if it begins before it.
        move |Name { end, content, .. }: &Name| {
            over.contains(&end.timeline)
                || oldest_needed.get(&end.timeline).is_some_and(|needed| match content {
                    Content::Segment { .. } => end.link.slot <= needed.link.slot,
                    Content::Checkpoint { .. } | Content::Part(_) | Content::Pack(_) => {
                        end < needed
                    }
                })
        }
    }

    /// The sightings to write now. The own timeline always gets one, which hands the running time
    /// to the next leader.
    pub(super) fn new_sightings(&self) -> Vec<Sighting> {
        let is_due =
            |end: &&Point| end.timeline == self.own.id() || self.first_seen(**end).is_none();
        self.ends.values().filter(is_due).map(|end| Sighting::of(*end, self.running)).collect()
    }

    /// The listed sightings that date nothing any more. The newest stays, because it has the
    /// running time.
    pub(super) fn useless_sightings(&self) -> Vec<Sighting> {
        let checkpoints = self.catalog.timelines().flat_map(Timeline::checkpoints);
        let dated = checkpoints.map(|checkpoint| checkpoint.end).chain(self.ends.values().copied());
        let mut needed: BTreeSet<_> = dated.filter_map(|point| self.first_seen(point)).collect();
        needed.extend(self.catalog.sightings().next_back());
        self.catalog.sightings().filter(|sighting| !needed.contains(sighting)).collect()
    }

    /// The oldest sighting that covers `point`. The object is at least as old as that.
    fn first_seen(&self, point: Point) -> Option<Sighting> {
        let sightings = self.sightings.get(&point.timeline)?;
        sightings.get(sightings.partition_point(|seen| !seen.covers(point))).copied()
    }
}
