//! An in-process server on a free port, and a generic gRPC client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use engine::{Engine, Options, Parts, SystemClock};
use grpc::{Peer, Settings, serve_connection};
use http::uri::PathAndQuery;
use journal::file::OnFlush;
use journal::{Journal, MemoryJournal};
use observe::metrics::{Metrics, Settings as MetricsSettings};
use observe::store::StoreMetrics;
use prost::Message;
use server::http::{Access, Pages};
use services::{Authentication, Identity, Limits, ServerState, Services};
use state::MemberId;
use storage::Threads;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, IntoRequest, Request, Status, Streaming};
use tonic_prost::ProstCodec;
use wire::doctor::{DiagnoseRequest, Diagnosis, Finding};
use wire::etcdserverpb as pb;

pub(crate) const CLUSTER: u64 = 0xc1;
pub(crate) const MEMBER: u64 = 0x4d;

/// A running server. Dropping it closes its connections.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) engine: Engine,
    pub(crate) services: Services,
    shutdown: watch::Sender<bool>,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::with(Options::default()).await
    }

    pub(crate) async fn with(options: Options) -> Self {
        Self::over(Arc::new(MemoryJournal::default()), options).await
    }

    pub(crate) async fn over(journal: Arc<dyn Journal>, options: Options) -> Self {
        Self::of(services(journal, options).await).await
    }

    /// A server with extensive metrics, including those of the journal that `open` returns.
    pub(crate) async fn measured(
        open: impl FnOnce(OnFlush) -> Arc<dyn Journal>,
        options: Options,
    ) -> Self {
        let settings = MetricsSettings { extensive: true, ..MetricsSettings::default() };
        let metrics = Arc::new(Services::metrics(settings));
        let store = Arc::clone(&metrics.store);
        let journal = open(Arc::new(move |flush| store.flushed(flush)));
        let authentication = Authentication::default();
        Self::of(services_with(journal, options, metrics, authentication).await).await
    }

    pub(crate) async fn with_auth(
        journal: Arc<dyn Journal>,
        authentication: Authentication,
        options: Options,
    ) -> Self {
        let metrics = Arc::new(Services::metrics(MetricsSettings::default()));
        Self::of(services_with(journal, options, metrics, authentication).await).await
    }

    pub(crate) async fn set(settings: Settings, metrics: Metrics, access: Access) -> Self {
        let journal = Arc::new(MemoryJournal::default());
        let authentication = Authentication::default();
        let made =
            services_with(journal, Options::default(), Arc::new(metrics), authentication).await;
        Self::serving(made, settings, access).await
    }

    async fn of(made: (Engine, Services)) -> Self {
        Self::serving(made, Settings::default(), Access::default()).await
    }

    async fn serving(
        (engine, services): (Engine, Services),
        settings: Settings,
        access: Access,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (shutdown, ending) = watch::channel(false);
        let access = Arc::new(access);
        tokio::spawn(accept(listener, services.clone(), ending, settings, access));
        Self { address, engine, services, shutdown }
    }

    pub(crate) async fn client(&self) -> Client {
        Client::of(self.address).await
    }

    /// Closes all connections gracefully.
    pub(crate) fn shut_down(&self) {
        self.shutdown.send_replace(true);
    }

    /// Sends one HTTP/1 request and returns the raw response.
    pub(crate) async fn http(&self, request: &str) -> String {
        let mut socket = TcpStream::connect(self.address).await.unwrap();
        let head = format!("{request} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        socket.write_all(head.as_bytes()).await.unwrap();
        let mut reply = String::new();
        socket.read_to_string(&mut reply).await.unwrap();
        reply
    }
}

/// Starts an engine and creates its services.
pub(crate) async fn services(journal: Arc<dyn Journal>, options: Options) -> (Engine, Services) {
    let metrics = Arc::new(Services::metrics(MetricsSettings::default()));
    services_with(journal, options, metrics, Authentication::default()).await
}

async fn services_with(
    journal: Arc<dyn Journal>,
    options: Options,
    metrics: Arc<Metrics>,
    authentication: Authentication,
) -> (Engine, Services) {
    let parts = Parts {
        journal,
        checkpoints: None,
        clock: Arc::new(SystemClock::new()),
        spawner: Arc::new(Threads),
        member: MemberId(MEMBER),
        cluster: None,
        observer: Arc::<StoreMetrics>::clone(&metrics.store),
        options,
    };
    let (engine, tasks) = Engine::open(parts).await.unwrap();
    tokio::spawn(engine::run(tasks));
    let identity = Identity {
        cluster_id: CLUSTER,
        member_id: MEMBER,
        name: "one".to_owned(),
        client_urls: vec!["http://127.0.0.1:2379".to_owned()],
        peer_urls: vec!["http://127.0.0.1:2380".to_owned()],
    };
    let limits = Limits::default();
    let parts = ServerState {
        engine: engine.clone(),
        identity,
        limits,
        metrics,
        authentication,
        shared_journal: None,
        host: services::HostSlot::default(),
        archiver: std::sync::OnceLock::new(),
    };
    (engine, Services::of(parts))
}

async fn accept(
    listener: TcpListener,
    services: Services,
    ending: watch::Receiver<bool>,
    settings: Settings,
    access: Arc<Access>,
) {
    loop {
        let Ok((socket, peer)) = listener.accept().await else { return };
        socket.set_nodelay(true).unwrap();
        let services = services.clone();
        let mut ending = ending.clone();
        let access = Arc::clone(&access);
        tokio::spawn(async move {
            let pages = Pages::new(services.clone()).guarded(access, false);
            let ended = async move { drop(ending.wait_for(|ended| *ended).await) };
            let peer = Peer { address: Some(peer), ..Peer::default() };
            // Tests observe connection errors on the client side.
            drop(serve_connection(socket, peer, services, pages, settings, ended).await);
        });
    }
}

/// Calls any method by its path.
#[derive(Clone)]
pub(crate) struct Client {
    grpc: Grpc<Channel>,
    token: Option<String>,
    requires_leader: bool,
}

impl Client {
    pub(crate) async fn of(address: SocketAddr) -> Self {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
        Self::over(endpoint.connect().await.unwrap())
    }

    pub(crate) fn over(channel: Channel) -> Self {
        Self {
            grpc: Grpc::new(channel).max_decoding_message_size(1 << 30),
            token: None,
            requires_leader: false,
        }
    }

    /// A copy that sends a token with every request.
    pub(crate) fn with_token(&self, token: &str) -> Self {
        Self { token: Some(token.to_owned()), ..self.clone() }
    }

    /// A copy that sends `hasleader` with every request.
    pub(crate) fn requiring_a_leader(&self) -> Self {
        Self { requires_leader: true, ..self.clone() }
    }

    fn with_metadata<Q>(&self, mut request: Request<Q>) -> Request<Q> {
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse().unwrap());
        }
        if self.requires_leader {
            request.metadata_mut().insert("hasleader", "true".parse().unwrap());
        }
        request
    }

    pub(crate) async fn call<Q, R>(&mut self, path: &'static str, request: Q) -> Result<R, Status>
    where
        Q: Message + Default + Send + 'static,
        R: Message + Default + Send + 'static,
    {
        self.call_with(path, Request::new(request)).await
    }

    pub(crate) async fn call_with<Q, R>(
        &mut self,
        path: &'static str,
        request: Request<Q>,
    ) -> Result<R, Status>
    where
        Q: Message + Default + Send + 'static,
        R: Message + Default + Send + 'static,
    {
        self.grpc.ready().await.unwrap();
        let codec = ProstCodec::<Q, R>::default();
        let path = PathAndQuery::from_static(path);
        let request = self.with_metadata(request);
        self.grpc.unary(request, path, codec).await.map(tonic::Response::into_inner)
    }

    pub(crate) async fn stream<Q, R>(
        &mut self,
        path: &'static str,
        request: impl IntoRequest<Q>,
    ) -> Result<Streaming<R>, Status>
    where
        Q: Message + Default + Send + 'static,
        R: Message + Default + Send + 'static,
    {
        self.grpc.ready().await.unwrap();
        let codec = ProstCodec::<Q, R>::default();
        let path = PathAndQuery::from_static(path);
        let request = self.with_metadata(request.into_request());
        let reply = self.grpc.server_streaming(request, path, codec).await?;
        Ok(reply.into_inner())
    }

    /// Opens a bidirectional stream. Dropping the sender half-closes it.
    pub(crate) async fn talk<Q, R>(
        &mut self,
        path: &'static str,
    ) -> (tokio::sync::mpsc::Sender<Q>, Streaming<R>)
    where
        Q: Message + Default + Send + Sync + 'static,
        R: Message + Default + Send + 'static,
    {
        self.grpc.ready().await.unwrap();
        let (sender, receiver) = tokio::sync::mpsc::channel(16);
        let requests = futures::stream::unfold(receiver, |mut receiver| async move {
            receiver.recv().await.map(|request: Q| (request, receiver))
        });
        let codec = ProstCodec::<Q, R>::default();
        let path = PathAndQuery::from_static(path);
        let request = self.with_metadata(Request::new(requests));
        let reply = self.grpc.streaming(request, path, codec).await.unwrap();
        (sender, reply.into_inner())
    }

    pub(crate) async fn put(&mut self, key: &str, value: &str) -> pb::PutResponse {
        let key = key.to_owned().into();
        let value = value.to_owned().into();
        let request = pb::PutRequest { key, value, ..Default::default() };
        self.call("/etcdserverpb.KV/Put", request).await.unwrap()
    }

    pub(crate) async fn diagnose(&mut self) -> Diagnosis {
        self.call("/meridian.doctor.v1.Doctor/Diagnose", DiagnoseRequest {}).await.unwrap()
    }

    pub(crate) async fn range(
        &mut self,
        request: pb::RangeRequest,
    ) -> Result<pb::RangeResponse, Status> {
        self.call("/etcdserverpb.KV/Range", request).await
    }
}

pub(crate) fn everything() -> pb::RangeRequest {
    let all = bytes::Bytes::from_static(b"\0");
    pb::RangeRequest { key: all.clone(), range_end: all, ..Default::default() }
}

/// Asserts that a call failed with this code and message.
pub(crate) fn refused<T: std::fmt::Debug>(result: Result<T, Status>, code: Code, message: &str) {
    let status = result.unwrap_err();
    assert_eq!((status.code(), status.message()), (code, message));
}

/// Fails the test instead of hanging it.
pub(crate) async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), what).await.expect("it never ended")
}

/// Polls until `check` holds, for at least a minute.
pub(crate) async fn eventually(what: &str, check: impl Fn() -> bool) {
    for _ in 0..6_000 {
        if check() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting for: {what}");
}

async fn scrape(address: SocketAddr) -> String {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(b"GET /metrics HTTP/1.0\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut page = String::new();
    socket.read_to_string(&mut page).await.unwrap();
    page
}

/// Waits until a member has a finding such as `critical quota` in its diagnosis and in its metrics.
pub(crate) async fn finds(address: SocketAddr, expected: &str) -> Finding {
    let (severity, check) = expected.split_once(' ').expect("a severity and a check");
    let series = format!("\nmeridian_findings{{check=\"{check}\",severity=\"{severity}\"}} ");
    let is_expected =
        |it: &&Finding| it.check == check && diagnosis::severity_name(it.severity()) == severity;

    let began = std::time::Instant::now();
    let mut client = Client::of(address).await;
    loop {
        let findings = client.diagnose().await.findings;
        let verdict = format!("\nmeridian_verdict {}\n", diagnosis::Verdict::of(&findings) as u8);
        let page = scrape(address).await;
        if let Some(found) = findings.iter().find(is_expected)
            && page.contains(&series)
            && page.contains(&verdict)
        {
            assert!(!found.remedy.is_empty(), "{found:?}");
            return found.clone();
        }
        assert!(began.elapsed() < Duration::from_secs(60), "no {expected} in {findings:#?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until a check has left a member's metrics, and then its diagnosis. In this order, no
/// command refreshes the facts for the scrapes.
pub(crate) async fn clears(address: SocketAddr, check: &str) {
    let series = format!("\nmeridian_findings{{check=\"{check}\",");
    let began = std::time::Instant::now();
    let mut client = Client::of(address).await;
    while scrape(address).await.contains(&series)
        || client.diagnose().await.findings.iter().any(|finding| finding.check == check)
    {
        if began.elapsed() > Duration::from_secs(45) {
            panic!("{check} stays: {:#?}", client.diagnose().await.findings);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
