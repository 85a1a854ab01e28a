//! `meridian rollback` on a running single server, and the revisions of a store that went back
//! behind its archive.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use crate::support::{eventually, everything};

const READY: &str = "ready to serve client requests";

/// A server with an archive in `archive/` and its data in `data/`.
pub(super) struct Site {
    pub(super) dir: TempDir,
    pub(super) server: Process,
}

impl Site {
    pub(super) fn start(flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("archive")).unwrap();
        let server = serve(dir.path(), flags);
        server.says(&["archived a checkpoint"]);
        Self { dir, server }
    }

    pub(super) fn restart(self, signal: &str, between: impl FnOnce(&Path)) -> Self {
        self.server.signal(signal);
        self.server.ended();
        between(self.dir.path());
        Self { server: serve(self.dir.path(), &[]), dir: self.dir }
    }

    pub(super) async fn put(&self, key: &str, value: &str) -> i64 {
        self.server.client().await.put(key, value).await.header.unwrap().revision
    }

    /// All keys as `key=value`, and the revision.
    pub(super) async fn contents(&self) -> (Vec<String>, i64) {
        let found = self.server.client().await.range(everything()).await.unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let pairs = found.kvs.iter().map(|kv| format!("{}={}", text(&kv.key), text(&kv.value)));
        (pairs.collect(), found.header.unwrap().revision)
    }
}

fn serve(dir: &Path, flags: &[&str]) -> Process {
    let address = free_address();
    let mut command = meridian(&dir.join("data"), address);
    command.arg(format!("--archive=file://{}/archive", dir.display())).args(flags);
    Process::run(command, address)
}

/// The exit code and all output.
pub(super) fn rollback(server: &Process, flags: &str) -> (i32, String) {
    program(&format!("rollback --endpoints={} {flags}", server.address))
}

/// The same for any command line, which is split as a shell would.
pub(crate) fn program(line: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.args(shlex::split(line.trim_start_matches("meridian ")).unwrap());
    let output = command.stdin(Stdio::null()).output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[track_caller]
pub(crate) fn assert_says((code, said): &(i32, String), expected: i32, words: &[&str]) {
    assert_eq!(*code, expected, "{said}");
    for word in words {
        assert!(said.contains(word), "no {word:?} in {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_is_previewed_carried_out_and_undone() {
    let site = Site::start(&[]);
    site.put("/a/b/1", "old").await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    let moment = backup::timestamp::format(engine::Clock::wall(&engine::SystemClock::new()));
    tokio::time::sleep(Duration::from_millis(5)).await;
    site.put("/a/b/1", "new").await;
    let last = site.put("/a/c/2", "new").await;
    let before = site.contents().await;

    let rows = ["0         1         0  /a/b/", "0         0         1  /a/c/"];
    assert_says(&rollback(&site.server, "--revision=2 --dry-run"), 0, &rows);
    assert_says(&rollback(&site.server, "--revision=2"), 1, &["add --yes"]);
    assert_says(&rollback(&site.server, "--revision=99 --yes"), 1, &["does not have revision 99"]);
    assert_eq!(site.contents().await, before);

    let undo = format!("to undo it: meridian rollback --revision {last}");
    let done = rollback(&site.server, &format!("--to={moment} --yes"));
    assert_says(&done, 0, &[rows[0], &undo, "serves the new timeline"]);
    site.server.says(&[READY]);
    let (keys, first) = site.contents().await;
    assert_eq!(keys, ["/a/b/1=old"]);
    assert!(first > 700_000_000_000 && first < 100_000_000_000_000, "{first}");

    let site = site.restart("KILL", |_| {});
    assert_eq!(site.put("/a/d/3", "between").await, first + 1);
    assert_says(&rollback(&site.server, &format!("--revision={last} --yes")), 0, &["rolled back"]);
    let (keys, second) = site.contents().await;
    assert_eq!(keys, before.0);
    assert!(second > first + 1);

    // Every timeline stays in the archive, and the data directory is sound.
    let between = format!("--revision={} --dry-run", first + 1);
    assert_says(&rollback(&site.server, &between), 0, &["1         0         0  /a/d/"]);
    site.restart("TERM", |dir| {
        let archive = format!("file://{}/archive", dir.display());
        for arguments in [&["backup", "verify", &archive][..], &["check", "data"]] {
            let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
            let output = command.current_dir(dir).args(arguments).output().unwrap();
            assert!(output.status.success(), "{output:?}");
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_that_cannot_be_done_says_why() {
    let dir = tempfile::tempdir().unwrap();
    let plain = Process::start(dir.path());
    assert_says(
        &rollback(&plain, "--revision=1 --yes"),
        1,
        &["nothing was rolled back", "--archive"],
    );
    assert_says(&rollback(&plain, "--yes"), 2, &["--to TIME or --revision N"]);
    assert_says(&rollback(&plain, "--to=yesterday"), 2, &["2026-03-01T14:30:00Z"]);

    let held = Site::start(&["--hold-level=2"]);
    assert_says(&rollback(&held.server, "--revision=1 --yes"), 1, &["remove --hold-level"]);
    let released = held.restart("TERM", |_| {});
    assert_says(&rollback(&released.server, "--revision=1 --yes"), 0, &["no key changes"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_of_the_data_directory_serves_only_once_the_later_history_is_abandoned() {
    let site = Site::start(&[]);
    site.put("kept", "").await;
    let site = site.restart("TERM", |dir| {
        assert!(
            Command::new("cp")
                .current_dir(dir)
                .args(["-a", "data", "copy"])
                .status()
                .unwrap()
                .success()
        );
    });
    let seen = site.put("forgotten", "").await;
    let site = site.restart("TERM", |dir| {
        std::fs::remove_dir_all(dir.join("data")).unwrap();
        std::fs::rename(dir.join("copy"), dir.join("data")).unwrap();

        let archive = format!("file://{}/archive", dir.display());
        let address = free_address();
        let mut start = meridian(&dir.join("data"), address);
        start.arg(format!("--archive={archive}"));
        let abandon = format!("backup abandon {archive}/etcd-cluster.backup --timeline 1");
        Process::spawn(start, address).ended().said(3, &["behind its archive", &abandon]);
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        assert!(command.args(abandon.split(' ')).output().unwrap().status.success());
    });

    assert!(site.put("other", "").await > seen + 1_000_000);
    assert_says(&rollback(&site.server, &format!("--revision={seen} --yes")), 0, &["rolled back"]);
    assert_eq!(site.contents().await.0, ["forgotten=", "kept="]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_threshold_brings_checkpoints_and_trims() {
    let site = Site::start(&["--checkpoint-bytes=4KiB"]);
    let first_segment =
        site.dir.path().join("data/member/meridian").join(format!("{:020}.journal", 1));
    assert!(first_segment.exists());

    // With the default, this would take 64 MiB.
    for _ in 0..1000 {
        if !first_segment.exists() {
            return;
        }
        site.put("key", &"v".repeat(4000)).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the journal was not trimmed");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_is_compressed_unless_that_is_turned_off() {
    for (flags, is_compressed) in [(&[][..], true), (&["--compression=none"][..], false)] {
        let site = Site::start(flags);
        site.put("key", &"v".repeat(1_000_000)).await;
        site.server.signal("TERM");
        site.server.ended();

        let folders = std::fs::read_dir(site.dir.path().join("archive")).unwrap();
        let objects = folders.flat_map(|it| std::fs::read_dir(it.unwrap().path())).flatten();
        let bytes: u64 = objects.map(|it| it.unwrap().metadata().unwrap().len()).sum();
        assert_eq!(bytes < 1_000_000, is_compressed, "{bytes} bytes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_waits_until_its_undo_is_known_to_restore() {
    let site = Site::start(&["--archive-proof-interval=0"]);
    let folder = site.dir.path().join("archive/etcd-cluster.backup");
    let segment_of = |revision: i64| {
        let files = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        files.into_iter().find(|file| {
            let name = file.file_name().unwrap().to_str().unwrap();
            name.contains("segment") && name.split('-').nth(4) == Some(&revision.to_string())
        })
    };
    let good = site.put("/a", "good").await;
    eventually("the first segment", || segment_of(good).is_some()).await;
    let last = site.put("/a", "needed after all").await;
    eventually("the second segment", || segment_of(last).is_some()).await;

    let segment = segment_of(last).unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[10] ^= 1;
    std::fs::write(segment, bytes).unwrap();

    let back = format!("--revision={good} --yes");
    assert_says(&rollback(&site.server, &back), 1, &["could not be undone", "new checkpoint"]);
    site.server.says(&["archived a checkpoint"]);
    assert_says(&rollback(&site.server, &back), 0, &["rolled back"]);
    site.server.says(&[READY]);
    assert_says(&rollback(&site.server, &format!("--revision={last} --yes")), 0, &["rolled back"]);
    assert_eq!(site.contents().await.0, ["/a=needed after all"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_whose_directory_is_emptied_takes_no_write_and_still_gives_its_keys() {
    let site = Site::start(&[]);
    site.put("/a", "kept").await;
    let data = site.dir.path().join("data");
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::create_dir(&data).unwrap();

    let doctor = program(&format!("doctor --endpoints={}", site.server.address));
    assert_says(&doctor, 2, &["The journal has been deleted", "snapshot save"]);
    let put = pb::PutRequest { key: "/b".into(), ..Default::default() };
    let mut client = site.server.client().await;
    let refusal = client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put).await.unwrap_err();
    assert_eq!(refusal.code(), tonic::Code::Unavailable, "{refusal}");
    assert_eq!(site.contents().await.0, ["/a=kept"]);

    assert_says(&doctor, 2, &["`meridian recover` with its flags"]);
    let site = site.restart("TERM", |dir| {
        let flags = format!("--archive file://{0}/archive --data-dir {0}/data", dir.display());
        assert_says(&program(&format!("recover {flags} --yes")), 0, &["Recovered."]);
    });
    site.server.says(&["archived a checkpoint"]);
    assert_eq!(site.contents().await.0, ["/a=kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_takes_a_rollback_that_only_deletes() {
    let site = Site::start(&["--quota-backend-bytes=1000000"]);
    let before = site.put("/logs/kept", "").await;
    let mut client = site.server.client().await;
    for nth in 0.. {
        let key = format!("/logs/{nth}").into();
        let put = pb::PutRequest { key, value: vec![0; 100_000].into(), ..Default::default() };
        if client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put).await.is_err() {
            break;
        }
    }

    let flags = format!("--revision={before} --prefix=/logs/ --yes");
    assert_says(&rollback(&site.server, &flags), 0, &["rolled back"]);
    assert_eq!(site.contents().await.0, ["/logs/kept="]);
}
