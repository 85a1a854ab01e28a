//! Runs a real [`Member`] on a simulated host, with a simulated network, clock and journal.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use engine::replication::{ClusterOptions, FoundingMember, Joining, LocalMember, Peers};
use engine::{Clock, Engine, Options, Parts};
use grpc::Settings;
use observe::metrics::Settings as MetricsSettings;
use observe::store::StoreMetrics;
use parking_lot::Mutex;
use peers::{Dialer, PeerClient};
use server::http::Access;
use server::member::{Member, Setup, Stopped};
use server::serve::{Encryption, Listener, Socket, Traffic};
use server::start::SuppliedJournal;
use services::VERSION;
use services::{Authentication, Identity, Limits, Mover, Services};
use state::{Level, MemberId, Timestamp};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::memory_limit;
use super::movable::{Clients, config_of};
use super::single::SingleServer;
use super::spawner::SimSpawner;
use super::tap::Tap;
use crate::machine::addresses::{CLIENT_PORT, CLUSTER, PEER_PORT, client_url, peer_url};
use crate::machine::database::Database;
use crate::machine::databases::Databases;
use crate::machine::journal::{SimJournal, SimObjects};
use crate::machine::journal_thread::JournalThread;
use crate::machine::net::Net;
use crate::machine::stream::{NodeNetwork, Port};
use crate::plan::Deployment;
use crate::plan::scenario::{Scenario, ServerLimits};
use crate::runtime::entropy;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::MILLISECOND;

/// The inputs for starting a member.
#[derive(Clone)]
pub(crate) struct Spec {
    pub(crate) node: Node,
    pub(crate) net: Net,
    pub(crate) database: Arc<Mutex<Database>>,
    /// The id of an earlier start.
    pub(crate) member: Option<u64>,
    /// The members with which the cluster was bootstrapped.
    pub(crate) initial_members: Vec<Node>,
    pub(crate) folder: PathBuf,
    pub(crate) config: ServerConfig,
    /// The offset of its wall clock, in nanoseconds.
    pub(crate) skew: Arc<Mutex<i64>>,
    /// The level that it advertises.
    pub(crate) level: Level,
    /// Set if the server runs on the file journal.
    pub(crate) single: Option<SingleServer>,
    /// Set if the store moves. `database` is then the one that `--journal` names.
    pub(crate) databases: Option<Databases>,
}

/// The settings shared by all members of a run.
#[derive(Clone, Debug)]
pub(crate) struct ServerConfig {
    pub(crate) election_timeout: Duration,
    pub(crate) digest_every: Duration,
    pub(crate) checkpoint_after: u64,
    /// `None` is the default, which no simulated store reaches.
    pub(crate) recent_bytes: Option<u64>,
    pub(crate) progress_every: Duration,
    pub(crate) limits: ServerLimits,
    pub(crate) memory_limit: Option<u64>,
}

/// The settings of a server without flags.
impl Default for ServerConfig {
    fn default() -> Self {
        let Options {
            checkpoint_after, eager_bytes, max_batch_bytes, max_in_flight, watch, ..
        } = Options::default();
        Self {
            election_timeout: Duration::from_secs(1),
            digest_every: Duration::from_secs(60),
            checkpoint_after,
            recent_bytes: None,
            progress_every: watch.progress_interval,
            limits: ServerLimits {
                eager_bytes,
                batch_bytes: max_batch_bytes,
                in_flight: max_in_flight,
                response_bytes: watch.max_response_bytes,
                queued_responses: watch.max_queued_responses,
                queued_bytes: watch.max_queued_bytes,
            },
            memory_limit: None,
        }
    }
}

impl ServerConfig {
    pub(crate) fn of(rng: &mut Rng, kind: Deployment, scenario: &Scenario) -> Self {
        let recent_bytes: &[Option<u64>] = match kind {
            // This store has megabytes, which would make hundreds of small files.
            Deployment::FullDisk => &[None, Some(1 << 20), Some(4 << 20)],
            // The limit decides.
            Deployment::MemoryCap => &[None],
            _ if scenario.flips_bits => &[Some(512), Some(2 << 10)],
            _ => &[None, Some(512), Some(2 << 10), Some(16 << 10)],
        };
        // With the default, only the need for space leads to a checkpoint.
        let is_default = kind == Deployment::FullDisk && rng.chance(500);
        let often = rng.between(2, 64) << 10;

        Self {
            election_timeout: Duration::from_secs(1),
            digest_every: Duration::from_millis(rng.between(500, 10_000)),
            checkpoint_after: if is_default { Options::default().checkpoint_after } else { often },
            recent_bytes: *rng.pick(recent_bytes),
            progress_every: Duration::from_millis(rng.between(500, 5_000)),
            limits: scenario.limits,
            memory_limit: (kind == Deployment::MemoryCap).then_some(memory_limit::LIMIT),
        }
    }
}

/// The state that a process exposes to the simulation.
#[derive(Default)]
pub(crate) struct ProcessState {
    /// Set once the engine is open.
    pub(crate) engine: Option<Engine>,
    /// Set with the engine, if the store moves.
    pub(crate) mover: Option<Arc<dyn Mover>>,
    /// The reason why the process exited.
    pub(crate) ended: Option<String>,
    pub(crate) journal_thread: Option<JournalThread>,
}

/// A handle to a running server process.
pub(crate) struct Process {
    pub(crate) state: Arc<Mutex<ProcessState>>,
    pub(crate) spawner: SimSpawner,
    /// The equivalent of SIGTERM.
    pub(crate) terminate: Option<oneshot::Sender<()>>,
    /// Makes a background task of the member panic.
    pub(crate) panic: Option<oneshot::Sender<()>>,
    /// After a panic, the steps that the process may still take.
    pub(crate) steps_left: Option<u64>,
}

/// Simulated time, with a wall clock that may be skewed.
struct SimClock {
    net: Net,
    skew: Arc<Mutex<i64>>,
}

impl Clock for SimClock {
    fn wall(&self) -> Timestamp {
        let now = self.net.0.lock().now;
        Timestamp(entropy::wall(now, *self.skew.lock()) / MILLISECOND)
    }

    fn monotonic(&self) -> Duration {
        Duration::from_nanos(self.net.0.lock().now)
    }
}

impl Spec {
    /// Returns the process handle and the future that its host must run.
    pub(crate) fn start(self) -> (Process, impl Future<Output = ()> + Send + 'static) {
        let state = Arc::new(Mutex::new(ProcessState::default()));
        let spawner = SimSpawner::new(self.node, &self.net);
        let (terminate, terminated) = oneshot::channel();
        let (panic, panicked) = oneshot::channel();
        let process = Process {
            state: Arc::clone(&state),
            spawner: spawner.clone(),
            terminate: Some(terminate),
            panic: Some(panic),
            steps_left: None,
        };
        let run = async move {
            let reason = match self.run(&state, spawner, terminated, panicked).await {
                Ok(stopped) => format!("{stopped:?}"),
                Err(reason) => format!("error: {reason}"),
            };
            state.lock().ended = Some(reason);
        };
        (process, run)
    }

    async fn run(
        self,
        state: &Mutex<ProcessState>,
        spawner: SimSpawner,
        terminated: oneshot::Receiver<()>,
        panicked: oneshot::Receiver<()>,
    ) -> Result<Stopped, String> {
        let ports = [(CLIENT_PORT, Traffic::All), (PEER_PORT, Traffic::Peers)];
        let ports = if self.single.is_some() { &ports[..1] } else { &ports[..] };
        let listeners = ports.iter().map(|(port, traffic)| Listener {
            socket: Socket::Other(Box::new(Port::listen(&self.net, self.node, *port))),
            traffic: *traffic,
            encryption: Encryption::Plaintext,
        });
        let metrics = Arc::new(Services::metrics(MetricsSettings::default()));
        let mut parts = self.parts(spawner, Arc::clone(&metrics.store));
        if let Some(single) = &self.single {
            parts.options.reserve = single.reserve();
            let (journal, journal_thread) = single.open(&parts.options)?;
            state.lock().journal_thread = Some(journal_thread);
            (parts.journal, parts.cluster, parts.member) = (journal, None, MemberId(1));
        }
        let movable = open_journal(&self, &metrics.store).await?;
        if let Some(movable) = &movable {
            movable.put_into(&mut parts);
        }
        let setup = Setup {
            engine: parts,
            identity: self.identity(),
            limits: Limits::default(),
            metrics,
            authentication: Authentication::default(),
            shared_journal: None,
            listeners: listeners.collect(),
            settings: Settings::default(),
            access: Access::default(),
            gateway: false,
        };
        let mut member = Member::open(setup).await.map_err(|error| {
            self.single.iter().for_each(|single| single.not_opened(&error));
            error.to_string()
        })?;

        if let Some(single) = self.single.clone() {
            tokio::spawn(single.check(member.engine().clone()));
        }
        state.lock().mover = movable.map(|it| it.hand_over(&mut member, self.dialer()));
        state.lock().engine = Some(member.engine().clone());
        {
            let mut net = self.net.0.lock();
            net.machine(self.node).is_observing = net.links.geography.is_observer(self.node);
        }

        member.add_task("a simulated task", async {
            if panicked.await.is_ok() {
                // Unlike `panic!`, this does not call the hook that makes a finding of every panic.
                std::panic::resume_unwind(Box::new("a simulated bug"));
            }
        });
        let stop = async {
            match terminated.await {
                Ok(()) => "terminated",
                Err(_) => std::future::pending().await,
            }
        };
        member.run(stop).await.map_err(|error| error.to_string())
    }

    fn dialer(&self) -> Dialer {
        Dialer::on(Arc::new(NodeNetwork { net: self.net.clone(), node: self.node }))
    }

    pub(crate) fn parts(&self, spawner: SimSpawner, observer: Arc<StoreMetrics>) -> Parts {
        let Self { node, net, database, .. } = self;
        let mut peers: Arc<dyn Peers> =
            Arc::new(PeerClient::new(CLUSTER, self.dialer(), Handle::current()));
        if net.0.lock().links.geography.region_of(*node).is_some() {
            peers = Arc::new(Tap { peers, net: net.clone() });
        }

        let local = LocalMember {
            member: self.member.map(MemberId),
            name: node.to_string(),
            peer_urls: vec![peer_url(*node)],
            client_urls: vec![client_url(*node)],
            version: VERSION,
            place: net.0.lock().links.geography.place(*node),
        };
        let initial_members = self.initial_members.iter().map(|node| FoundingMember {
            id: MemberId(u64::from(node.0)),
            peer_urls: vec![peer_url(*node)],
        });
        let objects = SimObjects { node: *node, net: net.clone(), database: Arc::clone(database) };
        let limits = self.config.limits;
        let watch = engine::watch::Options {
            progress_interval: self.config.progress_every,
            max_response_bytes: limits.response_bytes,
            max_queued_responses: limits.queued_responses,
            max_queued_bytes: limits.queued_bytes,
            ..engine::watch::Options::default()
        };
        Parts {
            journal: Arc::new(SimJournal::new(*node, net, database)),
            checkpoints: Some(self.folder.join("checkpoints")),
            clock: Arc::new(SimClock { net: net.clone(), skew: Arc::clone(&self.skew) }),
            spawner: Arc::new(spawner),
            member: MemberId(0),
            cluster: Some(ClusterOptions {
                peers,
                objects: Arc::new(objects),
                local,
                initial_members: initial_members.collect(),
                joining: Joining::default(),
                digest_every: self.config.digest_every,
                election_timeout: self.config.election_timeout,
            }),
            observer,
            options: Options {
                checkpoint_after: self.config.checkpoint_after,
                values: storage::values::ValueOptions {
                    recent_bytes: self.config.recent_bytes,
                    memory_limit: self.config.memory_limit,
                    ..Default::default()
                },
                level: self.level,
                eager_bytes: limits.eager_bytes,
                max_batch_bytes: limits.batch_bytes,
                max_in_flight: limits.in_flight,
                watch,
                ..Options::default()
            },
        }
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity {
            cluster_id: CLUSTER,
            member_id: 0,
            name: self.node.to_string(),
            client_urls: vec![client_url(self.node)],
            peer_urls: vec![peer_url(self.node)],
        }
    }
}

/// Opens the journal of a starting member, if its store moves.
async fn open_journal(
    spec: &Spec,
    metrics: &Arc<StoreMetrics>,
) -> Result<Option<SuppliedJournal>, String> {
    let Some(databases) = spec.databases.clone() else { return Ok(None) };
    let is_sealed = spec.database.lock().successor().is_some();
    spec.net.0.lock().counts.starts_behind_seal += u64::from(is_sealed);

    let database = spec.database.lock().number;
    let config = config_of(spec.node, database, &spec.folder);
    let clients = Arc::new(Clients { node: spec.node, net: spec.net.clone(), databases });
    let opened = SuppliedJournal::open(&config, clients, Arc::clone(metrics)).await;
    opened.map(Some).map_err(|error| error.to_string())
}
