//! Rebuilds the state at a point in time.

use boxed::boxed;
use state::{Revision, State, Timestamp};
use storage::values::{Scratch, ValueFolder};

use super::doubt::Doubt;
use super::replay::{Goal, Progress, Replay, has_reached};
use super::target::{Route, Selection, Target};
use crate::catalog::{Catalog, Checkpoint, Timeline};
use crate::contents::Contents;
use crate::error::Error;
use crate::heritage::Ends;
use crate::name::{Link, TimelineId};
use crate::note::Origin;
use crate::store::Store;
use crate::timestamp;

/// A state that was rebuilt from an archive.
#[derive(Debug)]
pub struct Restored {
    /// The state, still with the members of the archived cluster.
    pub state: State,
    /// The timeline that it is from.
    pub timeline: TimelineId,
    /// The time of its last entry, or of its checkpoint.
    pub time: Timestamp,
    /// The highest revision in any timeline. Clients may have seen it.
    pub highest_revision: Revision,
    /// Where all timelines ended.
    pub ends: Ends,
    /// The errors of newer checkpoints, in place of which an older one was used.
    pub skipped: Vec<Error>,
    /// The reasons why this may not be the state that was current at the requested time.
    pub doubts: Vec<Doubt>,
    /// The cluster that has written the timeline, if the archive says.
    pub origin: Option<Origin>,
    /// The time of the timeline's end, if the state was chosen by a time.
    dated_until: Option<Timestamp>,
}

impl Restored {
    /// What the operator must be told of this state, by a program whose clock shows `now`.
    #[must_use]
    pub fn warnings(&self, now: Timestamp) -> Vec<String> {
        let skipped = self.skipped.iter();
        let mut warnings: Vec<String> =
            skipped.map(|error| format!("an older checkpoint was used: {error}")).collect();
        warnings.extend(self.doubts.iter().map(Doubt::to_string));

        // A clock that was ahead until the timeline's end has left no step back in the archive.
        if let Some(end) = self.dated_until.filter(|end| timestamp::goes_back(*end, now)) {
            warnings.push(Doubt::EndsInFuture { end }.to_string());
        }
        warnings
    }
}

/// How far a replay goes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// To the selected state.
    Selected,
    /// The same, or up to the first segment that is damaged or missing.
    Intact,
    /// On to the end of its timeline, without compactions.
    History,
}

/// Rebuilds the selected state from the newest intact checkpoint before it.
///
/// # Errors
/// The archive is unavailable, does not have the state or leaves the choice to the operator, or an
/// object that is needed for it is damaged.
#[boxed(local)]
pub async fn restore(
    store: &Store,
    selection: Selection,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    rebuild(&for_command(store), selection, Reach::Selected, &ValueFolder::temporary(), progress)
        .await
}

/// The newest state that can be read, to compare an earlier one of `timeline` with. What it lacks
/// is among its `skipped`. If the archive leaves the choice of a timeline open, it is that one's.
///
/// # Errors
/// As [`restore`].
#[boxed(local)]
pub async fn newest_intact(
    store: &Store,
    timeline: TimelineId,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    let store = for_command(store);
    let values = ValueFolder::temporary();
    let newest = Selection::default();
    match rebuild(&store, newest, Reach::Intact, &values, progress).await {
        Err(Error::Refused(_) | Error::Damaged(_) | Error::Missing(_)) => {
            let own = Selection { timeline: Some(timeline), ..newest };
            rebuild(&store, own, Reach::Intact, &values, progress).await
        }
        result => result,
    }
}

/// The end of the timeline that has `revision`, with all history since then.
///
/// # Errors
/// As [`restore`].
#[boxed(local)]
pub async fn history_since(
    store: &Store,
    revision: Revision,
    values: &ValueFolder,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    let selection = Selection { target: Target::Revision(revision), timeline: None };
    rebuild(store, selection, Reach::History, values, progress).await
}

fn for_command(store: &Store) -> Store {
    match Scratch::current().memory_limit {
        Some(_) => store.clone().sparing_memory(),
        None => store.clone(),
    }
}

/// As [`restore`]. Values that do not fit into memory go to `values`.
///
/// # Errors
/// As [`restore`].
#[boxed(local)]
pub async fn restore_into(
    store: &Store,
    selection: Selection,
    values: &ValueFolder,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    rebuild(store, selection, Reach::Selected, values, progress).await
}

async fn rebuild(
    store: &Store,
    selection: Selection,
    reach: Reach,
    values: &ValueFolder,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    let mut catalog = store.catalog().await?;
    let listed = catalog.succession().clone();
    // A store that goes back to an earlier state means its own side of a fork.
    if let Some(writer) = store.writer() {
        catalog.succession_mut().prefer(writer);
    }
    let mut routes = selection.routes(&catalog)?;

    // Only a replay tells whether a timeline has a revision or has jumped over it. One state is in
    // memory at a time.
    if routes.len() > 1 {
        let mut arriving = Vec::new();
        for route in routes {
            match follow(store, &catalog, &route, Reach::Selected, values, &mut |_, _| {}).await {
                Ok(None) => {}
                // A damaged timeline may be the one that was meant, so it is not ruled out.
                Ok(Some(_)) | Err(Error::Damaged(_) | Error::Missing(_)) => arriving.push(route),
                Err(error) => return Err(error),
            }
        }
        routes = arriving;
    }

    let restored = match &routes[..] {
        [] => None,
        [route] => {
            selection.check_not_abandoned(&catalog, &listed, route.timeline.id())?;
            follow(store, &catalog, route, reach, values, progress).await?
        }
        several => return Err(selection.ambiguous(several.iter().map(|route| route.timeline))),
    };
    restored.ok_or_else(|| selection.not_found(&catalog))
}

/// Rebuilds the state at the end of `route`. Returns `None` if the timeline turns out not to have
/// it.
async fn follow(
    store: &Store,
    catalog: &Catalog,
    route: &Route<'_>,
    reach: Reach,
    values: &ValueFolder,
    progress: Progress<'_>,
) -> Result<Option<Restored>, Error> {
    let timeline = route.timeline;
    let goal = if reach == Reach::History { Goal::History } else { route.goal() };
    let mut skipped = Vec::new();
    match catalog.check_end(timeline) {
        Err(lost) if reach == Reach::Intact => skipped.push(lost),
        Err(lost) if route.leads_to_end() => return Err(lost),
        _ => {}
    }

    // An older checkpoint and more entries lead to the same state, so a damaged checkpoint only
    // costs time, unless the damage is in a pack that all of them share. Nothing can stand in for a
    // damaged segment.
    let checkpoints = timeline.checkpoints().iter().rev();
    for checkpoint in checkpoints.filter(|checkpoint| route.may_start_at(checkpoint.end)) {
        let contents = Contents::read(store, checkpoint).await;
        let bytes = contents.as_ref().map_or(0, |contents| contents.bytes(checkpoint));
        let total = bytes + bytes_after(route, checkpoint);
        let mut done = 0;
        let mut on_read = |name| {
            done += catalog.size(&name);
            progress(done, total.max(done));
        };

        let loading = async {
            Replay::load(store, checkpoint, contents?, goal, values.clone(), &mut on_read).await
        };
        let mut replay = match loading.await {
            Err(error @ (Error::Damaged(_) | Error::Missing(_))) => {
                skipped.push(error);
                continue;
            }
            loaded => loaded?,
        };
        let last = match reach {
            Reach::Selected => route.last_needed(checkpoint.end),
            Reach::Intact => before_gap(timeline, checkpoint.end.link, &mut skipped),
            Reach::History => timeline.end().link,
        };
        match replay.advance(store, timeline, last, &mut on_read).await {
            Err(error @ (Error::Damaged(_) | Error::Missing(_))) if reach == Reach::Intact => {
                skipped.push(error);
            }
            advanced => advanced?,
        }
        // The names do not show where an import ends.
        if matches!(goal, Goal::Revision(revision) if !has_reached(&replay.state, revision))
            && replay.state.intake().is_some()
        {
            replay.advance(store, timeline, timeline.end().link, &mut on_read).await?;
        }

        let Replay { state, time, hidden_step, .. } = replay;
        if matches!(goal, Goal::Revision(revision) if revision != state.revision()) {
            return Ok(None);
        }

        let mut doubts = route.doubts.clone();
        doubts
            .extend(hidden_step.map(|step| Doubt::ClockWentBack { from: step.from, to: step.to }));
        if route.leads_to_end() {
            doubts.extend(unfinished_after(catalog, timeline.id(), state.revision()));
            let begun = catalog.unfinished_successor(timeline);
            doubts.extend(begun.map(|timeline| Doubt::UnfinishedTimeline { timeline }));
        }
        return Ok(Some(Restored {
            timeline: timeline.id(),
            time,
            highest_revision: catalog.highest_revision().unwrap_or_default().max(state.revision()),
            ends: Ends::of(catalog),
            skipped,
            doubts,
            origin: catalog.origin(timeline.id()),
            dated_until: matches!(goal, Goal::Time { .. }).then(|| timeline.end().time),
            state,
        }));
    }

    // No checkpoint could be loaded. The error of the newest is the one to report.
    skipped.into_iter().next().map_or(Ok(None), Err)
}

/// Tells of an unfinished checkpoint beyond the revision `reached`. A crash can leave one, so it is
/// no damage.
fn unfinished_after(catalog: &Catalog, timeline: TimelineId, reached: Revision) -> Option<Doubt> {
    let mut ends = catalog.loose_parts().into_iter().map(|name| name.end);
    let later = ends.rfind(|end| end.timeline == timeline && end.revision > reached)?;
    Some(Doubt::LaterRevision { revision: later.revision })
}

/// The last entry to which segments lead from `start`. If a gap follows, that is added to
/// `skipped`.
fn before_gap(timeline: &Timeline, start: Link, skipped: &mut Vec<Error>) -> Link {
    let end = timeline.end().link;
    let Err(gap) = timeline.chain(start.slot, end) else { return end };
    skipped.push(gap);

    let mut ends = timeline.segments().iter().map(|segment| segment.end.link);
    ends.rfind(|end| timeline.has_chain(start.slot, *end)).unwrap_or(start).max(start)
}

/// The stored size of the segments that `route` needs after `checkpoint`.
fn bytes_after(route: &Route<'_>, checkpoint: &Checkpoint) -> u64 {
    let steps = route.timeline.chain(checkpoint.end.link.slot, route.last_needed(checkpoint.end));
    steps.iter().flatten().map(|step| step.segment.bytes).sum()
}
