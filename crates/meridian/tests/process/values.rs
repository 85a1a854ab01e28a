//! Value files in a real process, from a data directory that commit 2756a94 wrote: a checkpoint and
//! later entries, with 50 keys of 1 MB, a lease, a deletion and a compaction.
//!
//! A second directory is of commit 7bf92cb9, whose value files are in the order of the revisions.
//! It has 3,000 keys, each written two or three times with its own number 2,500 times over.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian, run};

/// The old program's HashKV.
const HASH: u32 = 2790322113;

/// Creates `data` in `dir`.
pub(crate) fn unpack_old_store(dir: &Path) -> PathBuf {
    unpack("2756a94", dir)
}

/// Unpacks a fixture into `dir`, and returns the path of its data directory.
pub(super) fn unpack(name: &str, dir: &Path) -> PathBuf {
    let packed = format!("{}/tests/process/fixtures/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    assert!(
        Command::new("tar").args(["xzf", &packed]).current_dir(dir).status().unwrap().success()
    );
    dir.join("data")
}

pub(crate) async fn assert_whole(process: &Process) {
    assert_eq!(hash(process).await, HASH);
}

async fn hash(process: &Process) -> u32 {
    // The listeners are bound by then, and no checkpoint has begun.
    process.says(&["recovered"]);
    let mut client = process.client().await;
    let request = pb::HashKvRequest::default();
    let hashed: pb::HashKvResponse =
        client.call("/etcdserverpb.Maintenance/HashKV", request).await.unwrap();
    hashed.hash
}

fn spawn(data: &Path, flags: &[&str]) -> Process {
    let address = free_address();
    let mut command = meridian(data, address);
    command.args(flags);
    Process::spawn(command, address)
}

/// Converts the old store, and kills the server afterwards.
async fn converted(flags: &[&str]) -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let data = unpack_old_store(dir.path());
    let process = spawn(&data, flags);
    assert_whole(&process).await;
    process.says(&["checkpoint is durable"]);
    (dir, data)
}

fn value_files(data: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(journal::stored::folder_of(data).join("checkpoints"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "values")).collect()
}

#[tokio::test]
async fn old_data_is_converted_and_converted_back() {
    let (_dir, data) = converted(&[]).await;
    assert!(!value_files(&data).is_empty());
    let process = spawn(&data, &["--values-in-memory"]);
    assert_whole(&process).await;
    process.says(&["checkpoint is durable"]);
    drop(process);
    assert!(value_files(&data).is_empty());
    assert_whole(&spawn(&data, &[])).await;
}

#[tokio::test]
async fn value_files_in_the_order_of_revisions_are_read_whole() {
    let dir = tempfile::tempdir().unwrap();
    let process = spawn(&unpack("7bf92cb9-values", dir.path()), &[]);
    assert_eq!(hash(&process).await, 2158285603);

    let mut client = process.client().await;
    for first in (0..3000).step_by(300) {
        let key = format!("/old/{first:04}").into();
        let page = pb::RangeRequest { key, range_end: "0".into(), limit: 300, ..<_>::default() };
        let page: pb::RangeResponse = client.call("/etcdserverpb.KV/Range", page).await.unwrap();
        assert_eq!(page.kvs.len(), 300);
        for (number, pair) in (first..).zip(page.kvs) {
            assert!(pair.value == format!("{number:04}").repeat(2500).as_bytes(), "key {number}");
        }
    }
}

#[tokio::test]
async fn old_data_is_loaded_within_a_limit_and_damage_is_named() {
    let (_dir, data) = converted(&["--memory-limit=64MiB"]).await;
    for path in value_files(&data) {
        let mut bytes = fs::read(&path).unwrap();
        bytes[100] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    let mut check = Command::new(env!("CARGO_BIN_EXE_meridian"));
    let checked = check.arg("check").arg(&data).stdin(Stdio::null()).output().unwrap();
    assert_eq!(checked.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&checked.stdout).contains("reads key \"/old/"), "{checked:?}");
    Process::start(&data).says(&["a value is damaged", "/old/", ".values is damaged at byte"]);
}

#[tokio::test]
async fn a_held_level_keeps_values_in_files_under_a_limit() {
    let (_dir, data) = converted(&["--memory-limit=64MiB", "--hold-level=5"]).await;
    assert!(!value_files(&data).is_empty());
}

#[test]
fn an_impossible_limit_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    for (flags, words) in [
        (&["--memory-limit=4096"][..], "at least 64MiB"),
        (&["--memory-limit=lots"], "is not a size"),
        (&["--memory-limit=1Gi", "--hold-level=1"], "needs values on disk"),
        (&["--memory-limit=1Gi", "--values-in-memory"], "needs values on disk"),
    ] {
        let mut command = meridian(dir.path(), free_address());
        command.args(flags);
        run(command).said(1, &[words]);
    }
}
