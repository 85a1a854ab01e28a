//! Binds the archive to the cluster and runs the archiver on a thread of its own.

use std::sync::Arc;
use std::time::Duration;

use backup::owner::{self, Owner};
use backup::{Archiver, Error, HeldJournal, KeyInventory, Options, Store};
use encryption::{ArchiveKeys, Encryption};
use engine::Engine;
use engine::restore::ARCHIVE;
use journal::FolderObjects;
use tokio::sync::oneshot;

use super::StartError;
use super::journal::Opened;
use crate::archive;
use crate::config::{ArchiveSettings, Config};
use crate::observe::metrics::Metrics;

/// How long a shutdown waits for the last entries to be copied.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// Refuses a wrong archive before a file journal is created, so that the data directory stays empty for a restore.
pub(super) async fn check(config: &Config) -> Result<(), StartError> {
    let Some(settings) = &config.archive else { return Ok(()) };
    if config.journal.is_shared() || config.data_dir.join(ARCHIVE).exists() {
        return Ok(());
    }
    let (url, token) = (&settings.url, &config.initial_cluster_token);
    let checked = async {
        archive::create(url, token)?;
        owner::check_unused(&Store::new(archive::open(url, token)?, Encryption::default())).await
    };
    checked.await.map_err(|error| failed(settings, &error))
}

/// An archive that belongs to this cluster, before the engine is opened.
pub(super) struct BoundArchive {
    journal: Arc<HeldJournal>,
    store: Store,
    owner: Owner,
    options: Options,
}

impl BoundArchive {
    /// Binds the configured archive, if there is one, and wraps the journal so that it is not trimmed past the archive.
    pub(super) async fn bind(
        config: &Config,
        opened: &mut Opened,
        encryption: &Encryption,
    ) -> Result<Option<Self>, StartError> {
        let Some(settings) = &config.archive else { return Ok(None) };
        let (url, token) = (&settings.url, &config.initial_cluster_token);
        let bound = async {
            let local = match opened.objects.clone() {
                Some(objects) => objects,
                None => Arc::new(FolderObjects::open(&config.data_dir, ARCHIVE)?),
            };
            let location = format!("{url} {token}");
            // A subfolder that disappears later indicates a missing mount, and is not created again on the local disk.
            if !owner::is_bound(&*local, &location).await? {
                archive::create(url, token)?;
            }
            let store = Store::new(archive::open(url, token)?, encryption.clone());
            Ok((owner::bind(&store, &*local, &location).await?, store))
        };
        let (owner, store) = bound.await.map_err(|error| failed(settings, &error))?;
        let held = Arc::new(HeldJournal::new(Arc::clone(&opened.journal)));
        opened.journal = held.clone();
        let options = Options { retention: settings.retention, ..Options::default() };
        Ok(Some(Self { journal: held, store, owner, options }))
    }

    /// Tells the key rotation which keys the archive needs.
    pub(super) fn keys(&self) -> Arc<dyn ArchiveKeys> {
        Arc::new(KeyInventory::new(self.store.clone(), self.options.retention))
    }

    /// Starts the archiver and registers it with the metrics. The key rotation must exist already: before that, reading an
    /// old entry changes the write key.
    pub(super) fn start(
        self,
        engine: &Engine,
        metrics: &Metrics,
    ) -> Result<ArchiverThread, StartError> {
        let Self { journal, store, owner, options } = self;
        let archiver = Arc::new(Archiver::new(engine.clone(), journal, store, owner, options));
        metrics.archive.register(&archiver);
        let thread = ArchiverThread::spawn(archiver);
        thread.map_err(|error| StartError(format!("cannot start the archiver thread: {error}")))
    }
}

fn failed(settings: &ArchiveSettings, error: &Error) -> StartError {
    StartError(format!("--archive={}: {error}", settings.url))
}

/// The thread that runs the archiver, so that a hanging mount blocks nothing else. Dropping this stops it.
pub struct ArchiverThread {
    stop: oneshot::Sender<()>,
    flushed: oneshot::Receiver<Result<(), Error>>,
}

impl ArchiverThread {
    fn spawn(archiver: Arc<Archiver>) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (mut done, flushed) = oneshot::channel();
        let work = move || async move {
            tokio::select! {
                () = archiver.run() => {}
                _ = stopped => {}
            }
            let result = tokio::select! {
                result = archiver.flush() => result,
                () = done.closed() => return,
            };
            // The journal closes its files when the last handle is dropped.
            drop(archiver);
            drop(done.send(result));
        };
        std::thread::Builder::new()
            .name("archiver".to_owned())
            .spawn(move || runtime.block_on(work()))?;
        Ok(Self { stop, flushed })
    }

    /// Copies the last entries of a stopped engine, within a time limit.
    pub async fn finish(self) {
        drop(self.stop);
        let error = match tokio::time::timeout(FLUSH_TIMEOUT, self.flushed).await {
            Ok(Ok(Ok(()))) => return,
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(_)) | Err(_) => format!("not finished within {FLUSH_TIMEOUT:?}"),
        };
        tracing::warn!(error, "the archive may lack the last entries until a leader runs again");
    }
}
