//! `--encryption-config` with a KMS plugin that is late, verbose or unstable.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use super::encryption::{FLAG, Store, await_status};
use super::kms_plugin::{ANNOTATION_BYTES, Plugin};
use super::running::{Process, run};
use crate::support::eventually;

const PUTS: usize = 100;

pub(super) fn store_with_kms() -> Store {
    let store = Store::new(&[]);
    let socket = store.path("kms.sock");
    let endpoint = format!("'unix://{}'", socket.display());
    store.configure(&[&format!(
        "kms: {{apiVersion: v2, name: p, endpoint: {endpoint}, timeout: 1m}}"
    )]);
    store
}

pub(super) fn listen(store: &Store) -> Arc<Plugin> {
    Plugin::listen(&store.path("kms.sock"))
}

async fn put_small_values(process: &Process) {
    let mut client = process.client().await;
    for n in 0..PUTS {
        client.put(&format!("small-{n}"), "v").await;
    }
}

/// The number of times that the annotation is in the data directory.
fn stored_annotations(store: &Store) -> usize {
    let files = store.files("data");
    let runs = files.values().flat_map(|bytes| bytes.chunks(1 << 10));
    runs.filter(|run| *run == [b'a'; 1 << 10]).count() / ((ANNOTATION_BYTES >> 10) - 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_plugin_that_starts_later_is_waited_for() {
    let store = store_with_kms();
    let process = store.spawn(&[FLAG]);
    process.says(&["waiting for the KMS plugin", "kms.sock"]);

    // A socket that the plugin's last run has left behind refuses connections.
    let left_behind = tokio::net::UnixSocket::new_stream().expect("a socket");
    left_behind.bind(store.path("kms.sock")).expect("bound");
    tokio::time::sleep(Duration::from_millis(200)).await;
    std::fs::remove_file(store.path("kms.sock")).expect("removed");

    listen(&store);
    process.says(&["ready to serve client requests"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn entries_share_the_annotations_and_survive_restart_rotation_and_restore() {
    let store = store_with_kms();
    let plugin = listen(&store);
    let process = store.start(&[FLAG], 0).await;
    put_small_values(&process).await;
    drop(process);
    assert!((1..10).contains(&stored_annotations(&store)), "{}", stored_annotations(&store));
    run(store.command(&["check", "data", FLAG])).said(0, &[]);

    // The store is idle, so only the rotation's own entries let the trim pass the old anchors.
    let process = store.start(&[FLAG], PUTS + 1).await;
    plugin.key_id.store(1, SeqCst);
    await_status(&process, &["kms:p:0", "may be destroyed"]);
    assert!(!store.contains("data", "kms:p:0"));

    // The anchor of this entry lies before the checkpoint.
    process.client().await.put("after the checkpoint", "v").await;
    drop(process);
    run(store.command(&["check", "data", FLAG])).said(0, &[]);
    drop(store.start(&[FLAG], PUTS + 3).await);

    std::fs::rename(store.path("data"), store.path("source")).expect("renamed");
    run(store.command(&["restore", "source", "--data-dir=data", FLAG])).said(0, &[]);
    store.start(&[FLAG], PUTS + 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn hold_level_keeps_the_envelope_in_every_entry() {
    let store = store_with_kms();
    listen(&store);
    put_small_values(&store.start(&[FLAG, "--hold-level=2"], 0).await).await;
    assert!(stored_annotations(&store) > PUTS);
}

/// The fixture is a data directory that commit fc66079 wrote with this plugin: three keys, of
/// which two are in a checkpoint.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_store_with_the_envelope_in_every_entry_opens() {
    let store = store_with_kms();
    listen(&store).key_id.store(1, SeqCst);
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/process/fixtures/fc66079-kms.tar.gz");
    let unpacked = Command::new("tar").args(["-xzf", fixture, "-C"]).arg(store.path("")).status();
    assert!(unpacked.expect("tar").success());

    drop(store.start(&[FLAG], 3).await);
    store.start(&[FLAG], 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_flapping_key_id_causes_one_rotation_and_a_restart_follows_it() {
    let store = store_with_kms();
    let plugin = listen(&store);
    let process = store.start(&[FLAG], 0).await;
    plugin.flaps.store(true, SeqCst);
    process.says(&["key id of kms:p has changed repeatedly"]);
    let asked = plugin.status_calls.load(SeqCst);
    eventually("further changes", || plugin.status_calls.load(SeqCst) > asked + 4).await;
    assert_eq!(plugin.encrypt_calls.load(SeqCst), 2, "one key at the start, one for the rotation");

    drop(process);
    plugin.flaps.store(false, SeqCst);
    plugin.key_id.store(0, SeqCst);
    await_status(&store.start(&[FLAG], 1).await, &["kms:p:1", "may be destroyed"]);
}
