//! A test cluster in this process: complete members that share an in-memory journal.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use engine::replication::{ClusterOptions, FoundingMember, Joining, LocalMember, Place};
use engine::{Engine, Options, Parts, SystemClock};
use futures::FutureExt;
use grpc::Settings;
use journal::{Journal, MemoryJournal, MemoryObjects};
use observe::exposition::Exposition;
use observe::journal::SharedJournal;
use observe::metrics::Settings as MetricsSettings;
use observe::series::Type;
use observe::store::StoreMetrics;
use peers::{Dialer, PeerClient};
use server::http::Access;
use server::member::{Member, Setup};
use server::serve::{Encryption, Listener, Socket, Traffic};
use services::VERSION;
use services::{Authentication, Identity, Limits, Services};
use state::MemberId;
use storage::Threads;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::pausable_journal::PausableJournal;
use super::support::{CLUSTER, Client, soon};
use crate::ports::free_address;

const ELECTION_TIMEOUT: Duration = Duration::from_millis(1000);

/// One member's way to a journal. Members that reach the same journal share its objects too.
pub(crate) trait WayToJournal: Journal {
    fn shared(self: Arc<Self>) -> Arc<dyn Journal>;
}

impl WayToJournal for MemoryJournal {
    fn shared(self: Arc<Self>) -> Arc<dyn Journal> {
        self
    }
}

impl WayToJournal for PausableJournal {
    fn shared(self: Arc<Self>) -> Arc<dyn Journal> {
        Arc::clone(&self.inner)
    }
}

/// A running member, stopped on drop.
pub(crate) struct TestMember {
    pub(crate) id: u64,
    pub(crate) engine: Engine,
    pub(crate) address: SocketAddr,
    pub(crate) peer_url: String,
    _shutdown: oneshot::Sender<()>,
}

impl Drop for TestMember {
    fn drop(&mut self) {
        self.engine.stop();
    }
}

/// Binds a port for a member that starts later, and returns it with its URL.
pub(crate) async fn port() -> (TcpListener, String) {
    let socket = TcpListener::bind(free_address()).await.unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    (socket, url)
}

/// Fixed status and metrics of a shared journal.
struct FakeJournalStatus;

impl SharedJournal for FakeJournalStatus {
    fn guarantee(&self) -> String {
        "in memory: the end of this process loses all".to_owned()
    }

    fn outage(&self) -> Option<journal::remote::Outage> {
        None
    }

    fn expose(&self, out: &mut Exposition) {
        out.single("test_journal", Type::Gauge, "Is here.", 1);
    }
}

/// Starts a new cluster with members r1, r2, ... and ids 1, 2, ...
pub(crate) async fn start_cluster(count: u64) -> (Arc<MemoryJournal>, Vec<TestMember>) {
    let journal = Arc::new(MemoryJournal::default());
    let mut ports = Vec::new();
    for _ in 0..count {
        ports.push(port().await);
    }
    let initial_members: Vec<_> =
        (1..).map(MemberId).zip(ports.iter().map(|(_, url)| vec![url.clone()])).collect();
    let mut nodes = Vec::new();
    for (number, port) in (1..).zip(ports) {
        let name = format!("r{number}");
        nodes.push(start(&journal, &name, port, initial_members.clone()).await);
    }
    (journal, nodes)
}

/// Starts a member. `initial_members` is empty if it joins an existing cluster.
pub(crate) async fn start<J: WayToJournal>(
    journal: &Arc<J>,
    name: &str,
    port: (TcpListener, String),
    initial_members: Vec<(MemberId, Vec<String>)>,
) -> TestMember {
    start_with(journal, name, port, initial_members, Limits::default()).await
}

/// Like [`start`], with custom limits.
pub(crate) async fn start_with<J: WayToJournal>(
    journal: &Arc<J>,
    name: &str,
    port: (TcpListener, String),
    initial_members: Vec<(MemberId, Vec<String>)>,
    limits: Limits,
) -> TestMember {
    launch(journal, name, port, initial_members, limits, Place::default()).await
}

/// Starts a member that joins an existing cluster, with a region or as an observer.
pub(crate) async fn start_at<J: WayToJournal>(
    journal: &Arc<J>,
    name: &str,
    port: (TcpListener, String),
    place: Place,
) -> TestMember {
    launch(journal, name, port, Vec::new(), Limits::default(), place).await
}

/// The objects that all members of `journal` share.
pub(crate) fn objects_beside(journal: Arc<dyn Journal>) -> Arc<MemoryObjects> {
    type Backend = (std::sync::Weak<dyn Journal>, Arc<MemoryObjects>);
    static BACKENDS: std::sync::Mutex<Vec<Backend>> = std::sync::Mutex::new(Vec::new());

    let journal = Arc::downgrade(&journal);
    let mut backends = BACKENDS.lock().unwrap();
    let known = backends.iter().find(|(known, _)| known.ptr_eq(&journal));
    let objects = known.map(|(_, objects)| Arc::clone(objects)).unwrap_or_default();
    backends.push((journal, Arc::clone(&objects)));
    objects
}

async fn launch<J: WayToJournal>(
    journal: &Arc<J>,
    name: &str,
    (peer_socket, peer_url): (TcpListener, String),
    initial_members: Vec<(MemberId, Vec<String>)>,
    limits: Limits,
    place: Place,
) -> TestMember {
    let (socket, client_url) = port().await;
    let address = socket.local_addr().unwrap();
    let metrics = Arc::new(Services::metrics(MetricsSettings::default()));
    let local = LocalMember {
        member: None,
        name: name.to_owned(),
        peer_urls: vec![peer_url.clone()],
        client_urls: vec![client_url.clone()],
        version: VERSION,
        place,
    };
    let counts = metrics.peers.clone();
    let peers = PeerClient::new(CLUSTER, Dialer::default(), Handle::current()).counting(counts);
    let peers = Arc::new(peers);
    let shared: Arc<dyn Journal> = Arc::<J>::clone(journal);
    let parts = Parts {
        journal: shared,
        checkpoints: None,
        clock: Arc::new(SystemClock::new()),
        spawner: Arc::new(Threads),
        member: MemberId(0),
        cluster: Some(ClusterOptions {
            peers,
            objects: objects_beside(Arc::clone(journal).shared()),
            local,
            initial_members: initial_members
                .into_iter()
                .map(|(id, peer_urls)| FoundingMember { id, peer_urls })
                .collect(),
            joining: Joining::default(),
            digest_every: Duration::from_secs(1),
            election_timeout: ELECTION_TIMEOUT,
        }),
        observer: Arc::<StoreMetrics>::clone(&metrics.store),
        options: Options::default(),
    };
    let identity = Identity {
        cluster_id: CLUSTER,
        member_id: 0,
        name: name.to_owned(),
        client_urls: vec![client_url],
        peer_urls: vec![peer_url.clone()],
    };
    let setup = Setup {
        engine: parts,
        identity,
        limits,
        metrics,
        authentication: Authentication::default(),
        shared_journal: Some(Arc::new(FakeJournalStatus)),
        listeners: vec![listener(socket, Traffic::All), listener(peer_socket, Traffic::Peers)],
        settings: Settings::default(),
        access: Access::default(),
        gateway: false,
    };
    let member = Member::open(setup).await.unwrap();
    let engine = member.engine().clone();
    let id = engine.status().member.0;
    let (shutdown, ended) = oneshot::channel::<()>();
    tokio::spawn(member.run(ended.map(|_| "dropped")));
    TestMember { id, engine, address, peer_url, _shutdown: shutdown }
}

fn listener(socket: TcpListener, traffic: Traffic) -> Listener {
    Listener { socket: Socket::Tcp(socket), traffic, encryption: Encryption::Plaintext }
}

impl TestMember {
    pub(crate) async fn client(&self) -> Client {
        Client::of(self.address).await
    }

    pub(crate) async fn http(&self, path: &str) -> String {
        let mut socket = TcpStream::connect(self.address).await.unwrap();
        let head = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        socket.write_all(head.as_bytes()).await.unwrap();
        let mut reply = String::new();
        soon(socket.read_to_string(&mut reply)).await.unwrap();
        reply
    }
}
