//! Peer connections over TCP, with both ends in this process and channels instead of engines.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use config::{Side, Tls};
use engine::EngineError;
use engine::replication::{
    FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse, PeerConnection, Peers,
};
use futures::future::BoxFuture;
use journal::Slot;
use peers::{Dialer, Leader, PeerClient, PeerService, Timing};
use security::Credentials;
use server::serve::Encryption;
use state::{Epoch, LeaseId, MemberId};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::tls::served::{Served, encryption, within};
use crate::tls::support::{Leaf, TestPki};

const CLUSTER: u64 = 0xc1;
const HELLO: Hello = Hello {
    member: MemberId(7),
    session: 9,
    epoch: Epoch(3),
    applied: Slot(11),
    proof: None,
    reach: None,
    processes: None,
};

type LeaderEnd = (Hello, mpsc::Receiver<FollowerMessage>, mpsc::Sender<LeaderMessage>);

/// Passes each accepted connection to the test.
struct FakeLeader {
    connections: mpsc::UnboundedSender<(LeaderEnd, Guard)>,
    refuses: Option<EngineError>,
}

/// Keeps the leader's end open, and shows when the service has dropped it.
struct Guard {
    end: tokio::sync::oneshot::Sender<EngineError>,
}

impl Leader for FakeLeader {
    fn admits(&self, _: Hello) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    fn serve_follower(
        &self,
        hello: Hello,
        _: Duration,
        from_follower: mpsc::Receiver<FollowerMessage>,
        to_follower: mpsc::Sender<LeaderMessage>,
    ) -> BoxFuture<'static, Result<(), EngineError>> {
        if let Some(fault) = self.refuses.clone() {
            return Box::pin(async move { Err(fault) });
        }
        let (end, ended) = tokio::sync::oneshot::channel();
        self.connections
            .send(((hello, from_follower, to_follower), Guard { end }))
            .expect("a test");
        Box::pin(async move {
            match ended.await {
                Ok(fault) => Err(fault),
                Err(_) => Ok(()),
            }
        })
    }
}

struct Port {
    served: Served,
    connections: mpsc::UnboundedReceiver<(LeaderEnd, Guard)>,
}

impl Port {
    async fn open(encryption: Encryption, refuses: Option<EngineError>) -> Self {
        Self::timed(encryption, refuses, Timing::default()).await
    }

    async fn timed(encryption: Encryption, refuses: Option<EngineError>, timing: Timing) -> Self {
        let (sender, connections) = mpsc::unbounded_channel();
        let fake = Arc::new(FakeLeader { connections: sender, refuses });
        let served = Served::peers(PeerService::new(CLUSTER, fake).timed(timing), encryption).await;
        Self { served, connections }
    }

    fn url(&self) -> String {
        format!("http://{}", self.served.address())
    }

    async fn accepted(&mut self) -> (LeaderEnd, Guard) {
        within(self.connections.recv()).await.expect("a connection")
    }
}

fn client(tls: Option<&Tls>) -> PeerClient {
    let credentials = tls.map(|tls| Arc::new(Credentials::open(tls).expect("credentials")));
    PeerClient::new(CLUSTER, Dialer::new(credentials), Handle::current())
}

async fn connect(client: &PeerClient, urls: &[String]) -> Result<PeerConnection, String> {
    within(client.connect(MemberId(1), urls.to_vec(), HELLO)).await.map_err(|error| error.cause)
}

/// Peer TLS settings, with `client` as the certificate for outgoing connections.
fn peer_tls(pki: &TestPki, client: &Leaf, any_address: bool) -> Tls {
    pki.write_pair("member", &pki.ca.sign(client));
    let calling = Some((pki.path("member.crt"), pki.path("member.key")));
    Tls { side: Side::Peers { any_address }, calling, ..pki.mutual() }
}

/// Sends each kind of message and checks that all arrive in order.
async fn exchange_messages(
    connection: &mut PeerConnection,
    (hello, from_follower, to_follower): &mut LeaderEnd,
) {
    assert_eq!(*hello, HELLO);
    let body = Bytes::from(vec![7; 100_000]);
    for first in 0..50 {
        let message = FollowerMessage::Commands { epoch: Epoch(3), first, body: body.clone() };
        within(connection.to_leader.send(message)).await.expect("a connection");
        let request = LeaseRequest::Renew(LeaseId(first as i64));
        within(connection.to_leader.send(FollowerMessage::Lease { id: first, request }))
            .await
            .expect("a connection");
    }
    for number in 0..50 {
        let FollowerMessage::Commands { first, body: received, .. } =
            within(from_follower.recv()).await.unwrap()
        else {
            panic!("commands")
        };
        assert!(first == number && received == body);
        let request = LeaseRequest::Renew(LeaseId(number as i64));
        assert_eq!(
            within(from_follower.recv()).await,
            Some(FollowerMessage::Lease { id: number, request })
        );
    }
    for number in 0..500 {
        let entry = LeaderMessage::Entry {
            slot: Slot(number),
            nonce: None,
            body: Bytes::from(number.to_string()),
        };
        within(to_follower.send(entry)).await.expect("a connection");
    }
    let response = LeaderMessage::Lease { id: 5, response: LeaseResponse::Seconds(None) };
    within(to_follower.send(response.clone())).await.expect("a connection");
    for number in 0..500 {
        let entry = LeaderMessage::Entry {
            slot: Slot(number),
            nonce: None,
            body: Bytes::from(number.to_string()),
        };
        assert_eq!(within(connection.from_leader.recv()).await, Some(entry));
    }
    assert_eq!(within(connection.from_leader.recv()).await, Some(response));
}

#[tokio::test(flavor = "multi_thread")]
async fn members_exchange_messages_over_mutual_tls() {
    let pki = TestPki::new();
    let tls = peer_tls(&pki, &Leaf::named("member").hosts(&["127.0.0.1"]), false);
    let mut port = Port::open(encryption(&tls), None).await;
    let url = port.url().replace("http://127.0.0.1", "https://localhost");
    let mut connection = connect(&client(Some(&tls)), &[url]).await.expect("a connection");
    let (mut end, _guard) = port.accepted().await;
    exchange_messages(&mut connection, &mut end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_entry_passes_in_both_directions() {
    // On a busy machine the response to a ping can wait behind the entry for longer than the
    // default allows.
    let timing = Timing { election_timeout: Duration::from_secs(50), ..Timing::default() };
    let mut port = Port::timed(Encryption::Plaintext, None, timing).await;
    let mut connection =
        connect(&client(None).timed(timing), &[port.url()]).await.expect("a connection");
    let ((_, mut from_follower, to_follower), _guard) = port.accepted().await;
    let body = Bytes::from(vec![1; 64 << 20]);
    within(to_follower.send(LeaderMessage::Entry {
        slot: Slot(1),
        nonce: None,
        body: body.clone(),
    }))
    .await
    .unwrap();
    let Some(LeaderMessage::Entry { body: received, .. }) =
        within(connection.from_leader.recv()).await
    else {
        panic!()
    };
    assert!(received == body);
    // Heartbeats prevent the idle time-out meanwhile.
    let idle = tokio::spawn(async move {
        while to_follower.send(LeaderMessage::Heartbeat).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    let message = FollowerMessage::Commands { epoch: Epoch(1), first: 1, body: body.clone() };
    within(connection.to_leader.send(message)).await.unwrap();
    let Some(FollowerMessage::Commands { body: received, .. }) = within(from_follower.recv()).await
    else {
        panic!()
    };
    assert!(received == body);
    idle.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn urls_are_tried_in_their_order_and_each_failure_is_reported() {
    let mut port = Port::open(Encryption::Plaintext, None).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = format!("http://{}", silent.local_addr().unwrap());
    let closed = "http://127.0.0.1:1".to_owned();
    let urls = [closed.clone(), silent.clone(), port.url()];
    let _connection = connect(&client(None), &urls).await.expect("a connection to the last");
    drop(port.accepted().await);
    let odd = "carrier://pigeon".to_owned();
    let secure = "https://127.0.0.1:1".to_owned();
    let why = connect(&client(None), &[closed, odd, secure]).await.err().expect("a refusal");
    for part in ["member 1: http://127.0.0.1:1: ", "URL scheme must be", "--peer-cert-file"] {
        assert!(why.contains(part), "{why}");
    }
    let why = connect(&client(None), &[]).await.err().expect("a refusal");
    assert_eq!(why, "member 1: it has no peer URL");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_another_cluster_is_refused() {
    let port = Port::open(Encryption::Plaintext, None).await;
    let stranger = PeerClient::new(0xbad, Dialer::default(), Handle::current());
    let why = connect(&stranger, &[port.url()]).await.err().expect("a refusal");
    assert!(why.contains("not a member") && why.contains("--initial-cluster-token"), "{why}");
    assert!(!why.contains("c1"), "the right id is revealed: {why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_refuses_before_the_connection_opens() {
    let fault = EngineError::Unavailable("not the leader".to_owned());
    let port = Port::open(Encryption::Plaintext, Some(fault)).await;
    let why = connect(&client(None), &[port.url()]).await.err().expect("a refusal");
    assert!(why.contains("not the leader"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dropping_either_end_closes_both() {
    let mut port = Port::open(Encryption::Plaintext, None).await;
    let client = client(None);
    // The follower's end.
    for drop_receiver in [true, false] {
        let connection = connect(&client, &[port.url()]).await.expect("a connection");
        let ((_, mut from_follower, to_follower), mut guard) = port.accepted().await;
        let PeerConnection { to_leader: ours, from_leader: theirs } = connection;
        if drop_receiver {
            drop(theirs);
            within(guard.end.closed()).await;
            within(ours.closed()).await;
        } else {
            drop(ours);
            assert_eq!(within(from_follower.recv()).await, None);
            within(guard.end.closed()).await;
            drop(theirs);
        }
        drop(to_follower);
    }
    // The leader's end.
    let mut connection = connect(&client, &[port.url()]).await.expect("a connection");
    let ((_, _from_follower, to_follower), guard) = port.accepted().await;
    guard.end.send(EngineError::Stopped).expect("followed");
    drop(to_follower);
    assert_eq!(within(connection.from_leader.recv()).await, None);
    within(connection.to_leader.closed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_connection_times_out() {
    let mut port = Port::open(Encryption::Plaintext, None).await;
    let mut connection = connect(&client(None), &[port.url()]).await.expect("a connection");
    let ((_, _from_follower, to_follower), mut guard) = port.accepted().await;
    let mut began = Instant::now();
    for _ in 0..20 {
        began = Instant::now();
        within(to_follower.send(LeaderMessage::Heartbeat)).await.unwrap();
        assert_eq!(within(connection.from_leader.recv()).await, Some(LeaderMessage::Heartbeat));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(within(connection.from_leader.recv()).await, None);
    let silent = began.elapsed();
    assert!(silent >= Timing::default().idle_timeout(), "{silent:?}");
    within(guard.end.closed()).await;
    within(connection.to_leader.closed()).await;
}

/// Reports the interval that it is to send heartbeats at.
struct IntervalReporter(mpsc::UnboundedSender<Duration>);

impl Leader for IntervalReporter {
    fn admits(&self, _: Hello) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    fn serve_follower(
        &self,
        _: Hello,
        heartbeat: Duration,
        _: mpsc::Receiver<FollowerMessage>,
        _: mpsc::Sender<LeaderMessage>,
    ) -> BoxFuture<'static, Result<(), EngineError>> {
        self.0.send(heartbeat).expect("a test");
        Box::pin(async { Err(EngineError::Stopped) })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_follow_the_shorter_interval_of_both_ends() {
    let timing = |millis| Timing {
        heartbeat: Duration::from_millis(millis),
        election_timeout: Duration::from_secs(50),
    };
    let (sender, mut intervals) = mpsc::unbounded_channel();
    let service = PeerService::new(CLUSTER, Arc::new(IntervalReporter(sender))).timed(timing(500));
    let served = Served::peers(service, Encryption::Plaintext).await;
    for (asked, expected) in [(20, 20), (2_000, 500)] {
        let url = format!("http://{}", served.address());
        drop(connect(&client(None).timed(timing(asked)), &[url]).await);
        assert_eq!(within(intervals.recv()).await, Some(Duration::from_millis(expected)));
    }
}

/// Carries bytes to `to` until it is told to hold them.
async fn frozen_proxy(to: SocketAddr, frozen: Arc<AtomicBool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut near, _) = listener.accept().await.unwrap();
        let mut far = TcpStream::connect(to).await.unwrap();
        while !frozen.load(Relaxed) {
            let some = Duration::from_millis(50);
            drop(tokio::time::timeout(some, copy_bidirectional(&mut near, &mut far)).await);
        }
        std::future::pending::<()>().await;
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ends_notice_a_frozen_connection() {
    let mut port = Port::open(Encryption::Plaintext, None).await;
    let frozen = Arc::new(AtomicBool::new(false));
    let proxy = frozen_proxy(port.served.address(), Arc::clone(&frozen)).await;
    let mut connection =
        connect(&client(None), &[format!("http://{proxy}")]).await.expect("a connection");
    let ((_, _from_follower, to_follower), mut guard) = port.accepted().await;
    let said = tokio::spawn(async move {
        while to_follower.send(LeaderMessage::Heartbeat).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    assert_eq!(within(connection.from_leader.recv()).await, Some(LeaderMessage::Heartbeat));
    frozen.store(true, Relaxed);
    while within(connection.from_leader.recv()).await.is_some() {}
    within(guard.end.closed()).await;
    within(said).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_runtime_without_io_can_connect() {
    let mut port = Port::open(Encryption::Plaintext, None).await;
    let client = client(None);
    let url = port.url();
    let calling = std::thread::spawn(move || {
        let bare = tokio::runtime::Builder::new_current_thread().build().unwrap();
        bare.block_on(client.connect(MemberId(1), vec![url], HELLO)).map(drop)
    });
    let _accepted = port.accepted().await;
    let connect = tokio::task::spawn_blocking(move || calling.join().unwrap()).await.unwrap();
    connect.expect("a connection");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_address_must_match_its_certificate() {
    let pki = TestPki::new();
    for (hosts, any_address, welcome) in [
        (&["10.9.9.9"][..], false, false),
        (&["10.9.9.9"][..], true, true),
        (&["10.9.9.9", "127.0.0.1"][..], false, true),
        (&["localhost"][..], false, true),
        (&["*.example.invalid"][..], false, false),
        (&[][..], false, true),
    ] {
        let tls = peer_tls(&pki, &Leaf::named("member").hosts(hosts), any_address);
        let port = Port::open(encryption(&tls), None).await;
        let url = port.url().replace("http://127.0.0.1", "https://localhost");
        let connection = connect(&client(Some(&tls)), &[url]).await;
        assert_eq!(connection.is_ok(), welcome, "{hosts:?} {any_address}: {:?}", connection.err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_ca_is_refused_in_both_directions() {
    let pki = TestPki::new();
    let other = TestPki::new();
    let leaf = Leaf::named("member");
    let tls = peer_tls(&pki, &leaf, false);
    let port = Port::open(encryption(&tls), None).await;
    let url = port.url().replace("http://127.0.0.1", "https://localhost");
    let theirs = peer_tls(&other, &leaf, false);
    let why =
        connect(&client(Some(&theirs)), std::slice::from_ref(&url)).await.err().expect("a refusal");
    assert!(why.contains("invalid peer certificate"), "{why}");
    let trusting = Tls { trusted_ca_file: tls.trusted_ca_file.clone(), ..theirs.clone() };
    assert!(connect(&client(Some(&trusting)), &[url]).await.is_err());
}

#[tokio::test]
async fn the_peer_port_serves_only_peers_and_the_version() {
    let port = Port::open(Encryption::Plaintext, None).await;
    for (path, begins, holds) in [
        ("/version", "HTTP/1.1 200", "\"etcdserver\":\"3.7.1\""),
        ("/position", "HTTP/1.1 403", "for members only"),
        ("/health", "HTTP/1.1 404", "404 page not found"),
        ("/v3/kv/range", "HTTP/1.1 404", "404 page not found"),
    ] {
        let mut socket = TcpStream::connect(port.served.address()).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with(begins) && response.contains(holds), "{path}: {response}");
    }
    let mut client = crate::support::Client::of(port.served.address()).await;
    let refused = client.range(crate::support::everything()).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::Unimplemented);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_election_timeout_keeps_a_silent_connection_open() {
    let timing = Timing { election_timeout: Duration::from_secs(50), ..Timing::default() };
    let (sender, mut connections) = mpsc::unbounded_channel();
    let fake = Arc::new(FakeLeader { connections: sender, refuses: None });
    let served =
        Served::peers(PeerService::new(CLUSTER, fake).timed(timing), Encryption::Plaintext).await;
    let frozen = Arc::new(AtomicBool::new(false));
    let proxy = frozen_proxy(served.address(), Arc::clone(&frozen)).await;
    let mut connection = connect(&client(None).timed(timing), &[format!("http://{proxy}")])
        .await
        .expect("a connection");
    let ((_, from_follower, _to_follower), _guard) = within(connections.recv()).await.unwrap();

    frozen.store(true, Relaxed);
    let silence = 3 * Timing::default().idle_timeout();
    tokio::time::timeout(silence, connection.from_leader.recv()).await.expect_err("still open");
    assert!(!from_follower.is_closed());
}
