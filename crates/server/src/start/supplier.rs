//! Stands in for the shared backends and the archive in the simulation.

use std::sync::Arc;

use config::JournalPlace;
use engine::Database;
use futures::future::BoxFuture;
use journal::{FailureSignal, Journal, JournalError, Objects};
use object_journal::{Address, Prefix};

/// Opens the buckets of a host, for its journals and its archive.
pub type Buckets = Arc<dyn Fn(&Address) -> Result<Prefix, JournalError> + Send + Sync>;

/// A new client of a shared journal.
pub struct Supplied {
    /// The journal.
    pub journal: Arc<dyn Journal>,
    /// The objects beside it.
    pub objects: Arc<dyn Objects>,
    /// Its database; `None` if only the address tells that from a restored copy.
    pub database: Option<Arc<dyn Database>>,
}

/// Opens what a member's settings name.
pub trait Supplier: Send + Sync {
    /// The journal at `place`.
    fn open<'a>(
        &'a self,
        place: &'a JournalPlace,
        failure: FailureSignal,
    ) -> BoxFuture<'a, Result<Supplied, JournalError>>;

    /// The store's backups, if it has an archive.
    fn archive(&self) -> Option<Arc<dyn Objects>> {
        None
    }
}
