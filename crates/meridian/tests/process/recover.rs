//! `meridian recover` for a single server.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use wire::etcdserverpb as pb;

use super::rollback::{Site, assert_says, program};
use super::running::{free_address, meridian, run};
use super::terminal::open_terminal;
use crate::auth::support as auth;
use crate::support::{eventually, everything};

fn archive_flag(dir: &Path) -> String {
    format!("--archive=file://{}/archive", dir.display())
}

fn recover(dir: &Path, flags: &str) -> (i32, String) {
    program(&format!("recover --data-dir {}/data {} {flags}", dir.display(), archive_flag(dir)))
}

fn copy(dir: &Path, from: &str, to: &str) {
    drop(fs::remove_dir_all(dir.join(to)));
    assert!(Command::new("cp").args(["-a", from, to]).current_dir(dir).status().unwrap().success());
}

fn segment(dir: &Path) -> PathBuf {
    let mut files =
        fs::read_dir(dir.join("data/member/meridian")).unwrap().map(|it| it.unwrap().path());
    files.find(|path| path.extension().is_some_and(|it| it == "journal")).unwrap()
}

/// Changes a byte of the first entry that has `text`.
fn damage(dir: &Path, text: &str) {
    let mut bytes = fs::read(segment(dir)).unwrap();
    let at = bytes.windows(text.len()).position(|it| it == text.as_bytes()).unwrap();
    bytes[at] ^= 1;
    fs::write(segment(dir), bytes).unwrap();
}

/// A store with `a=1` and `b=2`, whose directory was copied to `old` between the two.
async fn with_old_copy() -> Site {
    let site = Site::start(&[]);
    site.put("a", "1").await;
    let site = site.restart("TERM", |dir| copy(dir, "data", "old"));
    put_and_archive(&site, "b", "2").await;
    site
}

async fn put_and_archive(site: &Site, key: &str, value: &str) {
    let end = format!("to {}", site.put(key, value).await);
    let list = format!("backup list file://{}/archive", site.dir.path().display());
    eventually("the archive has it", || program(&list).1.contains(&end)).await;
}

async fn compact(site: &Site) {
    let request = pb::CompactionRequest { revision: site.contents().await.1, physical: true };
    let mut client = site.server.client().await;
    client.call::<_, pb::CompactionResponse>("/etcdserverpb.KV/Compact", request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_store_is_left_alone_whether_it_runs_or_not() {
    let site = with_old_copy().await;
    assert_says(&recover(site.dir.path(), "--yes"), 0, &["A process runs"]);

    let site = site.restart("KILL", |dir| {
        let before = fs::read(segment(dir)).unwrap();
        assert_says(&recover(dir, "--yes --keep=archive"), 0, &["is healthy"]);
        assert!(fs::read(segment(dir)).unwrap() == before);
    });
    assert_eq!(site.contents().await, (vec!["a=1".to_owned(), "b=2".to_owned()], 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_in_a_refusal_brings_a_lost_directory_back_once_it_is_confirmed() {
    let site = with_old_copy().await.restart("TERM", |dir| {
        fs::remove_dir_all(dir.join("data")).unwrap();
        let mut start = meridian(&dir.join("data"), free_address());
        start.arg(archive_flag(dir));
        let refusal = run(start).last;
        let line = refusal.split('`').find(|it| it.starts_with("meridian recover --")).unwrap();

        assert_says(&program(line), 1, &["go on with revision 3 from the archive", "add --yes"]);
        assert_says(&program(&format!("{line} --yes --dry-run")), 0, &["nothing was changed"]);
        assert!(!dir.join("data").exists());

        assert_says(&program(&format!("{line} --yes")), 0, &["Recovered."]);
        assert_says(&program(&format!("{line} --yes")), 0, &["is healthy"]);
    });
    let (keys, revision) = site.contents().await;
    assert_eq!(keys, ["a=1", "b=2"]);
    assert!(revision > 1_000_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_is_replaced_and_kept_aside() {
    let site = with_old_copy().await.restart("TERM", |dir| {
        copy(dir, "old", "data");
        assert_says(
            &recover(dir, "--yes"),
            0,
            &["Lost: whatever was written after", "keep the old files in"],
        );
        assert!(dir.join("data.old/member/meridian/identity").exists());
    });
    assert_eq!(site.contents().await.0, ["a=1", "b=2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_has_taken_writes_of_its_own_needs_a_choice() {
    let site = with_old_copy().await;
    let address = free_address();
    let alone = meridian(&site.dir.path().join("old"), address);
    let alone = super::running::Process::run(alone, address);
    alone.client().await.put("c", "3").await;
    alone.signal("TERM");
    alone.ended();

    let site = site.restart("TERM", |dir| {
        copy(dir, "old", "data");
        let words = ["loses revision 3 of the archive", "Add --keep=journal or --keep=archive"];
        assert_says(&recover(dir, "--yes"), 1, &words);

        let (mut screen, terminal) = open_terminal();
        writeln!(screen, "journal\nyes").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.args(["recover", "--data-dir=data", &archive_flag(dir)]).current_dir(dir);
        let output = command.stdin(terminal).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    });
    assert_eq!(site.contents().await.0, ["a=1", "c=3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_writes_that_the_archive_missed_needs_a_choice_after_a_restore() {
    let site = with_old_copy().await;
    let site = site.restart("TERM", |dir| copy(dir, "archive", "early"));
    site.put("unarchived", "3").await;

    let site = site.restart("TERM", |dir| {
        copy(dir, "data", "old");
        copy(dir, "early", "archive");
        fs::remove_dir_all(dir.join("data")).unwrap();
        assert_says(&recover(dir, "--yes"), 0, &["revision 3 from the archive"]);
    });
    site.put("c", "4").await;
    site.server.says(&["archived a checkpoint"]);

    site.restart("TERM", |dir| {
        copy(dir, "old", "data");
        let words = ["only the journal has (the two differ in 2 keys)", "you have to choose"];
        assert_says(&recover(dir, "--yes"), 1, &words);
        assert_says(&recover(dir, "--yes --keep=archive"), 0, &["Lost: the writes that only"]);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fork_within_an_archived_timeline_needs_a_choice_after_a_compaction() {
    let site = with_old_copy().await.restart("TERM", |dir| {
        copy(dir, "archive", "early");
        copy(dir, "data", "twin");
    });
    site.put("unarchived", "3").await;

    let site = site.restart("TERM", |dir| {
        copy(dir, "data", "fork");
        copy(dir, "early", "archive");
        copy(dir, "twin", "data");
    });
    site.put("c", "3").await;
    site.put("d", "4").await;
    compact(&site).await;
    put_and_archive(&site, "e", "5").await;

    site.restart("TERM", |dir| {
        copy(dir, "old", "data");
        let (code, plan) = recover(dir, "--dry-run");
        assert!(code == 0 && plan.contains("Lost: ") && !plan.contains("any writes"), "{plan}");

        copy(dir, "fork", "data");
        assert_says(&recover(dir, "--yes"), 1, &["differ in 4 keys", "you have to choose"]);
        assert_says(&recover(dir, "--yes --keep=archive"), 0, &["Recovered."]);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_has_outrun_the_archive_and_compacted_is_not_called_healthy() {
    let site = with_old_copy().await.restart("TERM", |dir| {
        copy(dir, "data", "real");
        copy(dir, "old", "data");
        fs::rename(dir.join("archive"), dir.join("unmounted")).unwrap();
        fs::create_dir(dir.join("archive")).unwrap();
    });
    site.put("c", "3").await;
    site.put("d", "4").await;
    compact(&site).await;

    let site = site.restart("TERM", |dir| {
        copy(dir, "unmounted", "archive");
        let words = ["has entries that the journal lacks", "you have to choose"];
        assert_says(&recover(dir, "--yes"), 1, &words);
        assert_says(&recover(dir, "--yes --keep=journal"), 0, &["Recovered."]);
        assert_says(&recover(dir, "--yes"), 0, &["look for an earlier timeline", "is healthy"]);
    });
    site.server.says(&["archived a checkpoint"]);

    // The original's state is in the archive, but the newest timeline has not gone through it.
    site.restart("TERM", |dir| {
        copy(dir, "real", "data");
        let words = ["writes that only the journal has"];
        assert_says(&recover(dir, "--yes --keep=archive"), 0, &words);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_from_before_the_archive_and_a_compaction_is_named_as_a_possible_loss() {
    let site = with_old_copy().await;
    compact(&site).await;
    let site = site.restart("TERM", |dir| {
        fs::remove_dir_all(dir.join("archive")).unwrap();
        fs::create_dir_all(dir.join("archive/etcd-cluster.backup")).unwrap();
    });
    site.server.says(&["archived a checkpoint"]);

    site.restart("TERM", |dir| {
        copy(dir, "old", "data");
        let words = ["any writes that only the journal has"];
        assert_says(&recover(dir, "--yes --keep=archive"), 0, &words);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_copy_is_told_both_ways_past_the_archive_of_its_original() {
    let site = with_old_copy().await.restart("TERM", |dir| {
        fs::remove_dir_all(dir.join("data")).unwrap();
        let restore = format!("restore {0}/old --data-dir {0}/data --new-timeline", dir.display());
        assert_says(&program(&restore), 0, &[]);
        let ways = ["Start this store with an empty archive", "with an empty --data-dir"];
        assert_says(&recover(dir, "--yes"), 0, &ways);

        fs::remove_dir_all(dir.join("data")).unwrap();
        assert_says(&recover(dir, "--yes"), 0, &["Recovered."]);
    });
    assert_eq!(site.contents().await.0, ["a=1", "b=2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_second_store_is_made_beside_one_that_runs() {
    let site = with_old_copy().await;
    let dir = site.dir.path();
    let mistyped = format!("recover --data-dir {}/dat {} --yes", dir.display(), archive_flag(dir));
    assert_says(&program(&mistyped), 1, &["a running store writes this archive"]);
    assert!(!dir.join("dat").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_journal_goes_on_with_the_archive_or_with_what_can_still_be_read() {
    let site = Site::start(&[]);
    site.put("a", "1").await;
    let site = site.restart("TERM", |dir| copy(dir, "archive", "early"));
    for (key, value) in [("b", "2"), ("c", "ultramarine"), ("d", "4")] {
        site.put(key, value).await;
    }

    let site = site.restart("TERM", |dir| {
        damage(dir, "ultramarine");
        assert_says(&recover(dir, "--dry-run"), 0, &["is damaged", "revision 5 from the archive"]);

        fs::remove_dir_all(dir.join("archive")).unwrap();
        assert_says(&recover(dir, "--yes"), 1, &["it may have the latest writes", "--keep=member"]);

        // This archive has stopped before the damaged entry.
        copy(dir, "early", "archive");
        assert_says(&recover(dir, "--yes"), 0, &["revision 3 from the data directory"]);
    });
    assert_eq!(site.contents().await.0, ["a=1", "b=2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_that_is_kept_gets_the_authentication_of_its_archive() {
    let site = with_old_copy().await;
    let mut client = site.server.client().await;
    auth::add_user(&mut client, "root", &["root"]).await;
    auth::enable(&mut client).await;

    let site = site.restart("TERM", |dir| {
        copy(dir, "old", "data");
        let dry_run = recover(dir, "--dry-run");
        assert_says(&dry_run, 0, &["from the archive", "whatever was written after"]);
        assert_says(&recover(dir, "--keep=journal --yes"), 0, &["authentication stays on"]);
    });
    let mut stranger = site.server.client().await;
    assert!(
        stranger.range(everything()).await.unwrap_err().message().contains("user name is empty")
    );
    let mut root = auth::login(&stranger, "root").await;
    assert_eq!(root.range(everything()).await.unwrap().count, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_with_other_files_is_not_moved_aside() {
    with_old_copy().await.restart("TERM", |dir| {
        fs::create_dir(dir.join("home")).unwrap();
        fs::write(dir.join("home/notes"), "mine").unwrap();
        let home = format!("recover --data-dir {}/home {} --yes", dir.display(), archive_flag(dir));
        assert_says(&program(&home), 1, &["has files and none of a store"]);
    });
}
