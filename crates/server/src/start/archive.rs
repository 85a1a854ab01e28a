//! Binds the archive to the cluster and starts the archiver.

use std::sync::Arc;

use backup::owner::{self, Owner};
use backup::{Archiver, Error, HeldJournal, KeyInventory, Options, Store};
use encryption::{ArchiveKeys, Encryption};
use engine::Engine;
use engine::restore::ARCHIVE;
use journal::FolderObjects;

use super::StartError;
use super::journal::Opened;
use crate::archive;
use crate::config::{ArchiveSettings, Config};
use crate::member::ArchiverThread;
use crate::observe::metrics::Metrics;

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

    /// Lets the engine heal damaged values from the archive.
    pub(super) fn copy(&self) -> Arc<dyn engine::Archive> {
        Arc::new(backup::ArchiveCopy::new(self.store.clone(), tokio::runtime::Handle::current()))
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
        let thread = ArchiverThread::spawn(archiver, engine.failure());
        thread.map_err(|error| StartError(format!("cannot start the archiver thread: {error}")))
    }
}

fn failed(settings: &ArchiveSettings, error: &Error) -> StartError {
    StartError(format!("--archive={}: {error}", settings.url))
}
