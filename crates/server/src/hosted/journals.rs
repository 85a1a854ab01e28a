//! Reaches a store's journal and archive through the clients that the members of a host share.

use std::fmt::Display;
use std::sync::Arc;

use boxed::boxed;
use config::backends::JournalAddress;
use config::{ArchiveUrl, Config};
use journal::Objects;

use super::backends::open_without_member;
use super::site::Site;
use super::tenant::StoreName;
use crate::member::MemberError;
use crate::start::StartError;
use crate::start::journal::Opened;

impl Site {
    /// Opens a store's backups at `url`, without a request. `config` is its
    /// [`store_config`](Site::store_config).
    ///
    /// # Errors
    /// If `url` is unusable.
    pub fn backups(
        &self,
        store: StoreName,
        url: &ArchiveUrl,
        config: &Config,
    ) -> Result<Arc<dyn Objects>, backup::Error> {
        self.clients(store).backups(url, config)
    }

    /// Opens or creates a store's journal without a member, and without its encryption. A file
    /// journal blocks the thread, and is refused while its member runs.
    ///
    /// # Errors
    /// If the backend does not answer, or the journal is unusable.
    #[boxed]
    pub async fn open_journal(&self, store: StoreName) -> Result<Opened, MemberError> {
        let backend = self.backends().reach(&self.backends().of(store)?).await?;
        Ok(self.open_journal_in(store, &backend).await?)
    }

    pub(super) async fn open_journal_in(
        &self,
        store: StoreName,
        backend: &JournalAddress,
    ) -> Result<Opened, StartError> {
        open_without_member(&self.config_in(store, backend), self.clients(store)).await
    }

    /// Removes a store's journal from the backend that has it, with the objects beside it.
    ///
    /// # Errors
    /// If the backend refuses. A part of the journal may be gone then.
    #[boxed]
    pub async fn erase_journal(&self, store: StoreName) -> Result<(), StartError> {
        let backend = self.backends().reach(&self.backends().of(store)?).await?;
        self.erase_journal_in(store, &backend).await
    }

    /// The same in every backend that may have something of the store.
    ///
    /// # Errors
    /// If one of them refuses.
    #[boxed]
    pub async fn erase_everywhere(&self, store: StoreName) -> Result<(), StartError> {
        for name in self.backends().with_traces_of(store) {
            self.erase_journal_in(store, &self.backends().reach(&name).await?).await?;
        }
        Ok(())
    }

    pub(super) async fn erase_journal_in(
        &self,
        store: StoreName,
        backend: &JournalAddress,
    ) -> Result<(), StartError> {
        let config = self.config_in(store, backend);
        let backend = self.backends().connections.of_store(&config).await?;
        backend.erase(&config.initial_cluster_token).await
    }

    /// Removes a store's prefix from the archive's bucket. False if the archive is no bucket.
    ///
    /// # Errors
    /// If the bucket refuses. A part of the prefix may be gone then.
    #[boxed]
    pub async fn erase_archive_prefix(&self, store: StoreName) -> Result<bool, StartError> {
        let Some(prefix) = self.clients(store).archive else { return Ok(false) };
        prefix.erase().await.map_err(|error| cannot_erase("the archive", error))?;
        Ok(true)
    }
}

/// The error of an erasure that has failed at `what`.
pub fn cannot_erase(what: impl Display, why: impl Display) -> StartError {
    StartError::Erase { what: what.to_string(), cause: why.to_string() }
}
