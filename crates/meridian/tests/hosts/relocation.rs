//! `meridian move --admin`: a whole service goes to another backend.

use std::time::Duration;

use serde_json::{Value, json};

use super::commands::{meridian, refuses, says};
use super::support::{Credentials, Host, REGION, Setup, get};
use super::writer::Writer;
use crate::flags::bucket::Bucket;
use crate::process::running::{Process, free_address, run};
use crate::support::soon;

pub(super) fn move_to(host: &Host, journal: &str) -> Result<String, String> {
    meridian(host, &format!("move --admin=http://{} --to={journal}", host.setup.admin))
}

/// A host that the bucket can tell from the others, and that has to follow a move. Only an observer
/// is sure to: any other host takes the catalogue's lead if the leader is slow to greet it.
fn start_signing(bucket: &Bucket, name_flag: &str) -> Host {
    let journal = bucket.journal_flag().replace("auth=none&", "");
    let setup = Setup::new(&[&journal, name_flag, REGION, "--observer"]);
    let mut command = setup.command();
    command.envs([("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
    Host { process: Process::run(command, setup.client), setup }
}

async fn with_key(host: &Host, name: &str) -> Credentials {
    let credentials = host.create(name).await;
    host.connect(&credentials).await.put("key", name).await;
    credentials
}

async fn assert_has_key(host: &Host, name: &str, credentials: &Credentials) {
    assert_eq!(get(&mut host.connect(credentials).await, "key").await.as_deref(), Some(name));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_leaves_its_files_while_it_serves_and_then_takes_a_second_host() {
    let bucket = Bucket::start().await;
    let archive = format!("--archive={}", bucket.journal("archive"));
    let host = Host::start(&[REGION, &archive, "--unload-after=200ms"]);
    let (idle, deleted) = (with_key(&host, "idle").await, with_key(&host, "deleted").await);
    let unused = host.create("unused").await;
    let busy = with_key(&host, "busy").await;
    says(&host, "account delete deleted", "Deleted");
    host.until("idle", |idle| idle["state"] == "unloaded").await;

    assert!(move_to(&host, "file").unwrap_err().contains("cannot move into files"));
    let writer = Writer::start(host.connect(&busy).await).await;
    for _ in 0..2 {
        assert!(move_to(&host, &bucket.journal("log")).unwrap().contains("further hosts join"));
    }
    let last = writer.finish().await;

    let second = Host::start_on(&bucket, &["--name=second", REGION, &archive]);
    for host in [&host, &second] {
        assert_has_key(host, "busy", &busy).await;
        assert_has_key(host, "idle", &idle).await;
    }

    // The second host has never seen the files.
    let mut first = host.stop("KILL");
    says(&second, "account undelete deleted", "takes clients again");
    assert_has_key(&second, "deleted", &deleted).await;
    assert_eq!(get(&mut second.connect(&unused).await, "key").await, None);
    let written = soon(second.connect(&busy).await.put("after", "value")).await;
    assert_eq!(written.header.unwrap().revision, last + 1);
    says(&second, "account branch busy copy", "created copy");

    // The first one comes back with its old flags, and with the new one.
    for flags in [vec![], vec![bucket.journal_flag(), "--name=default".to_owned()]] {
        first.flags.extend(flags);
        let host = first.start();
        assert_eq!(get(&mut host.connect(&busy).await, "after").await.as_deref(), Some("value"));
        first = host.stop("TERM");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_goes_on_after_a_crash_and_nobody_takes_its_target_meanwhile() {
    let bucket = Bucket::start().await;
    let host = Host::start(&[REGION]);
    let (quick, held) = (with_key(&host, "a-quick").await, with_key(&host, "b-held").await);
    let id = host.until("b-held", |_| true).await["id"].take();
    bucket.deny(Some(format!("{}/", id.as_str().unwrap()).leak()));

    host.call("POST", "/v1/move", json!({ "to": bucket.journal("log") })).await;
    host.until("b-held", |it| it["warnings"].to_string().contains("its move is held up")).await;

    // The other account's move may still be under way.
    let moved =
        async || host.call("GET", "/v1/backends", Value::Null).await["relocation"]["moved"].take();
    soon(async { while moved().await == 0 {} }).await;
    says(&host, "host backends", "1 of 2 accounts");
    let new = with_key(&host, "c-new").await;
    assert!(move_to(&host, &bucket.journal("other")).unwrap_err().contains("is moving to"));
    refuses(&host, "account set a-quick backend=default", "the whole service is moving");
    run(Setup::new(&[&bucket.journal_flag()]).command()).said(1, &["move"]);

    let accounts = [("a-quick", quick), ("b-held", held), ("c-new", new)];
    let host = host.stop("KILL").start();
    for (name, credentials) in &accounts {
        assert_has_key(&host, name, credentials).await;
    }
    let setup = host.stop("KILL");
    bucket.deny(None);
    let host = setup.start();
    host.process.says(&["moved the catalogue"]);
    move_to(&host, &bucket.journal("log")).unwrap();
    drop(host.stop("KILL"));

    let successor = Host::start_on(&bucket, &["--name=successor", REGION]);
    for (name, credentials) in &accounts {
        assert_has_key(&successor, name, credentials).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_whose_target_is_lost_goes_to_another_and_its_accounts_come_back() {
    let [kept, lost] = [Bucket::start().await, Bucket::start().await];
    let host = Host::start(&[REGION, &kept.archive_flag()]);
    let (quick, held) = (with_key(&host, "a-quick").await, with_key(&host, "b-held").await);
    let id = host.until("b-held", |_| true).await["id"].take();
    lost.deny(Some(format!("{}/", id.as_str().unwrap()).leak()));
    host.call("POST", "/v1/move", json!({ "to": lost.journal("log") })).await;
    let moved =
        async || host.call("GET", "/v1/backends", Value::Null).await["relocation"]["moved"].take();
    soon(async { while moved().await == 0 {} }).await;
    host.connect(&quick).await.put("later", "in the target").await;

    let elsewhere = format!("{} --target-lost", kept.journal("new"));
    let refusal = |flags: &str| move_to(&host, &format!("{elsewhere}{flags}")).unwrap_err();
    assert!(refusal(" --yes").contains("still has the move"));
    lost.set_silent(true);
    assert!(refusal("").contains("add --yes"));
    move_to(&host, &format!("{elsewhere} --yes")).unwrap();
    assert_has_key(&host, "b-held", &held).await;

    // The former target was only unreachable, and must get no further write.
    lost.set_silent(false);
    host.until("a-quick", |it| it["state"] == "filling").await;
    meridian(&host, &format!("recover --admin=http://{} --yes", host.setup.admin)).unwrap();
    lost.set_silent(true);
    let host = host.stop("KILL").start();
    assert_has_key(&host, "a-quick", &quick).await;
    let later = get(&mut host.connect(&quick).await, "later").await;
    assert_eq!(later.as_deref(), Some("in the target"));
}

#[tokio::test(flavor = "multi_thread")]
async fn several_hosts_go_from_one_backend_to_another_and_need_the_old_one_no_more() {
    let old = Bucket::start().await;
    let new = Bucket::start().await;
    let hosts = ["--name=one", "--name=two"].map(|name| Host::start_on(&old, &[name, REGION]));
    let mut accounts = Vec::new();
    let mut writers = Vec::new();
    for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
        let credentials = hosts[0].declare(json!({ "name": name, "copies": 1 + index % 2 })).await;
        let mut client = hosts[index % 2].connect(&credentials).await;
        client.put("key", name).await;
        writers.push(Writer::start(client).await);
        accounts.push((name, credentials));
    }

    // A backend that has a service is not taken.
    drop(Host::start(&[&format!("--journal={}", new.journal("taken"))]));
    assert!(move_to(&hosts[0], &new.journal("taken")).is_err());
    assert!(move_to(&hosts[0], &new.journal("log")).unwrap_err().contains("another prefix"));
    assert!(hosts[0].call("GET", "/v1/backends", Value::Null).await["relocation"].is_null());

    let report = move_to(&hosts[1], &new.journal("next")).unwrap();
    assert!(!report.contains("warning"), "{report}");
    old.set_silent(true);
    for writer in writers {
        writer.finish().await;
    }
    accounts.push(("d", with_key(&hosts[0], "d").await));

    let [one, _two] = hosts;
    let one = one.stop("TERM").start();
    for (name, credentials) in &accounts {
        assert_has_key(&one, name, credentials).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_ends_only_when_a_slow_host_has_followed_it() {
    let old = Bucket::start().await;
    let new = Bucket::start().await;
    let quick = Host::start_on(&old, &["--name=quick", REGION]);
    let slow = start_signing(&old, "--name=slow");

    // At the seal, the catalogue's writes do not wait for a member that is this slow.
    old.delay_signed(Duration::from_millis(400));
    move_to(&slow, &new.journal("next")).unwrap();
    old.set_silent(true);
    let line = slow.process.says(&["the journal has moved"]);
    assert!(line.contains(r#""account":"#), "{line}");

    let credentials = with_key(&quick, "later").await;
    assert_has_key(&slow, "later", &credentials).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_misses_the_seal_is_named_even_if_it_is_the_one_that_is_asked() {
    let old = Bucket::start().await;
    let new = Bucket::start().await;
    let _leader = Host::start_on(&old, &["--name=leader", REGION]);
    let cut = start_signing(&old, "--name=cut");
    old.refuse_signed_behind_seal();

    let report = move_to(&cut, &new.journal("next")).unwrap();
    assert!(report.contains("the service is at s3://bucket/next"), "{report}");
    assert!(report.contains("the host cut may not have followed"), "{report}");
    assert!(report.contains("until this command no longer names that host"), "{report}");
    assert!(!report.contains("the host leader"), "{report}");

    let refusal = move_to(&cut, &new.journal("next")).unwrap_err();
    assert!(refusal.contains("After a move, that is the new --journal"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_no_other_could_reach_stays_on_its_files() {
    let bucket = Bucket::start().await;
    let vague = format!("--listen-peer-urls=https://0.0.0.0:{}", free_address().port());
    let host = Host::start(&[&vague]);
    let refusal = move_to(&host, &bucket.journal("log")).unwrap_err();
    assert!(refusal.contains("--initial-advertise-peer-urls"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_from_the_middle_of_a_move_does_not_get_its_target() {
    let bucket = Bucket::start().await;
    // This text means another folder for each process, as a path does in another container.
    let flags = [REGION, "--data-dir=/proc/self/cwd/data"];
    let original = Host::start(&flags);
    let moved = with_key(&original, "a-moved").await;
    with_key(&original, "b-held").await;
    let id = original.until("b-held", |_| true).await["id"].take();
    bucket.deny(Some(format!("{}/", id.as_str().unwrap()).leak()));
    original.call("POST", "/v1/move", json!({ "to": bucket.journal("log") })).await;
    let backends = async || original.call("GET", "/v1/backends", Value::Null).await;
    soon(async { while backends().await["relocation"]["moved"] == 0 {} }).await;

    let original = original.stop("TERM");
    let [during, after] = [(); 2].map(|()| {
        let copy = Setup::new(&flags);
        let mut command = std::process::Command::new("cp");
        let copied = command.arg("-a").args([original.data_dir(), copy.data_dir()]).status();
        assert!(copied.unwrap().success());
        copy
    });
    let original = original.start();
    assert_has_key(&original, "a-moved", &moved).await;

    let try_to_erase = async |copy: Setup| {
        let copy = copy.start();
        copy.call("DELETE", "/v1/accounts/a-moved?erase=true", Value::Null).await;
        let is_refused = |it: &Value| it["warnings"].to_string().contains("middle of a move");
        copy.until("a-moved", is_refused).await;
        original.connect(&moved).await.put("more", "value").await;
        assert_has_key(&original, "a-moved", &moved).await;
    };
    try_to_erase(during).await;
    bucket.deny(None);
    original.process.says(&["moved the catalogue"]);
    try_to_erase(after).await;
}
