//! The work of one checkpoint, outside the commit loop: write it, then remove what it makes
//! unnecessary. The [parent module](super) explains the order.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use encryption::CheckpointSealer;
use journal::file::is_full;
use journal::remote::EntryId;
use journal::{Journal, Objects, Slot};
use state::{Checkpoint, IncrementalCheckpoint, Timestamp};

use super::applied::AppliedFile;
use super::error::SaveError;
use super::file::{self, Installed, Room, newest, slot_of};
use super::packing::Packing;
use super::{fetching, shared};
use crate::disk_path::DiskPath;
use crate::space::Retired;
use crate::values::Named;

/// A checkpoint that is durable. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Written {
    /// The last entry that it includes.
    pub slot: Slot,
    /// The size of the file.
    pub bytes: u64,
    /// For an incremental checkpoint: the journal bytes after which one is shared whatever it
    /// costs.
    pub full_due_in: Option<u64>,
    /// True if this member has also stored it beside the journal.
    pub is_shared: bool,
    /// The modification time, for a checkpoint found at startup.
    pub at: Option<Timestamp>,
    /// The time to write it; zero for a checkpoint found at startup.
    pub took: Duration,
    /// The part of `took` spent in the final sync.
    pub sync: Duration,
}

/// The state to be written.
pub(super) enum Pinned {
    Full(Checkpoint),
    Incremental {
        checkpoint: IncrementalCheckpoint,
        /// See [`Written::full_due_in`].
        full_due_in: u64,
    },
}

/// Whom a checkpoint serves, which decides what happens to the journal afterwards.
pub(super) enum Scope {
    /// A single member, which trims its journal.
    Alone,
    /// All members: the leader also uploads the state as a full checkpoint and trims the journal.
    Shared(Arc<dyn Objects>, Box<CheckpointSealer>),
    /// The same, as a packed checkpoint.
    Packed(Box<Packing>),
    /// Only this member's own restart. The journal stays as it is, because the other members cannot
    /// read this file.
    Local(Arc<dyn Objects>),
}

impl Scope {
    /// True if a member without local files could recover. False if that cannot be found out.
    fn has_copy(&self, journal: &dyn Journal) -> bool {
        let objects = match self {
            Self::Alone => return false,
            Self::Shared(objects, _) | Self::Local(objects) => objects,
            Self::Packed(packing) => &packing.objects,
        };
        futures::executor::block_on(fetching::can_rebuild(journal, &**objects)).unwrap_or(false)
    }
}

/// Everything that the checkpoint thread needs.
pub(super) struct Job {
    pub(super) folder: DiskPath,
    /// With a shared journal: the last entry of the state, and where to record it.
    pub(super) applied: Option<(Arc<AppliedFile>, EntryId)>,
    pub(super) pinned: Pinned,
    pub(super) sealer: CheckpointSealer,
    pub(super) journal: Arc<dyn Journal>,
    pub(super) scope: Scope,
    /// The value files that only older checkpoints name.
    pub(super) replaced: Vec<DiskPath>,
    /// Those of them that not even an older checkpoint names.
    pub(super) never_named: Vec<DiskPath>,
    /// The flags of the value files that this checkpoint names.
    pub(super) names: Vec<Named>,
    pub(super) retired: Retired,
    pub(super) room: Room,
    /// Set at shutdown, to end a long upload.
    pub(super) stopping: Arc<AtomicBool>,
}

impl Job {
    /// Writes the checkpoint and cleans up behind it. Blocks.
    ///
    /// Once the file is durable, a failure to remove, share or trim is only logged: it costs space,
    /// and the next checkpoint makes up for it. Only a single member's job can still fail then, if
    /// the folder cannot be listed before the trim. Its checkpoint stays, and nothing is trimmed.
    pub(super) fn run(self) -> Result<Written, SaveError> {
        let Self { folder, pinned, mut sealer, journal, scope, retired, room, stopping, .. } = self;
        let (full, full_due_in, chunks): (_, _, Box<dyn Iterator<Item = _>>) = match &pinned {
            Pinned::Full(full) => (full, None, Box::new(full.try_chunks())),
            Pinned::Incremental { checkpoint, full_due_in } => {
                (checkpoint.full(), Some(*full_due_in), Box::new(checkpoint.chunks().map(Ok)))
            }
        };

        // A checkpoint names only a slot. If a crash left it ahead of the record, and the database
        // filled that slot anew, the next start would continue it with another history.
        if let Some((file, entry)) = self.applied {
            file.write(entry);
        }

        let slot = full.slot();
        let begun = Instant::now();
        let written = file::write(&folder, slot, chunks, &mut sealer, &room);
        let took = begun.elapsed();

        // Only a full disk is sure to leave no checkpoint behind. After any other failure the file
        // may have got its name all the same, and a recovery would then need these value files.
        if !written.as_ref().is_err_and(is_full) {
            self.names.iter().for_each(Named::set);
        }

        // A failed removal is repeated after the next checkpoint, or for value files at the next
        // start.
        let replaced = self.replaced;
        let remove_replaced = || replaced.iter().try_for_each(|path| retired.remove(path));
        let removed = match &written {
            // The new checkpoint is durable, so no recovery will load an older one.
            Ok(_) => file::remove_before(&folder, slot, &room.reserve).and(remove_replaced()),
            // Writes through other members can outgrow the reserve. The cluster has the state, so
            // the last checkpoint may go, and with it the value files that it keeps on the disk.
            Err(error) if is_full(error) && !replaced.is_empty() && scope.has_copy(&*journal) => {
                remove_all(&folder, &room).and_then(|()| remove_replaced())
            }
            // A member that has started on a full disk has no reserve yet. The next attempt gets
            // the space of these.
            Err(error) if is_full(error) => {
                self.never_named.iter().try_for_each(|path| retired.remove(path))
            }
            Err(_) => Ok(()),
        };
        if let Err(error) = removed {
            tracing::warn!(%error, "cannot remove older checkpoints");
        }

        let Installed { bytes, sync } = written?;

        let is_shared = match scope {
            Scope::Alone => trim_behind(&folder, slot, &*journal).map(|()| false)?,
            Scope::Local(_) => false,
            // An incremental checkpoint is of no use to others, so the same state is encoded once
            // more, in full.
            Scope::Shared(objects, mut sealer) => {
                let shared = if full_due_in.is_some() {
                    shared::share_state(full, &mut sealer, &stopping, &*journal, &*objects)
                } else {
                    shared::share_file(&folder, slot, &*journal, &*objects)
                };
                after_sharing(shared, &*objects, full)
            }
            Scope::Packed(mut packing) => {
                // The digest reads all values, which is cheap only while they are in memory.
                let digest = full_due_in.is_none().then(|| full.try_digest().ok()).flatten();
                after_sharing(packing.share(full, digest, &*journal), &*packing.objects, full)
            }
        };
        Ok(Written { slot, bytes, full_due_in, is_shared, took, sync, at: None })
    }
}

/// Returns true if `result` says that `checkpoint` has been shared.
fn after_sharing(
    result: Result<(), SaveError>,
    objects: &dyn Objects,
    checkpoint: &Checkpoint,
) -> bool {
    match &result {
        // A member that is behind needs a timeline's base until there is a shared checkpoint from
        // after it.
        Ok(()) => remove_bases(objects, checkpoint),
        Err(error) => tracing::warn!(error = error.to_string(), "cannot share the checkpoint"),
    }
    result.is_ok()
}

/// Deletes the bases of the timelines that `shared` has reached. A failure is made up for after the
/// next shared checkpoint.
fn remove_bases(objects: &dyn Objects, shared: &Checkpoint) {
    let removal = shared::remove_bases(objects, shared.view().revision());
    if let Err(error) = futures::executor::block_on(removal) {
        tracing::warn!(%error, "cannot remove the base of an earlier timeline");
    }
}

/// Removes all checkpoints durably, so that none comes back without its value files.
fn remove_all(folder: &DiskPath, room: &Room) -> io::Result<()> {
    file::remove_before(folder, Slot(u64::MAX), &room.reserve)?;
    folder.sync_dir()
}

/// Trims a single member's journal up to and including `slot`.
fn trim_behind(folder: &DiskPath, slot: Slot, journal: &dyn Journal) -> io::Result<()> {
    // A trim cannot be undone, so this does not rely on the result of the write. It asks the
    // folder, as recovery will.
    let newest = newest(folder)?;
    if newest.is_none() && !folder.exists() {
        // An operator has taken the folder away, and the member's memory may be all that is left.
        return Err(io::Error::new(
            io::ErrorKind::NotFound,
            "its folder has been moved or deleted",
        ));
    }

    let durable = newest.and_then(|path| slot_of(&path)).unwrap_or_default();
    assert!(slot <= durable, "trim never passes the newest durable checkpoint");

    if let Err(error) = futures::executor::block_on(journal.trim(slot.next())) {
        tracing::warn!(%error, "cannot trim the journal behind the checkpoint");
    }
    Ok(())
}
