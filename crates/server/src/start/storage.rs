//! Opens the journal of a starting member, with its encryption and its archive, and decides the
//! start with what it finds there. A server, a host and the simulation all start this way.
//!
//! Each check comes before anything is written that it could refuse, so a start with a wrong
//! address or token leaves nothing behind that the corrected one trips over.

use std::sync::Arc;

use backup::{Archiver, Clearance, Store};
use boxed::boxed;
use config::{AutoCompaction, Config, Identity as Ids, JournalPlace};
use encryption::Encryption;
use engine::replication::{Peers, Process};
use engine::{Engine, JournalContents, Options, StoreId, SystemClock};
use futures::future::{OptionFuture, join};
use journal::file::{Disk, RealDisk, Reserve};
use journal::{FailureSignal, Objects};
use observe::store::StoreMetrics;
use offline::data_dir::{DataDir, Role, Start};
use state::MemberId;
use storage::checkpoint::base::Bases;
use storage::{DiskPath, Threads};

use super::archive::{self, BoundArchive};
use super::clients::Clients;
use super::directory::Directory;
use super::hosting::Hosting;
use super::journal::{Context, Opened};
use super::moves::{self, Switch};
use super::rotation::Encrypted;
use super::store::ConfirmedStore;
use super::supplier::Supplier;
use super::{RECORD_APPLIED_EVERY, StartError, authorities, backend, cluster, values};
use crate::http::WaitsFor;
use crate::member::{DirectoryLock, MemberError};

/// The entries after which a small store on a bucket or Cosmos DB writes a checkpoint. A start
/// reads so many from a bucket in the same region in about a quarter of a second.
pub const CHECKPOINT_ENTRIES: u64 = 256;

/// Is told what a start waits for from now on.
pub(super) type Progress<'a> = &'a (dyn Fn(WaitsFor) + Sync);

/// The storage of one start of a member. Its directory stays locked for as long as this lives.
pub struct Storage<'a> {
    pub(super) config: &'a Config,
    pub(super) hosting: Option<&'a Hosting>,
    data_dir: DataDir,
    /// For the checkpoints and value files.
    disk: Arc<dyn Disk>,
    pub(super) start: Start,
    pub(super) ids: Ids,
    /// `None` while a shared journal has none.
    pub(super) store_id: Option<StoreId>,
    pub(super) opened: Opened,
    /// The bottom of `opened`, which lets it move.
    pub(super) switch: Arc<Switch>,
    pub(super) encrypted: Encrypted,
    pub(super) archive: Option<BoundArchive>,
    /// `None` for a file journal.
    pub(super) shared: Option<ConfirmedStore>,
    pub(super) lock: DirectoryLock,
    reserve: Reserve,
    failure: FailureSignal,
}

impl<'a> Storage<'a> {
    /// Opens the data directory, and the shared journal and the archive that `supplier` has.
    ///
    /// # Errors
    /// As a server's start.
    pub async fn supplied(
        config: &'a Config,
        keys: &Encryption,
        supplier: Arc<dyn Supplier>,
        clearance: &Clearance,
    ) -> Result<Self, MemberError> {
        let mut directory = Directory::survey(config, None)?;
        directory.decide()?;
        directory.open()?;

        let metrics = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
        let clients = Clients { supplier: Some(supplier), ..Clients::default() };
        let context = Context { clients, ..Context::of_command(metrics) };
        Self::open(directory, keys, context, clearance, &|_| {}).await
    }

    /// `directory` must be open.
    pub(super) async fn open(
        mut directory: Directory<'a>,
        keys: &Encryption,
        context: Context,
        clearance: &Clearance,
        waits_for: Progress<'_>,
    ) -> Result<Self, MemberError> {
        let Directory { config, hosting, .. } = directory;
        let Context { reserve, failure, clients, .. } = context.clone();
        waits_for(backend::waits_for(config));
        let mut opened = backend::open(config, context.clone()).await?;

        // The role comes after the journal, so a directory that has one and no journal has lost it.
        let ids = directory.ids();
        if !config.journal.is_shared() {
            directory.data_dir.set_role(&Role::File(ids)).map_err(StartError::from)?;
        }

        let switch = Switch::wrap(&mut opened, config, context, directory.lock.take());
        let lock = switch.lock();
        directory.facts.journal = survey_journal(config, hosting, &opened, &switch).await?;
        let start = directory.decide()?;

        let shared = opened.objects.clone().map(|it| ConfirmedStore::new(&directory.facts, it));
        if let (Some(shared), None, Start::Join) = (&shared, hosting, start) {
            authorities::check(config, &*shared.objects).await?;
        }
        let recorded = directory.facts.record.store.as_ref().map(|store| store.id);
        let store_id = shared.as_ref().map_or(recorded.or(opened.log), ConfirmedStore::id);

        let objects = Some(Arc::clone(&switch) as Arc<dyn Objects>);
        let encrypted = Encrypted::wrap(&mut opened, objects, keys, hosting.and_then(|it| it.key));
        waits_for(WaitsFor::Archive);
        let encryption = &encrypted.encryption;
        let archive =
            bind_archive(&mut directory, &opened, encryption, &clients, clearance, store_id)
                .await?;
        if let Some(archive) = &archive {
            opened.journal = archive.journal.clone();
        }

        if start == Start::Create
            && !directory.is_account()
            && let Some(settings) = &config.archive
        {
            crate::archive::report_neighbours(&settings.url, &config.initial_cluster_token);
        }

        let storage = Self {
            config,
            hosting,
            disk: directory.disk(Arc::new(RealDisk)),
            data_dir: directory.data_dir,
            start,
            ids,
            store_id,
            opened,
            switch,
            encrypted,
            archive,
            shared,
            lock,
            reserve,
            failure,
        };
        storage.name_writer();
        Ok(storage)
    }

    /// Tells the archive which store writes it. An account's has its service for that.
    fn name_writer(&self) {
        let is_account = self.hosting.is_some_and(|hosting| hosting.service.is_some());
        if let (Some(archive), Some(id), false) = (&self.archive, self.store_id, is_account) {
            archive.binding.store.set_writer(id);
        }
    }

    /// The parts of the member's engine, which reaches the other members through `peers`.
    #[must_use]
    pub fn engine_parts(&self, peers: Arc<dyn Peers>, process: Process) -> engine::Parts {
        let Self { config, hosting, .. } = *self;
        let mut options = Options {
            encryption: self.encrypted.encryption.clone(),
            archive: self.archive.as_ref().map(BoundArchive::copy),
            start_check: self.archive.as_ref().map(|it| it.start_check(&self.encrypted.journal)),
            database: self.opened.database.clone(),
            later_objects: self.encrypted.objects.clone(),
            failure: self.failure.clone(),
            reserve: self.reserve.clone(),
            disk: Arc::clone(&self.disk),
            ..engine_options(config)
        };
        if let Some(hosting) = hosting {
            hosting.adjust_engine(&mut options);
        }
        options.checkpoint_after = config.checkpoint_bytes.unwrap_or(options.checkpoint_after);

        let cluster =
            |store| cluster::options(config, store, peers, process, hosting.map(Hosting::tenancy));
        engine::Parts {
            journal: Arc::clone(&self.opened.journal),
            checkpoints: Some(self.data_dir.checkpoints()),
            clock: Arc::new(SystemClock::new()),
            spawner: Arc::new(Threads),
            member: MemberId(self.ids.member_id),
            cluster: self.shared.as_ref().map(cluster),
            observer: Arc::new(()),
            options,
        }
    }

    /// Records in the data directory which member of which store `engine` has become.
    ///
    /// # Errors
    /// If that cannot be written, or the journal has meanwhile got the identity of another store.
    #[boxed]
    pub async fn record(&mut self, engine: &Engine) -> Result<(), MemberError> {
        let Some(shared) = &self.shared else { return Ok(()) };
        let config = self.config;
        let owner = self.archive.as_ref().map(|archive| &archive.binding.owner);
        self.store_id = shared.record(config, &self.data_dir, owner).await?;
        self.name_writer();

        let ids = Ids { member_id: engine.status().member.0, ..config.identity };
        self.data_dir.set_role(&Role::Shared(ids)).map_err(StartError::from)?;
        if self.hosting.is_none() {
            authorities::record(config, &*shared.objects).await;
        }
        Ok(())
    }

    /// The encryption, and the journal and the objects below it.
    #[must_use]
    pub const fn encrypted(&self) -> &Encrypted {
        &self.encrypted
    }

    /// The place for the states with which rollbacks begin.
    #[must_use]
    pub fn bases(&self) -> Bases {
        let Encrypted { encryption, objects, .. } = &self.encrypted;
        let folder = DiskPath::new(Arc::clone(&self.disk), self.data_dir.checkpoints());
        Bases::new(&folder, objects.clone(), encryption)
    }

    /// The archiver, if there is an archive. `adjust` may change its settings. The key rotation
    /// must exist before it runs: until then, reading an old entry changes the write key.
    pub fn archiver(
        &self,
        engine: &Engine,
        adjust: impl FnOnce(&mut backup::Options),
    ) -> Option<Archiver> {
        let archive = self.archive.as_ref()?;
        let cluster_id = self.ids.cluster_id;
        let mut options = backup::Options { cluster_id, ..archive.options.clone() };
        adjust(&mut options);
        Some(archive.archiver(engine, options))
    }

    /// The error of a member whose archiver has stopped it.
    #[must_use]
    pub fn refusal(&self) -> Option<MemberError> {
        let archive = self.archive.as_ref()?;
        let refusal = archive.binding.clearance().refusal()?;
        Some(MemberError::Outdated(archive.remedies.explain(&refusal)))
    }
}

/// What a shared journal holds; `None` for a file.
async fn survey_journal(
    config: &Config,
    hosting: Option<&Hosting>,
    opened: &Opened,
    switch: &Switch,
) -> Result<Option<JournalContents>, MemberError> {
    // The journal may have moved, and must then not be taken for a store of its own.
    let arrival = moves::check_arrival(switch, config, hosting.map(Hosting::tenancy));
    let read = |objects| JournalContents::of(&*opened.journal, objects);
    let contents = OptionFuture::from(opened.objects.as_deref().map(read));
    let (arrival, contents) = join(arrival, contents).await;
    arrival?;
    Ok(contents.transpose()?)
}

async fn bind_archive(
    directory: &mut Directory<'_>,
    opened: &Opened,
    encryption: &Encryption,
    clients: &Clients,
    clearance: &Clearance,
    store_id: Option<StoreId>,
) -> Result<Option<BoundArchive>, MemberError> {
    let config = directory.config;
    let Some(settings) = &config.archive else { return Ok(None) };
    let bound = async {
        let store = Store::new(clients.backups(&settings.url, config)?, encryption.clone());
        let journal = Arc::clone(&opened.journal);
        let local = opened.objects.clone();
        BoundArchive::bind(directory, settings, store, journal, local, clearance.clone()).await
    };
    let error = match bound.await {
        Ok(archive) => return Ok(Some(archive)),
        Err(error) => error,
    };

    // An empty journal beside an archive that is in use is no new store, but a lost one.
    let is_empty = directory.facts.journal == Some(JournalContents::Empty);
    if is_empty || error == backup::Error::Foreign {
        // A store that this start has created has no later self.
        let is_new = directory.decide()? == Start::Create;
        archive::survey_unclaimed(directory, clients, if is_new { None } else { store_id }).await;
        directory.decide()?;
    }
    Err(archive::failed(settings, &error).into())
}

fn engine_options(config: &Config) -> Options {
    let auto_compaction = match config.auto_compaction {
        AutoCompaction::Off => engine::AutoCompaction::Off,
        AutoCompaction::Periodic(retention) => engine::AutoCompaction::Periodic(retention),
        AutoCompaction::Revision(keep) => engine::AutoCompaction::Revision(keep),
    };
    let watch = engine::watch::Options {
        progress_interval: config.watch_progress_notify_interval,
        max_response_bytes: super::limits(config).max_message(),
        ..engine::watch::Options::default()
    };
    Options {
        quota: config.quota_backend_bytes.map(|bytes| bytes.0),
        auto_compaction,
        level: config.level,
        compression: config.compression,
        gather_writes: config.gather_writes,
        checkpoint_entries: match config.journal {
            JournalPlace::File | JournalPlace::Postgres(_) => None,
            JournalPlace::Cosmos(_) | JournalPlace::Bucket(_) => Some(CHECKPOINT_ENTRIES),
        },
        record_applied_every: RECORD_APPLIED_EVERY,
        values: values::options(config),
        watch,
        ..Options::default()
    }
}
