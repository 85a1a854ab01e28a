//! A host's start, its restart, and the unloading of accounts that nobody uses.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use super::support::{Host, Setup, get};
use crate::flags::bucket::Bucket;
use crate::process::running::{Process, meridian, run};

#[tokio::test]
async fn accounts_and_credentials_outlast_a_stop_and_a_kill() {
    let mut host = Host::start(&[]);
    let shop = host.create("shop").await;

    for signal in ["TERM", "KILL"] {
        host.connect(&shop).await.put("before", signal).await;
        host = host.stop(signal).start();
        let mut client = host.connect(&shop).await;
        assert_eq!(get(&mut client, "before").await.as_deref(), Some(signal));
    }
}

#[tokio::test]
async fn an_unused_account_is_unloaded_and_its_next_client_loads_it() {
    let host = Host::start(&["--unload-after=50ms"]);
    let shop = host.create("shop").await;
    let mut client = host.connect(&shop).await;
    let revision = client.put("key", "kept").await.header.unwrap().revision;

    drop(client);
    host.until("shop", |account| account["state"] == "unloaded").await;

    let mut client = host.connect(&shop).await;
    assert_eq!(get(&mut client, "key").await.as_deref(), Some("kept"));
    assert_eq!(client.put("key", "next").await.header.unwrap().revision, revision + 1);
}

#[test]
fn a_directory_serves_one_host_and_no_single_server() {
    let host = Host::start(&[]);
    let second = Setup::new(&[&format!("--data-dir={}", host.setup.data_dir().display())]);
    run(second.command()).said(1, &["in use"]);

    let setup = host.stop("TERM");
    run(meridian(&setup.data_dir(), setup.client)).said(1, &["host"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_keeps_nothing_below_the_member_that_a_failed_server_has_left() {
    let bucket = Bucket::start().await;
    let setup = Setup::new(&[]);
    let dir = setup.data_dir();
    let mut server = meridian(&dir, setup.client);
    server.args(bucket.member_flags("a", &format!("http://{}", setup.peer)));
    server.arg("--initial-cluster-state=existing");
    run(server).said(1, &["no cluster"]);
    assert!(dir.join("member").is_dir());

    let _host = setup.start();
    assert!(!dir.join("member").exists());
    assert!(dir.join("proxy").is_file() && dir.join("identity").is_file());
}

#[tokio::test]
async fn a_host_whose_identity_is_garbled_starts_once_that_is_deleted() {
    let host = Host::start(&[]);
    host.create("shop").await;
    let setup = host.stop("TERM");
    let identity = setup.data_dir().join("identity");
    fs::write(&identity, "garbled").unwrap();

    run(setup.command()).said(1, &["identity is damaged", "delete the file"]);
    fs::remove_file(identity).unwrap();
    setup.start().until("shop", |_| true).await;
}

#[test]
fn an_existing_service_is_never_created() {
    let mut setup = Setup::new(&["--initial-cluster-state=existing"]);
    run(setup.command()).said(1, &["existing"]);

    let flags = std::mem::take(&mut setup.flags);
    let mut setup = setup.start().stop("TERM");
    setup.flags = flags;
    setup.start();
}

#[test]
fn systemd_learns_when_a_host_serves_and_when_it_stops() {
    let setup = Setup::new(&[]);
    let path = setup.dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let next = || {
        let mut message = [0; 256];
        let length = socket.recv(&mut message).unwrap();
        String::from_utf8_lossy(&message[..length]).into_owned()
    };

    let mut command = setup.command();
    command.env("NOTIFY_SOCKET", &path);
    let process = Process::spawn(command, setup.client);
    assert_eq!(next(), format!("READY=1\nSTATUS=serving https://{}", setup.client));
    process.says(&["created a new service"]);

    process.signal("TERM");
    assert!(next().starts_with("STOPPING=1"));
    process.ended().said(0, &["stopped", "SIGTERM"]);
}
