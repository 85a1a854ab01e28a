//! Reads Meridian's own formats: a checkpoint, or a data directory that is not in use.

use std::path::Path;
use std::sync::Arc;

use boxed::boxed;
use encryption::Encryption;
use engine::recover;
use journal::{FileJournal, FileOptions, Journal, Record};
use state::{Entry, Level, State};
use storage::DiskPath;
use storage::checkpoint::{self, Written};
use storage::entries::{self, check_stored};
use storage::values::ValueFolder;

use super::{Progress, StoreError};
use crate::data_dir::DataDir;

/// The state of a checkpoint file.
///
/// # Errors
/// The file is damaged.
pub fn checkpoint(
    path: &Path,
    encryption: &Encryption,
    progress: Progress<'_>,
) -> Result<State, StoreError> {
    let size = path.metadata().map_or(0, |file| file.len());
    let encryption = encryption.for_other_store();
    let mut values = ValueFolder::temporary();
    let loaded = checkpoint::load(&DiskPath::real(path), &encryption, &mut values, &mut |done| {
        progress(done, size)
    })?;

    // The values of a full checkpoint have just been verified with it.
    let is_full = loaded.manifest.is_none();
    let mut state = if is_full { loaded.state } else { checkpoint::verified(loaded.state)? };
    state.start_new_journal();
    Ok(state)
}

/// A data directory whose newest checkpoint is loaded. As at a server's start, the directory is
/// locked and an incomplete last write is removed.
pub struct Directory {
    journal: Arc<dyn Journal>,
    state: State,
    values: ValueFolder,
    checkpoint: Written,
    is_sealed: bool,
}

impl Directory {
    /// Loads the newest checkpoint.
    ///
    /// # Errors
    /// The directory is in use or damaged, or its store is elsewhere.
    pub fn open(
        dir: &Path,
        encryption: &Encryption,
        progress: Progress<'_>,
    ) -> Result<Self, StoreError> {
        let data_dir = DataDir::at(dir);
        data_dir.of_file_store()?;
        let opened = FileJournal::open(&data_dir.folder(), FileOptions::default());
        let (journal, opening) = opened.map_err(|error| StoreError(error.to_string()))?;
        let encryption = encryption.for_other_store();
        let journal = encryption.journal(Arc::new(journal));

        let folder = DiskPath::real(data_dir.checkpoints());
        let mut values = ValueFolder::temporary();
        let (state, checkpoint) =
            recover::from_checkpoint(Some(&folder), &encryption, &mut values, progress)?;
        let origin = format!("the checkpoint at slot {}", state.slot());
        check_stored(state.cluster().level(), Level::NEWEST, origin)?;
        Ok(Self { journal, state, values, checkpoint, is_sealed: opening.sealed.is_some() })
    }

    /// True if the store has moved on to another journal, which has its later writes.
    #[must_use]
    pub const fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// Keeps the directory locked for as long as the result lives.
    #[must_use]
    pub fn lock(&self) -> impl Sized + use<> {
        Arc::clone(&self.journal)
    }

    /// Applies the entries after the checkpoint. The total of `progress` is estimated from those
    /// read so far.
    ///
    /// # Errors
    /// The journal is damaged.
    #[boxed(local)]
    pub async fn replay(self, progress: Progress<'_>) -> Result<State, StoreError> {
        let Self { journal, state, values, checkpoint, .. } = self;
        let end = entries::tail(&*journal).await?;

        let mut count = 0;
        let mut bytes = 0;
        let mut applied = |record: &Record, _: &Entry, _: &State| {
            count += 1;
            bytes += state::Entry::expanded_len(&record.body) as u64;
            progress(bytes, bytes + bytes / count * end.0.saturating_sub(record.slot.next().0));
        };

        let replayed =
            recover::replay(&*journal, state, values, checkpoint, Level::NEWEST, &mut applied);
        let mut state = checkpoint::verified(replayed.await?.state)?;
        state.start_new_journal();
        Ok(state)
    }
}
