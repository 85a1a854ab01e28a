//! The work of one checkpoint, outside the commit loop: write it, then remove what it makes
//! unnecessary.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use encryption::CheckpointSealer;
use journal::file::{Disk, RealDisk, is_full};
use journal::{Journal, Objects, Slot};
use state::{Checkpoint, IncrementalCheckpoint, Timestamp};

use super::file::{self, Room, newest, position_of};
use super::shared;
use crate::space::Retired;
use crate::values::Named;

/// A checkpoint that is durable. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Written {
    pub slot: Slot,
    /// The size of the file.
    pub bytes: u64,
    /// For an incremental checkpoint: the journal bytes after which a full one is to be shared.
    pub full_due_in: Option<u64>,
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
    /// With [`Written::full_due_in`].
    Incremental(IncrementalCheckpoint, u64),
}

/// The users of a checkpoint.
pub(super) enum Scope {
    /// A single member, which trims its journal.
    Alone,
    /// All members: the leader also uploads the state as a full checkpoint and trims the journal.
    Shared(Arc<dyn Objects>, Box<CheckpointSealer>),
    /// This member's own restart.
    Local(Arc<dyn Objects>),
}

impl Scope {
    /// True if a member without local files could recover.
    fn has_copy(&self, journal: &dyn Journal) -> bool {
        let (Self::Shared(objects, _) | Self::Local(objects)) = self else { return false };
        futures::executor::block_on(shared::can_rebuild(journal, &**objects)).unwrap_or(false)
    }
}

/// Everything that the checkpoint thread needs.
pub(super) struct Job {
    pub(super) folder: PathBuf,
    pub(super) pinned: Pinned,
    pub(super) sealer: CheckpointSealer,
    pub(super) journal: Arc<dyn Journal>,
    pub(super) scope: Scope,
    /// The value files that only older checkpoints name.
    pub(super) replaced: Vec<PathBuf>,
    /// Those of them that not even an older checkpoint names.
    pub(super) never_named: Vec<PathBuf>,
    /// The marks of the value files that this checkpoint names.
    pub(super) names: Vec<Named>,
    pub(super) retired: Retired,
    pub(super) room: Room,
    /// Set at shutdown, to end a long upload.
    pub(super) stopping: Arc<AtomicBool>,
}

impl Job {
    pub(super) fn run(self) -> Result<Written, String> {
        let Self { folder, pinned, mut sealer, journal, scope, retired, room, stopping, .. } = self;
        let (full, full_due_in, chunks): (_, _, Box<dyn Iterator<Item = _>>) = match &pinned {
            Pinned::Full(full) => (full, None, Box::new(full.try_chunks())),
            Pinned::Incremental(own, due_in) => {
                (own.full(), Some(*due_in), Box::new(own.chunks().map(Ok)))
            }
        };
        let (slot, begun) = (full.slot(), Instant::now());
        let written = file::write(&folder, slot, chunks, &mut sealer, &room);
        let took = begun.elapsed();

        // After any other failure, the checkpoint may have got its name all the same.
        if !written.as_ref().is_err_and(is_full) {
            self.names.iter().for_each(Named::set);
        }

        // A failed removal is repeated after the next checkpoint, or for value files at the next
        // start.
        let replaced = self.replaced;
        let remove_replaced = || replaced.iter().try_for_each(|path| retired.remove(path));
        let removed = match &written {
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
        let (bytes, sync) = written.map_err(|error| error.to_string())?;

        match scope {
            Scope::Alone => trim_behind(&folder, slot, &*journal)?,
            Scope::Shared(objects, mut sealer) => {
                let shared = if full_due_in.is_some() {
                    shared::share_state(full, &mut sealer, &stopping, &*journal, &*objects)
                } else {
                    shared::share_file(&folder, slot, &*journal, &*objects)
                };
                match shared {
                    Ok(()) => remove_bases(&*objects, full),
                    Err(error) => tracing::warn!(error, "cannot share the checkpoint"),
                }
            }
            Scope::Local(_) => {}
        }
        Ok(Written { slot, bytes, full_due_in, took, sync, at: None })
    }
}

/// A failure is made up for after the next shared checkpoint.
fn remove_bases(objects: &dyn Objects, shared: &Checkpoint) {
    let removal = shared::remove_bases(objects, shared.view().revision());
    if let Err(error) = futures::executor::block_on(removal) {
        tracing::warn!(%error, "cannot remove the base of an earlier timeline");
    }
}

/// Removes all checkpoints durably, so that none comes back without its value files.
fn remove_all(folder: &Path, room: &Room) -> io::Result<()> {
    file::remove_before(folder, Slot(u64::MAX), &room.reserve)?;
    RealDisk.sync_dir(folder)
}

/// Trims the slots up to and including `slot`.
fn trim_behind(folder: &Path, slot: Slot, journal: &dyn Journal) -> Result<(), String> {
    let newest = newest(folder).map_err(|error| error.to_string())?;
    // Check the folder itself, because recovery relies on nothing else.
    let durable = newest.and_then(|path| position_of(&path)).unwrap_or_default();
    assert!(slot <= durable, "trim never passes the newest durable checkpoint");
    if let Err(error) = futures::executor::block_on(journal.trim(slot.next())) {
        tracing::warn!(%error, "cannot trim the journal behind the checkpoint");
    }
    Ok(())
}
