//! Rebuilds the state at a point in time.

use engine::ValueFolder;
use state::{Revision, State, Timestamp};

use super::replay::{Progress, Replay};
use super::target::{Selection, Target};
use crate::catalog::{Checkpoint, Timeline};
use crate::error::Error;
use crate::name::TimelineId;
use crate::store::Store;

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
    /// The errors of newer checkpoints, in place of which an older one was used.
    pub skipped: Vec<Error>,
}

/// Rebuilds the selected state from the newest intact checkpoint before it.
///
/// # Errors
/// The archive is unavailable, does not have the state, or an object that is needed for it is damaged.
pub async fn restore(
    store: &Store,
    selection: Selection,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    restore_into(store, selection, &ValueFolder::temporary(), progress).await
}

/// As [`restore`]. Values that do not fit into memory go to `values`.
pub(super) async fn restore_into(
    store: &Store,
    selection: Selection,
    values: &ValueFolder,
    progress: Progress<'_>,
) -> Result<Restored, Error> {
    let catalog = store.catalog().await?;
    let (timeline, target) = (selection.find(&catalog)?, selection.target);
    let mut skipped = Vec::new();
    let checkpoints = timeline.checkpoints().iter().rev();
    for checkpoint in checkpoints.filter(|checkpoint| target.is_reachable_from(checkpoint.end)) {
        let (mut done, total) = (0, bytes_to_read(timeline, checkpoint, target));
        let mut on_read = |_, bytes| {
            done += bytes;
            progress(done, total.max(done));
        };
        let loading = Replay::load(store, checkpoint, target, values.clone(), &mut on_read);
        let mut replay = match loading.await {
            Err(error @ (Error::Damaged(_) | Error::Missing(_))) => {
                skipped.push(error);
                continue;
            }
            loaded => loaded?,
        };
        let last = target.last_needed(timeline, checkpoint.end);
        replay.advance(store, timeline, last, &mut on_read).await?;
        let Replay { state, time, .. } = replay;
        if matches!(target, Target::Revision(revision) if revision != state.revision()) {
            return Err(selection.not_found(&catalog));
        }
        let revisions = catalog.names().map(|name| name.end.revision);
        let highest_revision = revisions.fold(state.revision(), Revision::max);
        return Ok(Restored { state, timeline: timeline.id(), time, highest_revision, skipped });
    }
    Err(skipped.into_iter().next().unwrap_or_else(|| selection.not_found(&catalog)))
}

fn bytes_to_read(timeline: &Timeline, checkpoint: &Checkpoint, target: Target) -> u64 {
    let steps =
        timeline.chain(checkpoint.end.link.slot, target.last_needed(timeline, checkpoint.end));
    checkpoint.bytes + steps.iter().flatten().map(|step| step.segment.bytes).sum::<u64>()
}
