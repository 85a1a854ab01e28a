//! Opens the file journal, and the checkpoint storage that the shared backends have in common.

use std::path::Path;
use std::sync::Arc;

use config::{ArchiveUrl, Config, JournalPlace};
use engine::{Database, Incarnation};
use journal::file::{Disk, Footprint, RealDisk, Reserve};
use journal::{
    Archive, FailureSignal, FileJournal, FileOptions, FolderObjects, Journal, Objects, Slot,
};
use observe::journal::SharedJournal;
use observe::logs::SUMMARIZED;
use observe::store::StoreMetrics;
use offline::salvage;
use postgres_journal::Pool;
use tokio::runtime::Handle;

use super::StartError;
use super::clients::Clients;

/// The size to which the segments of a hosted store grow. Only whole segments are trimmed, so this
/// is about the space that an account keeps after it was busy once.
const HOSTED_SEGMENT_BYTES: u64 = 4 << 20;

/// An open journal and, if it is shared, its additional interfaces.
#[derive(Clone)]
pub(crate) struct Opened {
    pub(crate) journal: Arc<dyn Journal>,
    /// Backend metrics and status.
    pub(crate) shared: Option<Arc<dyn SharedJournal>>,
    /// Storage for shared checkpoints.
    pub(crate) objects: Option<Arc<dyn Objects>>,
    /// The same storage, until [`check_checkpoints`] has looked at it.
    pub(super) unchecked: Option<Archive>,
    /// Tells when the journal may have gone back in time.
    pub(crate) database: Option<Arc<dyn Database>>,
    /// This is a file journal, and it did not exist before.
    pub(crate) is_new_file: bool,
}

/// A database of which only the address is known. A restored copy has another one.
pub(super) fn known_by(address: &impl std::fmt::Display) -> Arc<dyn Database> {
    let place = u64::from(crc32c::crc32c(address.to_string().as_bytes()));
    Arc::new(Incarnation { place, ..Incarnation::default() })
}

/// What a journal gets from the member or the subcommand that opens it.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) store: Arc<StoreMetrics>,
    /// The runtime on which a remote journal appends.
    pub(crate) commit_runtime: Handle,
    pub(crate) failure: FailureSignal,
    /// The file system of a file journal.
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) reserve: Reserve,
    pub(crate) footprint: Footprint,
    /// The connections to PostgreSQL that the journals of a host share.
    pub(crate) pool: Option<Pool>,
    pub(crate) clients: Clients,
    /// Opens every journal in place of the real backends.
    pub(crate) supplier: Option<Arc<dyn Supplier>>,
}

impl Context {
    /// For a subcommand, which has no commit loop and sees every failure as the result of a call.
    pub(crate) fn of_command(store: Arc<StoreMetrics>) -> Self {
        Self {
            store,
            commit_runtime: Handle::current(),
            failure: FailureSignal::default(),
            disk: Arc::new(RealDisk),
            reserve: Reserve::default(),
            footprint: Footprint::Full,
            pool: None,
            clients: Clients::default(),
            supplier: None,
        }
    }
}

pub(super) fn file(config: &Config, context: Context) -> Result<Opened, StartError> {
    file_from(Slot(1), config, context)
}

/// As [`file()`], with the first slot of a journal that has to be created.
pub(super) fn file_from(
    first: Slot,
    config: &Config,
    context: Context,
) -> Result<Opened, StartError> {
    let Context { store, failure, disk, reserve, footprint, .. } = context;
    let segment_bytes = match footprint {
        Footprint::Full => FileOptions::default().segment_bytes,
        Footprint::Small => HOSTED_SEGMENT_BYTES,
    };
    let options = FileOptions {
        first,
        segment_bytes,
        footprint,
        failure,
        reserve,
        on_flush: Arc::new(move |flush| store.flushed(flush)),
        ..FileOptions::default()
    };
    let (journal, opening) = FileJournal::open_on(disk, &config.data_dir, options)
        .map_err(|e| StartError(e.to_string()))?;
    if let Some(cut) = &opening.cut {
        tracing::warn!(?cut, "truncated a torn journal tail that held no acknowledged writes");
    }
    futures::executor::block_on(salvage::finish_interrupted(&config.data_dir, &journal))
        .map_err(|error| StartError(error.to_string()))?;
    tracing::info!(
        target: SUMMARIZED,
        created = opening.created,
        tail = %opening.tail,
        "opened the journal"
    );
    Ok(Opened {
        journal: Arc::new(journal),
        shared: None,
        objects: None,
        unchecked: None,
        database: None,
        is_new_file: opening.created,
    })
}

/// Opens the storage for shared checkpoints. Their list is always kept with the journal;
/// `--archive` can move their contents elsewhere.
pub(super) async fn archive(
    config: &Config,
    list: Arc<dyn Objects>,
) -> Result<Archive, StartError> {
    let archive = match config.archive.as_ref().map(|archive| &archive.url) {
        // Members must be able to start during an outage of the bucket.
        None | Some(ArchiveUrl::Bucket(_)) => Archive::beside(list),
        Some(url @ ArchiveUrl::Folder(mounted)) => {
            let name = format!("file://{}", mounted.display());
            let place = checkpoint_folder(config, url, mounted, &*list).await;
            let place = place.map_err(|why| StartError(format!("--archive={name}: {why}")))?;
            Archive::elsewhere(list, Arc::new(place), name)
        }
    };
    Ok(archive)
}

/// Logs an error if the contents of a shared checkpoint are missing. That is not fatal: a member
/// with a local checkpoint needs the archive only to upload the next one.
pub(super) async fn check_checkpoints(archive: Option<Archive>) {
    if let Some(archive) = archive
        && let Err(why) = archive.check().await
    {
        tracing::error!(%why, "cannot read the shared checkpoints");
    }
}

/// The subfolder for the contents of shared checkpoints. Only a cluster's first start with the
/// folder creates it. Later its absence means a missing mount, in which the member must start, and
/// must put nothing on the local disk.
async fn checkpoint_folder(
    config: &Config,
    url: &ArchiveUrl,
    mounted: &Path,
    list: &dyn Objects,
) -> Result<FolderObjects, backup::Error> {
    let token = &config.initial_cluster_token;
    if backup::owner::is_bound(list, &crate::archive::location(url, token)).await? {
        return Ok(FolderObjects::at(FolderObjects::subfolder(mounted, token)?));
    }
    FolderObjects::open(mounted, token).map_err(crate::archive::cannot_create)
}

/// Stands in for the shared backends in the simulation. Each call returns a new client.
pub trait Supplier: Send + Sync {
    /// The journal at `place`.
    fn journal(&self, place: &JournalPlace) -> Arc<dyn Journal>;

    /// The objects beside it.
    fn objects(&self, place: &JournalPlace) -> Arc<dyn Objects>;
}
