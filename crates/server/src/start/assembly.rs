//! Puts journal, engine and services together in an open data directory. These steps are the same
//! for a single server and for each member of a host.

use std::sync::Arc;

use audit::AuditLog;
use backup::Catalog;
use boxed::boxed;
use config::{AutoCompaction, Config, Identity as Ids};
use dashboard::Dashboard;
use diagnosis::Examiner;
use encryption::Encryption;
use engine::timeline::Bases;
use engine::{Options, SystemClock, Threads};
use futures::future::{OptionFuture, join3};
use journal::FailureSignal;
use journal::Objects;
use journal::file::{Disk, Footprint, RealDisk, Reserve};
use observe::metrics::{Metrics, Settings};
use observe::spans::Spans;
use observe::store::StoreMetrics;
use peers::Dialer;
use services::{Audience, Authentication, Identity, Limits, Services};
use state::MemberId;

use super::archive::{self, BoundArchive};
use super::directory::{self, Directory, SharedDirectory};
use super::hosting::Hosting;
use super::journal::{Context, Opened, check_checkpoints};
use super::moves::{self, Moves, Switch};
use super::rotation::Encrypted;
use super::store::ConfirmedStore;
use super::{RECORD_APPLIED_EVERY, access, authorities, backend, behind, cluster, texts, values};
use crate::announce::{Arrival, Origin};
use crate::http::WaitsFor;
use crate::member::{Committer, DirectoryLock, Member, MemberError, Setup};

/// Is told what a start waits for from now on.
type Progress<'a> = &'a (dyn Fn(WaitsFor) + Sync);

/// The parts of a member that a single server and a host each provide in their own way.
pub(crate) struct Assembly<'a> {
    pub(crate) config: &'a Config,
    pub(crate) keys: &'a Encryption,
    /// The file system of a file journal.
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) directory: Directory,
    pub(crate) failure: FailureSignal,
    pub(crate) audit_log: Option<AuditLog>,
    pub(crate) authentication: Authentication,
    pub(crate) dialer: Dialer,
    pub(crate) committer: Committer,
    /// `None` for a single server.
    pub(crate) hosting: Option<Hosting>,
}

impl Assembly<'_> {
    /// Opens the journal and the engine. `on_recovery` is called before the checkpoint is loaded,
    /// which blocks the calling thread.
    #[boxed]
    pub(crate) async fn finish(
        self,
        waits_for: Progress<'_>,
        on_recovery: Box<dyn FnOnce() + Send + '_>,
    ) -> Result<Member, MemberError> {
        let Self { config, keys, dialer, hosting, .. } = self;
        let ids = self.directory.ids;
        let is_account = hosting.as_ref().is_some_and(|hosting| hosting.is_account);
        let mut metrics = Services::metrics(metrics_settings(config));
        let (spans, exporter) = config.tracing.as_ref().map(Spans::new).unzip();
        metrics.spans = spans;
        if is_account {
            metrics.usage.clients = Arc::new(observe::usage::Clients::of_account());
        }
        let metrics = Arc::new(metrics);

        let (reserve, footprint) = match &hosting {
            Some(hosting) => (hosting.reserve.clone(), Footprint::Small),
            None => (Reserve::new(Arc::new(RealDisk), &config.data_dir), Footprint::Full),
        };
        let context = Context {
            store: Arc::clone(&metrics.store),
            commit_runtime: self.committer.handle(),
            failure: self.failure,
            disk: self.disk,
            reserve,
            footprint,
            pool: hosting.as_ref().and_then(|hosting| hosting.pool.clone()),
            clients: hosting.as_ref().map(|hosting| hosting.clients.clone()).unwrap_or_default(),
            supplier: None,
        };
        let shared_dir = self.directory.shared;
        let storage =
            Storage::open(config, keys, context, shared_dir, hosting.as_ref(), waits_for).await?;

        waits_for(WaitsFor::Recovery);
        on_recovery();
        let mut member = Member::open(Setup {
            engine: storage.engine_parts(config, ids, &metrics, &dialer, hosting.as_ref()),
            identity: identity(config, ids),
            limits: limits(config),
            metrics: Arc::clone(&metrics),
            authentication: self.authentication,
            shared_journal: storage.opened.shared.clone().filter(|_| storage.switch.is_none()),
            listeners: Vec::new(),
            settings: settings(config),
            access: access(config),
            gateway: config.flags.enable_grpc_gateway,
        })
        .await?;
        member.serving.peers =
            member.serving.peers.map(|peers| peers.timed(cluster::timing(config)));

        let encryption = storage.encrypted.encryption.clone();
        let bases = Bases::new(&checkpoints(config), storage.objects.clone(), &encryption);
        let movable = storage.movable(config);
        storage.hand_over(config, ids, &mut member, &metrics, hosting.as_ref()).await?;

        let services = member.serving.services.clone().with_audit_log(self.audit_log);
        let (examiner, audience) = if is_account {
            (Examiner::of_account(config), Audience::Tenant)
        } else {
            (
                Examiner::new(cluster::surroundings(config, &services.identity, dialer.clone())),
                Audience::Owner,
            )
        };
        let services = services.with_examiner(examiner);
        let mover = movable.map(|movable| Moves::start(movable, dialer, &services, &mut member));
        let services = services.with_mover(mover);
        let dashboard = Dashboard::new(config, &services.for_audience(audience), encryption);
        member.serving.dashboard = Some(Arc::clone(&dashboard));
        member.serving.services = services.with_rollback(bases).with_dashboard(dashboard);
        member.extras.exporter = exporter;
        member.extras.committer = Some(self.committer);
        member.extras.audience = audience;

        let engine = member.engine().clone();
        member.add_task("the usage sampler", async move {
            if is_account {
                metrics.usage.sample_while_used(&engine).await;
            } else {
                metrics.usage.sample(&engine).await;
            }
        });
        Ok(member)
    }
}

/// The journal of one start of a member, with its encryption and its archive.
struct Storage {
    opened: Opened,
    /// The bottom of `opened`, which lets it move. An account has none.
    switch: Option<Arc<Switch>>,
    /// The objects beside the journal, now or after a move.
    objects: Option<Arc<dyn Objects>>,
    encrypted: Encrypted,
    archive: Option<BoundArchive>,
    /// On a host, what the archive had before the journal was read.
    archived: Option<Catalog>,
    /// `None` for a file journal.
    store: Option<ConfirmedStore>,
    lock: DirectoryLock,
    reserve: Reserve,
    failure: FailureSignal,
}

impl Storage {
    async fn open(
        config: &Config,
        keys: &Encryption,
        context: Context,
        shared_dir: Option<SharedDirectory>,
        hosting: Option<&Hosting>,
        waits_for: Progress<'_>,
    ) -> Result<Self, MemberError> {
        let reserve = context.reserve.clone();
        let failure = context.failure.clone();
        let clients = context.clients.clone();
        waits_for(backend::waits_for(config));
        let mut opened = backend::open_unchecked(config, context.clone()).await?;
        let unchecked = opened.unchecked.take();

        let known_id = shared_dir.as_ref().and_then(|dir| dir.member);
        let file_lock = shared_dir.map(|dir| dir.lock);
        let mut switch = None;
        let lock = match (hosting, file_lock) {
            (Some(_), Some(file)) => DirectoryLock::File(file),
            (Some(_), None) => DirectoryLock::Journal(Arc::clone(&opened.journal)),
            (None, file) => switch.insert(Switch::wrap(&mut opened, config, context, file)).lock(),
        };

        // The journal may have moved, and must then not be taken for a store of its own.
        let arrival =
            OptionFuture::from(switch.as_ref().map(|it| moves::check_arrival(it, config)));
        let store = ConfirmedStore::check(config, &opened, known_id, hosting);
        let (arrival, store, ()) = join3(arrival, store, check_checkpoints(unchecked)).await;
        arrival.transpose()?;
        let mut store = store?;
        if let Some(store) = &store
            && hosting.is_none()
            && matches!(store.origin(), Origin::Joined)
        {
            authorities::check(config, &*store.objects).await?;
        }

        let objects = switch.clone().map(|it| it as Arc<dyn Objects>).or(opened.objects.clone());
        let unwrapped = Arc::clone(&opened.journal);
        let key = hosting.and_then(|it| it.key);
        let encrypted = Encrypted::wrap(&mut opened, objects.clone(), keys, key);
        waits_for(WaitsFor::Archive);
        let bound = BoundArchive::bind(config, &mut opened, &encrypted.encryption, &clients).await;

        // An empty journal beside an archive that is in use is no new store, but a lost one.
        let is_empty = store.as_ref().is_some_and(|it| matches!(it.origin(), Origin::Created));
        if let Some(hosting) = hosting
            && is_empty
            && bound.is_err()
            && archive::is_used(config, &clients).await
        {
            return Err(MemberError::Refused(hosting.lost.clone()));
        }
        let archive = bound?;
        if let (Some(store), Some(archive)) = (&mut store, &archive) {
            store.archive_owner = Some(archive.owner.clone());
        }

        let archived = match (&archive, hosting) {
            (Some(archive), Some(_)) => archive.catalog().await,
            _ => None,
        };
        // An account may be too large to be read twice, and a claim changes none of its keys.
        if let (Some(archived), Some(hosting)) = (&archived, hosting)
            && !hosting.is_account
        {
            Box::pin(behind::foresee(archived, unwrapped, config, keys, hosting)).await?;
        }
        Ok(Self {
            opened,
            switch,
            objects,
            encrypted,
            archive,
            archived,
            store,
            lock,
            reserve,
            failure,
        })
    }

    fn engine_parts(
        &self,
        config: &Config,
        ids: Ids,
        metrics: &Metrics,
        dialer: &Dialer,
        hosting: Option<&Hosting>,
    ) -> engine::Parts {
        let cluster =
            |store| cluster::options(config, store, &metrics.peers, dialer.clone(), hosting);
        let mut options = Options {
            encryption: self.encrypted.encryption.clone(),
            archive: self.archive.as_ref().map(BoundArchive::copy),
            database: self.opened.database.clone(),
            later_objects: self.objects.clone(),
            failure: self.failure.clone(),
            reserve: self.reserve.clone(),
            ..engine_options(config)
        };
        if let Some(hosting) = hosting {
            hosting.adjust_engine(&mut options);
        }

        engine::Parts {
            journal: Arc::clone(&self.opened.journal),
            checkpoints: Some(checkpoints(config)),
            clock: Arc::new(SystemClock::new()),
            spawner: Arc::new(Threads),
            member: MemberId(ids.member_id),
            cluster: self.store.as_ref().map(cluster),
            observer: Arc::<StoreMetrics>::clone(&metrics.store),
            options,
        }
    }

    fn movable(&self, config: &Config) -> Option<moves::Movable> {
        Some(moves::Movable {
            switch: self.switch.clone()?,
            config: config.clone(),
            journal: Arc::downgrade(&self.opened.journal),
            held: self.archive.as_ref().map(|archive| Arc::downgrade(&archive.held_journal())),
        })
    }

    fn origin(&self) -> Origin {
        match &self.store {
            Some(store) => store.origin(),
            None if self.opened.is_new_file => Origin::Created,
            None => Origin::Resumed,
        }
    }

    /// Records the member's id, starts the work that needs its engine, and leaves the rest to the
    /// member.
    async fn hand_over(
        self,
        config: &Config,
        ids: Ids,
        member: &mut Member,
        metrics: &Metrics,
        hosting: Option<&Hosting>,
    ) -> Result<(), MemberError> {
        let engine = member.engine().clone();
        let mut store_id = None;
        if let Some(store) = &self.store {
            store_id = store.record(config).await?;
            member.serving.peers =
                member.serving.peers.take().map(|peers| peers.of_store(store.known.clone()));
            let ids = Ids { member_id: engine.status().member.0, ..config.identity };
            directory::save_ids(config, ids, store.keeping)?;
            if hosting.is_none() {
                authorities::record(config, &*store.objects).await;
            }
        }

        let arrival = Arrival::new(self.origin(), ids.cluster_id, &engine);
        arrival.log(config, store_id);
        member.extras.arrival = Some(arrival);

        let archive = self.archive;
        let rotation = self.encrypted.rotation(config, &engine, metrics, archive.as_ref()).await;
        if let Some(rotation) = rotation {
            member.add_task("the key rotation", rotation);
        }

        if let Some(hosting) = hosting {
            if let Some(archived) = &self.archived {
                let revision = engine.view().revision();
                behind::check(archived, &*self.opened.journal, revision, hosting).await?;
            }
        } else if let Some(archive) = &archive
            && let Some(revision) = archive.lost_revision().await
        {
            engine.stay_above(revision);
        }

        let threads = hosting.and_then(|hosting| hosting.archive_threads.as_ref());
        let services = &member.serving.services;
        let start = |archive: BoundArchive| archive.start(services, ids.cluster_id, threads);
        let archiver = archive.map(start).transpose()?;

        member.extras.archiver = archiver;
        member.extras.lock = Some(self.lock);
        Ok(())
    }
}

fn checkpoints(config: &Config) -> std::path::PathBuf {
    config.data_dir.join("checkpoints")
}

fn identity(config: &Config, ids: Ids) -> Identity {
    Identity {
        cluster_id: ids.cluster_id,
        member_id: ids.member_id,
        name: config.flags.name.clone(),
        client_urls: texts(&config.flags.advertise_client_urls),
        peer_urls: texts(&config.initial_advertise_peer_urls),
    }
}

fn limits(config: &Config) -> Limits {
    let clamp = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
    Limits {
        max_request_bytes: clamp(config.max_request_bytes.0),
        max_txn_ops: clamp(config.flags.max_txn_ops),
        max_learners: config.max_learners,
        min_lease_ttl: config.min_lease_ttl_seconds,
        warn_request_after: config.flags.warning_unary_request_duration,
    }
}

fn metrics_settings(config: &Config) -> Settings {
    Settings {
        extensive: config.metrics_extensive,
        warn_apply_after: config.flags.warning_apply_duration,
    }
}

fn settings(config: &Config) -> grpc::Settings {
    let mut settings = grpc::Settings {
        max_message: limits(config).max_message(),
        max_concurrent_streams: config.max_concurrent_streams,
        ..grpc::Settings::default()
    };
    settings.min_ping_interval = Some(config.grpc_keepalive_min_time);
    settings.keepalive_interval = config.grpc_keepalive.map(|keepalive| keepalive.interval);
    if let Some(keepalive) = config.grpc_keepalive {
        settings.keepalive_timeout = keepalive.timeout;
    }
    settings
}

fn engine_options(config: &Config) -> Options {
    let auto_compaction = match config.auto_compaction {
        AutoCompaction::Off => engine::AutoCompaction::Off,
        AutoCompaction::Periodic(retention) => engine::AutoCompaction::Periodic(retention),
        AutoCompaction::Revision(keep) => engine::AutoCompaction::Revision(keep),
    };
    let watch = engine::watch::Options {
        progress_interval: config.watch_progress_notify_interval,
        max_response_bytes: limits(config).max_message(),
        ..engine::watch::Options::default()
    };
    Options {
        quota: config.quota_backend_bytes.map(|bytes| bytes.0),
        auto_compaction,
        level: config.level,
        record_applied_every: RECORD_APPLIED_EVERY,
        values: values::options(config),
        watch,
        ..Options::default()
    }
}
