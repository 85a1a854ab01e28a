//! `--archive` on a file journal and a folder. `conformance/judge backup` covers clusters, buckets
//! and etcd.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use wire::etcdserverpb::{PutRequest, PutResponse};

use super::running::{Process, free_address, meridian};
use super::standby::Pair;
use crate::support::{eventually, everything};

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

    /// Starts a server as the last line of a restore's output says.
    fn start_as_told(&self, output: &str) -> Process {
        let told = output.lines().last().and_then(|line| line.strip_prefix("ready: meridian "));
        let words: Vec<&str> = told.expect("a command").split(' ').collect();
        let address = free_address();
        let mut command = meridian(Path::new(words[1]), address);
        command.current_dir(&self.dir).args(&words[2..]);
        Process::run(command, address)
    }

    /// Starts a member of a cluster on PostgreSQL.
    fn member(&self, database: &Pair, name: &str) -> Process {
        let peers = format!("http://{}", free_address());
        let flags = [
            format!("--name={name}"),
            format!("--journal={}", database.url()),
            format!("--listen-peer-urls={peers}"),
            format!("--initial-advertise-peer-urls={peers}"),
        ];
        self.spawn(name, &flags.each_ref().map(String::as_str))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Waits until the archive ends with `revision`.
    async fn archives(&self, revision: i64) {
        let has = |list: String| list.contains(&format!(" to {revision}\n"));
        eventually("the revision to be archived", || self.run("backup list URL").is_ok_and(has))
            .await;
    }

    /// Starts a server that must have `keys` keys and archive a checkpoint, adds a key, and waits
    /// until that is archived.
    async fn add_key(&self, data: &str, flags: &[&str], keys: usize) -> i64 {
        let process = self.spawn(data, flags);
        process.says(&["archived a checkpoint"]);
        let mut client = process.client().await;
        assert_eq!(client.range(everything()).await.unwrap().kvs.len(), keys);
        let revision =
            client.put(&format!("{SECRET}-{keys}"), SECRET).await.header.unwrap().revision;
        self.archives(revision).await;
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
async fn a_store_that_was_founded_on_empty_mount_points_ends_when_the_real_archive_is_back() {
    let site = Site::new();
    let put_in_place = |archive: &str, aside: &str| {
        fs::rename(site.path("archive"), site.path(aside)).unwrap();
        fs::rename(site.path(archive), site.path("archive")).unwrap();
    };
    assert_eq!(site.add_key("real", &[], 0).await, 2);
    fs::create_dir(site.path("mount-point")).unwrap();
    put_in_place("mount-point", "away");

    let mistaken = site.spawn("mistaken", &[]);
    mistaken.says(&["archived a checkpoint"]);
    drop(mistaken);
    put_in_place("away", "mount-point");
    let words = ["in use by another cluster", "not mounted", "meridian restore"];
    site.spawn("mistaken", &[]).ended().said(3, &words);

    // The store that has more is not kept from serving by the other's archive.
    put_in_place("mount-point", "away");
    let real = site.spawn("real", &[]);
    real.says(&["ready to serve"]);
    assert_eq!(real.client().await.range(everything()).await.unwrap().kvs.len(), 1);
}

#[tokio::test]
async fn a_copy_from_before_the_archive_ends_when_the_real_archive_is_mounted() {
    let site = Site::new();
    let first = Process::start(&site.path("real"));
    first.client().await.put("key", "old").await;
    drop(first);
    let copy = Command::new("cp").current_dir(&site.dir).args(["-a", "real", "old"]).status();
    assert!(copy.unwrap().success());
    site.add_key("real", &[], 1).await;
    site.spawn("old", &[]).ended().said(3, &["from before that was turned on", "meridian restore"]);

    fs::rename(site.path("archive"), site.path("away")).unwrap();
    fs::create_dir(site.path("archive")).unwrap();
    let old = site.spawn("old", &[]);
    old.says(&["archived a checkpoint"]);
    let mut client = old.client().await;
    for _ in 0..3 {
        client.put("key", "beyond the real revision").await;
    }

    // The next write makes the archiver look at the archive again. It may be cut short.
    fs::rename(site.path("archive"), site.path("mount-point")).unwrap();
    fs::rename(site.path("away"), site.path("archive")).unwrap();
    let put = PutRequest { key: "key".into(), ..PutRequest::default() };
    drop(client.call::<_, PutResponse>("/etcdserverpb.KV/Put", put).await);
    old.ended().said(3, &["in use by another cluster", "meridian restore"]);
}

#[tokio::test]
async fn a_store_that_is_founded_under_a_mistyped_token_names_the_backups_beside_it() {
    let site = Site::new();
    site.add_key("lost", &["--initial-cluster-token=prod"], 0).await;

    let mistaken = site.spawn("new", &["--initial-cluster-token=prdo"]);
    mistaken.says(&["beside the backups of other clusters", r#""others":"prod""#]);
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
    assert!(site.add_key("new", &[], 1).await > 700_000_000_000);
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
    eventually("the first checkpoint to expire", is_expired).await;
    site.refuses(&format!("restore URL --data-dir after --revision 1 {KEYS}"), "revision");
}

fn stop(process: Process) {
    process.signal("TERM");
    process.ended().said(0, &[]);
}

/// Runs the command that a log line quotes.
fn carry_out(line: &str) {
    let command = line.split('`').nth(1).expect("a command");
    assert!(Command::new("sh").args(["-c", command]).status().unwrap().success());
}

#[tokio::test]
async fn restores_in_a_row_give_no_revision_twice_and_keep_the_cluster_and_its_archive() {
    let site = Site::new();
    let flags = ["--initial-cluster-token=blue", "--archive-retention=forever"];
    let original = site.spawn("original", &flags);
    original.says(&["ready to serve"]);
    let header = original.client().await.put("key", "value").await.header.unwrap();
    stop(original);

    // The first restore leaves no trace in the archive.
    site.run("restore URL --data-dir trial").unwrap();
    let trial = Process::start(&site.path("trial"));
    let mut seen = trial.client().await.put("trial", "value").await.header.unwrap().revision;
    stop(trial);

    for (data, source) in [("second", "URL"), ("third", "URL/blue.backup")] {
        let output = site.run(&format!("restore {source} --data-dir {data} --revision 2")).unwrap();
        assert!(
            output.contains("--archive-retention forever") && !output.contains("warning"),
            "{output}"
        );
        let restored = site.start_as_told(&output);

        let mut client = restored.client().await;
        let first = client.range(everything()).await.unwrap().header.unwrap();
        assert!(first.revision > seen);
        assert_eq!((first.cluster_id, first.member_id), (header.cluster_id, header.member_id));

        seen = client.put(data, "value").await.header.unwrap().revision;
        stop(restored);
        site.archives(seen).await;
    }

    let line = "restore URL --data-dir exact --revision 2 --bump-revision 5 --mark-compacted";
    let output = site.run(line).unwrap();
    assert!(
        output.contains("restored revision 7 ") && output.contains("given out twice"),
        "{output}"
    );
}

#[tokio::test]
async fn a_snapshot_keeps_its_revision_with_a_warning_unless_a_new_timeline_is_asked_for() {
    let site = Site::new();
    site.add_key("data", &[], 0).await;
    site.run("backup export URL a.db").unwrap();

    let kept = site.run("restore a.db --data-dir kept").unwrap();
    assert!(kept.contains("restored revision 2 ") && kept.contains("--new-timeline"), "{kept}");

    let jumped = site.run("restore a.db --data-dir jumped --new-timeline").unwrap();
    assert!(!jumped.contains("warning"), "{jumped}");
    let found = site.start_as_told(&jumped).client().await.range(everything()).await.unwrap();
    assert!(found.count == 1 && found.header.unwrap().revision > 700_000_000_000);
}

#[tokio::test]
async fn a_replaced_disk_is_used_after_the_command_in_the_log() {
    let site = Site::new();
    site.add_key("data", &[], 0).await;
    fs::remove_dir_all(site.path("archive/etcd-cluster.backup")).unwrap();

    let process = site.spawn("data", &[]);
    let warning = process.says(&["archiving failed", "mount the backup volume"]);
    let revision = process.client().await.put("key", "value").await.header.unwrap().revision;
    assert_eq!(fs::read_dir(site.path("archive")).unwrap().count(), 0);

    carry_out(&warning);
    site.archives(revision).await;
}

#[tokio::test]
async fn a_stop_without_the_archive_says_what_it_lacks() {
    let site = Site::new();
    let process = site.spawn("data", &[]);
    process.says(&["started a new timeline"]);
    fs::rename(site.path("archive"), site.path("away")).unwrap();
    process.client().await.put("key", "value").await;

    process.signal("TERM");
    process.says(&["the archive may lack the last entries", r#""revision":"2""#]);
    process.ended().said(0, &[]);

    fs::rename(site.path("away"), site.path("archive")).unwrap();
    let _leader = site.spawn("data", &[]);
    site.archives(2).await;
}

#[tokio::test]
async fn verify_passes_after_its_remedy() {
    let site = Site::new();
    site.add_key("data", &[], 0).await;
    let files = fs::read_dir(site.path("archive/etcd-cluster.backup")).unwrap();
    let mut paths = files.map(|file| file.unwrap().path());
    let segment = paths.find(|path| path.to_string_lossy().contains("segment")).unwrap();

    let process = site.spawn("data", &[]);
    process.says(&["continuing the archive"]);
    process.client().await.put("later", "value").await;
    stop(process);
    fs::write(&segment, "damage").unwrap();
    site.refuses("backup verify URL", "Move damaged objects out");
    site.refuses("backup verify URL", "If the store is lost, leave them");
    site.refuses("restore URL --data-dir new", "--revision 1 restores");
    site.run("restore URL --data-dir new --revision 1").unwrap();

    fs::remove_file(&segment).unwrap();
    site.refuses("backup verify URL", "one that starts does so at once");
    site.spawn("data", &[]).says(&["archived a checkpoint"]);
    assert!(site.run("backup verify URL").unwrap().contains("warning: timeline 1 lacks"));

    fs::write(&segment, "damage").unwrap();
    site.refuses("backup verify URL", "The latest state can still be restored");
}

#[tokio::test]
async fn the_leader_proves_its_backup_at_the_interval() {
    let site = Site::new();
    let process = site.spawn("data", &["--archive-proof-interval=1s"]);
    process.says(&["found it equal to the store", r#""revision":"1""#]);
    process.client().await.put("key", "value").await;
    process.says(&["found it equal to the store", r#""revision":"2""#]);
    assert!(site.run("backup list URL").unwrap().contains("last restore test: "));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn members_that_stop_together_leave_a_complete_archive_and_start_without_it() {
    let database = Pair::start();
    let site = Site::new();
    let first = site.member(&database, "m1");
    first.says(&["started a new timeline"]);
    let mut members = vec![first];
    for name in ["m2", "m3"] {
        let member = site.member(&database, name);
        member.says(&["ready to serve"]);
        members.push(member);
    }

    let revision = members[1].client().await.put("last", "value").await.header.unwrap().revision;
    members.iter().for_each(|member| member.signal("TERM"));
    members.into_iter().for_each(|member| member.ended().said(0, &[]));
    let output = site.run("restore URL --data-dir copy --bump-revision 0").unwrap();
    assert!(output.contains(&format!("restored revision {revision} ")), "{output}");

    fs::remove_dir_all(site.path("archive")).unwrap();
    let member = site.member(&database, "m1");
    let warning = member.says(&["archiving failed", "mount the backup volume"]);
    let revision = member.client().await.put("more", "value").await.header.unwrap().revision;
    carry_out(&warning);
    site.archives(revision).await;
}

#[tokio::test]
async fn an_archive_in_the_data_directory_has_a_finding() {
    let mut site = Site::new();
    let outside = site.url.clone();
    let inside = format!("file://{}", site.path("data/backups").display());
    fs::create_dir_all(site.path("data/backups")).unwrap();

    // A path that only leads through the directory is not inside it.
    site.url = format!("{inside}/../../archive");
    site.add_key("data", &[], 0).await;

    let doctor_finds_it = |site: &Site| {
        let server = site.spawn("data", &[]);
        server.says(&["continuing the archive"]);
        let said = site.run(&format!("doctor --endpoints={}", server.address));
        said.unwrap_or_else(|said| said).contains("archive-place")
    };
    fs::rename(site.path("archive"), site.path("data/backups")).unwrap();
    site.url = inside;
    assert!(doctor_finds_it(&site));

    fs::rename(site.path("data/backups"), site.path("archive")).unwrap();
    site.url = outside;
    assert!(!doctor_finds_it(&site));
}
