//! Opens the file journal, and has what the shared backends have in common.

use std::sync::Arc;

use config::{ArchiveUrl, Config};
use engine::{Database, Incarnation, StoreId};
use journal::file::{Disk, Footprint, RealDisk, Reserve};
use journal::{
    FailureSignal, FileJournal, FileOptions, FolderObjects, FollowingPointers, Journal, Objects,
    Slot,
};
use observe::journal::SharedJournal;
use observe::logs::SUMMARIZED;
use observe::store::StoreMetrics;
use offline::salvage;
use tokio::runtime::Handle;

use super::StartError;
use super::clients::Clients;

/// The size to which the segments of a hosted store grow. Only whole segments are trimmed, so this
/// is about the space that an account keeps after it was busy once.
const HOSTED_SEGMENT_BYTES: u64 = 4 << 20;
/// The least size to which a small `--checkpoint-bytes` brings segments down.
const MIN_SEGMENT_BYTES: u64 = 16 << 10;

/// An open journal and, if it is shared, its additional interfaces.
#[derive(Clone)]
pub struct Opened {
    /// The entries.
    pub journal: Arc<dyn Journal>,
    /// Backend metrics and status.
    pub(crate) shared: Option<Arc<dyn SharedJournal>>,
    /// Storage for shared checkpoints.
    pub objects: Option<Arc<dyn Objects>>,
    /// Tells when the journal may have gone back in time.
    pub database: Option<Arc<dyn Database>>,
    /// The random id of a file journal.
    pub(crate) log: Option<StoreId>,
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
    pub(crate) clients: Clients,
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
            clients: Clients::default(),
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
    let between_checkpoints = config.checkpoint_bytes.unwrap_or(u64::MAX).max(MIN_SEGMENT_BYTES);
    let options = FileOptions {
        first,
        segment_bytes: segment_bytes.min(between_checkpoints),
        footprint,
        failure,
        reserve,
        on_flush: Arc::new(move |flush| store.flushed(flush)),
        ..FileOptions::default()
    };
    let folder = journal::stored::folder_of(&config.data_dir);
    let (journal, opening) = FileJournal::open_on(disk, &folder, options)?;
    if let Some(cut) = &opening.cut {
        tracing::warn!(?cut, "truncated a torn journal tail that held no acknowledged writes");
    }
    futures::executor::block_on(salvage::finish_interrupted(&config.data_dir, &journal))?;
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
        database: None,
        log: Some(StoreId(opening.log)),
    })
}

/// The objects beside a shared journal, with those that an earlier release has put into a folder.
pub(super) fn objects(config: &Config, beside: Arc<dyn Objects>) -> Arc<dyn Objects> {
    let folder = match config.archive.as_ref().map(|archive| &archive.url) {
        Some(ArchiveUrl::Folder(mounted)) => {
            FolderObjects::subfolder(mounted, &config.initial_cluster_token).ok()
        }
        None | Some(ArchiveUrl::Bucket(_)) => None,
    };
    Arc::new(FollowingPointers::new(beside, folder.map(FolderObjects::at)))
}
