//! `-w json`: standard output is one document, and its figures are those of the store.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use crate::support::eventually;

/// Runs a subcommand in `dir`, and returns its exit code and its document.
fn run(dir: &Path, line: &str) -> (i32, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.current_dir(dir).args(line.split(' ')).args(["-w", "json"]).stdin(Stdio::null());
    let output = command.output().unwrap();

    let document = serde_json::from_slice(&output.stdout);
    (output.status.code().unwrap(), document.unwrap_or_else(|_| panic!("{line}: {output:?}")))
}

fn succeed(dir: &Path, line: &str) -> Value {
    let (exit_code, document) = run(dir, line);
    assert!(exit_code == 0 && document.get("error").is_none(), "{line}: {document}");
    document
}

/// Starts a server whose archive has two keys, at revision 3. Returns the archive's URL too.
async fn start(dir: &Path) -> (Process, String) {
    fs::create_dir(dir.join("archive")).unwrap();
    let archive = format!("file://{}/archive", dir.display());
    let address = free_address();
    let mut command = meridian(&dir.join("data"), address);
    command.args(["--archive", &archive]);
    let process = Process::run(command, address);
    process.says(&["archived a checkpoint"]);

    let mut client = process.client().await;
    client.put("/orders/anna", "paid").await;
    client.put("/orders/ben", "paid").await;
    let list = format!("backup list {archive}");
    let is_archived = || run(dir, &list).1["timelines"][0]["to"]["revision"] == 3;
    eventually("the keys to be archived", is_archived).await;
    (process, archive)
}

#[tokio::test]
async fn a_backup_is_followed_from_the_archive_to_a_checked_directory() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (process, archive) = start(dir).await;
    let mut client = process.client().await;
    let hashed = client.call("/etcdserverpb.Maintenance/HashKV", pb::HashKvRequest::default());
    let pb::HashKvResponse { hash, .. } = hashed.await.unwrap();
    drop(process);

    assert_eq!(succeed(dir, &format!("backup verify {archive}"))["damaged"], json!([]));
    assert_eq!(succeed(dir, &format!("backup export {archive} a.db"))["revision"], 3);
    let restored = succeed(dir, "restore a.db --data-dir new");
    assert_eq!(restored["hash_kv"], hash);
    assert_eq!(restored["start"], "meridian --data-dir new");
    assert!(restored["warnings"][0].as_str().unwrap().starts_with("the revision stays 3"));

    let checked = succeed(dir, "check data");
    assert_eq!(checked["damaged"], false);
    assert_eq!(checked["replayed"]["keys"], 2);
    assert_eq!(checked["replayed"]["hash_kv"], hash);
    assert_eq!(succeed(dir, "salvage data")["status"], "intact");

    // Damage is a result with its details, and not only a message.
    fs::write(dir.join("data/member/meridian/identity"), "nonsense").unwrap();
    let (exit_code, checked) = run(dir, "check data");
    assert_eq!(
        (exit_code, &checked["findings"][0]["file"]),
        (1, &json!("data/member/meridian/identity"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_says_whether_it_has_happened() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (process, _) = start(dir).await;
    let endpoints = format!("--endpoints {}", process.address);
    assert_eq!(succeed(dir, &format!("{endpoints} probe /livez"))["status"], 200);
    let rollback = format!("{endpoints} rollback --revision 2");

    let preview = succeed(dir, &format!("{rollback} --dry-run"));
    assert_eq!(preview["rolled_back"], false);
    let removed = json!([{ "prefix": "/orders/", "added": 0, "changed": 0, "removed": 1 }]);
    assert_eq!(preview["changes"]["prefixes"], removed);

    let (exit_code, unconfirmed) = run(dir, &rollback);
    assert_eq!((exit_code, &unconfirmed["rolled_back"]), (1, &json!(false)));

    let done = succeed(dir, &format!("{rollback} --yes"));
    assert_eq!(done["rolled_back"], true);
    assert_eq!(done["undo_revision"], 3);
    let next = process.client().await.put("next", "1").await.header.unwrap().revision;
    assert_eq!(done["revision"], next - 1);
}

#[test]
fn a_failure_is_a_document_too() {
    let dir = tempfile::tempdir().unwrap();
    let nobody = free_address();
    for (line, exit_code) in [
        (format!("probe {nobody}").as_str(), 1),
        (&format!("rollback --revision 1 --yes --endpoints {nobody}"), 1),
        (&format!("backup list file://{}", dir.path().display()), 1),
        ("restore absent", 1),
        ("restore --bogus", 128),
        ("check absent", 2),
        ("salvage absent", 2),
        ("repair --data-dir absent", 1),
        ("cosmos init nonsense", 2),
    ] {
        let (actual, document) = run(dir.path(), line);
        assert!(
            actual == exit_code && document["error"].is_string(),
            "{line}: {actual} {document}"
        );
    }
}
