//! What clients and operators see when a store goes back: a prefix, locks, Leases, the term, the
//! commands that are printed, and a drill.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backup::{PartialFlags, PartialRollback, Store};
use bytes::Bytes;
use encryption::Encryption;
use http_body_util::BodyExt;
use journal::FolderObjects;
use prost::Message;
use serde_json::Value;
use state::{Revision, Timestamp};
use wire::etcdserverpb as pb;

use super::memory_limit::Caller;
use super::rollback::{Site, assert_says, program, rollback};
use super::running::Process;
use crate::auth::support as auth;
use crate::support::{Client, everything, soon};

const READY: &str = "ready to serve client requests";
const MANAGER: &str = "/registry/leases/kube-system/kube-controller-manager";

/// The rest of the line that begins with `label`.
fn printed<'a>((_, said): &'a (i32, String), label: &str) -> &'a str {
    let mut lines = said.lines().filter_map(|line| line.strip_prefix(label));
    lines.next().unwrap_or_else(|| panic!("no {label:?} in {said}")).trim()
}

fn json((_, said): &(i32, String)) -> Value {
    serde_json::from_str(said.lines().next().unwrap()).unwrap()
}

async fn grant(client: &mut Client, id: i64, ttl: i64) {
    let request = pb::LeaseGrantRequest { id, ttl };
    let _: pb::LeaseGrantResponse =
        client.call("/etcdserverpb.Lease/LeaseGrant", request).await.unwrap();
}

async fn has_lease(client: &mut Client, id: i64) -> bool {
    let request = pb::LeaseTimeToLiveRequest { id, keys: false };
    let found: pb::LeaseTimeToLiveResponse =
        client.call("/etcdserverpb.Lease/LeaseTimeToLive", request).await.unwrap();
    found.ttl >= 0
}

async fn put(client: &mut Client, key: &str, value: impl Into<Bytes>, lease: i64) -> i64 {
    let request = pb::PutRequest {
        key: key.to_owned().into(),
        value: value.into(),
        lease,
        ..Default::default()
    };
    let response: pb::PutResponse = client.call("/etcdserverpb.KV/Put", request).await.unwrap();
    response.header.unwrap().revision
}

async fn delete(client: &mut Client, key: &str) {
    let request = pb::DeleteRangeRequest { key: key.to_owned().into(), ..Default::default() };
    let _: pb::DeleteRangeResponse =
        client.call("/etcdserverpb.KV/DeleteRange", request).await.unwrap();
}

async fn get_at(client: &mut Client, key: &str, revision: i64) -> Option<wire::mvccpb::KeyValue> {
    let request = pb::RangeRequest { key: key.to_owned().into(), revision, ..Default::default() };
    client.range(request).await.unwrap().kvs.pop()
}

async fn header(server: &Process) -> pb::ResponseHeader {
    server.client().await.range(everything()).await.unwrap().header.unwrap()
}

fn went_back(site: &Site) -> Value {
    json(&program(&format!("status {} -w json", site.server.address)))["went_back"].take()
}

/// Waits until `status` offers a command.
async fn offered(site: &Site, command: &str) -> String {
    let told = || went_back(site)[command].as_str().map(str::to_owned);
    soon(async {
        loop {
            match told() {
                Some(command) => return command,
                None => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    })
    .await
}

fn archive(site: &Site) -> String {
    format!("file://{}/archive", site.dir.path().display())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prefix_goes_back_as_it_was_previewed_and_the_printed_command_undoes_that() {
    let site = Site::start(&[]);
    let mut client = site.server.client().await;
    grant(&mut client, 7, 600).await;
    put(&mut client, "it's/1", "old", 7).await;
    let good = site.put("it's/2", "old").await;
    let revoke = pb::LeaseRevokeRequest { id: 7 };
    let _: pb::LeaseRevokeResponse =
        client.call("/etcdserverpb.Lease/LeaseRevoke", revoke).await.unwrap();
    for key in ["it's/2", "it's/3", "other"] {
        site.put(key, "bad").await;
    }

    let preview =
        rollback(&site.server, &format!("--revision={good} --prefix=\"it's/\" --dry-run"));
    assert_says(&preview, 0, &["1         1         1  (all keys)", "leases: 1 added"]);
    let last = site.put("it's/2", "mended").await;

    // A second run finds nothing left, and offers the same way back.
    let command = format!("{} --yes", printed(&preview, "to do just this:"));
    let done = program(&command);
    assert_says(&done, 0, &["changed 1 key since the preview"]);
    assert_eq!(printed(&program(&command), "to undo it:"), printed(&done, "to undo it:"));
    let (keys, revision) = site.contents().await;
    assert_eq!(keys, ["it's/1=old", "it's/2=mended", "other=bad"]);
    assert_eq!(revision, last + 2);
    assert!(has_lease(&mut client, 7).await && get_at(&mut client, "it's/3", last).await.is_some());

    let site = site.restart("KILL", |_| {});
    let undo = offered(&site, "undo").await;
    assert!(undo.starts_with(printed(&done, "to undo it:").split(" --endpoints").next().unwrap()));
    assert_eq!(went_back(&site)["finish"], Value::Null);
    assert_says(&program(&format!("{undo} --yes")), 0, &["rolled back"]);
    assert_eq!(site.contents().await.0, ["it's/2=mended", "it's/3=bad", "other=bad"]);

    assert_says(&rollback(&site.server, "--revision=1 --prefix= --yes"), 2, &["prefix is empty"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_tells_how_to_finish_an_interrupted_rollback_and_that_works_after_a_compaction() {
    let site = Site::start(&[]);
    let mut client = site.server.client().await;
    let mut revisions = Vec::new();
    for value in ["old", "bad"] {
        for key in ["a/1", "a/2", "a/3", "a/4"] {
            revisions.push(site.put(key, value).await);
        }
    }
    delete(&mut client, "a/4").await;
    let (good, previewed) = (revisions[3], revisions[7] + 1);

    // What a member leaves that is killed after its first write.
    let folder = site.dir.path().join("archive/etcd-cluster.backup");
    let store = Store::new(Arc::new(FolderObjects::at(folder)), Encryption::default());
    let keys = " --prefix a/".to_owned();
    let finish = format!(" --revision {good}{keys} --unchanged-since {previewed}");
    let note =
        PartialRollback { from: Revision(previewed), is_finished: false, time: Timestamp(1) };
    note.write(&store, &PartialFlags { keys, finish }).await.unwrap();
    site.put("a/1", "old").await;

    delete(&mut client, "a/3").await;
    site.put("a/4", "for a moment").await;
    delete(&mut client, "a/4").await;
    let revision = site.put("other", "").await;
    let compact = pb::CompactionRequest { revision, physical: true };
    let _: pb::CompactionResponse = client.call("/etcdserverpb.KV/Compact", compact).await.unwrap();

    let done = program(&format!("{} --yes", offered(&site, "finish").await));
    assert_says(
        &done,
        0,
        &["a/3, a/4", &format!("to undo it: meridian rollback --revision {previewed} ")],
    );
    assert_eq!(site.contents().await.0, ["a/1=old", "a/2=old", "other="]);
    assert_eq!(went_back(&site)["finish"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_preview_of_a_prefix_is_refused_if_the_quota_has_no_room() {
    let site = Site::start(&["--quota-backend-bytes=1000000"]);
    let large = "x".repeat(400_000);
    let good = site.put("a", &large).await;
    site.put("a", &large.to_uppercase()).await;
    let preview = rollback(&site.server, &format!("--revision={good} --prefix=a --dry-run"));
    assert_says(&preview, 1, &["the quota does not leave"]);
}

/// A Lease of one second that has been acquired by "a".
const LEASE: &[u8] = b"k8s\0\x12\x09\x12\x07\x0a\x01a\x10\x01\x1a\x00";

#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_comes_back_owners_first_while_the_rollback_holds_the_managers_lease() {
    let site = Site::start(&[]);
    let mut client = site.server.client().await;
    put(&mut client, MANAGER, LEASE, 0).await;
    let objects =
        ["/registry/namespaces/shop", "/registry/statefulsets/shop/db", "/registry/pods/shop/db-0"];
    let mut good = 0;
    for key in objects {
        good = site.put(key, "object").await;
    }
    for key in objects {
        delete(&mut client, key).await;
    }
    site.put("/registry/pods/shop2/web", "stays").await;

    let done = rollback(&site.server, &format!("--revision={good} --namespace=shop --yes"));
    assert_says(&done, 0, &["they restart: kube-system/kube-controller-manager"]);

    let is_held = |value: &[u8]| value.windows(17).any(|it| it == b"meridian-rollback");
    let mut revisions = Vec::new();
    for key in objects {
        let revision = get_at(&mut client, key, 0).await.unwrap().mod_revision;
        assert!(is_held(&get_at(&mut client, MANAGER, revision).await.unwrap().value));
        revisions.push(revision);
    }
    assert!(revisions.is_sorted(), "{revisions:?}");
    assert!(!is_held(&get_at(&mut client, MANAGER, 0).await.unwrap().value));
    assert!(get_at(&mut client, "/registry/pods/shop2/web", 0).await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_holder_of_a_lock_loses_its_lease_and_the_term_does_not_fall() {
    let site = Site::start(&[]);
    let mut client = site.server.client().await;
    grant(&mut client, 1, 600).await;
    grant(&mut client, 2, 600).await;
    grant(&mut client, 3, 600).await;
    put(&mut client, "no-lock", "", 3).await;
    let good = put(&mut client, "old-lock/2", "", 2).await;
    put(&mut client, "lock/1", "", 1).await;
    let before = header(&site.server).await;

    assert_says(&rollback(&site.server, &format!("--revision={good} --yes")), 0, &["locks"]);
    site.server.says(&[READY]);
    let mut client = site.server.client().await;
    assert!(!has_lease(&mut client, 1).await && !has_lease(&mut client, 2).await);
    assert!(has_lease(&mut client, 3).await);
    assert_eq!(site.contents().await.0, ["no-lock="]);
    assert!(header(&site.server).await.raft_term > before.raft_term);
}

/// Begins a rollback to `revision`, and returns once that has ended the lease 1.
async fn begin_rollback(site: &Site, flags: &str, revision: i64) -> std::process::Child {
    let address = &site.server.address;
    let command = format!("rollback --endpoints={address} --revision={revision} --yes {flags}");
    let mut rollback = std::process::Command::new(env!("CARGO_BIN_EXE_meridian"));
    let rollback = rollback.args(command.split_whitespace()).spawn().unwrap();
    let mut client = site.server.client().await;
    soon(async { while has_lease(&mut client, 1).await {} }).await;
    rollback
}

/// Asks for a lock as etcd's clients do, and returns true if it is free.
async fn gets_lock(client: &mut Client, name: &str, lease: i64) -> bool {
    grant(client, lease, 60).await;
    let queued = put(client, &format!("{name}/{lease:x}"), "", lease).await;
    let (key, range_end) = (format!("{name}/").into(), format!("{name}0").into());
    let queue = pb::RangeRequest { key, range_end, ..everything() };
    let queue: pb::RangeResponse = client.call("/etcdserverpb.KV/Range", queue).await.unwrap();
    queue.kvs.iter().all(|kv| kv.create_revision >= queued)
}

async fn delete_key(client: &mut Client, key: &'static str) {
    let request = pb::DeleteRangeRequest { key: key.into(), ..Default::default() };
    let _: pb::DeleteRangeResponse =
        client.call("/etcdserverpb.KV/DeleteRange", request).await.unwrap();
}

/// Vault unlocks when its session has ended, and asks for the lock again.
#[tokio::test(flavor = "multi_thread")]
async fn nobody_gets_a_known_lock_during_a_rollback_or_right_after_its_interruption() {
    let site = Site::start(&[]);
    let mut client = site.server.client().await;
    assert!(gets_lock(&mut client, "lock", 1).await);
    let good = put(&mut client, "key", "earlier", 0).await;
    assert!(gets_lock(&mut client, "idle", 2).await);
    delete_key(&mut client, "idle/2").await;

    let mut rollback = begin_rollback(&site, "", good).await;
    delete_key(&mut client, "lock/1").await;
    let during = [gets_lock(&mut client, "lock", 3).await, gets_lock(&mut client, "idle", 4).await];
    rollback.kill().unwrap();
    rollback.wait().unwrap();
    assert_eq!(during, [false, false]);

    // A preview gets its turn only when the interrupted rollback has ended.
    let preview = format!("--revision={good} --dry-run");
    soon(async { while super::rollback::rollback(&site.server, &preview).0 != 0 {} }).await;
    delete_key(&mut client, "lock/3").await;
    assert!(!gets_lock(&mut client, "lock", 5).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prefix_takes_only_the_lock_in_its_top_folder_and_the_last_writes_of_its_holder() {
    let site = Site::start(&[]);
    let mut client = site.server.client().await;
    assert!(gets_lock(&mut client, "/vault/core/lock", 1).await);
    assert!(gets_lock(&mut client, "/other/lock", 2).await);
    let good = put(&mut client, "/vault/logical/secret", "earlier", 0).await;
    put(&mut client, "/vault/logical/secret", "later", 0).await;

    let mut rollback = begin_rollback(&site, "--prefix=/vault/logical/", good).await;
    put(&mut client, "/vault/logical/last", "before the holder has noticed", 0).await;
    assert!(tokio::task::spawn_blocking(move || rollback.wait()).await.unwrap().unwrap().success());

    assert!(has_lease(&mut client, 2).await);
    assert_eq!(get_at(&mut client, "/vault/logical/secret", 0).await.unwrap().value, "earlier");
    assert_eq!(get_at(&mut client, "/vault/logical/last", 0).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_shows_a_rollback_also_after_a_restart_with_the_command_that_undoes_it() {
    let site = Site::start(&[]);
    site.put("key", "later").await;
    let status =
        |site: &Site, format| program(&format!("status {} -w {format}", site.server.address));
    assert_eq!(json(&status(&site, "json"))["went_back"], Value::Null);
    assert_says(&rollback(&site.server, "--revision=1 --yes"), 0, &["rolled back"]);
    site.server.says(&["archived a checkpoint"]);

    let site = site.restart("TERM", |_| {});
    soon(async { while json(&status(&site, "json"))["went_back"]["from_revision"] != 2 {} }).await;
    let undo = format!("{} --yes", printed(&status(&site, "simple"), "to undo"));
    assert_says(&program(&undo), 0, &["rolled back"]);
    assert_eq!(site.contents().await.0, ["key=later"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_an_earlier_moment_has_a_higher_term_and_its_dry_run_writes_nothing() {
    let site = Site::start(&[]);
    let good = site.put("key", "earlier").await;
    let site = site.restart("TERM", |_| {}).restart("TERM", |_| {});
    let before = header(&site.server).await;

    let restore = format!("restore {} --revision={good}", archive(&site));
    let site = site.restart("TERM", |dir| {
        let data = dir.join("data");
        std::fs::remove_dir_all(&data).unwrap();
        let restore = format!("{restore} --data-dir={}", data.display());
        let words = [
            "1         0         0  (all keys)",
            "authentication stays off",
            "nothing was changed",
        ];
        assert_says(&program(&format!("{restore} --dry-run")), 0, &words);
        assert!(!data.exists());
        assert_says(&program(&restore), 0, &["ready: "]);
    });

    let after = header(&site.server).await;
    assert_eq!(after.cluster_id, before.cluster_id);
    assert!(after.raft_term > before.raft_term && after.revision < state::LONG_REVISIONS.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_an_earlier_moment_knows_of_later_locks_and_of_authentication() {
    let site = Site::start(&["--bcrypt-cost=4"]);
    let mut client = site.server.client().await;
    grant(&mut client, 1, 600).await;
    let good = site.put("key", "earlier").await;
    put(&mut client, "lock/1", "", 1).await;
    auth::add_user(&mut client, "root", &["root"]).await;
    auth::enable(&mut client).await;

    // Each stop ends a segment. The last but one will be lost, and the last one damaged.
    let mut site = site;
    for _ in 0..2 {
        site = site.restart("TERM", |_| {});
        auth::login(&site.server.client().await, "root").await.put("key", "last").await;
    }

    let restore = format!("restore {} --revision={good}", archive(&site));
    let site = site.restart("TERM", |dir| {
        std::fs::remove_dir_all(dir.join("data")).unwrap();
        let backups = dir.join("archive/etcd-cluster.backup");
        let names = names(&backups);
        let mut segments =
            names.iter().rev().filter(|it| it.to_string_lossy().contains(".segment-"));
        let restore = format!("{restore} --data-dir={}/data", dir.display());
        std::fs::write(backups.join(segments.next().unwrap()), "damaged").unwrap();
        let exact = program(&format!("{restore} --bump-revision=0 --dry-run"));
        assert_says(&exact, 0, &["authentication stays on"]);

        std::fs::remove_file(backups.join(segments.next().unwrap())).unwrap();
        let said = program(&restore);
        assert_says(&said, 0, &["authentication stays on", "1 lease will be ended"]);
    });

    let mut stranger = site.server.client().await;
    assert!(
        stranger.range(everything()).await.unwrap_err().message().contains("user name is empty")
    );
    assert!(!has_lease(&mut auth::login(&stranger, "root").await, 1).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_from_a_long_revision_of_a_lost_timeline_is_told_to_list_again() {
    let site = Site::start(&[]);
    let is_refused = async |start_revision| {
        let create =
            pb::WatchCreateRequest { key: "key".into(), start_revision, ..Default::default() };
        let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
        let mut caller = Caller::of(&site.server).await;
        let mut body =
            caller.call("/etcdserverpb.Watch/Watch", &pb::WatchRequest { request_union }).await;
        let frame = body.frame().await.unwrap().unwrap().into_data().unwrap();
        let response = pb::WatchResponse::decode(&frame[grpc::PREFIX..]).unwrap();
        response.cancel_reason.ends_with("has been compacted")
    };
    let long = 1_798_592_453_772_002;
    assert!(!is_refused(long).await);

    assert_says(&rollback(&site.server, "--revision=1 --yes"), 0, &["serves the new timeline"]);
    assert!(is_refused(long).await);
    assert!(
        !is_refused(header(&site.server).await.revision + 1000).await
            && !is_refused(i64::MAX).await
    );
}

fn names(folder: &Path) -> Vec<std::ffi::OsString> {
    let mut names =
        Vec::from_iter(std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().file_name()));
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_only_reads_the_archive_and_its_result_is_another_store() {
    let site = Site::start(&[]);
    let revision = site.put("key", "value").await;
    let original = header(&site.server).await;

    let url = archive(&site);
    let site = site.restart("TERM", |dir| {
        let backups = dir.join("archive/etcd-cluster.backup");
        let before = names(&backups);
        let report = json(&program(&format!("drill {url} --at='0s ago' -w json")));
        assert_eq!([&report["revision"], &report["keys"]], [revision, 1]);
        assert!(report["seconds"].is_f64() && report["age_seconds"].is_u64(), "{report}");

        let keep = format!("drill {url} --data-dir={}/copy", dir.display());
        assert_says(&program(&keep), 0, &["recovered the store in", "to look at it: meridian"]);
        assert_says(&program(&keep), 1, &["is not empty"]);
        assert_eq!(names(&backups), before);
    });

    let copy = Process::start(&site.dir.path().join("copy"));
    assert_ne!(header(&copy).await.cluster_id, original.cluster_id);
    assert_eq!(get_at(&mut copy.client().await, "key", 0).await.unwrap().value, "value");
}
