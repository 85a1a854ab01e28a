//! Starts that would found, merge or mix stores by mistake, and the remedies that their messages
//! give.

use std::fs;
use std::process::Command;
use std::time::Duration;

use config::identity::shared_cluster_id;
use engine::StoreId;
use engine::replication::{Hello, Peers};
use peers::{Dialer, KnownStore, PeerClient};
use server::member::DIVERGED;
use state::{Epoch, MemberId, Slot};
use tokio::runtime::Handle;
use wire::etcdserverpb as pb;

use super::running::{Ended, Process, free_address, meridian, run};
use super::site::{Site, keys};
use crate::support::soon;

async fn members(member: &Process) -> Vec<pb::Member> {
    let request = pb::MemberListRequest { linearizable: true };
    let listed = member.client().await.call("/etcdserverpb.Cluster/MemberList", request).await;
    listed.map(|listed: pb::MemberListResponse| listed.members).unwrap()
}

pub(super) fn stop(member: Process) {
    member.signal("TERM");
    member.ended().said(0, &[]);
}

pub(super) fn restore(source: &std::path::Path, target: &std::path::Path, flags: &[&str]) -> Ended {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.arg("restore").arg(source).arg("--data-dir").arg(target).args(flags);
    command.stderr(std::process::Stdio::piped());
    run(command)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn existing_founds_no_cluster_and_the_corrected_start_succeeds() {
    let site = Site::new().await;
    let existing = "--initial-cluster-state=existing";
    let refused = ["existing, but", "holds no cluster", "--initial-cluster-token"];

    // Too early, and with a wrong token: the prefix stays free for the right one.
    site.member("b").with(&[existing, "--initial-cluster-token=prdo"]).end().said(1, &refused);
    let _first = site.found(&["--initial-cluster-token=prod"]).await;

    let flags = [existing, "--initial-cluster-token=prod"];
    site.member("b").with(&flags).with(&[&site.journal("lgo")]).end().said(1, &refused);
    assert_eq!(keys(&site.member("b").with(&flags).serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn existing_founds_no_cluster_in_a_database() {
    let pair = super::standby::Pair::start();
    let site = Site::new().await;
    let journal = format!("--journal={}", pair.url());
    let _first = site.found(&[&journal, "--initial-cluster-token=prod"]).await;

    let joining = || site.member("b").with(&[&journal, "--initial-cluster-state=existing"]);
    joining().end().said(1, &["holds no cluster with the token", "etcd-cluster"]);
    assert_eq!(keys(&joining().with(&["--initial-cluster-token=prod"]).serve()).await, 1);
}

#[tokio::test]
async fn no_store_is_founded_where_a_file_journal_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let emptied = tempfile::tempdir().unwrap();
    stop(Process::start(dir.path()));
    fs::copy(dir.path().join("member/meridian/identity"), emptied.path().join("identity")).unwrap();

    for state in ["new", "existing"] {
        let mut command = meridian(emptied.path(), free_address());
        command.arg(format!("--initial-cluster-state={state}"));
        run(command).said(1, &["has held a store", "is gone"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_new_cluster_of_other_members_does_not_join_an_existing_one() {
    let site = Site::new().await;
    let first = site.found(&[]).await;
    let refused = ["names none", "another token", "leave out --initial-cluster"];

    site.member("b").alone("b").end().said(1, &refused);
    // Nor does an equal name make it a member.
    let elsewhere = format!("--data-dir={}", site.dir("elsewhere").display());
    site.member("a").alone("a").with(&[&elsewhere]).end().said(1, &refused);
    // The lines of `etcdctl member add` in another cluster.
    let start = site.member("b");
    let list = format!("--initial-cluster=x=http://x:2380,b={}", start.peer_url);
    start.with(&[&list, "--initial-cluster-state=existing"]).end().said(1, &refused);
    assert_eq!(members(&first).await.len(), 1);

    let own = ["--initial-cluster-token=other", &site.journal("other")];
    assert_eq!(keys(&site.member("b").alone("b").with(&own).serve()).await, 0);
    assert_eq!(keys(&site.member("c").serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_that_lists_only_itself_joins_a_named_cluster_with_a_warning() {
    let site = Site::new().await;
    let token = "--initial-cluster-token=prod";
    let _first = site.found(&[token]).await;
    site.member("b")
        .alone("b")
        .with(&[token, "--initial-cluster-state=new"])
        .end()
        .said(1, &["names none"]);

    let start = site.member("b").alone("b").with(&[token]);
    let second = Process::spawn(start.command, start.address);
    second.says(&["warn", "lists only this member"]);
    second.says(&["ready to serve"]);
    assert_eq!(keys(&second).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_directory_is_refused_by_an_empty_journal_and_by_another_store() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    let other = site.journal("other");

    site.member("a")
        .with(&[&other])
        .end()
        .said(DIVERGED.into(), &["the journal is empty", "Check --journal"]);
    let _other = site.member("b").with(&[&other]).serve();
    site.member("a").with(&[&other]).end().said(1, &["belongs to store", "empty --data-dir"]);

    // Nor can a repair put this member's state in place of the other store.
    site.member("a").with(&[&other]).repair("--keep=member").said(1, &["belongs to store"]);

    assert_eq!(keys(&site.member("a").serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_dry_run_leaves_a_lost_directory_missing_or_empty() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    let dir = site.dir("a");
    fs::remove_dir_all(&dir).unwrap();

    for files in [None, Some(0)] {
        site.member("a").with(&["--dry-run"]).repair("--keep=database").said(0, &[]);
        assert_eq!(site.member("a").recover("--dry-run").0, 0);
        assert_eq!(fs::read_dir(&dir).ok().map(Iterator::count), files);
        fs::create_dir_all(&dir).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_repair_founds_no_store_in_an_empty_journal() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    let identity = || {
        fs::read_to_string(site.dir("a").join("member/meridian/store")).unwrap()[..38].to_owned()
    };
    let before = identity();

    let emptied = site.journal("emptied");
    site.member("a").with(&[&emptied]).end().said(DIVERGED.into(), &["meridian repair"]);
    site.member("a").with(&[&emptied]).repair("--keep=database").said(1, &["Check --journal"]);
    let _member = site.member("a").serve();
    assert_eq!(identity(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restore_makes_a_new_store_that_refuses_the_old_directories() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    let source = Process::start(&site.dir("source"));
    source.client().await.put("restored", "value").await;
    stop(source);

    let restored = site.journal("restored");
    restore(&site.dir("source"), &site.dir("scratch"), &[&restored]).said(0, &[]);
    site.member("a").with(&[&restored]).end().said(1, &["belongs to store", "meridian restore"]);

    fs::remove_dir_all(site.dir("a")).unwrap();
    assert_eq!(keys(&site.member("a").with(&[&restored]).serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_directory_without_the_stores_identity_gets_it() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    let file = site.dir("a").join("member/meridian/store");
    let first_line = || fs::read_to_string(&file).unwrap().lines().next().unwrap().to_owned();
    let recorded = first_line();

    fs::write(&file, "stor").unwrap();
    site.member("a").end().said(1, &["is damaged: delete it"]);
    fs::remove_file(&file).unwrap();
    assert_eq!(keys(&site.member("a").serve()).await, 1);
    assert_eq!(first_line(), recorded);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_leader_serves_no_member_of_another_store_with_the_same_ids() {
    let site = Site::new().await;
    let leader = site.found(&["--hold-level=5"]).await;
    let listed = members(&leader).await.remove(0);
    let text = fs::read_to_string(site.dir("a").join("store")).unwrap();
    let own = StoreId::parse(text.split_whitespace().nth(1).unwrap()).unwrap();

    // A member of an earlier version names no store.
    for (store, is_served) in [(Some(StoreId(own.0 ^ 1)), false), (Some(own), true), (None, true)] {
        let known = KnownStore::default();
        store.into_iter().for_each(|id| known.set(id));
        let client = PeerClient::new(
            shared_cluster_id("etcd-cluster"),
            Dialer::default(),
            Handle::current(),
        );

        let member = MemberId(listed.id);
        let hello = Hello {
            member,
            session: 1,
            epoch: Epoch(1),
            applied: Slot(1),
            proof: None,
            reach: None,
            processes: None,
        };
        let connection =
            client.of_store(known).connect(member, listed.peer_ur_ls.clone(), hello).await;
        assert_eq!(connection.is_ok(), is_served, "{store:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_older_process_ends_and_can_become_a_member_of_its_own() {
    let site = Site::new().await;
    let older = site.found(&[]).await;

    let elsewhere = format!("--data-dir={}", site.dir("elsewhere").display());
    let newer = site.member("a").with(&[&elsewhere]).serve();
    older.ended().said(1, &["a newer process", "its own --name"]);

    let _own = site.member("b").serve();
    assert_eq!(members(&newer).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restart_publishes_a_new_peer_url_and_leaves_an_updated_one() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    let url = format!("http://{}", free_address());

    let member = site.member_at("a", url.clone()).serve();
    let listed = members(&member).await.remove(0);
    assert_eq!(listed.peer_ur_ls, [url.as_str()]);

    // The same client URL and peer URL as before.
    let updated = vec![format!("http://{}", free_address())];
    let request = pb::MemberUpdateRequest { id: listed.id, peer_ur_ls: updated.clone() };
    let done = member.client().await.call("/etcdserverpb.Cluster/MemberUpdate", request).await;
    let _: pb::MemberUpdateResponse = done.unwrap();
    stop(member);
    let same = format!("--advertise-client-urls={}", listed.client_ur_ls[0]);
    let member = site.member_at("a", url).with(&[&same]).serve();
    assert_eq!(members(&member).await[0].peer_ur_ls, updated);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_silent_member_is_retired_and_comes_back() {
    let site = Site::new().await;
    site.member("a").with(&["--retire-members-after=1s"]).end().said(1, &["give 3s or more"]);
    let leader = site.found(&["--retire-members-after=3s"]).await;
    stop(site.member("b").serve());

    soon(async {
        while members(&leader).await.len() > 1 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    assert_eq!(members(&site.member("b").serve()).await.len(), 2);
}

#[test]
fn no_store_is_founded_just_above_or_below_another() {
    for (store, mistake) in [("data", ""), ("", "data")] {
        let volume = tempfile::tempdir().unwrap();
        stop(Process::start(&volume.path().join(store)));

        let mistake = volume.path().join(mistake);
        run(meridian(&mistake, free_address()))
            .said(1, &["holds no store of Meridian, but", "--data-dir"]);
        assert!(!mistake.join("member").exists());
    }
}

#[test]
fn a_data_directory_that_cannot_be_read_is_not_blamed_on_the_archive() {
    let dir = tempfile::tempdir().unwrap();
    let with_archive = |data: &str, address| {
        let mut command = meridian(&dir.path().join(data), address);
        command.arg(format!("--archive=file://{}", dir.path().display()));
        command
    };
    let address = free_address();
    stop(Process::run(with_archive("store", address), address));

    // Root can read every folder, so a file stands in the way instead.
    let ended = run(with_archive("store/member/meridian/identity/below", free_address()));
    ended.said(1, &["Not a directory"]);
}
