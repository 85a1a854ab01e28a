//! The process of a member. It puts the same parts together as `server::start`, in the same
//! order, but on simulated buckets and without sockets.

use std::fmt::Display;
use std::fs;
use std::future::pending;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::owner::{self, Owner};
use backup::{Archiver, HeldJournal, Store};
use config::Config;
use config::Parsed;
use encryption::Encryption;
use encryption::rotation::{Rotation, Storage};
use engine::replication::{ClusterOptions, FoundingMember, Joining, LocalMember, Place, Process};
use engine::timeline::Bases;
use engine::{CheckpointKeys, Engine, Options, Parts, StopReason, Tasks, Threads, ValueOptions};
use journal::{FailureSignal, Journal, Objects};
use object_journal::service;
use parking_lot::Mutex;
use server::keys::EngineStore;
use server::member::MemberError;
use server::start::{ConfirmedStore, RECORD_APPLIED_EVERY};
use services::VERSION;
use state::{MemberId, Revision};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::bucket::{Bucket, Client};
use super::context::Context;
use super::fetches::MemberObjects;
use super::ledger::lacks_values;
use super::machine::MachineClock;
use super::network::{Dialer, Endpoint, Line};
use crate::world::geography::Region;
use crate::world::server::{client_url, peer_url};
use crate::world::{Node, capture};

/// The cluster id, as a bucket has it.
pub(super) const CLUSTER: &str = "c1";
/// The file in which a data directory has its member's id.
const MEMBER_FILE: &str = "simulated-member";
/// What a store remembers of its `--archive`.
const ARCHIVE_URL: &str = "s3://archive";
/// The time that a start or a stop gives the archive.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(5);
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
        self.folder.join("checkpoints")
    }

    fn config(&self) -> Config {
        let nodes = (1..=self.context.settings.members).map(|number| Node(number as u8));
        let members: Vec<String> = nodes.map(|node| format!("{node}={}", peer_url(node))).collect();
        let arguments = [
            "meridian".to_owned(),
            "--journal=s3://simulated/store".to_owned(),
            format!("--name={}", self.node),
            format!("--data-dir={}", self.folder.display()),
            format!("--initial-advertise-peer-urls={}", peer_url(self.node)),
            format!("--initial-cluster={}", members.join(",")),
            format!("--initial-cluster-state={}", if self.is_joining { "existing" } else { "new" }),
        ];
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
    let process = Process::default();
    let terminated = || async { drop(terminated.clone().wait_for(|is_set| *is_set).await) };

    let error = loop {
        let started = tokio::select! {
            biased;
            () = terminated() => return Ok(()),
            started = Start::run(&spec, &line, &keys, &process) => started,
        };
        let member = match started {
            Ok(member) => member,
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

/// The storage of one start of a member.
struct Start<'a> {
    spec: &'a Spec,
    line: &'a Line,
    config: Config,
    failure: FailureSignal,
    database: Arc<Client>,
    objects: Arc<dyn Objects>,
    encryption: Encryption,
    /// The journal that the engine uses.
    journal: Arc<dyn Journal>,
    archive: Option<BoundArchive>,
}

struct BoundArchive {
    journal: Arc<HeldJournal>,
    store: Store,
    owner: Owner,
    was_bound: bool,
}

impl Start<'_> {
    async fn run(
        spec: &Spec,
        line: &Line,
        keys: &Encryption,
        process: &Process,
    ) -> Result<Member, MemberError> {
        let config = spec.config();
        let failure = FailureSignal::default();
        fs::create_dir_all(&spec.folder).map_err(refused)?;
        let database = spec.database.client(&spec.context, line);
        let opened = service::open_journal(database.clone(), CLUSTER, failure.clone()).await;
        let opened = Arc::new(opened.map_err(refused)?);

        let member_file = spec.folder.join(MEMBER_FILE);
        let known = fs::read_to_string(&member_file).ok().and_then(|id| id.parse().ok());
        let store = ConfirmedStore::check_shared(&config, &*opened, opened.clone(), known).await?;

        let encryption = keys.for_other_store();
        encryption.adopt_stored_key();
        let journal = encryption.journal(opened.clone());
        let objects = Arc::new(MemberObjects {
            journal: opened.clone(),
            database: database.clone(),
            cluster: CLUSTER,
            context: Arc::clone(&spec.context),
        });
        let mut start = Start {
            spec,
            line,
            config,
            failure,
            database,
            objects,
            encryption,
            journal,
            archive: None,
        };
        start.bind_archive().await.map_err(refused)?;

        let (engine, tasks) = Engine::open(start.parts(known, process)).await?;
        store.record(&start.config).await?;
        fs::write(member_file, engine.status().member.0.to_string()).map_err(refused)?;

        let rotation = start.rotation(&engine, opened).await;
        let archiver = start.archiver(&engine).await;
        let (listening, open) = watch::channel(());
        let endpoint = Arc::new(Endpoint {
            label: spec.label(),
            site: spec.site,
            peer_url: peer_url(spec.node),
            line: line.clone(),
            engine,
            archiver,
            bases: Bases::new(&spec.checkpoints(), Some(start.objects), &start.encryption),
            open,
        });
        Ok(Member { endpoint, tasks, rotation, listening })
    }

    async fn bind_archive(&mut self) -> Result<(), backup::Error> {
        let Some(bucket) = &self.spec.archive else { return Ok(()) };
        let objects = service::open_objects(bucket.client(&self.spec.context, self.line));
        let store = Store::new(Arc::new(objects), self.encryption.clone());
        let was_bound = owner::is_bound(&*self.objects, ARCHIVE_URL).await?;
        let owner = owner::bind(&store, &*self.objects, ARCHIVE_URL).await?;

        let journal = Arc::new(HeldJournal::new(Arc::clone(&self.journal)));
        self.journal = journal.clone();
        self.archive = Some(BoundArchive { journal, store, owner, was_bound });
        Ok(())
    }

    fn parts(&self, known: Option<u64>, process: &Process) -> Parts {
        let Self { spec, config, .. } = self;
        let dialer =
            Dialer { context: Arc::clone(&spec.context), site: spec.site, line: self.line.clone() };
        let initial_members = config.initial_members.iter().map(|member| {
            let urls = member.peer_urls.iter().map(|url| url.as_str().to_owned());
            FoundingMember { id: MemberId(member.member_id), peer_urls: urls.collect() }
        });
        let cluster = ClusterOptions {
            peers: Arc::new(dialer),
            objects: Arc::clone(&self.objects),
            local: LocalMember {
                member: known.map(MemberId),
                name: config.flags.name.clone(),
                peer_urls: vec![peer_url(spec.node)],
                client_urls: vec![client_url(spec.node)],
                version: VERSION,
                place: Place {
                    region: spec.region().map(|region| region.to_string()).unwrap_or_default(),
                    is_observer: false,
                },
            },
            initial_members: initial_members.collect(),
            joining: Joining {
                process: process.clone(),
                listing: config.membership.listing,
                ..Joining::default()
            },
            digest_every: Duration::from_secs(5),
            election_timeout: config.election_timeout,
        };

        let settings = &spec.context.settings;
        let options = Options {
            checkpoint_after: settings.checkpoint_after,
            values: ValueOptions { recent_bytes: settings.recent_bytes, ..ValueOptions::default() },
            database: Some(self.database.clone()),
            record_applied_every: RECORD_APPLIED_EVERY,
            encryption: self.encryption.clone(),
            failure: self.failure.clone(),
            ..Options::default()
        };
        Parts {
            journal: Arc::clone(&self.journal),
            checkpoints: Some(spec.checkpoints()),
            clock: spec.clock.clone(),
            spawner: Arc::new(Threads),
            member: MemberId(0),
            cluster: Some(cluster),
            observer: Arc::new(()),
            options,
        }
    }

    /// `journal` is the one below the encryption.
    async fn rotation(&self, engine: &Engine, journal: Arc<dyn Journal>) -> Option<Rotation> {
        if self.spec.context.keys.lock().is_empty() {
            return None;
        }
        let objects = Some(Arc::clone(&self.objects));
        let checkpoints = CheckpointKeys::new(self.spec.checkpoints(), objects.clone());
        let store = Box::new(EngineStore { engine: engine.clone(), checkpoints });
        let storage = Storage { store, journal, objects, archive: None };

        let mut rotation = Rotation::new(self.encryption.clone(), storage);
        rotation.announce().await;
        Some(rotation)
    }

    /// Also tells the engine if its journal is behind the archive.
    async fn archiver(&mut self, engine: &Engine) -> Option<Arc<Archiver>> {
        let BoundArchive { journal, store, owner, was_bound } = self.archive.take()?;
        let lookup =
            async { backup::lost_revision(&owner.catalog(&store).await?, &*journal).await };
        let lookup = timeout(ARCHIVE_TIMEOUT, lookup).await;
        if was_bound && let Ok(Ok(Some(revision))) = lookup {
            engine.stay_above(revision);
        }

        let options = backup::Options {
            merge_segments: 6,
            checkpoint_after: 4 << 10,
            clock: self.spec.clock.clone(),
            ..backup::Options::default()
        };
        Some(Arc::new(Archiver::new(engine.clone(), journal, store, owner, options)))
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
        context.ledger.note_view(&engine.view(), &format!("the start of {}", endpoint.label));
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

fn refused(error: impl Display) -> MemberError {
    MemberError::Refused(error.to_string())
}
