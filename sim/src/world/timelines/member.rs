//! The process of a member. It opens its storage as a server does, but on simulated buckets, and
//! runs its engine without sockets.

use std::future::pending;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::Clearance;
use config::{Config, JournalPlace, Parsed};
use encryption::rotation::{self, Rotation};
use engine::replication::Process;
use engine::{Engine, StopReason, Tasks};
use futures::future::BoxFuture;
use journal::{FailureSignal, JournalError, Objects};
use object_journal::service;
use parking_lot::Mutex;
use server::keys::EngineStore;
use server::member::MemberError;
use server::start::{Encrypted, Storage, Supplied, Supplier};
use state::Revision;
use storage::DiskPath;
use storage::checkpoint::CheckpointKeys;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::bucket::Bucket;
use super::clock::MachineClock;
use super::context::Context;
use super::dialer::Dialer;
use super::documents::SiteJournal;
use super::fetches::MemberObjects;
use super::ledger::lacks_values;
use super::network::{Endpoint, Line};
use crate::machine::addresses::{client_url, peer_url};
use crate::machine::geography::Region;
use crate::runtime::capture;
use crate::runtime::node::Node;

/// The cluster id, as a bucket has it.
pub(super) const CLUSTER: &str = "c1";
/// The time that a stop gives the archive.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(8);
const ROTATION_STEP: Duration = Duration::from_secs(2);

/// The inputs of a member's process.
#[derive(Clone)]
pub(super) struct Spec {
    pub(super) context: Arc<Context>,
    pub(super) site: u64,
    pub(super) node: Node,
    pub(super) database: Bucket,
    pub(super) archive: Option<Bucket>,
    pub(super) folder: PathBuf,
    pub(super) clock: Arc<MachineClock>,
    /// `--initial-cluster-state existing`.
    pub(super) is_joining: bool,
}

/// What the operator can see of a member.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) endpoint: Weak<Endpoint>,
    /// The revision at its last orderly stop, if it has not served since.
    pub(super) last_revision: Option<Revision>,
}

impl Spec {
    pub(super) fn label(&self) -> String {
        format!("{} of site {}", self.node, self.site)
    }

    /// `None` in a run without regions.
    pub(super) fn region(&self) -> Option<Region> {
        let home = self.context.settings.home?;
        Some(if self.node == home { Region::HOME } else { Region::FAR })
    }

    pub(super) fn checkpoints(&self) -> PathBuf {
        journal::stored::folder_of(&self.folder).join("checkpoints")
    }

    fn config(&self) -> Config {
        let nodes = (1..=self.context.settings.members).map(|number| Node(number as u8));
        let members: Vec<String> = nodes.map(|node| format!("{node}={}", peer_url(node))).collect();
        let archive = if self.archive.is_some() { "s3://simulated/archive" } else { "" };
        let region = self.region().map(|region| format!("--region={region}"));
        let arguments = [
            "meridian".to_owned(),
            "--journal=s3://simulated/store".to_owned(),
            format!("--archive={archive}"),
            format!("--name={}", self.node),
            format!("--advertise-client-urls={}", client_url(self.node)),
            format!("--data-dir={}", self.folder.display()),
            format!("--initial-advertise-peer-urls={}", peer_url(self.node)),
            format!("--initial-cluster={}", members.join(",")),
            format!("--initial-cluster-state={}", if self.is_joining { "existing" } else { "new" }),
        ];
        let arguments = arguments.into_iter().chain(region);
        match config::from_process(arguments.map(Into::into), [], |_| Ok(String::new())) {
            Parsed::Serve(config, _) => *config,
            other => panic!("the flags of a simulated member are refused: {other:?}"),
        }
    }
}

/// Runs a process until it is terminated or fails. As the program does, it starts its member again
/// after a new timeline.
pub(super) async fn run(
    spec: Spec,
    line: Line,
    terminated: watch::Receiver<bool>,
    observed: Arc<Mutex<Observed>>,
) -> Result<(), MemberError> {
    let keys = spec.context.load_keys();
    let config = spec.config();
    let process = Process::default();
    let clearance = Clearance::default();
    let backends = Arc::new(Backends { spec: spec.clone(), line: line.clone() });
    let terminated = || async { drop(terminated.clone().wait_for(|is_set| *is_set).await) };

    let error = loop {
        let start = async {
            let mut storage =
                Storage::supplied(&config, &keys, backends.clone(), &clearance).await?;
            let member = Member::start(&spec, &line, &mut storage, process.clone()).await?;
            Ok((storage, member))
        };
        let started = tokio::select! {
            biased;
            () = terminated() => return Ok(()),
            started = start => started,
        };
        let (storage, member) = match started {
            Ok(started) => started,
            Err(error) => break error,
        };

        let engine = member.endpoint.engine.clone();
        *observed.lock() =
            Observed { endpoint: Arc::downgrade(&member.endpoint), last_revision: None };
        member.serve(&spec.context, terminated()).await;
        observed.lock().last_revision = Some(engine.view().revision());
        if !lacks_values(&engine, &engine.view()) {
            spec.context.ledger.note_view(&engine.view(), &format!("the stop of {}", spec.label()));
        }

        if let Some(refusal) = storage.refusal() {
            break refusal;
        }
        match (engine.status().stop_reason, engine.failure().get()) {
            (Some(StopReason::Diverged), _) => {
                break MemberError::Diverged(engine.diverged().unwrap_or_default().to_owned());
            }
            (_, Some(failure)) => break MemberError::Failed(failure),
            (None, _) => return Ok(()),
            (Some(StopReason::Overtaken), _) => {}
            (Some(StopReason::Displaced), _) => break MemberError::Displaced,
            (Some(_), _) => break MemberError::Rejected,
        }
    };

    spec.context.say(format_args!("{} exits: {error}", spec.label()));
    if let MemberError::Failed(failure) = &error {
        capture::fail(format!("{} has failed on a sound disk: {failure}", spec.label()));
    }
    Err(error)
}

/// The buckets that a member's flags name.
struct Backends {
    spec: Spec,
    line: Line,
}

impl Supplier for Backends {
    fn open<'a>(
        &'a self,
        _: &'a JournalPlace,
        failure: FailureSignal,
    ) -> BoxFuture<'a, Result<Supplied, JournalError>> {
        Box::pin(async move {
            let context = Arc::clone(&self.spec.context);
            let database = self.spec.database.client(&context, &self.line);
            let journal = Arc::new(SiteJournal::open(database.clone(), CLUSTER, failure).await?);
            let objects = Arc::new(MemberObjects {
                journal: journal.clone(),
                database: database.clone(),
                cluster: CLUSTER,
                context,
            });
            Ok(Supplied { journal, objects, database: Some(database) })
        })
    }

    fn archive(&self) -> Option<Arc<dyn Objects>> {
        let client = self.spec.archive.as_ref()?.client(&self.spec.context, &self.line);
        Some(Arc::new(service::open_objects(client)))
    }
}

/// A member that is ready to serve.
struct Member {
    endpoint: Arc<Endpoint>,
    tasks: Tasks,
    rotation: Option<Rotation>,
    /// Dropping it closes the endpoint.
    listening: watch::Sender<()>,
}

impl Member {
    async fn start(
        spec: &Spec,
        line: &Line,
        storage: &mut Storage<'_>,
        process: Process,
    ) -> Result<Self, MemberError> {
        let context = Arc::clone(&spec.context);
        let dialer = Dialer { context, site: spec.site, line: line.clone() };
        let mut parts = storage.engine_parts(Arc::new(dialer), process);
        parts.clock = spec.clock.clone();
        parts.options.checkpoint_after = spec.context.settings.checkpoint_after;
        parts.options.values.recent_bytes = spec.context.settings.recent_bytes;
        // Healing from the archive blocks a thread on the runtime, which here is the only one.
        parts.options.archive = None;
        parts.cluster.iter_mut().for_each(|cluster| cluster.digest_every = Duration::from_secs(5));

        let (engine, tasks) = Engine::open(parts).await?;
        storage.record(&engine).await?;
        let rotation = rotation(spec, &engine, storage.encrypted()).await;
        let archiver = storage.archiver(&engine, |options| {
            options.merge_segments = 6;
            options.checkpoint_after = 4 << 10;
            options.clock = spec.clock.clone();
        });

        let (listening, open) = watch::channel(());
        let endpoint = Arc::new(Endpoint {
            label: spec.label(),
            site: spec.site,
            peer_url: peer_url(spec.node),
            line: line.clone(),
            engine,
            archiver: archiver.map(Arc::new),
            bases: storage.bases(),
            open,
        });
        Ok(Self { endpoint, tasks, rotation, listening })
    }

    /// Serves until the engine stops by itself, or the process is terminated.
    async fn serve(self, context: &Context, terminated: impl Future<Output = ()>) {
        let Self { endpoint, tasks, rotation, listening } = self;
        let engine = &endpoint.engine;
        let archiver = endpoint.archiver.as_deref();
        context.say(format_args!(
            "{} serves revision {}",
            endpoint.label,
            engine.view().revision()
        ));
        let view = engine.view();
        if !lacks_values(engine, &view) {
            context.ledger.note_view(&view, &format!("the start of {}", endpoint.label));
        }
        drop(view);
        context.network.listen(&endpoint);

        let stop = async {
            terminated.await;
            drop(listening);
            if let Some(archiver) = archiver {
                drop(timeout(ARCHIVE_TIMEOUT, archiver.prepare_flush()).await);
            }
            engine.stop();
            pending().await
        };
        let archive = async {
            match archiver {
                Some(archiver) => archiver.run().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = engine::run(tasks) => {}
            () = stop => {}
            () = archive => {}
            () = rotate(rotation, context) => {}
        }

        if let Some(archiver) = archiver.filter(|archiver| archiver.must_flush()) {
            let flushed = timeout(ARCHIVE_TIMEOUT, archiver.flush()).await;
            context.say(format_args!("{} has flushed the archive: {flushed:?}", endpoint.label));
        }
    }
}

async fn rotation(spec: &Spec, engine: &Engine, encrypted: &Encrypted) -> Option<Rotation> {
    if spec.context.keys.lock().is_empty() {
        return None;
    }
    let objects = encrypted.objects.clone();
    let checkpoints = CheckpointKeys::new(DiskPath::real(spec.checkpoints()), objects.clone());
    let store = Box::new(EngineStore { engine: engine.clone(), checkpoints });
    let journal = Arc::clone(&encrypted.journal);
    let storage = rotation::Storage { store, journal, objects, archive: None };

    let mut rotation = Rotation::new(encrypted.encryption.clone(), storage);
    rotation.announce().await;
    Some(rotation)
}

/// Follows the list of keys, as a member follows its `--encryption-config`.
async fn rotate(rotation: Option<Rotation>, context: &Context) {
    let Some(mut rotation) = rotation else { return pending().await };
    let mut listed = 0;
    loop {
        let providers = context.keys.lock().clone();
        if std::mem::replace(&mut listed, providers.len()) != providers.len() {
            rotation.set_providers(providers);
        }
        rotation.step().await;
        sleep(ROTATION_STEP).await;
    }
}
