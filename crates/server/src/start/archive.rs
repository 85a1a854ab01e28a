//! Binds the archive to the cluster and starts the archiver.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use backup::owner::{self, Owner};
use backup::{Archiver, Catalog, Error, HeldJournal, KeyInventory, Options, Store};
use config::{ArchiveSettings, ArchiveUrl, Config};
use encryption::{ArchiveKeys, Encryption};
use journal::FolderObjects;
use offline::restore::ARCHIVE;
use services::ServerState;
use state::Revision;

use super::StartError;
use super::clients::Clients;
use super::journal::Opened;
use crate::archive;
use crate::member::{ArchiveThreads, ArchiverThread};

/// How long a start waits to learn whether the store is behind its archive.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Refuses a wrong archive before a file journal is created, so that the data directory stays empty
/// for a restore.
pub(crate) async fn check(config: &Config, clients: &Clients) -> Result<(), StartError> {
    let Some(settings) = &config.archive else { return Ok(()) };
    // A data directory that cannot be read is not an empty one. The next step says what is wrong.
    let is_unbound = matches!(config.data_dir.join(ARCHIVE).try_exists(), Ok(false));
    if config.journal.is_shared() || !is_unbound {
        return Ok(());
    }
    let url = &settings.url;
    let token = &config.initial_cluster_token;
    let checked = async {
        archive::create(url, token)?;
        owner::check_unused(&Store::new(clients.backups(url, config)?, Encryption::default())).await
    };
    checked.await.map_err(|error| failed(settings, &error))
}

/// True if the archive is known to belong to some cluster.
pub(crate) async fn is_used(config: &Config, clients: &Clients) -> bool {
    let Some(settings) = &config.archive else { return false };
    let Ok(backups) = clients.backups(&settings.url, config) else { return false };
    matches!(Owner::of(&Store::new(backups, Encryption::default())).await, Ok(Some(_)))
}

/// The part of [`check`] and [`BoundArchive::bind`] that only reads, for a file journal. A bucket
/// can be tested only by writing to it.
pub(super) async fn foresee(config: &Config) -> Result<(), StartError> {
    let Some(settings) = &config.archive else { return Ok(()) };
    let url = &settings.url;
    if config.journal.is_shared() || matches!(url, ArchiveUrl::Bucket(_)) {
        return Ok(());
    }

    let token = &config.initial_cluster_token;
    let local = config.data_dir.join(ARCHIVE);
    let checked = async {
        if !local.exists() {
            archive::check_creatable(url, token)?;
            let store = Store::new(archive::open(url, config)?, Encryption::default());
            return owner::check_unowned(&store).await;
        }
        if owner::is_bound(&FolderObjects::at(local), &archive::location(url, token)).await? {
            return Ok(());
        }
        archive::check_creatable(url, token)
    };
    checked.await.map_err(|error| failed(settings, &error))
}

/// An archive that belongs to this cluster, before the engine is opened.
pub(super) struct BoundArchive {
    journal: Arc<HeldJournal>,
    store: Store,
    pub(super) owner: Owner,
    options: Options,
    /// The folder for the temporary files of a proof.
    scratch: PathBuf,
    /// The store has used this archive before this start.
    was_bound: bool,
    /// The start's lookup got no answer, so the archiver has to ask again.
    has_lookup_failed: AtomicBool,
}

impl BoundArchive {
    /// Binds the configured archive, if there is one, and wraps the journal so that it is not
    /// trimmed past the archive.
    pub(super) async fn bind(
        config: &Config,
        opened: &mut Opened,
        encryption: &Encryption,
        clients: &Clients,
    ) -> Result<Option<Self>, StartError> {
        let Some(settings) = &config.archive else { return Ok(None) };
        let url = &settings.url;
        let token = &config.initial_cluster_token;
        let bound = async {
            let local = match opened.objects.clone() {
                Some(objects) => objects,
                None => Arc::new(FolderObjects::open(&config.data_dir, ARCHIVE)?),
            };
            let location = archive::location(url, token);
            // A subfolder that disappears later indicates a missing mount, and is not created again
            // on the local disk.
            let was_bound = owner::is_bound(&*local, &location).await?;
            if !was_bound {
                archive::create(url, token)?;
            }
            let store = Store::new(clients.backups(url, config)?, encryption.clone());
            Ok((owner::bind(&store, &*local, &location).await?, store, was_bound))
        };
        let (owner, store, was_bound) = bound.await.map_err(|error| failed(settings, &error))?;
        let held = Arc::new(HeldJournal::new(Arc::clone(&opened.journal)));
        opened.journal = held.clone();
        let options = Options {
            retention: settings.retention,
            proof_interval: settings.proof_interval,
            object_bytes: object_bytes(config),
            ..Options::default()
        };
        let scratch = config.data_dir.clone();
        Ok(Some(Self {
            journal: held,
            store,
            owner,
            options,
            scratch,
            was_bound,
            has_lookup_failed: AtomicBool::new(false),
        }))
    }

    /// The highest revision in the archive, if it has history that the journal does not continue. A
    /// store that recovers to a lower one has gone back without a restore. The key rotation must
    /// exist already: before that, reading an old entry changes the write key.
    ///
    /// The first start after a restore gets `None`, because the restore has chosen the revision.
    pub(super) async fn lost_revision(&self) -> Option<Revision> {
        if !self.was_bound {
            return None;
        }

        let lookup = async { backup::lost_revision(&self.list().await?, &*self.journal).await };
        self.in_time(lookup).await.flatten()
    }

    /// What the archive has now; `None` if it does not answer.
    pub(super) async fn catalog(&self) -> Option<Catalog> {
        self.in_time(self.list()).await
    }

    async fn list(&self) -> Result<Catalog, Error> {
        // A hanging mount blocks the thread that asks. That thread must not keep the journal
        // locked.
        let store = self.store.clone();
        let owner = self.owner.clone();
        let runtime = tokio::runtime::Handle::current();
        let (sender, listed) = tokio::sync::oneshot::channel();
        let list = move || drop(sender.send(runtime.block_on(owner.catalog(&store))));

        let thread = std::thread::Builder::new().name("archive-lookup".to_owned());
        thread.spawn(list).map_err(|error| Error::Unavailable(error.to_string()))?;
        listed.await.map_err(|error| Error::Unavailable(error.to_string()))?
    }

    /// Leaves a lookup that fails or takes too long to the archiver.
    async fn in_time<T>(&self, lookup: impl Future<Output = Result<T, Error>>) -> Option<T> {
        let late = |_| Err(Error::Unavailable(format!("no response within {LOOKUP_TIMEOUT:?}")));
        let found = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await.unwrap_or_else(late);

        if let Err(error) = &found {
            tracing::warn!(%error,
                "cannot tell whether the store is behind its archive; starting with its own \
                 revision, and checking when the archive is back");
            self.has_lookup_failed.store(true, Ordering::Relaxed);
        }
        found.ok()
    }

    /// Tells how far the archive has got.
    pub(super) fn held_journal(&self) -> Arc<HeldJournal> {
        Arc::clone(&self.journal)
    }

    /// Lets the engine heal damaged values from the archive.
    pub(super) fn copy(&self) -> Arc<dyn engine::Archive> {
        Arc::new(backup::ArchiveCopy::new(self.store.clone(), tokio::runtime::Handle::current()))
    }

    /// Tells the key rotation which keys the archive needs.
    pub(super) fn keys(&self) -> Arc<dyn ArchiveKeys> {
        Arc::new(KeyInventory::new(self.store.clone(), self.options.retention))
    }

    /// Starts the archiver and gives it to the services. The key rotation must exist already:
    /// before that, reading an old entry changes the write key.
    pub(super) fn start(
        self,
        server: &ServerState,
        cluster_id: u64,
        threads: Option<&ArchiveThreads>,
    ) -> Result<ArchiverThread, StartError> {
        let Self { journal, store, owner, options, scratch, has_lookup_failed, .. } = self;
        let mut options = Options { cluster_id, ..options };
        if let Some(threads) = threads {
            threads.share_turns(&mut options);
        }

        let engine = &server.engine;
        let archiver = Arc::new(Archiver::new(engine.clone(), journal, store, owner, options));
        if has_lookup_failed.into_inner() {
            archiver.check_start_later();
        }
        server.archiver.get_or_init(|| Arc::downgrade(&archiver));
        let thread = ArchiverThread::spawn(archiver, scratch, engine.failure(), threads);
        thread.map_err(|error| StartError(format!("cannot start the archiver thread: {error}")))
    }
}

/// Copying, a checkpoint and a proof each hold a few objects in memory, so a small limit needs
/// small objects.
fn object_bytes(config: &Config) -> usize {
    let usual = Options::default().object_bytes;
    let Some(limit) = super::values::options(config).memory_limit else { return usual };
    usize::try_from(limit / 64).map_or(usual, |share| share.min(usual))
}

pub(super) fn failed(settings: &ArchiveSettings, error: &Error) -> StartError {
    StartError(format!("--archive={}: {error}", settings.url))
}
