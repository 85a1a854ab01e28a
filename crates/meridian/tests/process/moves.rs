//! What a move of the journal leaves behind when it is interrupted, and the commands and copies
//! that meet it. `conformance/data/journals` moves stores under load.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::rollback::program;
use super::running::{Ended, Process, free_address, meridian, run};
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
    restore("next").said(1, &["is the target of a move", "a backup", "name an empty journal"]);

    // The member's earlier flags finish the move.
    assert_eq!(keys(&site.member("a").serve()).await, 1);
    assert!(
        fs::read_to_string(site.dir("a").join("member/meridian/moved")).unwrap().contains("/next")
    );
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

/// The member `a` after it has moved its store from `log` to `next`, and got that flag.
async fn moved(site: &Site) -> Process {
    let member = site.found(&[]).await;
    move_to(&member, &site.journal("next")).said(0, &[]);
    drop(member);
    site.member("a").with(&[&site.journal("next")]).serve()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_that_is_dead_at_the_seal_is_named() {
    let site = Site::new().await;
    let leader = site.found(&[]).await;
    let follower = site.member("b").serve();
    leader.says(&["established TCP streaming"]);
    drop(follower);
    leader.says(&["lost TCP streaming"]);

    let to = site.bucket.journal("next");
    let (code, output) = program(&format!("move --endpoints={} '--to={to}'", leader.address));
    assert_eq!(code, 0, "{output}");
    assert!(output.contains("(b) has not followed yet"), "{output}");

    let to = site.bucket.journal("third");
    let endpoints = format!("--endpoints={}", leader.address);
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    let output = command.args(["move", &endpoints, "--to", &to, "-w", "json"]).output().unwrap();
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json["members_behind"][0]["name"], "b", "{json}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_seal_that_leads_to_no_store_says_what_to_do() {
    let site = Site::new().await;
    let member = moved(&site).await;
    move_to(&member, "--journal=file").said(0, &[]);
    site.member("new").end().said(1, &["moved into the data directory", "`meridian status`"]);

    site.bucket.tamper("next/", |_, _| false);
    site.member("new").end().said(1, &["/next is empty", "`meridian recover`"]);
}

fn copy_directory(site: &Site, from: &str, to: &str) {
    let copied = Command::new("cp").arg("-a").args([site.dir(from), site.dir(to)]).status();
    assert!(copied.unwrap().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_seal_in_a_copy_of_a_former_journal_leads_nobody_to_the_store() {
    let site = Site::new().await;
    let member = site.found(&[]).await;
    member.says(&["recorded the database's incarnation"]);
    copy_directory(&site, "a", "earlier");
    for prefix in ["next", "last"] {
        move_to(&member, &site.journal(prefix)).said(0, &[]);
    }
    drop(member);

    let refusal = ["may be a copy", "/last", "restore a backup"];
    let earlier = format!("--data-dir={}", site.dir("earlier").display());
    let elsewhere = site.bucket.copy().await;
    for prefix in ["log", "next"] {
        let journal = format!("--journal={}", elsewhere.journal(prefix));
        site.member("new").with(&[&journal]).end().said(1, &refusal);

        site.bucket.copy_prefix(prefix, &format!("{prefix}-copy"));
        for start in [site.member("new"), site.member("a").with(&[&earlier])] {
            start.with(&[&site.journal(&format!("{prefix}-copy"))]).end().said(1, &refusal);
        }
    }

    // The journal that the store has really left still shows the way.
    assert_eq!(keys(&site.member("new").serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_copy_of_a_directory_does_not_follow_its_move() {
    let site = Site::new().await;
    let server = Process::start(&site.dir("a"));
    server.client().await.put("key", "value").await;
    move_to(&server, &site.journal("log")).said(0, &[]);
    drop(server);

    copy_directory(&site, "a", "copy");
    let copy = run(meridian(&site.dir("copy"), free_address()));
    copy.said(1, &["was copied since", "/log", "give it that --journal"]);
    site.member("copy").with(&["--journal=file"]).repair("--keep=member").said(1, &["was copied"]);

    // A directory that is renamed is no copy, and one that names the journal asks for it.
    fs::rename(site.dir("a"), site.dir("renamed")).unwrap();
    assert_eq!(keys(&Process::start(&site.dir("renamed"))).await, 1);
    assert_eq!(keys(&site.member("copy").serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_process_with_a_former_journal_displaces_no_running_member() {
    let site = Site::new().await;
    let member = moved(&site).await;

    copy_directory(&site, "a", "copy");
    for directory in ["copy", "empty"] {
        let start = site.member(directory).with(&["--name=a"]);
        start.end().said(1, &["is running in the journal to which the store has moved"]);
    }
    member.client().await.put("still", "serving").await;

    drop(member);
    assert_eq!(keys(&site.member("empty").with(&["--name=a"]).serve()).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_directory_that_an_earlier_release_has_moved_still_leads_to_the_store() {
    let site = Site::new().await;
    drop(moved(&site).await);
    site.bucket.tamper("log/", |_, _| false);

    let record = site.dir("a").join("member/meridian/moved");
    let text = fs::read_to_string(&record).unwrap();
    fs::write(&record, text.split_once("seen-by").unwrap().0).unwrap();
    assert_eq!(keys(&site.member("a").serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restore_keeps_nothing_of_a_store_whose_entries_are_gone() {
    let site = Site::new().await;
    let other = site.dir("other");
    let server = Process::start(&other);
    server.client().await.put("other", "").await;
    drop(server);
    let scratch = format!("--data-dir={}", site.dir("scratch").display());
    let restore =
        || command(&["restore", other.to_str().unwrap(), &site.journal("bare"), &scratch]);

    moved_but_unfinished(&site).await;
    for (from, part) in [("log", "mark"), ("next", "objects"), ("next", "object")] {
        site.bucket.copy_prefix(&format!("{from}/journal/{part}"), &format!("bare/journal/{part}"));
    }
    restore().said(1, &["is the target of a move"]);

    site.bucket.tamper("bare/", |key, _| !key.contains("store.previous"));
    let earlier = site.bucket.keys_with("bare/journal/objects/object.");
    restore().said(0, &[]);
    let left = Vec::from_iter(
        site.bucket
            .keys_with("bare/journal/objects/object.")
            .into_iter()
            .filter(|key| earlier.contains(key) && !key.contains("store.id")),
    );
    assert!(earlier.len() > 2 && left.is_empty(), "{left:?} of {earlier:?}");
    assert_eq!(keys(&site.member("b").with(&[&site.journal("bare")]).serve()).await, 1);
}
