//! Two stores in this process: one fails and starts again, and the other notices nothing.

mod disk;
mod hosted;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fs, io};

use config::Config;
use engine::{Engine, Options, SystemClock};
use futures::FutureExt;
use journal::{MemoryJournal, StoreFailure};
use meridian::cli::{Invocation, from_process};
use observe::exposition::Exposition;
use observe::journal::SharedJournal;
use server::member::{Member, MemberError, PANICKED, Setup, Stopped};
use server::serve::{Encryption, Listener, Socket, Traffic};
use server::start::start_on;
use services::Services;
use state::{MemberId, View};
use storage::Threads;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use wire::etcdserverpb as pb;

use self::disk::{Breaker, Syncs};
use crate::process::running::free_address;
use crate::support::{Client, eventually, soon};

const VALUE: &str = "a value that is easily found";

/// A data directory and a port, which outlive the members that use them.
struct Place {
    dir: TempDir,
    address: SocketAddr,
    breaker: Arc<Breaker>,
    config: Box<Config>,
}

impl Place {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let address = free_address();
        let line = [
            "meridian".to_owned(),
            format!("--data-dir={}", dir.path().display()),
            format!("--listen-client-urls=http://{address}"),
            format!("--advertise-client-urls=http://{address}"),
        ];
        let no_file = |_: &Path| Err(io::ErrorKind::NotFound.into());
        let Invocation::Serve(config, _) = from_process(line.map(OsString::from), [], no_file)
        else {
            panic!("not the flags of a server");
        };
        Self { dir, address, breaker: Arc::default(), config }
    }

    async fn member(&self) -> Result<Member, MemberError> {
        let start = async {
            loop {
                let disk = self.breaker.disk();
                match start_on(disk, &self.config, &Default::default()).await {
                    // A child that another test is starting holds copies of the socket and the lock
                    // until it calls exec.
                    Err(MemberError::Refused(why)) if why.to_string().contains("in use") => {}
                    started => return started,
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        soon(start).await
    }

    async fn start(&self) -> Running {
        Running::of(self.member().await.unwrap(), self.address).await
    }

    fn set_syncs(&self, syncs: Syncs) {
        *self.breaker.syncs.lock() = syncs;
    }
}

/// A member that serves, with a client's connection to it.
struct Running {
    engine: Engine,
    client: Client,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<Stopped, MemberError>>,
}

impl Running {
    async fn of(member: Member, address: SocketAddr) -> Self {
        let engine = member.engine().clone();
        let (stop, stopped) = oneshot::channel();
        let ended = tokio::spawn(member.run(stopped.map(|_| "the test")));
        Self { engine, client: Client::of(address).await, stop, ended }
    }

    async fn try_put(&mut self) -> Result<pb::PutResponse, tonic::Status> {
        let request = pb::PutRequest { key: "late".into(), ..Default::default() };
        soon(self.client.call("/etcdserverpb.KV/Put", request)).await
    }

    async fn assert_serves(&mut self) {
        let request = pb::RangeRequest { key: "kept".into(), ..Default::default() };
        assert_eq!(self.client.range(request).await.unwrap().kvs[0].value, VALUE);
        self.try_put().await.unwrap();
    }

    async fn stop(self) {
        drop(self.stop);
        assert_eq!(soon(self.ended).await.unwrap().unwrap(), Stopped::Requested("the test"));
    }

    /// Waits until the member has stopped by itself and its state has left the memory.
    async fn failure(self) -> MemberError {
        let error = soon(self.ended).await.unwrap().unwrap_err();
        let state: Weak<View> = Arc::downgrade(&self.engine.view());
        drop(self.engine);
        eventually("the state is freed", || state.strong_count() == 0).await;
        error
    }
}

/// Runs two stores, has `fault` break one of them, and returns the reason that it gives. Checks
/// that the other goes on, and that the broken one starts again on its directory and its port with
/// what it had acknowledged.
async fn fail_one_of_two(
    prepare: impl FnOnce(&mut Member),
    fault: impl AsyncFnOnce(&Place, &mut Running),
) -> MemberError {
    let place = Place::new();
    let other_place = Place::new();
    let mut member = place.member().await.unwrap();
    prepare(&mut member);
    let mut failing = Running::of(member, place.address).await;
    let mut other = other_place.start().await;
    failing.client.put("kept", VALUE).await;
    other.client.put("kept", VALUE).await;

    fault(&place, &mut failing).await;
    let error = failing.failure().await;
    other.assert_serves().await;
    // The journal's threads hold the disk for as long as they run.
    eventually("the journal is closed", || Arc::strong_count(&place.breaker) == 1).await;

    place.set_syncs(Syncs::Work);
    let mut again = place.start().await;
    again.assert_serves().await;
    again.stop().await;
    other.assert_serves().await;
    other.stop().await;
    error
}

#[tokio::test]
async fn a_disk_error_stops_only_its_store() {
    let fault = async |place: &Place, store: &mut Running| {
        place.set_syncs(Syncs::Fail);
        store.try_put().await.unwrap_err();
    };
    let error = fail_one_of_two(|_| {}, fault).await;

    assert!(matches!(error, MemberError::Failed(StoreFailure::Disk(_))), "{error:?}");
    assert!(error.to_string().contains("the disk is on fire"), "{error}");
    assert_eq!(error.exit_code(), 1);
}

#[tokio::test]
async fn a_panic_in_a_thread_of_the_journal_stops_only_its_store() {
    let fault = async |place: &Place, store: &mut Running| {
        place.set_syncs(Syncs::Panic);
        store.try_put().await.unwrap_err();
    };
    let error = fail_one_of_two(|_| {}, fault).await.to_string();

    assert!(error.starts_with("panic in the journal's "), "{error}");
    assert!(error.ends_with(": a bug below the journal"), "{error}");
}

#[tokio::test]
async fn a_panic_in_the_commit_loop_stops_only_its_store() {
    let fault = async |_: &Place, store: &mut Running| {
        let broken = store.engine.inspect::<()>(|_| panic!("a broken invariant"));
        soon(broken).await.unwrap_err();
    };
    let error = fail_one_of_two(|_| {}, fault).await;

    assert_eq!(error.to_string(), "panic in the commit loop: a broken invariant");
    assert_eq!(error.exit_code(), PANICKED);
}

#[tokio::test]
async fn a_panic_in_a_background_task_stops_only_its_store() {
    let (trigger, triggered) = oneshot::channel::<()>();
    let task = triggered.map(|_| panic!("a bug in the background"));
    let prepare = |member: &mut Member| member.add_task("a sampler", task);
    let error = fail_one_of_two(prepare, async |_, _| drop(trigger)).await;

    assert_eq!(error.to_string(), "panic in a sampler: a bug in the background");
}

#[tokio::test]
async fn a_store_that_fails_while_it_starts_leaves_its_place_free() {
    let place = Place::new();
    let mut first = place.start().await;
    first.client.put("kept", VALUE).await;
    first.stop().await;

    for syncs in [Syncs::Fail, Syncs::Panic] {
        place.set_syncs(syncs);
        assert!(place.member().await.is_err());
        eventually("the journal is closed", || Arc::strong_count(&place.breaker) == 1).await;
    }

    place.set_syncs(Syncs::Work);
    place.start().await.assert_serves().await;
}

#[tokio::test]
async fn a_damaged_journal_keeps_only_its_store_from_starting() {
    let place = Place::new();
    let other_place = Place::new();
    let mut damaged = place.start().await;
    let mut other = other_place.start().await;
    damaged.client.put("kept", VALUE).await;
    other.client.put("kept", VALUE).await;
    damaged.stop().await;

    flip_a_bit_of_the_value(&place.dir.path().join("member/meridian"));
    let Err(error) = place.member().await else { panic!("it starts") };
    assert!(error.to_string().contains("at byte"), "{error}");
    other.assert_serves().await;
}

fn flip_a_bit_of_the_value(dir: &Path) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let Ok(mut bytes) = fs::read(&path) else { continue };
        let start = &bytes[..bytes.len().min(1 << 16)];
        if let Some(at) = start.windows(VALUE.len()).position(|found| found == VALUE.as_bytes()) {
            bytes[at] ^= 1;
            return fs::write(&path, bytes).unwrap();
        }
    }
    panic!("no file has the value");
}

/// Panics in the handler of `/metrics`.
struct BrokenMetrics;

impl SharedJournal for BrokenMetrics {
    fn guarantee(&self) -> String {
        String::new()
    }

    fn outage(&self) -> Option<journal::remote::Outage> {
        None
    }

    fn expose(&self, _: &mut Exposition) {
        panic!("a bug in one handler");
    }
}

#[tokio::test]
async fn a_panic_in_a_handler_ends_only_its_connection() {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let socket = Socket::Tcp(socket);
    let setup = Setup {
        engine: engine::Parts {
            journal: Arc::new(MemoryJournal::default()),
            checkpoints: None,
            clock: Arc::new(SystemClock::new()),
            spawner: Arc::new(Threads),
            member: MemberId(1),
            cluster: None,
            observer: Arc::new(()),
            options: Options::default(),
        },
        identity: Default::default(),
        limits: Default::default(),
        metrics: Arc::new(Services::metrics(Default::default())),
        authentication: Default::default(),
        shared_journal: Some(Arc::new(BrokenMetrics)),
        listeners: vec![Listener {
            socket,
            traffic: Traffic::All,
            encryption: Encryption::Plaintext,
        }],
        settings: Default::default(),
        access: Default::default(),
        gateway: false,
    };
    let mut store = Running::of(Member::open(setup).await.unwrap(), address).await;
    store.client.put("kept", VALUE).await;

    let mut connection = TcpStream::connect(address).await.unwrap();
    connection.write_all(b"GET /metrics HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let mut response = Vec::new();
    drop(soon(connection.read_to_end(&mut response)).await);
    assert_eq!(response, b"");

    store.assert_serves().await;
    store.stop().await;
}
