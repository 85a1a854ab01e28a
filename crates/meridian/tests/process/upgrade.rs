//! Stores and services that earlier releases wrote open whole. `fixtures/write.py` has given each
//! store the same contents: encrypted, in a value file, a checkpoint and the entries after it.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use super::standby::Pair;
use super::values::unpack;
use crate::auth::support::{DENIED, login};
use crate::hosts::support::{Credentials, Host, Setup, get};
use crate::support::{Client, everything, refused};

const RELEASES: [&str; 2] = ["c723b8ad", "33922240"];
const KEYS: &str = "--encryption-config=keys.yaml";
/// The folder `archive` in the server's working directory.
const ARCHIVE: &str = "file:///proc/self/cwd/archive";
const ARCHIVING: [&str; 3] = ["--archive", ARCHIVE, "--archive-retention=forever"];
const ACCOUNTS: [&str; 2] = ["shop", "blog"];
const COMPACTED: i64 = 31;
const NEWEST: i64 = 35;

/// The keys at `revision`, as `key=value created modified version lease`.
async fn list(client: &mut Client, revision: i64) -> Vec<String> {
    let found = client.range(pb::RangeRequest { revision, ..everything() }).await.unwrap();
    let lines = found.kvs.iter().map(|kv| {
        let pair = format!("{}={}", kv.key.escape_ascii(), kv.value.escape_ascii());
        format!("{pair} {} {} {} {}", kv.create_revision, kv.mod_revision, kv.version, kv.lease)
    });
    lines.collect()
}

/// What [`list`] returns for the store `name`.
fn written(name: &str, revision: i64) -> Vec<String> {
    let large = format!("large={} 3 3 1 0", "0123456789".repeat(500));
    let name = format!("name={name} 2 2 1 0");
    let versions = [
        (5..=31, "changed=first 5 5 1 0"),
        (32..=32, "changed=second 5 32 2 0"),
        (33..=NEWEST, "changed=third 5 33 3 0"),
        (4..=33, "deleted=once 4 4 1 0"),
        (3..=NEWEST, large.as_str()),
        (31..=NEWEST, "leased1= 31 31 1 1"),
        (35..=NEWEST, "leased2= 35 35 1 2"),
        (2..=NEWEST, name.as_str()),
    ];
    let live = versions.iter().filter(|(revisions, _)| revisions.contains(&revision));
    live.map(|(_, line)| (*line).to_owned()).collect()
}

/// Checks the keys, leases and users, and that the store takes a write. A restore keeps no more.
async fn assert_present(client: &Client, name: &str) {
    let mut root = login(client, "root").await;
    assert_eq!(list(&mut root, 0).await, written(name, NEWEST));

    for id in [1, 2] {
        let request = pb::LeaseTimeToLiveRequest { id, keys: true };
        let lease: pb::LeaseTimeToLiveResponse =
            root.call("/etcdserverpb.Lease/LeaseTimeToLive", request).await.unwrap();
        assert_eq!(lease.granted_ttl, 9_000_000_000);
        assert_eq!(lease.keys, [format!("leased{id}")]);
    }

    let mut reader = login(client, "reader").await;
    assert_eq!(get(&mut reader, "name").await.unwrap(), name);
    refused(reader.range(everything()).await, DENIED.0, DENIED.1);

    assert!(root.put("new", "").await.header.unwrap().revision > NEWEST);
}

/// Checks the history too.
async fn assert_whole(client: &Client, name: &str) {
    assert_present(client, name).await;

    let mut root = login(client, "root").await;
    for revision in COMPACTED..=NEWEST {
        assert_eq!(list(&mut root, revision).await, written(name, revision), "at {revision}");
    }
    let before = root.range(pb::RangeRequest { revision: COMPACTED - 1, ..everything() }).await;
    assert!(before.unwrap_err().message().ends_with("has been compacted"));
}

fn serve(dir: &Path, flags: &[&str]) -> Process {
    let address = free_address();
    let mut command = meridian(Path::new("data"), address);
    command.current_dir(dir).args(["--name=old", KEYS]).args(flags);
    Process::run(command, address)
}

fn succeeds(dir: &Path, arguments: &[&str]) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    let output = command.current_dir(dir).args(arguments).arg(KEYS).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Starts a database with the dump in `dir`.
fn database(dir: &Path) -> Pair {
    let pair = Pair::start();
    pair.load(&dir.join("dump.sql"));
    let packs = "SELECT count(*) > 0 FROM meridian_object WHERE name LIKE '%.pack'";
    assert_eq!(pair.ask(0, packs), "t");

    // An upgrade stays in its database. By this record a member would notice the dump, and begin a
    // timeline, which compacts the history.
    pair.ask(0, "DELETE FROM meridian_object WHERE name LIKE 'store.database.%'");
    pair
}

fn service(fixture: &str, flags: &[&str]) -> Setup {
    let setup = Setup::new(&[&["--name=old", KEYS], flags].concat());
    unpack(fixture, setup.dir.path());
    setup
}

/// Checks the account's document, and connects with the credentials that the old program issued.
async fn connect(host: &Host, name: &str) -> Client {
    let account = host.call("GET", &format!("/v1/accounts/{name}"), Value::Null).await;
    assert_eq!(account["document"]["quota"], "3GiB", "{account}");

    let read = |file| fs::read_to_string(host.setup.dir.path().join(name).join(file)).unwrap();
    let pair = crate::tls::support::Pair { cert: read("client.crt"), key: read("client.key") };
    host.connect(&Credentials { ca: read("ca.crt"), pair }).await
}

#[tokio::test]
async fn an_old_data_directory_opens_whole() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        unpack(&format!("{release}-store"), dir.path());
        succeeds(dir.path(), &["check", "data"]);
        let server = serve(dir.path(), &ARCHIVING);
        assert_whole(&server.client().await, "store").await;
        assert!(dir.path().join("data/member/meridian/checkpoints").is_dir());
    }
}

#[tokio::test]
async fn an_old_archive_is_restored() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        fs::remove_dir_all(unpack(&format!("{release}-store"), dir.path())).unwrap();
        succeeds(dir.path(), &["backup", "verify", ARCHIVE]);
        succeeds(dir.path(), &["restore", ARCHIVE, "--data-dir=data"]);
        let server = serve(dir.path(), &ARCHIVING);
        assert_present(&server.client().await, "store").await;
    }
}

#[tokio::test]
async fn an_old_service_opens_whole() {
    for release in RELEASES {
        let host = service(&format!("{release}-service"), &ARCHIVING).start();
        for name in ACCOUNTS {
            assert_whole(&connect(&host, name).await, name).await;
        }
    }
}

#[tokio::test]
async fn an_old_service_is_restored_from_its_archive() {
    for release in RELEASES {
        let setup = service(&format!("{release}-service"), &ARCHIVING);
        fs::remove_dir_all(setup.data_dir()).unwrap();
        let catalogue = format!("{ARCHIVE}/meridian.catalogue.backup");
        succeeds(setup.dir.path(), &["restore", &catalogue, "--data-dir=data/catalogue"]);
        let host = setup.start();
        for name in ACCOUNTS {
            host.call("POST", &format!("/v1/accounts/{name}/restore"), json!({})).await;
            assert_present(&connect(&host, name).await, name).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_old_store_in_postgres_opens_whole() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        unpack(&format!("{release}-postgres-store"), dir.path());
        let database = database(dir.path());
        let journal = format!("--journal={}", database.url());
        let listen = format!("--listen-peer-urls=http://{}", free_address());
        let advertise = listen.replace("listen", "initial-advertise");
        let server = serve(dir.path(), &[&journal, &listen, &advertise]);
        assert_whole(&server.client().await, "store").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_old_service_in_postgres_opens_whole() {
    for release in RELEASES {
        let mut setup = service(&format!("{release}-postgres-service"), &[]);
        let database = database(setup.dir.path());
        setup.flags.push(format!("--journal={}", database.url()));
        let host = setup.start();
        for name in ACCOUNTS {
            assert_whole(&connect(&host, name).await, name).await;
        }
    }
}
