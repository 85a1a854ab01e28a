//! Reaches a store's journal and archive through the clients that the members of a host share.

use std::fmt::Display;
use std::sync::Arc;

use boxed::boxed;
use config::{ArchiveUrl, Config};
use journal::Objects;

use super::site::Site;
use super::tenant::StoreName;
use crate::start::StartError;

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

    /// Removes a store's log from the shared journal, with the objects beside it.
    ///
    /// # Errors
    /// If the backend refuses. A part of the log may be gone then.
    #[boxed]
    pub async fn erase_journal(&self, store: StoreName) -> Result<(), StartError> {
        let log = self.store_config(store).initial_cluster_token;
        let clients = self.clients(store);
        if let Some(pool) = self.pool() {
            pool.erase(&log).await.map_err(|error| cannot_erase("the journal", error))?;
        }
        if let Some(client) = clients.cosmos {
            client.erase(&log).await.map_err(|error| cannot_erase("the journal", error))?;
        }
        if let Some(prefix) = clients.journal {
            prefix.erase_journal().await.map_err(|error| cannot_erase("the journal", error))?;
        }
        Ok(())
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
