//! Restores a state into an empty shared journal.
//!
//! Objects and slots cannot be written in one step, and a member that met the journal half filled
//! would found an empty store in it. So the restore first appends a *placeholder*, an entry that no
//! member can decode. It then stores the state as the shared checkpoint of the placeholder's slot,
//! and trims the placeholder away. No member can start in between, and an interrupted restore can
//! be repeated.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use bytes::Bytes;
use encryption::Encryption;
use engine::StoreId;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use journal::stored::{self, IN_BACKEND, OnRestore};
use journal::{Append, Journal, JournalError, Nonce, Object, Objects, Pieces, Slot};
use state::{Digest, Entry, State};
use storage::DiskPath;
use storage::checkpoint;
use storage::entries::RESTORING;
use tokio::sync::watch;

use super::{Destination, Progress, StoreError};

/// Attempts to append the placeholder while the outcome is unknown, and the pause between them.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_millis(500);

/// A shared journal that has no entries except the placeholders of interrupted restores.
pub struct EmptyJournal {
    journal: Arc<dyn Journal>,
    objects: Arc<dyn Objects>,
    encryption: Encryption,
    tail: Slot,
    /// The objects of an earlier store or an interrupted restore. They are listed before the
    /// journal is reserved, so that none is of a restore which has come later.
    left_over: Vec<String>,
}

impl EmptyJournal {
    /// Checks the journal without changing it.
    ///
    /// # Errors
    /// It holds a cluster or is unavailable.
    pub async fn check(
        journal: Arc<dyn Journal>,
        objects: Arc<dyn Objects>,
        keys: &Encryption,
    ) -> Result<Self, StoreError> {
        let encryption = keys.for_other_store();
        let journal = encryption.journal(journal);
        let tail = journal.tail().await.map_err(failed)?;
        for slot in (1..tail.0).map(Slot) {
            match journal.read(slot, 1).await {
                Ok(records) if records.first().is_some_and(|first| first.body == RESTORING) => {}
                // A trimmed slot, or one under another key, is from a store too.
                Ok(_) | Err(JournalError::Trimmed { .. } | JournalError::Encrypted(_)) => {
                    return Err(in_use());
                }
                Err(error) => return Err(failed(error)),
            }
        }

        let names = objects.names().await.map_err(failed)?;
        let those = |what| stored::select(IN_BACKEND, &names, |it| it.on_restore == what);
        if !those(OnRestore::Refused).is_empty() {
            return Err(StoreError(
                "the journal is the target of a move that has not finished: restore into another \
                 database or prefix"
                    .to_owned(),
            ));
        }
        Ok(Self { journal, objects, encryption, tail, left_over: those(OnRestore::Removed) })
    }

    /// Keeps members from starting until [`ReservedJournal::fill`] has succeeded.
    ///
    /// # Errors
    /// A member has started since the check, or the journal is unavailable.
    pub async fn reserve(self) -> Result<ReservedJournal, StoreError> {
        let Self { journal, objects, encryption, tail: placeholder, left_over } = self;

        // The slot decides between this restore and a member that starts at the same moment.
        let nonce = Nonce(rand::random());
        let mut attempts = 1..ATTEMPTS;
        loop {
            match journal.append(placeholder, nonce, Bytes::from_static(RESTORING)).await {
                Append::Committed => break,
                Append::Lost => return Err(in_use()),
                Append::Unknown(_) if attempts.next().is_some() => tokio::time::sleep(PAUSE).await,
                Append::Unknown(error) | Append::Refused(error) => return Err(failed(error)),
            }
        }

        for name in left_over {
            objects.delete(&name).await.map_err(failed)?;
        }
        Ok(ReservedJournal { journal, objects, encryption, placeholder })
    }
}

/// A shared journal that ends with this restore's placeholder.
pub struct ReservedJournal {
    journal: Arc<dyn Journal>,
    objects: Arc<dyn Objects>,
    encryption: Encryption,
    placeholder: Slot,
}

impl ReservedJournal {
    /// The objects that are stored with the journal.
    #[must_use]
    pub fn objects(&self) -> &dyn Objects {
        &*self.objects
    }

    /// Makes `state` the one that all members start from. The checkpoint file is prepared in
    /// `scratch`.
    ///
    /// # Errors
    /// The file or the journal cannot be written.
    #[boxed(local)]
    pub async fn fill(
        self,
        state: &mut State,
        scratch: &Destination,
        progress: Progress<'_>,
    ) -> Result<Digest, StoreError> {
        // The data directories of the store that this one is restored from must not be taken for
        // its own.
        StoreId::renew(&*self.objects).await.map_err(failed)?;

        // The checkpoint has to be at the slot that it covers, so the state gets an empty entry for
        // each placeholder.
        state.start_new_journal();
        let epoch = state.epoch();
        let clock = state.clock();
        let empty = Entry { epoch, clock, commands: Vec::new(), origins: Vec::new() };
        for slot in 1..=self.placeholder.0 {
            state.apply(Slot(slot), &empty);
        }

        let folder = DiskPath::real(scratch.checkpoints());
        let pinned = state.checkpoint();
        let (uploaded, mut changes) = watch::channel(0);
        let objects = CountingObjects { inner: self.objects, uploaded };
        let upload =
            checkpoint::replace(&folder, &pinned, &*self.journal, &objects, &self.encryption);
        let mut upload = std::pin::pin!(upload);
        loop {
            tokio::select! {
                result = &mut upload => return result.map(|()| pinned.digest()).map_err(failed),
                Ok(()) = changes.changed() => {
                    let done = *changes.borrow();
                    progress(done, state.sizes().in_use.max(done));
                }
            }
        }
    }
}

/// Counts the uploaded bytes, for the progress report.
struct CountingObjects {
    inner: Arc<dyn Objects>,
    uploaded: watch::Sender<u64>,
}

impl Objects for CountingObjects {
    fn put(&self, name: &str, pieces: Pieces) -> BoxFuture<'_, Result<(), JournalError>> {
        let uploaded = self.uploaded.clone();
        let count = move |piece: &Bytes| uploaded.send_modify(|bytes| *bytes += piece.len() as u64);
        self.inner.put(name, pieces.inspect_ok(count).boxed())
    }

    fn get(&self, name: &str) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.inner.get(name)
    }

    fn get_range(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> BoxFuture<'_, Result<Option<Pieces>, JournalError>> {
        self.inner.get_range(name, range)
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<Object>, JournalError>> {
        self.inner.list()
    }

    fn delete(&self, name: &str) -> BoxFuture<'_, Result<(), JournalError>> {
        self.inner.delete(name)
    }
}

fn in_use() -> StoreError {
    StoreError(
        "the journal already holds a cluster with this token: restore with another \
         --initial-cluster-token, or into another database or prefix; or add --replace to give up \
         that cluster's keys"
            .to_owned(),
    )
}

fn failed(error: impl std::fmt::Display) -> StoreError {
    StoreError(format!("cannot restore into the journal: {error}; run the same command again"))
}
