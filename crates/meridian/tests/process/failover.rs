//! Members whose database lost acknowledged writes in a failover to an asynchronous PostgreSQL
//! standby.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use server::member::DIVERGED;

use super::running::{Process, free_address, meridian, run};
use super::standby::Pair;
use crate::support::{eventually, everything, finds};

/// The name and addresses of a member, stable across restarts.
struct MemberSpec {
    name: String,
    clients: SocketAddr,
    peers: SocketAddr,
}

impl MemberSpec {
    fn new(n: u8) -> Self {
        Self { name: format!("member{n}"), clients: free_address(), peers: free_address() }
    }

    fn command(&self, pair: &Pair, dir: &Path) -> Command {
        let mut command = meridian(&dir.join(&self.name), self.clients);
        command.args(self.flags(pair));
        command
    }

    fn flags(&self, pair: &Pair) -> Vec<String> {
        let name = &self.name;
        let peers = format!("http://{}", self.peers);
        vec![
            format!("--name={name}"),
            format!("--journal={}", pair.url()),
            format!("--listen-peer-urls={peers}"),
            format!("--initial-advertise-peer-urls={peers}"),
        ]
    }

    /// Runs `meridian repair` and returns its output.
    fn repair(&self, pair: &Pair, dir: &Path, flag: Option<&str>) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.arg("repair").args(flag).arg("--data-dir").arg(dir.join(&self.name));
        let done = command.args(self.flags(pair)).output().expect("the binary");
        let said = String::from_utf8_lossy(&done.stdout).into_owned();
        assert!(done.status.success(), "{said}{}", String::from_utf8_lossy(&done.stderr));
        said
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("it ends")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn members_stop_after_data_loss_until_repaired() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let specs = [MemberSpec::new(1), MemberSpec::new(2)];
    let start = |spec: &MemberSpec| Process::run(spec.command(&pair, dir.path()), spec.clients);
    let members: Vec<Process> = specs.iter().map(start).collect();
    let mut client = members[1].client().await;
    client.put("kept", "1").await;
    pair.detach_standby();
    for n in 0..4 {
        client.put(&format!("lost{n}"), "1").await;
    }
    for member in &members {
        let found = member.client().await.range(everything()).await.unwrap();
        assert_eq!(found.count, 5);
    }
    pair.fail_over();
    // The members notice without any client request. One that has seen the lost entries in the
    // database refuses the server. One that has them from the leader alone finds them missing.
    for process in members {
        let ended = blocking(move || process.ended()).await;
        ended.said(
            DIVERGED.into(),
            &["has lost entries", "was acknowledged", "(revision 6)", "meridian repair"],
        );
    }
    // A restart by a supervisor fails in the same way.
    for _ in 0..2 {
        let command = specs[0].command(&pair, dir.path());
        blocking(move || run(command)).await.said(DIVERGED.into(), &["lost entries"]);
    }

    let said = specs[0].repair(&pair, dir.path(), None);
    for words in ["revision 2, 1 key\n", "revision 6, 5 keys", "loses 4 revisions", "(3 to 6)"] {
        assert!(said.contains(words), "no {words:?} in {said}");
    }
    let json = specs[0].repair(&pair, dir.path(), Some("--write-out=json"));
    let json: serde_json::Value = serde_json::from_str(&json).expect(&json);
    assert_eq!(json["common_revision"], 2);
    assert_eq!(json["changes"]["added"], 4);

    specs[0].repair(&pair, dir.path(), Some("--keep=member"));
    let members: Vec<Process> = specs.iter().map(start).collect();
    for member in &members {
        let found = member.client().await.range(everything()).await.unwrap();
        assert_eq!(found.count, 5, "all that was acknowledged is back");
        assert!(found.header.unwrap().revision > 1_000_000);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_member_without_a_disk_gives_no_revision_twice_after_a_promotion() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let spec = MemberSpec::new(1);
    let start = || Process::run(spec.command(&pair, dir.path()), spec.clients);
    let member = start();
    member.says(&["recorded the database's incarnation"]);
    let mut client = member.client().await;
    client.put("kept", "1").await;
    pair.detach_standby();
    let lost = client.put("lost", "1").await.header.unwrap().revision;

    drop(member);
    std::fs::remove_dir_all(dir.path().join(&spec.name)).unwrap();
    pair.fail_over();
    let member = start();
    member.says(&["may have been lost", "promoted"]);
    let next = member.client().await.put("other", "1").await.header.unwrap().revision;
    assert!(next > lost + 1_000_000, "{lost} was acknowledged, and the next is {next}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_restore_replaces_the_keys_of_a_running_cluster() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let spec = MemberSpec::new(1);
    let source = Process::start(&dir.path().join("source"));
    source.client().await.put("restored", "1").await;
    drop(source);
    let member = Process::run(spec.command(&pair, dir.path()), spec.clients);
    member.client().await.put("replaced", "1").await;

    let restore = |flags: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.current_dir(&dir).args(["restore", "source", "--journal", &pair.url()]).args(flags);
        String::from_utf8(command.output().unwrap().stderr).unwrap()
    };
    assert!(restore(&[]).contains("add --replace"));
    assert!(restore(&["--replace", "--initial-cluster-token=typo"]).contains("has no cluster"));
    let said = restore(&["--replace"]);
    assert!(
        said.contains("1         0         1  (all keys)") && said.contains("ready:"),
        "{said}"
    );

    member.says(&["ready to serve client requests"]);
    let found = member.client().await.range(everything()).await.unwrap();
    assert_eq!((found.count, &found.kvs[0].key[..]), (1, &b"restored"[..]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_saved_state_can_be_restored_after_a_repair_has_given_it_up() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let spec = MemberSpec::new(1);
    let start = || Process::run(spec.command(&pair, dir.path()), spec.clients);
    let member = start();
    let mut client = member.client().await;
    client.put("kept", "1").await;
    pair.detach_standby();
    client.put("lost", "1").await;
    pair.fail_over();
    blocking(move || member.ended()).await.said(DIVERGED.into(), &["lost entries"]);

    spec.repair(&pair, dir.path(), Some("--keep=database"));
    assert!(spec.repair(&pair, dir.path(), None).contains("has been repaired since"));

    let lost =
        std::fs::read_dir(dir.path().join(&spec.name).join("member/meridian/checkpoints/lost"))
            .unwrap();
    let mut files = lost.map(|file| file.unwrap().path());
    let saved = files.find(|path| path.extension().unwrap() == "checkpoint").unwrap();
    let mut restore = Command::new(env!("CARGO_BIN_EXE_meridian"));
    restore.current_dir(&dir).arg("restore").arg(saved);
    let restored = restore.args(["--replace", "--journal", &pair.url()]).output().unwrap();
    assert!(restored.status.success(), "{restored:?}");

    let member = start();
    assert_eq!(member.client().await.range(everything()).await.unwrap().count, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_running_member_begins_a_timeline_after_a_crash_although_the_storage_keeps_copies() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let spec = MemberSpec::new(1);
    let mut command = spec.command(&pair, dir.path());
    command.arg(format!("--journal={}&durability=storage", pair.url()));
    let member = Process::run(command, spec.clients);
    member.says(&["recorded the database's incarnation"]);
    member.client().await.put("kept", "1").await;

    // The member cannot tell this from a cut, behind which another one has gone on.
    pair.detach_standby();
    pair.fail_over();
    member.says(&["may have been lost", "promoted"]);

    let finding = finds(member.address, "warning possible-loss").await;
    assert!(finding.problem.contains("promoted"), "{finding:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_repair_gives_an_emptied_database_the_cluster_id_that_came_from_a_file() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let [first, second] = [MemberSpec::new(1), MemberSpec::new(2)];
    let mut on_file = first.command(&pair, dir.path());
    on_file.arg("--journal=file");
    let member = Process::run(on_file, first.clients);
    let cluster_id = member.client().await.put("kept", "1").await.header.unwrap().cluster_id;

    let mut moving = Command::new(env!("CARGO_BIN_EXE_meridian"));
    moving.args(["move", "--to", &pair.url(), "--endpoints", &format!("http://{}", first.clients)]);
    let moved = moving.output().unwrap();
    assert!(moved.status.success(), "{moved:?}");
    member.client().await.put("kept", "2").await;

    // A repair from an empty directory changes nothing, but creates the tables.
    pair.ask(0, "DROP SCHEMA public CASCADE; CREATE SCHEMA public");
    let mut scratch = Command::new(env!("CARGO_BIN_EXE_meridian"));
    scratch
        .args(["repair", "--journal", &pair.url(), "--data-dir"])
        .arg(dir.path().join("scratch"));
    scratch.output().unwrap();
    blocking(move || member.ended()).await.said(DIVERGED.into(), &["lost entries"]);
    first.repair(&pair, dir.path(), Some("--keep=member"));

    let start = |spec: &MemberSpec| Process::run(spec.command(&pair, dir.path()), spec.clients);
    for member in [start(&first), start(&second)] {
        let header = member.client().await.range(everything()).await.unwrap().header.unwrap();
        assert_eq!(header.cluster_id, cluster_id);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_running_member_does_not_give_up_the_writes_that_only_the_archive_has() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("archive")).unwrap();
    let archive = format!("file://{}", dir.path().join("archive").display());
    let [near, far] = [MemberSpec::new(1), MemberSpec::new(2)];
    let command = |spec: &MemberSpec| {
        let mut command = spec.command(&pair, dir.path());
        command.arg(format!("--archive={archive}"));
        command
    };
    let survivor = Process::run(command(&far), far.clients);
    survivor.client().await.put("kept", "1").await;
    survivor.says(&["started a new timeline in the archive"]);
    let leader = Process::run(command(&near), near.clients);

    // The far member is cut off together with the standby, and knows nothing of the last write.
    survivor.signal("STOP");
    pair.detach_standby();
    leader.says(&["this member is the leader"]);
    leader.client().await.put("archived", "1").await;
    let listing = || {
        let mut list = Command::new(env!("CARGO_BIN_EXE_meridian"));
        let list = list.args(["backup", "list", &format!("{archive}/etcd-cluster.backup")]);
        String::from_utf8_lossy(&list.output().unwrap().stdout).into_owned()
    };
    eventually("the archive has the write", || listing().contains("to 3")).await;
    pair.kill_primary();
    drop(leader);
    pair.promote();
    survivor.signal("CONT");

    let words = ["the store is behind its archive", "meridian restore", "backup abandon"];
    blocking(move || survivor.ended()).await.said(DIVERGED.into(), &words);
    let again = command(&far);
    blocking(move || run(again)).await.said(DIVERGED.into(), &words);
}
