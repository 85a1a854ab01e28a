//! The base of a timeline: the checkpoint whose content replaces the store's.
//!
//! A rollback or a repair gives the store a content that no entry could hold. So that content is
//! stored first, as the base, and has no effect until an entry names it. Each member that reaches
//! that entry makes an ordinary checkpoint from the base and what it keeps of its own state.
//!
//! A timeline thus begins with one append, and whoever asked for it may be interrupted at any
//! point: before the append there is only an unused base, and after it every member finds all that
//! it needs. In a cluster the base stays until the leader has shared a checkpoint from after the
//! entry, which serves in its place.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use boxed::boxed;
use encryption::Encryption;
use journal::{Objects, Slot};
use state::{Checkpoint, Revision, Superseded};

use super::error::SaveError;
use super::file::{self, Room};
use super::parallel::write_at_once;
use super::{fetching, reader, shared};
use crate::disk_path::DiskPath;
use crate::error::{OpenError, REPLACE};
use crate::values::ValueFolder;

/// The place in which all members of a store find its bases.
#[derive(Clone)]
pub struct Bases {
    checkpoints: DiskPath,
    objects: Option<Arc<dyn Objects>>,
    encryption: Encryption,
}

impl Bases {
    /// `checkpoints` is a member's folder of checkpoints. A single server has no `objects`, and
    /// keeps a base beside that folder.
    #[must_use]
    pub fn new(
        checkpoints: &DiskPath,
        objects: Option<Arc<dyn Objects>>,
        encryption: &Encryption,
    ) -> Self {
        // A base is no checkpoint of this journal: it must neither be linked to an entry nor
        // satisfy a key rotation.
        let encryption = encryption.for_other_store();
        Self { checkpoints: checkpoints.to_owned(), objects, encryption }
    }

    /// Makes `content` the base of the timeline that begins at `first`. Blocks.
    ///
    /// The base is durable on return. Only then may the entry that names it be appended, because no
    /// member gets past that entry without it.
    pub fn store(&self, first: Revision, content: &Checkpoint) -> Result<(), SaveError> {
        let mut sealer = self.encryption.seal_checkpoint(Slot(0));
        let Some(objects) = journal::if_shared(self.objects.as_ref()) else {
            let folder = folder(&self.checkpoints);
            let chunks = content.try_chunks();
            let written =
                file::write(&folder, number(first), chunks, &mut sealer, &Room::default());
            return written
                .map(drop)
                .map_err(|error| SaveError::Base { folder: folder.to_path_buf(), error });
        };

        // An existing object is an error here, unlike for a shared checkpoint: it may be the base
        // of another rollback, with another content.
        let name = shared::base_name(first);
        let upload = |pieces| async { Ok(objects.put(&name, pieces).await?) };
        shared::encode_during(upload, content, &mut sealer, &AtomicBool::new(false))
    }

    /// Removes a base that no entry names or will name. Best effort: the next timeline removes it
    /// too.
    pub async fn discard(&self, first: Revision) {
        match journal::if_shared(self.objects.as_ref()) {
            Some(objects) => drop(objects.delete(&shared::base_name(first)).await),
            // The folder may also hold the base of a timeline that has begun meanwhile.
            None => drop(folder(&self.checkpoints).join(file::name_of(number(first))).remove()),
        }
    }

    /// The free bytes on the disk of the member's checkpoints, if they are known.
    pub fn available_bytes(&self) -> Option<u64> {
        self.checkpoints.folder().available()
    }

    /// Where a state goes while it is prepared, if its values exceed `memory`.
    pub fn scratch(&self, memory: u64) -> ValueFolder {
        ValueFolder::scratch(folder(&self.checkpoints), Some(memory))
    }
}

/// Makes the state after a timeline's entry the newest checkpoint in `checkpoints`. Can be repeated
/// after an interruption.
#[boxed]
pub async fn install(
    superseded: Superseded,
    checkpoints: &DiskPath,
    objects: Option<&dyn Objects>,
    encryption: &Encryption,
    values: &ValueFolder,
) -> Result<(), OpenError> {
    let first = superseded.timeline().first;
    let slot = superseded.slot();
    let folder = folder(checkpoints);
    let reserve = values.reserve();
    tracing::info!(position = %slot, revision = %first, "loading the state of a new timeline");

    if let Some(objects) = objects {
        // A leader deletes the base once it has shared a checkpoint of the timeline, which may
        // happen at any moment. So this looks for such a checkpoint before the download, and again
        // if the download fails. Only if there is still none is the base really missing.
        let fetch_later = || fetching::fetch(objects, checkpoints, slot.., encryption, values);
        if fetch_later().await? {
            return Ok(());
        }

        let name = shared::base_name(first);
        match fetching::download(objects, &name, &folder, number(first), &Room::default()).await {
            Ok(true) => {}
            _ if fetch_later().await? => return Ok(()),
            Ok(false) => return Err(unusable(slot, &format!("the object {name} is missing"))),
            Err(error) => return Err(error),
        }
    }

    let path = folder.join(file::name_of(number(first)));
    let mut scratch = values.scratch_in(folder);
    let base = match reader::load(&path, &encryption.for_other_store(), &mut scratch, &mut |_| {}) {
        Err(OpenError::Checkpoint(fault)) => return Err(unusable(slot, &fault.cause)),
        loaded => loaded?.state,
    };

    // The old checkpoints go only once the new one is durable. After a crash in between, recovery
    // loads the newer; after a crash before it, recovery reaches the entry again.
    let state = superseded.continue_with(base);
    let written = write_at_once(checkpoints, &state.checkpoint(), &mut |_| {}, encryption);
    written.and_then(|_| file::remove_before(checkpoints, slot, reserve)).map_err(no_room)
}

/// Removes the local files of bases. Call it only when the member has passed every entry that names
/// one.
pub fn clear(checkpoints: &DiskPath) {
    // The folder is usually absent.
    drop(folder(checkpoints).remove_tree());
}

fn folder(checkpoints: &DiskPath) -> DiskPath {
    checkpoints.with_extension("base")
}

/// A base's file has its timeline's first revision where a checkpoint has its slot.
const fn number(first: Revision) -> Slot {
    Slot(first.0.unsigned_abs())
}

fn unusable(slot: Slot, why: &str) -> OpenError {
    OpenError::Entry(format!(
        "a new timeline begins at slot {slot}, and its state cannot be read: {why}; {REPLACE}"
    ))
}

fn no_room(error: io::Error) -> OpenError {
    OpenError::Io(format!(
        "cannot save the state of a new timeline in the data directory: {error}; make room there \
         and start again"
    ))
}
