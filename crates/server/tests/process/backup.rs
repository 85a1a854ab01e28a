//! `--archive` on a file journal and a folder. `conformance/judge backup` covers clusters, buckets and etcd.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::running::{Process, free_address, meridian};
use crate::support::everything;

const SECRET: &str = "a-known-value";
const KEYS: &str = "--encryption-config=keys.yaml";
const OLD: &str = "aesgcm: {keys: [{name: old, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}";
const NEW: &str = "aesgcm: {keys: [{name: new, secret: dGhpcyBpcyBwYXNzd29yZA==}]}";

/// A working directory with the archive in `archive/`.
struct Site {
    dir: TempDir,
    url: String,
}

impl Site {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("archive")).unwrap();
        Self { url: format!("file://{}/archive", dir.path().display()), dir }
    }

    fn spawn(&self, data: &str, flags: &[&str]) -> Process {
        let address = free_address();
        let mut command = meridian(Path::new(data), address);
        command.current_dir(&self.dir).args(["--archive", &self.url]).args(flags);
        Process::spawn(command, address)
    }

    /// Starts a server that must have `keys` keys and archive a checkpoint, adds a key, and waits until that is archived.
    async fn add_key(&self, data: &str, flags: &[&str], keys: usize) -> i64 {
        let process = self.spawn(data, flags);
        process.says(&["archived a checkpoint"]);
        let mut client = process.client().await;
        assert_eq!(client.range(everything()).await.unwrap().kvs.len(), keys);
        let revision =
            client.put(&format!("{SECRET}-{keys}"), SECRET).await.header.unwrap().revision;
        let archived =
            || self.run("backup list URL").unwrap().contains(&format!(" to {revision}\n"));
        let mut attempts = 0..600;
        while !archived() {
            attempts.next().expect("the revision is never archived");
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        revision
    }

    /// Runs a subcommand and returns all its output, as an error unless the exit code is 0.
    fn run(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        let arguments = line.split(' ').map(|word| word.replace("URL", &self.url));
        let output = command.current_dir(&self.dir).args(arguments).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    fn refuses(&self, line: &str, words: &str) {
        let error = self.run(line).unwrap_err();
        assert!(error.contains(words), "{line}: {error}");
    }

    fn has_clear_text(&self, path: &str) -> bool {
        let mut grep = Command::new("grep");
        grep.current_dir(&self.dir).args(["-rqF", SECRET, path]).status().unwrap().success()
    }

    fn set_keys(&self, providers: &str) {
        let text = format!("kind: EncryptionConfiguration\nresources: [providers: [{providers}]]");
        fs::write(self.dir.path().join("keys.yaml"), text).unwrap();
    }
}

#[tokio::test]
async fn a_lost_disk_is_restored_from_the_archive() {
    let site = Site::new();
    site.refuses("backup list URL", "there is no backup");
    assert_eq!(site.add_key("lost", &[], 0).await, 2);
    assert!(site.has_clear_text("archive"));

    site.spawn("new", &[]).ended().said(1, &["in use by another cluster", "meridian restore"]);
    site.refuses("restore URL --data-dir new --revision 3", "revisions 1 to 2");
    assert!(!site.dir.path().join("new").exists());
    site.run("restore URL --data-dir new").unwrap();
    assert_eq!(site.add_key("new", &[], 1).await, 1_000_000_003);
    assert!(site.run("backup verify URL").unwrap().contains("timeline 2"));

    site.run("backup export URL old.db --revision 2").unwrap();
    site.refuses("backup export URL old.db", "already exists");
    for line in
        ["restore old.db --data-dir a", "restore URL --data-dir b --timeline 1 --bump-revision 0"]
    {
        assert!(site.run(line).unwrap().contains("restored revision 2 "));
    }

    site.spawn("other", &["--initial-cluster-token=other"]).says(&["archived a checkpoint"]);
    site.refuses("backup list URL", "several clusters");
    site.run("backup list URL/other.backup").unwrap();
}

#[tokio::test]
async fn an_encrypted_archive_has_no_clear_text() {
    let site = Site::new();
    site.set_keys(OLD);
    site.add_key("data", &[KEYS], 0).await;
    site.set_keys(&format!("{NEW}, {OLD}"));
    site.add_key("data", &[KEYS], 1).await;
    for line in ["backup verify URL", "backup export URL a.db", "restore URL --data-dir a"] {
        site.refuses(line, "aesgcm:");
        site.run(&format!("{line} {KEYS}")).unwrap();
    }
    assert!(
        site.has_clear_text("a.db") && !site.has_clear_text("archive") && !site.has_clear_text("a")
    );

    // After a rotation, only the past needs the old key.
    site.set_keys(NEW);
    site.refuses(&format!("restore URL --data-dir b --revision 1 {KEYS}"), "aesgcm:old");
    site.run(&format!("restore URL --data-dir b {KEYS}")).unwrap();
    site.add_key("b", &[KEYS], 2).await;
}

/// A new key makes the member archive a checkpoint, which otherwise takes many megabytes.
#[tokio::test]
async fn the_retention_removes_older_checkpoints() {
    let site = Site::new();
    site.set_keys(OLD);
    site.add_key("data", &[KEYS], 0).await;
    site.run(&format!("restore URL --data-dir before --revision 1 {KEYS}")).unwrap();

    site.set_keys(&format!("{NEW}, {OLD}"));
    let _process = site.spawn("data", &[KEYS, "--archive-retention=1checkpoints"]);
    let is_expired = || site.run("backup list URL").is_ok_and(|list| !list.contains(" 1 to "));
    crate::support::eventually("the first checkpoint to expire", is_expired).await;
    site.refuses(&format!("restore URL --data-dir after --revision 1 {KEYS}"), "revision");
}
