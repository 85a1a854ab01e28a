//! The clients of backends and of the archive that the stores of a host share.

use std::sync::Arc;

use config::{ArchiveUrl, Config};
use cosmos_journal::Charges;
use journal::Objects;
use object_journal::Prefix;

use super::StartError;
use super::connections::Connections;
use super::supplier::Supplier;
use crate::archive;

/// The shared clients, as far as the host's settings need any. A single server has none, and its
/// journal and archive open their own.
#[derive(Clone, Default)]
pub(crate) struct Clients {
    pub(crate) connections: Option<Arc<Connections>>,
    /// The metrics of this store's journal have the request units of the whole host.
    pub(crate) reports_charges: bool,
    /// The prefix of `--archive`, or that of one store below it.
    pub(crate) archive: Option<Prefix>,
    /// For an account, the token of its catalogue, whose backups show that a folder is mounted.
    pub(crate) catalogue: Option<String>,
    /// Opens every journal and the archive in place of the real backends.
    pub(crate) supplier: Option<Arc<dyn Supplier>>,
}

impl Clients {
    /// The clients of a host. The archive gets no request, so that a host can start while that is
    /// away.
    pub(crate) fn of_host(
        config: &Config,
        connections: &Arc<Connections>,
    ) -> Result<Self, StartError> {
        let mut clients = Self { connections: Some(Arc::clone(connections)), ..Self::default() };
        if let Some(ArchiveUrl::Bucket(address)) = config.archive.as_ref().map(|it| &it.url) {
            let failed = |why| StartError::of_archive(address, why);
            clients.archive = Some((connections.buckets)(address).map_err(failed)?);
        }
        Ok(clients)
    }

    /// The host's clients, narrowed to the store with this token.
    pub(crate) fn of_store(&self, token: &str) -> Self {
        Self { archive: self.archive.as_ref().map(|prefix| prefix.join(token)), ..self.clone() }
    }

    pub(super) const fn charges(&self) -> Charges {
        if self.reports_charges { Charges::OfAllLogs } else { Charges::Own }
    }

    /// Opens the backups of the store that `config` describes, without a request.
    pub(crate) fn backups(
        &self,
        url: &ArchiveUrl,
        config: &Config,
    ) -> Result<Arc<dyn Objects>, backup::Error> {
        if let Some(supplied) = self.supplier.as_ref().and_then(|supplier| supplier.archive()) {
            return Ok(supplied);
        }
        match &self.archive {
            Some(prefix) => Ok(Arc::new(prefix.join(archive::BACKUP).objects())),
            None => archive::open(url, &config.initial_cluster_token, self.catalogue.as_deref()),
        }
    }
}
