//! Puts journal, engine and services together in an open data directory. These steps are the same
//! for a single server and for each member of a host.

use std::sync::{Arc, Weak};

use audit::AuditLog;
use backup::Clearance;
use boxed::boxed;
use config::{Config, Identity as Ids};
use dashboard::{Continuity, Dashboard};
use diagnosis::Examiner;
use encryption::Encryption;
use journal::FailureSignal;
use journal::file::{Disk, Footprint, RealDisk, Reserve};
use observe::metrics::{Metrics, Settings};
use observe::spans::Spans;
use observe::store::StoreMetrics;
use offline::data_dir::{DataDir, Start};
use peers::Dialer;
use services::{Audience, Authentication, Identity, RollbackLog, Services};
use state::Level;

use super::archive::BoundArchive;
use super::directory::{Directory, announce_nesting};
use super::hosting::Hosting;
use super::journal::Context;
use super::moves::{Movable, Moves};
use super::storage::{Progress, Storage};
use super::{StartError, access, cluster, limits, texts};
use crate::announce::{Arrival, Origin};
use crate::http::WaitsFor;
use crate::member::{ArchiverThread, Committer, Member, MemberError, Setup};

/// The parts of a member that a single server and a host each provide in their own way.
pub(crate) struct Assembly<'a> {
    pub(crate) keys: &'a Encryption,
    /// The file system of a file journal.
    pub(crate) disk: Arc<dyn Disk>,
    /// It must be open.
    pub(crate) directory: Directory<'a>,
    /// The right of this process to write the store's archive.
    pub(crate) clearance: &'a Clearance,
    pub(crate) failure: FailureSignal,
    pub(crate) audit_log: Option<AuditLog>,
    pub(crate) authentication: Authentication,
    pub(crate) dialer: Dialer,
    pub(crate) committer: Committer,
    pub(crate) continuity: Continuity,
    pub(crate) rollbacks: RollbackLog,
}

impl Assembly<'_> {
    /// Opens the journal and the engine. `on_recovery` is called before the checkpoint is loaded,
    /// which blocks the calling thread. The member's services hold its moves.
    #[boxed]
    pub(crate) async fn finish(
        self,
        waits_for: Progress<'_>,
        on_recovery: Box<dyn FnOnce() + Send + '_>,
    ) -> Result<(Member, Weak<Moves>), MemberError> {
        let Self { keys, dialer, directory, clearance, continuity, rollbacks, .. } = self;
        let Directory { config, hosting, .. } = directory;
        let is_account = hosting.is_some_and(|hosting| hosting.is_account);
        let account = hosting.filter(|_| is_account).map(|hosting| hosting.label.as_str());
        let mut metrics = Services::metrics(metrics_settings(config));
        let (spans, exporter) = config.tracing.as_ref().map(Spans::new).unzip();
        metrics.spans = spans;
        metrics.started = continuity.started();
        if is_account {
            metrics.usage.clients = Arc::new(observe::usage::Clients::of_account());
        }
        let metrics = Arc::new(metrics);

        let (reserve, footprint) = match hosting {
            Some(hosting) => (hosting.reserve.clone(), Footprint::Small),
            None => {
                let disk = directory.disk(Arc::new(RealDisk));
                (Reserve::new(disk, &directory.data_dir.folder()), Footprint::Full)
            }
        };
        let context = Context {
            store: Arc::clone(&metrics.store),
            commit_runtime: self.committer.handle(),
            failure: self.failure,
            disk: directory.disk(self.disk),
            reserve,
            footprint,
            clients: hosting.map(|hosting| hosting.clients.clone()).unwrap_or_default(),
        };
        let mut storage = Storage::open(directory, keys, context, clearance, waits_for).await?;

        let known = storage.shared.as_ref().map(|shared| shared.known.clone()).unwrap_or_default();
        let tenancy = hosting.map(Hosting::tenancy);
        let peers = cluster::client(config, known.clone(), &metrics.peers, dialer.clone(), tenancy);
        let mut engine = storage.engine_parts(peers, cluster::process(config, tenancy));
        engine.observer = Arc::<StoreMetrics>::clone(&metrics.store);

        waits_for(WaitsFor::Recovery);
        on_recovery();
        let mut member = Member::open(Setup {
            engine,
            identity: identity(config, storage.ids),
            limits: limits(config),
            metrics: Arc::clone(&metrics),
            authentication: self.authentication,
            shared_journal: None,
            listeners: Vec::new(),
            settings: settings(config),
            access: access(config),
            gateway: config.flags.enable_grpc_gateway,
        })
        .await?;
        storage.record(member.engine()).await?;
        member.set_peer_timing(cluster::timing(config, tenancy));
        member.serving.peers = member.serving.peers.map(|peers| peers.of_store(known));

        let encryption = storage.encrypted.encryption.clone();
        let bases = storage.bases();
        let movable = movable(&storage);
        hand_over(storage, &mut member, &metrics).await?;

        let services = member.serving.services.clone().with_audit_log(self.audit_log);
        let (examiner, audience) = if let Some(name) = account {
            let peers = cluster::inquirer(&services.identity, dialer.clone());
            (Examiner::of_account(config, name, peers), Audience::Tenant)
        } else {
            let disk = hosting.is_none().then(|| member.engine().disk());
            let around = cluster::surroundings(config, &services.identity, dialer.clone(), disk);
            (Examiner::new(around), Audience::Owner)
        };
        let services = services.with_examiner(examiner);
        let moves = Moves::start(movable, dialer, &services, &mut member);
        let weak_moves = Arc::downgrade(&moves);
        let services = services.with_mover(Some(moves));
        let parts =
            dashboard::Parts { encryption, account, continuity, rollbacks: rollbacks.clone() };
        let dashboard = Dashboard::new(config, &services.for_audience(audience), parts);
        member.serving.dashboard = Some(Arc::clone(&dashboard));
        member.serving.services =
            services.with_rollback(bases, rollbacks).with_dashboard(dashboard);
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
        Ok((member, weak_moves))
    }
}

fn movable(storage: &Storage<'_>) -> Movable {
    Movable {
        switch: Arc::clone(&storage.switch),
        tenancy: storage.hosting.map(Hosting::tenancy),
        config: storage.config.clone(),
        store_id: storage.store_id,
        journal: Arc::downgrade(&storage.opened.journal),
        held: storage.archive.as_ref().map(|archive| Arc::downgrade(&archive.journal)),
    }
}

/// Starts the work that needs the member's engine, and leaves the storage to the member.
async fn hand_over(
    storage: Storage<'_>,
    member: &mut Member,
    metrics: &Metrics,
) -> Result<(), StartError> {
    let config = storage.config;
    let engine = member.engine().clone();
    let origin = match storage.start {
        Start::Create => Origin::Created,
        Start::Join => Origin::Joined,
        Start::Resume | Start::Convert => Origin::Resumed,
    };
    let arrival = Arrival::new(origin, storage.ids.cluster_id, &engine);
    arrival.log(config, storage.store_id);
    member.extras.arrival = Some(arrival);

    prepare_for_old_releases(&storage, engine.cluster().level());
    if storage.hosting.is_none() && storage.shared.is_some() {
        let levels = engine.cluster().level_changes();
        let data_dir = DataDir::at(&config.data_dir);
        member.add_task("the layout of the data directory", announce_nesting(data_dir, levels));
    }

    let archive = storage.archive.as_ref();
    let keys = archive.map(BoundArchive::keys);
    if let Some(rotation) = storage.encrypted.rotation(config, &engine, metrics, keys).await {
        member.add_task("the key rotation", rotation);
    }

    let threads = storage.hosting.and_then(|hosting| hosting.archive_threads.as_ref());
    let archiver = storage.archiver(&engine, |options| {
        threads.into_iter().for_each(|threads| threads.share_turns(options));
        if let Some(hosting) = storage.hosting {
            options.running_time = hosting.running_time.clone();
        }
    });
    if let (Some(archiver), Some(archive)) = (archiver.map(Arc::new), archive) {
        member.serving.services.archiver.get_or_init(|| Arc::downgrade(&archiver));
        let scratch = config.data_dir.clone();
        let thread = ArchiverThread::spawn(archiver, scratch, engine.failure(), threads)
            .map_err(|cause| StartError::Thread { thread: "the archiver thread", cause })?;
        let remedies = archive.remedies.clone();
        member.extras.archiver = Some(thread.explaining(move |refusal| remedies.explain(refusal)));
        member.extras.binding = Some(archive.binding.clone());
    }
    member.extras.lock = Some(storage.lock);
    Ok(())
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

/// Lets a release that keeps its checkpoints in the archive's folder take the store over.
fn prepare_for_old_releases(storage: &Storage<'_>, own_level: Level) {
    let Some(archive) = &storage.config.archive else { return };
    let limit = storage.hosting.and_then(|hosting| hosting.level_limit.as_ref());
    let level = limit.map_or(own_level, |limit| *limit.borrow());
    if storage.shared.is_none() || level >= Level::INTRODUCTIONS {
        return;
    }

    let token = &storage.config.initial_cluster_token;
    let catalogue = storage.hosting.and_then(|hosting| hosting.clients.catalogue.as_deref());
    if let Err(error) = crate::archive::create_for_old_checkpoints(&archive.url, token, catalogue) {
        tracing::warn!(%error, "an earlier release could not share this store's checkpoints");
    }
}
