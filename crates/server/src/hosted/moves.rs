//! Moves a hosted store to another backend, by the same steps as a single server's
//! (`start/moves/`).

use std::sync::Arc;

use boxed::boxed;
use config::backends::JournalAddress;
use journal::Slot;
use services::Mover;
use wire::moves::Progress;
use wire::moves::move_response::Step;

use super::site::Site;
use super::tenant::StoreName;
use crate::start::StartError;
use crate::start::moves::{Moves, unfinished_move};

impl Site {
    /// True if this host's member of `store` runs on `backend`, and has finished any move there.
    #[must_use]
    pub fn runs_in(&self, store: StoreName, backend: &JournalAddress) -> bool {
        let journal = backend.of_store(&store.token(self.service()));
        self.moves_of(store).is_ok_and(|moves| moves.settled() == *journal.place())
    }

    /// Moves a store that this host leads, and returns for how many milliseconds its writes have
    /// waited at the seal. `progress` gets the bytes that are copied, and their total. Dropping the
    /// future before the seal cancels the move.
    ///
    /// # Errors
    /// Why the store has not moved, or why that is not known.
    #[boxed]
    pub async fn move_store(
        &self,
        store: StoreName,
        backend: &JournalAddress,
        progress: &(dyn Fn(u64, u64) + Sync),
    ) -> Result<u64, StartError> {
        let target = backend.of_store(&store.token(self.service()));
        let mut steps = self.moves_of(store)?.begin(target.text().to_owned());
        loop {
            match steps.recv().await.ok_or_else(has_stopped)? {
                Ok(Step::Moved(moved)) => return Ok(moved.pause_ms),
                Ok(Step::Progress(Progress { done, total })) => progress(done, total),
                Ok(Step::Note(_)) => {}
                Err(status) => return Err(StartError::part(status.message)),
            }
        }
    }

    /// Keeps the catalogue's place in `backend` for a move. A host that is started there too early
    /// is then refused, and creates no second service.
    ///
    /// # Errors
    /// If the backend does not answer, or has a catalogue already.
    #[boxed]
    pub async fn reserve_for_catalogue(&self, backend: &JournalAddress) -> Result<(), StartError> {
        let target = backend.of_store(&StoreName::Catalogue.token(self.service()));
        self.moves_of(StoreName::Catalogue)?.reserve(&target).await
    }

    /// Checks that this host finds that reservation at the same address, which on another machine
    /// may mean another database.
    ///
    /// # Errors
    /// If it does not.
    #[boxed]
    pub async fn check_reservation(&self, backend: &JournalAddress) -> Result<(), StartError> {
        let opened = self.open_journal_in(StoreName::Catalogue, backend).await?;
        let objects = opened.objects.expect("a shared journal stores objects");
        match unfinished_move(&*objects).await? {
            Some(_) => {
                self.backends().admit_to_target(backend);
                Ok(())
            }
            None => Err(StartError::Flags(format!(
                "{backend} is another database for this host: give an address that means the same \
                 on all machines"
            ))),
        }
    }

    /// True if the store has left a sealed journal in `backend`.
    ///
    /// # Errors
    /// If the backend does not answer.
    #[boxed]
    pub async fn has_left(
        &self,
        store: StoreName,
        backend: &JournalAddress,
    ) -> Result<bool, StartError> {
        if !backend.place().is_shared() {
            return Ok(false);
        }
        Ok(self.open_journal_in(store, backend).await?.journal.successor().await?.is_some())
    }

    /// Removes the journal that a store has left in `backend`. Returns true if that has nothing of
    /// the store then, and so no seal can lead there.
    ///
    /// Only a sealed journal is ever removed. Whatever names and addresses have been mixed up, that
    /// is not the one in which the store lives.
    ///
    /// # Errors
    /// If the backend refuses.
    #[boxed]
    pub async fn remove_former_journal(
        &self,
        store: StoreName,
        backend: &JournalAddress,
    ) -> Result<bool, StartError> {
        if self.has_left(store, backend).await? {
            self.erase_journal_in(store, backend).await?;
            return Ok(true);
        }

        let opened = self.open_journal_in(store, backend).await?;
        let objects = opened.objects.expect("a shared journal stores objects");
        Ok(opened.journal.tail().await? == Slot(1) && objects.names().await?.is_empty())
    }

    /// Removes a journal in `backend` that is an earlier state of the store's, and has no seal. A
    /// backend that the store has left gets one back if it loses its newest writes. The caller must
    /// know that the store has left it. Returns true if there was one.
    ///
    /// # Errors
    /// If one of the two backends refuses.
    #[boxed]
    pub async fn remove_outdated_journal(
        &self,
        store: StoreName,
        backend: &JournalAddress,
    ) -> Result<bool, StartError> {
        if !backend.place().is_shared() {
            return Ok(false);
        }

        // The present tail is read first. So if `backend` is the same database under another
        // address, its tail is not the lower one.
        let present = self.moves_of(store)?.tail().await?;
        let opened = self.open_journal_in(store, backend).await?;
        let objects = opened.objects.expect("a shared journal stores objects");
        let (tail, successor) = opened.journal.end().await?;
        let is_outdated = successor.is_none()
            && (Slot(2)..present).contains(&tail)
            && unfinished_move(&*objects).await?.is_none();
        if is_outdated {
            tracing::info!(%store, %backend, "removing a journal that has come back after a move");
            self.erase_journal_in(store, backend).await?;
        }
        Ok(is_outdated)
    }

    fn moves_of(&self, store: StoreName) -> Result<Arc<Moves>, StartError> {
        self.moves().lock().get(&store).and_then(std::sync::Weak::upgrade).ok_or_else(has_stopped)
    }
}

fn has_stopped() -> StartError {
    StartError::part("its member has stopped")
}
