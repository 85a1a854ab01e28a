//! Members of a [`Site`] in this process: loaded again and again, and failing one at a time.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use engine::AutoCompaction;
use futures::FutureExt;
use futures::future::{BoxFuture, pending, ready};
use grpc::{ByteStream, Peer};
use meridian::cli::{Invocation, from_process};
use server::hosted::{Door, Founding, Keys, Site, StoreName, Tenant};
use server::member::{Member, MemberError, Stopped};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::flags::bucket::Bucket;
use crate::support::{Client, eventually, everything, soon};

/// The network of a host that is alone.
#[derive(Debug)]
struct NoOtherHost;

impl peers::Network for NoOtherHost {
    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        ready(Err(io::ErrorKind::ConnectionRefused.into())).boxed()
    }
}

async fn site(flags: &[String]) -> (Site, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let line = ["meridian".to_owned(), format!("--data-dir={}", dir.path().display())];
    let line = line.iter().chain(flags).map(OsString::from).collect::<Vec<_>>();
    let no_file = |_: &Path| Err(io::ErrorKind::NotFound.into());
    let Invocation::Serve(config, _) = from_process(line, [], no_file) else {
        panic!("not the flags of a server");
    };
    (Site::open(&config, "test", Default::default()).await.unwrap(), dir)
}

fn account(id: u64, founding: Founding) -> Tenant {
    Tenant {
        budget: None,
        store: StoreName::Account(id),
        label: format!("account-{id}"),
        client_urls: vec!["https://127.0.0.1:2379".to_owned()],
        founding,
        keys: Keys::None,
        quota: None,
        auto_compaction: AutoCompaction::Off,
        backup_retention: None,
        gather_writes: None,
        archive_lag: None,
        network: Arc::new(NoOtherHost),
        verdicts: None,
        may_rest: Some(watch::channel(true).1),
        level_limit: None,
        expected: None,
        defers: false,
        continuity: server::hosted::Continuity::default(),
    }
}

async fn start(site: &Site, tenant: &Tenant) -> Result<Member, MemberError> {
    soon(async {
        loop {
            match site.start(tenant).await {
                // A child that another test is starting holds a copy of the lock until it calls
                // exec.
                Err(MemberError::Refused(why)) if why.to_string().contains("in use") => {}
                started => return started,
            }
        }
    })
    .await
}

/// A member that runs, with a client that has come through its door.
struct Loaded {
    door: Door,
    client: Client,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<Stopped, MemberError>>,
    connection: JoinSet<()>,
}

impl Loaded {
    async fn start(site: &Site, tenant: &Tenant) -> Self {
        let member = start(site, tenant).await.unwrap();
        let door = member.door();
        let (stop, stopped) = oneshot::channel();
        let ended = tokio::spawn(member.run(stopped.map(|_| "the test")));

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut connection = JoinSet::new();
        let entered = door.clone();
        connection.spawn(async move {
            let (socket, _) = listener.accept().await.unwrap();
            let peer = Peer { certificate: Some(Arc::default()), ..Peer::default() };
            entered.serve_client(Box::new(socket), peer, pending()).await;
        });
        Self { door, client: Client::of(address).await, stop, ended, connection }
    }

    /// Stops the member, and waits until its state and its metrics have left the memory.
    async fn unload(self) -> Result<Stopped, MemberError> {
        let Self { door, client, stop, ended, connection } = self;
        let state = Arc::downgrade(&door.services().engine.view());
        let metrics = Arc::downgrade(&door.services().metrics);
        drop((door, stop));
        let outcome = soon(ended).await.unwrap();
        soon(connection.join_all()).await;
        drop(client);

        let is_freed = || state.strong_count() + metrics.strong_count() == 0;
        eventually("the member is freed", is_freed).await;
        outcome
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_is_loaded_again_with_or_without_its_folder_and_leaves_nothing_in_memory() {
    let bucket = Bucket::start().await;
    for flags in [Vec::new(), vec![bucket.journal_flag()]] {
        let (site, dir) = site(&flags).await;
        let folder = dir.path().join("accounts/0000000000000007");
        let is_shared = !flags.is_empty();

        for round in 0..4 {
            let founding = if round == 0 { Founding::Allowed } else { Founding::Refused };
            let mut loaded = Loaded::start(&site, &account(7, founding)).await;
            assert_eq!(loaded.client.range(everything()).await.unwrap().count, round);
            loaded.client.put(&round.to_string(), "value").await;
            loaded.unload().await.unwrap();
            assert_eq!(site.local_stores(), [StoreName::Account(7)]);

            if round == 1 {
                site.forget(StoreName::Account(7)).await.unwrap();
                assert_eq!(folder.exists(), !is_shared);
            }
            if round == 2 && is_shared {
                // A loss of power leaves files that were not synced like this.
                fs::write(folder.join("identity"), "").unwrap();
                fs::write(folder.join("store"), [0; 80]).unwrap();
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_has_existed_is_not_founded_again() {
    let bucket = Bucket::start().await;
    for flags in [Vec::new(), vec![bucket.journal_flag()]] {
        let (site, _dir) = site(&flags).await;
        // The second attempt shows that the first has founded nothing.
        for _ in 0..2 {
            let Err(error) = start(&site, &account(7, Founding::Refused)).await else {
                panic!("it starts");
            };
            let remedy = "`meridian account restore account-7`";
            assert!(error.to_string().contains(remedy), "{error}");
        }
    }
}

#[tokio::test]
async fn a_panic_on_a_shared_commit_thread_stops_only_its_account() {
    let (site, _dir) = site(&[]).await;
    let mut failing = Loaded::start(&site, &account(1, Founding::Allowed)).await;
    let mut other = Loaded::start(&site, &account(2, Founding::Allowed)).await;
    failing.client.put("key", "value").await;

    let engine = &failing.door.services().engine;
    soon(engine.inspect::<()>(|_| panic!("a broken invariant"))).await.unwrap_err();
    let error = failing.unload().await.unwrap_err();
    assert_eq!(error.to_string(), "panic in the commit loop: a broken invariant");

    other.client.put("key", "value").await;
    let mut again = Loaded::start(&site, &account(1, Founding::Refused)).await;
    assert_eq!(again.client.range(everything()).await.unwrap().count, 1);
}

#[tokio::test]
async fn an_account_that_keeps_its_commit_thread_stalls_no_other() {
    let (site, _dir) = site(&[]).await;
    let busy = Loaded::start(&site, &account(1, Founding::Allowed)).await;
    let mut other = Loaded::start(&site, &account(2, Founding::Allowed)).await;

    let (entering, entered) = oneshot::channel();
    let (release, released) = std::sync::mpsc::channel::<()>();
    let long_apply = busy.door.services().engine.inspect(move |_| {
        entering.send(()).unwrap();
        released.recv().is_err()
    });
    let neighbour = async {
        entered.await.unwrap();
        other.client.put("key", "value").await;
        drop(release);
    };
    soon(async { tokio::join!(long_apply, neighbour) }).await.0.unwrap();
}

#[tokio::test]
async fn a_connection_waits_for_the_run_and_is_closed_without_one() {
    let (site, _dir) = site(&[]).await;
    let ask = async |door: Door| {
        let (mut near, far) = tokio::io::duplex(4096);
        near.write_all(b"GET /version HTTP/1.0\r\n\r\n").await.unwrap();
        door.serve_client(Box::new(far), Peer::default(), pending()).await;
        let mut response = String::new();
        near.read_to_string(&mut response).await.unwrap();
        response
    };

    let member = site.start(&account(1, Founding::Allowed)).await.unwrap();
    let mut waiting = Box::pin(ask(member.door()));
    assert_eq!((&mut waiting).now_or_never(), None);
    let stop = async {
        assert!(waiting.await.contains("etcdserver"));
        "the test"
    };
    soon(member.run(stop)).await.unwrap();

    let member = site.start(&account(2, Founding::Allowed)).await.unwrap();
    let door = member.door();
    drop(member);
    assert_eq!(soon(ask(door)).await, "");
}
