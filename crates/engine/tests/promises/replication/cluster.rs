//! A cluster in one process, with peer connections that a test can cut.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use engine::replication::{
    ClusterOptions, ConnectError, FoundingMember, Hello, Joining, LocalMember, PeerConnection,
    Peers, Place, Processes, Role,
};
use engine::{Clock, Engine, Options, Parts};
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::{Journal, MemoryObjects};
use parking_lot::Mutex;
use state::{ClusterVersion, Digest, Level, MemberId, Slot, Timestamp};
use storage::{OpenError, Threads};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

const HEARTBEAT: Duration = Duration::from_millis(100);
/// 2027-01-01.
const BEGINNING: Timestamp = Timestamp(1_798_761_600_000);

/// Follows Tokio's clock, so it is virtual in tests with paused time.
struct TestClock {
    wall: Instant,
    monotonic: Instant,
}

impl Clock for TestClock {
    fn wall(&self) -> Timestamp {
        Timestamp(BEGINNING.0 + self.wall.elapsed().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.monotonic.elapsed()
    }
}

/// The running members and the partitions between them.
#[derive(Default)]
pub(crate) struct Network {
    engines: Mutex<BTreeMap<MemberId, Engine>>,
    cut: Mutex<BTreeSet<(MemberId, MemberId)>>,
    changed: watch::Sender<u64>,
    /// Replaces the usual heartbeat of new connections.
    pub(crate) heartbeat: Mutex<Option<Duration>>,
    pub(crate) extra_connect_time: Mutex<Duration>,
}

impl Network {
    /// Cuts or restores the link between two members in both directions.
    pub(crate) fn cut(&self, one: MemberId, other: MemberId, cut: bool) {
        let mut set = self.cut.lock();
        for pair in [(one, other), (other, one)] {
            if cut {
                set.insert(pair)
            } else {
                set.remove(&pair)
            };
        }
        drop(set);
        self.changed.send_modify(|n| *n += 1);
    }

    /// The member, if it runs.
    pub(crate) fn engine(&self, member: MemberId) -> Option<Engine> {
        self.engines.lock().get(&member).cloned()
    }

    fn is_cut(&self, one: MemberId, other: MemberId) -> bool {
        self.cut.lock().contains(&(one, other))
    }
}

struct PeerClient {
    me: MemberId,
    network: Arc<Network>,
}

impl Peers for PeerClient {
    fn connect(
        &self,
        member: MemberId,
        _: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>> {
        let me = self.me;
        let network = Arc::clone(&self.network);
        async move {
            let heartbeat = network.heartbeat.lock().unwrap_or(HEARTBEAT);
            let connect_time = Duration::from_millis(1) + *network.extra_connect_time.lock();
            tokio::time::sleep(connect_time).await;
            let engine = network.engine(member).ok_or("the member is not running")?;
            if network.is_cut(me, member) {
                return Err("cut".into());
            }
            // A held member stands in for an earlier release, which knows no such field.
            let is_introduced = engine.cluster().level() >= Level::INTRODUCTIONS;
            let hello = if is_introduced { hello } else { Hello { processes: None, ..hello } };
            if !engine.cluster().admits(hello).await {
                return Err("not a member".into());
            }
            if engine.cluster().role() != Role::Leader {
                return Err("not the leader".into());
            }
            let (to_leader, from_follower) = mpsc::channel(8_192);
            let (to_follower, from_leader) = mpsc::channel(8_192);
            tokio::spawn(async move {
                let mut changed = network.changed.subscribe();
                let until_cut = async {
                    while !network.is_cut(me, member) && changed.changed().await.is_ok() {}
                };
                let cluster = engine.cluster();
                tokio::select! {
                    _ = cluster.serve_follower(hello, heartbeat, from_follower, to_follower) => {}
                    () = until_cut => {}
                }
            });
            Ok(PeerConnection { to_leader, from_leader })
        }
        .boxed()
    }
}

/// A running member.
pub(crate) struct TestMember {
    pub(crate) engine: Engine,
    pub(crate) member: MemberId,
    network: Arc<Network>,
    tasks: JoinHandle<()>,
}

impl TestMember {
    /// Stops like a killed process.
    pub(crate) async fn kill(self) {
        self.network.engines.lock().remove(&self.member);
        self.network.changed.send_modify(|n| *n += 1);
        self.tasks.abort();
        drop(self.tasks.await);
    }

    pub(crate) async fn stop(self) {
        self.engine.stop();
        self.tasks.await.expect("the tasks end by themselves");
        self.network.engines.lock().remove(&self.member);
    }

    /// What this member would say to its leader now.
    pub(crate) fn hello(&self) -> Hello {
        let status = self.engine.status();
        Hello {
            member: self.member,
            session: 1,
            epoch: status.epoch,
            applied: status.applied,
            proof: None,
            reach: None,
            processes: Some(Processes {
                caller: status.cluster.members()[&self.member].start.process,
                callee: 0,
            }),
        }
    }

    pub(crate) async fn digest(&self) -> (Slot, Digest) {
        self.engine.inspect(|state| (state.slot(), state.digest())).await.unwrap()
    }
}

/// The journal, network and settings with which members are started.
pub(crate) struct Cluster {
    pub(crate) network: Arc<Network>,
    pub(crate) journal: Arc<dyn Journal>,
    pub(crate) options: Options,
    pub(crate) version: ClusterVersion,
    pub(crate) initial_members: u64,
    pub(crate) objects: MemoryObjects,
    /// The parent of the members' checkpoint directories.
    pub(crate) folder: Option<PathBuf>,
    /// The origin of the wall clock, which goes on across restarts.
    pub(crate) began: Instant,
}

impl Cluster {
    pub(crate) fn new(journal: Arc<dyn Journal>) -> Self {
        let network = Arc::default();
        let options = Options::default();
        let objects = MemoryObjects::default();
        let version = ClusterVersion { major: 3, minor: 7 };
        Self {
            network,
            journal,
            options,
            version,
            initial_members: 3,
            objects,
            folder: None,
            began: Instant::now(),
        }
    }

    pub(crate) async fn try_start(&self, n: u64) -> Result<TestMember, OpenError> {
        self.try_start_on(Arc::clone(&self.journal), n).await
    }

    /// Starts a member that supports, or is held at, this level.
    pub(crate) async fn try_start_at(&self, n: u64, level: Level) -> Result<TestMember, OpenError> {
        let options = Options { level, ..self.options.clone() };
        self.try_start_with(Arc::clone(&self.journal), n, options).await
    }

    pub(crate) async fn start_at(&self, n: u64, level: Level) -> TestMember {
        self.try_start_at(n, level).await.expect("starts")
    }

    pub(crate) async fn try_start_on(
        &self,
        journal: Arc<dyn Journal>,
        n: u64,
    ) -> Result<TestMember, OpenError> {
        self.try_start_with(journal, n, self.options.clone()).await
    }

    async fn try_start_with(
        &self,
        journal: Arc<dyn Journal>,
        n: u64,
        options: Options,
    ) -> Result<TestMember, OpenError> {
        let local = LocalMember { version: self.version, ..local_member(n) };
        self.try_start_as(journal, n, options, local, Joining::default()).await
    }

    /// Starts a process on machine `n` that says of itself what `local` does.
    pub(crate) async fn try_start_as(
        &self,
        journal: Arc<dyn Journal>,
        n: u64,
        options: Options,
        local: LocalMember,
        joining: Joining,
    ) -> Result<TestMember, OpenError> {
        self.open(self.parts(journal, n, options, local, joining)).await
    }

    /// The parts of a process on machine `n`.
    pub(crate) fn parts(
        &self,
        journal: Arc<dyn Journal>,
        n: u64,
        options: Options,
        local: LocalMember,
        joining: Joining,
    ) -> Parts {
        let url = |n: u64| local_member(n).peer_urls;
        let client = PeerClient { me: MemberId(n), network: Arc::clone(&self.network) };
        let cluster = ClusterOptions {
            peers: Arc::new(client),
            objects: Arc::new(self.objects.clone()),
            local,
            initial_members: (1..=self.initial_members)
                .map(|n| FoundingMember { id: MemberId(n), peer_urls: url(n) })
                .collect(),
            joining,
            digest_every: Duration::from_secs(60),
            election_timeout: Duration::from_secs(1),
        };
        Parts {
            journal,
            checkpoints: self.folder.as_ref().map(|folder| folder.join(n.to_string())),
            clock: Arc::new(TestClock { wall: self.began, monotonic: Instant::now() }),
            spawner: Arc::new(Threads),
            member: MemberId(n),
            cluster: Some(cluster),
            observer: Arc::new(()),
            options,
        }
    }

    /// Starts a process, and lets others connect to it.
    pub(crate) async fn open(&self, parts: Parts) -> Result<TestMember, OpenError> {
        let (engine, tasks) = Engine::open(parts).await?;
        let tasks = tokio::spawn(engine::run(tasks));
        let member = engine.status().member;
        self.network.engines.lock().insert(member, engine.clone());
        Ok(TestMember { engine, member, network: Arc::clone(&self.network), tasks })
    }

    pub(crate) async fn start(&self, n: u64) -> TestMember {
        self.try_start(n).await.expect("starts")
    }

    /// Starts three members, of which the first is the leader.
    pub(crate) async fn three(&self) -> [TestMember; 3] {
        let all = [self.start(1).await, self.start(2).await, self.start(3).await];
        all[2].engine.commit(crate::support::put("started", "")).await.unwrap();
        all[1].engine.commit(crate::support::put("started", "")).await.unwrap();
        all
    }
}

/// The member on machine `n`, without a data directory.
pub(crate) fn local_member(n: u64) -> LocalMember {
    LocalMember {
        member: None,
        name: format!("member{n}"),
        peer_urls: vec![format!("http://member{n}:2380")],
        client_urls: vec![format!("http://member{n}:2379")],
        version: ClusterVersion { major: 3, minor: 7 },
        place: Place::default(),
    }
}

/// Waits until exactly one member is the leader and returns it.
pub(crate) async fn wait_for_leader(of: &[&TestMember]) -> MemberId {
    for _ in 0..10_000 {
        let leaders: Vec<_> =
            of.iter().filter(|one| one.engine.cluster().role() == Role::Leader).collect();
        if let [one] = leaders[..] {
            return one.member;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("there is no leader");
}

/// Waits until all members have applied the same slot and asserts that their digests are equal.
pub(crate) async fn assert_agree(of: &[&TestMember]) {
    for _ in 0..2_000 {
        for one in of {
            one.engine.linearizable_view().await.unwrap();
        }
        let mut digests = Vec::new();
        for one in of {
            digests.push(one.digest().await);
        }
        if digests.iter().all(|(slot, _)| *slot == digests[0].0) {
            assert!(digests.iter().all(|digest| digest == &digests[0]), "{digests:?}");
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the members never reached the same slot");
}
