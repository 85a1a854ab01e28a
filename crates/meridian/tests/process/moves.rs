//! What a move of the journal leaves behind when it is interrupted, and the commands that meet it.
//! `conformance/data/journals` moves stores under load.

use std::fs;
use std::process::{Command, Stdio};

use super::running::{Ended, Process, run};
use super::site::{Site, keys};

fn command(words: &[&str]) -> Ended {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.args(words).stdout(Stdio::null()).stderr(Stdio::piped());
    run(command)
}

pub(super) fn move_to(member: &Process, journal_flag: &str) -> Ended {
    let to = journal_flag.replace("--journal=", "--to=");
    command(&["move", &format!("--endpoints={}", member.address), &to])
}

/// Moves the store of a new member to `next`, and kills the member before it has noted that.
async fn moved_but_unfinished(site: &Site) {
    let member = site.found(&[]).await;
    site.bucket.deny_deletion(Some("store.previous"));
    let to = site.journal("next").replace("--journal=", "--to=");
    let mut moving = Command::new(env!("CARGO_BIN_EXE_meridian"));
    moving.args(["move", &format!("--endpoints={}", member.address), &to]);
    moving.stdout(Stdio::null()).stderr(Stdio::piped());
    let _moving = Process::spawn(moving, member.address);

    member.says(&["cannot complete the move of the journal"]);
    drop(member);
    site.bucket.deny_deletion(None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn repair_releases_a_target_whose_old_journal_is_lost() {
    let site = Site::new().await;
    moved_but_unfinished(&site).await;
    let on_target = || site.member("a").with(&[&site.journal("next")]);

    on_target().end().said(1, &["is the target of a move", "meridian repair"]);
    on_target().repair("--keep=database").said(0, &[]);
    assert_eq!(keys(&on_target().serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_timeline_begins_in_a_sealed_journal_or_an_unfinished_target() {
    let site = Site::new().await;
    moved_but_unfinished(&site).await;
    site.member("a").repair("--keep=database").said(1, &["is sealed", "/next"]);

    let other = site.dir("other");
    let server = Process::start(&other);
    server.client().await.put("other", "").await;
    drop(server);
    let restore =
        |prefix| command(&["restore", other.to_str().unwrap(), "--replace", &site.journal(prefix)]);
    restore("log").said(1, &["is sealed", "/next"]);
    restore("next").said(1, &["is the target of a move"]);

    // The member's earlier flags finish the move.
    assert_eq!(keys(&site.member("a").serve()).await, 1);
    assert!(fs::read_to_string(site.dir("a").join("moved")).unwrap().contains("/next"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_half_filled_target_is_taken_after_a_move_elsewhere_and_by_no_other_store() {
    let site = Site::new().await;
    let member = site.found(&[]).await;
    site.bucket.deny(Some("store.next"));
    move_to(&member, &site.journal("half")).said(1, &["The store stays in"]);
    site.bucket.deny(None);

    let stranger = site.member("b").with(&[&site.journal("stranger")]).serve();
    stranger.client().await.put("key", "value").await;
    move_to(&stranger, &site.journal("half")).said(1, &["holds a store"]);

    move_to(&member, &site.journal("elsewhere")).said(0, &[]);
    move_to(&member, &site.journal("half")).said(0, &[]);
    assert_eq!(keys(&member).await, 1);
}
