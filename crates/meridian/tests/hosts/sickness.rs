//! A host that cannot serve gives up its accounts, and no client is left with it.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use wire::etcdserverpb as pb;

use super::isolation::watch_everything;
use super::members::members;
use super::regions::far_from;
use super::support::{Credentials, Host, REGION, Setup, get, page};
use crate::flags::bucket::Bucket;
use crate::support::soon;

/// Passes connections on to an address. While it is cut, it takes them and passes nothing.
pub(super) struct Relay {
    address: SocketAddr,
    is_cut: watch::Sender<bool>,
}

impl Relay {
    pub(super) async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay =
            Self { address: listener.local_addr().unwrap(), is_cut: watch::Sender::new(false) };
        let is_cut = relay.is_cut.subscribe();
        tokio::spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                tokio::spawn(pass_on(caller, target, is_cut.clone()));
            }
        });
        relay
    }

    pub(super) fn cut(&self, is_cut: bool) {
        self.is_cut.send_replace(is_cut);
    }
}

async fn pass_on(mut caller: TcpStream, target: SocketAddr, mut is_cut: watch::Receiver<bool>) {
    let Ok(mut callee) = TcpStream::connect(target).await else { return };
    tokio::select! {
        biased;
        _ = is_cut.wait_for(|is_cut| *is_cut) => {}
        _ = copy_bidirectional(&mut caller, &mut callee) => return,
    }
    drop(is_cut.wait_for(|is_cut| !is_cut).await);
}

pub(super) fn start_through(relay: &Relay, bucket: &Bucket, name: &str) -> Host {
    let direct = bucket.address().to_string();
    let journal = bucket.journal_flag().replace(&direct, &relay.address.to_string());
    Host::start(&[&journal, REGION, &format!("--name={name}")])
}

fn start(bucket: &Bucket, name: &str) -> Host {
    Host::start_on(bucket, &[REGION, &format!("--name={name}")])
}

/// Creates accounts until one is placed on `host`.
pub(super) async fn account_on(host: &Host, name: &str) -> (String, Credentials) {
    for account in (0..).map(|nth| format!("a{nth}")) {
        let credentials = host.create(&account).await;
        if host.until(&account, |_| true).await["placement"] == json!([name]) {
            return (account, credentials);
        }
    }
    unreachable!()
}

async fn findings(host: &Host) -> String {
    host.call("GET", "/v1/diagnosis", Value::Null).await["findings"].to_string()
}

/// Waits until the account's watch through `entrance` has been ended, and it is served there again.
async fn is_served_again(entrance: &Host, credentials: &Credentials, fault: impl FnOnce()) {
    let mut client = entrance.connect(credentials).await;
    client.put("order", "paid").await;
    let (_requests, mut events) = watch_everything(&mut client).await;

    fault();
    soon(events.message()).await.map(|_: Option<pb::WatchResponse>| ()).unwrap_err();
    let mut client = entrance.connect(credentials).await;
    assert_eq!(get(&mut client, "order").await.unwrap(), "paid");
    client.put("order", "sent").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_without_the_database_forwards_its_clients_until_that_is_back() {
    let bucket = Bucket::start().await;
    let relay = Relay::to(bucket.address()).await;
    let sick = start_through(&relay, &bucket, "sick");
    let well = start(&bucket, "well");
    let (name, credentials) = account_on(&well, "sick").await;

    is_served_again(&sick, &credentials, || relay.cut(true)).await;
    well.until(&name, |account| account["placement"] == json!(["well"])).await;
    assert!(findings(&well).await.contains("cannot reach the database"));
    well.process.says(&["a host cannot serve, and is down", "sick"]);

    relay.cut(false);
    well.until(&name, |account| account["placement"] == json!(["sick"])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_far_host_without_the_database_stays_down_although_it_reaches_the_others() {
    let bucket = Bucket::start().await;
    let relay = Relay::to(bucket.address()).await;
    let near = start(&bucket, "near");
    let far = Host::start(&[&far_from(&bucket, relay.address).await, REGION, "--name=far"]);
    let listed = async || near.call("GET", "/v1/hosts", Value::Null).await["hosts"][0].clone();
    soon(async { while listed().await["journal_distance_seconds"].is_null() {} }).await;
    let credentials = near.create("shop").await;
    far.connect(&credentials).await.put("order", "paid").await;

    relay.cut(true);
    far.process.says(&["this one only forwards clients"]);
    for _ in 0..10 {
        far.connect(&credentials).await.put("order", "sent").await;
        assert_eq!(listed().await["presence"], "down");
    }

    relay.cut(false);
    soon(async { while listed().await["presence"] != "up" {} }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_moves_if_the_database_is_gone_for_all() {
    let bucket = Bucket::start().await;
    let relay = Relay::to(bucket.address()).await;
    let hosts = ["one", "two"].map(|name| start_through(&relay, &bucket, name));
    let (name, credentials) = account_on(&hosts[0], "two").await;
    let mut client = hosts[0].connect(&credentials).await;
    let epoch = client.put("order", "paid").await.header.unwrap().raft_term;

    relay.cut(true);
    for host in &hosts {
        host.process.says(&["this host cannot serve"]);
    }
    relay.cut(false);

    let header = client.put("order", "sent").await.header.unwrap();
    assert_eq!(header.raft_term, epoch);
    let account = hosts[0].until(&name, |_| true).await;
    assert_eq!(account["placement"], json!(["two"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_whose_data_directory_takes_no_write_gives_up_its_accounts() {
    let bucket = Bucket::start().await;
    let sick = start(&bucket, "sick");
    let well = start(&bucket, "well");
    let (name, credentials) = account_on(&well, "sick").await;

    let gone = sick.setup.dir.path().join("gone");
    let fault = || {
        fs::rename(sick.setup.data_dir(), gone).unwrap();
        fs::write(sick.setup.data_dir(), "no folder").unwrap();
    };
    is_served_again(&sick, &credentials, fault).await;
    well.until(&name, |account| account["placement"] == json!(["well"])).await;
    assert!(findings(&well).await.contains("its disk is full, fails or hangs"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_that_is_forwarded_does_not_outlast_a_cut_between_two_hosts() {
    let bucket = Bucket::start().await;
    let mut owner = Setup::new(&[&bucket.journal_flag(), REGION, "--name=owner"]);
    let relay = Relay::to(owner.peer).await;
    owner.flags.push(format!("--initial-advertise-peer-urls=https://{}", relay.address));
    let owner = owner.start();
    let entrance = start(&bucket, "entrance");
    let (_, credentials) = account_on(&owner, "owner").await;

    is_served_again(&entrance, &credentials, || relay.cut(true)).await;
    assert_eq!(get(&mut owner.connect(&credentials).await, "order").await.unwrap(), "sent");
}

#[tokio::test]
async fn an_account_that_was_loading_at_a_second_crash_waits_alone() {
    let host = Host::start(&[]);
    let fatal = host.create("fatal").await;
    let other = host.create("other").await;
    host.connect(&fatal).await.put("order", "paid").await;
    let id = host.until("fatal", |_| true).await["id"].as_str().unwrap().to_owned();

    // A load that has to read a pipe lasts until its host is killed.
    let setup = host.stop("KILL");
    let identity = setup.data_dir().join("accounts").join(id).join("identity");
    let saved = fs::read(&identity).unwrap();
    fs::remove_file(&identity).unwrap();
    assert!(Command::new("mkfifo").arg(&identity).status().unwrap().success());

    let visit = |host: &Host| {
        tokio::spawn(page("127.0.0.1", host.setup.client, fatal.config(), "/version"))
    };
    let host = setup.start();
    visit(&host);
    let pipe = identity.clone();
    let _writer = soon(spawn_blocking(|| fs::File::create(pipe))).await;
    let setup = host.stop("KILL");
    fs::remove_file(&identity).unwrap();
    fs::write(&identity, saved).unwrap();

    let host = setup.start();
    visit(&host);
    host.until("fatal", |account| account["state"] == "waiting").await;
    assert!(findings(&host).await.contains("while it was loading this account"));
    host.connect(&other).await.put("order", "open").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_members_has_the_url_of_every_host() {
    let bucket = Bucket::start().await;
    let hosts = ["one", "two"].map(|name| start(&bucket, name));
    let (_, credentials) = account_on(&hosts[0], "two").await;

    let listed = members(&mut hosts[0].connect(&credentials).await).await;
    let urls = [&hosts[1], &hosts[0]].map(|host| format!("https://{}", host.setup.client));
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0].client_ur_ls, urls);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_host_logs_that_another_is_down() {
    let bucket = Bucket::start().await;
    let [frozen, others @ ..] = ["--name=frozen", "--name=two", "--name=three"]
        .map(|name| Host::start_on(&bucket, &[name, REGION]));

    frozen.process.signal("STOP");
    for host in &others {
        host.process.says(&["is down", "frozen"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_orderly_stop_is_logged_as_such() {
    let bucket = Bucket::start().await;
    let [stopped, other] = ["--name=one", "--name=two"]
        .map(|name| Host::start_on(&bucket, &[name, REGION, "--log-level=info"]));

    stopped.stop("TERM");
    other.process.says(&["a host has stopped", "one"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_for_a_frozen_host_is_given_back_to_its_client_and_never_carried_out() {
    for _ in 0..5 {
        if is_write_given_back().await {
            return;
        }
    }
    panic!("no write was given back");
}

/// Sends a write for a frozen host, and checks the value afterwards. On a busy machine the write
/// may miss the time in which calls are held: the log's line can be about an earlier, short
/// silence, the hold can run out, or the connection can have ended already.
async fn is_write_given_back() -> bool {
    let bucket = Bucket::start().await;
    let entrance = start(&bucket, "entrance");
    let frozen = start(&bucket, "frozen");
    let (_, credentials) = account_on(&entrance, "frozen").await;
    let mut client = entrance.connect(&credentials).await;
    client.put("order", "open").await;

    frozen.process.signal("STOP");
    entrance.process.says(&["cannot reach a host"]);
    let put = pb::PutRequest { key: "order".into(), value: "paid".into(), ..Default::default() };
    let answer = soon(client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put)).await;
    frozen.process.signal("CONT");

    let value = get(&mut frozen.connect(&credentials).await, "order").await.unwrap();
    let Err(status) = answer else {
        assert_eq!(value, "paid");
        return false;
    };
    let error = format!("{status:?}");
    eprintln!("the write has ended with {error}");

    // Any other error leaves the outcome open.
    let is_given_back = error.contains("GoAway");
    if is_given_back || error.contains("Canceled") {
        assert_eq!(value, "open", "{error}");
    }
    is_given_back
}
