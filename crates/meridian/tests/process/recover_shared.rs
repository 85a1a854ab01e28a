//! `meridian recover` for members that share a journal in a bucket.

use std::io::Write;
use std::process::Command;

use super::rollback::{assert_says, program};
use super::running::Process;
use super::site::{Site, keys};
use super::terminal::open_terminal;
use crate::auth::support as auth;
use crate::support::{eventually, everything, finds};

fn stop(member: Process) {
    member.signal("TERM");
    member.ended();
}

/// Founds a store with one key, and stops its only member while the bucket does not answer.
async fn stop_during_outage(site: &Site) {
    let member = site.found(&[]).await;
    site.bucket.set_silent(true);
    finds(member.address, "critical database").await;
    stop(member);
    site.bucket.set_silent(false);
}

/// Founds a store with one key, and stops its only member once the archive has that key. Returns
/// the flag of the archive.
async fn stop_when_archived(site: &Site) -> String {
    std::fs::create_dir(site.dir("archive")).unwrap();
    let url = format!("file://{}", site.dir("archive").display());
    let flag = format!("--archive={url}");
    let member = site.found(&[&flag]).await;
    eventually("the archive has it", || program(&format!("backup list {url}")).1.contains("to 2"))
        .await;
    stop(member);
    flag
}

fn copy_member(site: &Site, from: &str, to: &str) {
    let copy = Command::new("cp").arg("-a").args([site.dir(from), site.dir(to)]).status();
    assert!(copy.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_stopped_during_an_outage_can_fill_the_journal_again() {
    let site = Site::new().await;
    stop_during_outage(&site).await;
    site.bucket.tamper("log/", |_, _| false);
    site.member("a").end().said(3, &["`meridian recover --data-dir"]);
    assert_says(&site.member("a").recover("--yes"), 0, &["revision 2 from the data directory"]);
    assert_says(&site.member("a").recover("--yes"), 0, &["is healthy"]);
    assert_eq!(keys(&site.member("a").serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_left_of_a_damaged_journal_is_deleted_only_by_a_choice() {
    for by_repair in [false, true] {
        let site = Site::new().await;
        stop_during_outage(&site).await;
        site.bucket.tamper("log/", |name, _| !name.contains("mark"));
        site.member("a").end().said(1, &["has items and no mark", "`meridian recover"]);
        assert_says(
            &site.member("a").recover("--yes"),
            1,
            &["deletes what is left", "--keep=member"],
        );

        if by_repair {
            site.member("a").repair("--keep=member").said(0, &[]);
        } else {
            assert_says(&site.member("a").recover("--yes --keep=member"), 0, &["Recovered."]);
        }
        assert_eq!(keys(&site.member("a").serve()).await, 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_comes_back_from_its_archive_and_a_late_member_joins_it() {
    let site = Site::new().await;
    let flag = stop_when_archived(&site).await;
    let archive = [&flag[..]];
    site.bucket.tamper("log/", |_, _| false);

    // The first to be recovered has lost its directory too.
    assert_says(
        &site.member("b").with(&archive).recover("--yes"),
        0,
        &["revision 2 from the archive"],
    );
    let first = site.member("b").with(&archive).serve();

    site.member("a").with(&archive).end().said(1, &["holds store", "`meridian recover"]);
    let words = ["Lost: any writes that this member has applied and the journal lacks.", "Move "];
    assert_says(&site.member("a").with(&archive).recover("--yes"), 0, &words);
    assert_eq!(keys(&site.member("a").with(&archive).serve()).await, 1);
    assert_eq!(keys(&first).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_begins_above_a_lost_timeline_that_only_the_member_knows() {
    const AHEAD_OF_THE_CLOCK: i64 = 50_000_000_000_000;
    let site = Site::new().await;
    let flag = stop_when_archived(&site).await;
    let archive = [&flag[..]];
    let record = site.dir("a").join("member/meridian/checkpoints/timeline");
    std::fs::write(record, format!("{AHEAD_OF_THE_CLOCK}\n")).unwrap();
    site.bucket.tamper("log/", |_, _| false);

    assert_says(&site.member("a").with(&archive).recover("--yes"), 0, &["Recovered."]);
    let member = site.member("a").with(&archive).serve();
    let revision = member.client().await.put("later", "value").await.header.unwrap().revision;
    assert!(revision > AHEAD_OF_THE_CLOCK, "{revision}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_saved_state_is_told_that_a_recovery_may_lack_its_writes() {
    let site = Site::new().await;
    let flag = stop_when_archived(&site).await;
    let archive = [&flag[..]];
    copy_member(&site, "a", "old");
    site.bucket.tamper("log/", |_, _| false);

    let words = ["any writes that this member has applied and the archive lacks"];
    assert_says(&site.member("old").with(&archive).recover("--yes"), 0, &words);
    let words = ["may have given up some of its writes"];
    assert_says(&site.member("a").with(&archive).recover("--yes"), 0, &words);
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_terminal_a_cluster_is_replaced_only_after_a_yes() {
    let site = Site::new().await;
    let member = site.found(&[]).await;
    let snapshot = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/restore/snapshot.db");
    let replaces = |answer: &str| {
        let (mut screen, terminal) = open_terminal();
        writeln!(screen, "{answer}").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
        command.args(["restore", snapshot, "--replace", &site.bucket.journal_flag()]);
        command.current_dir(&site.folder).stdin(terminal).output().unwrap().status.success()
    };

    assert!(!replaces("y"));
    assert_eq!(keys(&member).await, 1);
    assert!(replaces("yes"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_state_outlives_a_recovery_from_an_older_one() {
    let site = Site::new().await;
    stop_during_outage(&site).await;
    copy_member(&site, "a", "old");
    let member = site.member("a").serve();
    member.client().await.put("later", "value").await;
    // The member has had no time to notice this outage.
    site.bucket.set_silent(true);
    stop(member);
    site.bucket.set_silent(false);

    site.bucket.tamper("log/", |_, _| false);
    assert_says(&site.member("old").recover("--yes --keep=member"), 0, &["Recovered."]);
    assert_says(&site.member("a").recover("--yes"), 0, &["from before the last recovery"]);
    let member = site.member("a").serve();
    assert_eq!(keys(&member).await, 1);
    stop(member);
    assert_says(&site.member("a").recover("--yes"), 0, &["`meridian restore "]);

    let kept = std::fs::read_dir(site.dir("a").join("member/meridian/checkpoints/lost")).unwrap();
    let file = kept.map(|it| it.unwrap().path()).min().unwrap();
    let restore = format!("restore {} --dry-run", file.display());
    let restore = format!("{restore} --data-dir {}", site.dir("new").display());
    assert_says(&program(&restore), 0, &["2         0         0  (all keys)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_killed_still_knows_that_authentication_was_on() {
    let site = Site::new().await;
    let member = site.found(&["--bcrypt-cost=4"]).await;
    let mut client = member.client().await;
    auth::add_user(&mut client, "root", &["root"]).await;
    auth::enable(&mut client).await;
    member.says(&["shared a checkpoint"]);
    member.signal("KILL");
    member.ended();

    site.bucket.tamper("log/", |_, _| false);
    assert_says(&site.member("a").recover("--yes"), 0, &["Recovered."]);
    let member = site.member("a").serve();
    let refused = member.client().await.range(everything()).await;
    assert!(refused.unwrap_err().message().contains("user name is empty"));
}
