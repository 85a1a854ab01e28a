//! A server that starts on the data directory of an etcd, and `meridian revert`.
//!
//! The directory is one that a killed etcd 3.7.1 has left, whose last writes are in its log alone.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use etcd_db::{Export, Surroundings};
use offline::restore::Database;
use tempfile::TempDir;
use wire::etcdserverpb as pb;

use super::support::{Contents, Store};
use crate::auth::support::token;
use crate::process::running::{Ended, free_address, meridian, run};
use crate::support::everything;

/// What that etcd answers, from `killed.expected`.
const REVISION: i64 = 33;
const COMPACTED: i64 = 28;
const HASH: u32 = 3_048_897_959;
const MEMBER_ID: u64 = 0x8e9e_05c5_2164_694d;
const CLUSTER_ID: u64 = 0xcdf8_1819_4e3a_8c32;

const LOG: &str = "wal/0000000000000000-0000000000000000.wal";

fn recorded() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/restore/killed/member")
}

fn etcd_directory() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    for file in ["snap/db", LOG] {
        let copy = dir.path().join("member").join(file);
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(recorded().join(file), copy).unwrap();
    }
    dir
}

/// Starts a server, and logs in as etcd's root.
async fn serve(dir: TempDir, flags: &[&str]) -> Store {
    let mut store = Store::start_in(dir, free_address(), flags).await;
    store.client = store.client.with_token(&token(&store.client, "root", "pw").await.unwrap());
    store
}

async fn assert_is_etcds(store: &Store) {
    let Contents { revision, compact_revision, hash, .. } = store.contents().await;
    assert_eq!((revision, compact_revision, hash), (REVISION, COMPACTED, HASH));
}

/// A directory as its conversion leaves it. A start with a held level only replaces the guard.
async fn converted() -> TempDir {
    let dir = Store::start_in(etcd_directory(), free_address(), &["--hold-level=7"]).await.kill();
    fs::rename(dir.path().join("proxy"), dir.path().join("member")).unwrap();
    dir
}

fn start_fails(dir: &TempDir, words: &[&str]) {
    run(meridian(dir.path(), free_address())).said(1, words);
}

fn revert(dir: &Path) -> Ended {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.arg("revert").arg(dir);
    command.stdout(Stdio::null()).stderr(Stdio::piped());
    run(command)
}

fn names(dir: &Path) -> Vec<String> {
    let files = fs::read_dir(dir).unwrap();
    let mut names: Vec<_> =
        files.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Moves the files of `from` for which `is_meant` holds to `to`.
fn move_files(from: &Path, to: &Path, is_meant: impl Fn(&str) -> bool) {
    let meant: Vec<_> = names(from).into_iter().filter(|name| is_meant(name)).collect();
    fs::create_dir_all(to).unwrap();
    for name in meant {
        fs::rename(from.join(&name), to.join(&name)).unwrap();
    }
}

fn is_meridians(name: &str) -> bool {
    !["member", "etcd-original"].contains(&name)
}

fn exchange_member(dir: &Path) {
    fs::rename(dir.join("member"), dir.join("exchanged")).unwrap();
    fs::rename(dir.join("etcd-original"), dir.join("member")).unwrap();
    fs::rename(dir.join("exchanged"), dir.join("etcd-original")).unwrap();
}

fn is_as_recorded(folder: &Path, file: &str) -> bool {
    fs::read(folder.join(file)).unwrap() == fs::read(recorded().join(file)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_store_has_etcds_hash_ids_and_leases_and_the_original_is_kept() {
    // This flag would give a new store other ids.
    let mut store = serve(etcd_directory(), &["--initial-cluster-token=other"]).await;
    assert_is_etcds(&store).await;
    let pb::ResponseHeader { member_id, cluster_id, .. } =
        store.client.range(everything()).await.unwrap().header.unwrap();
    assert_eq!((member_id, cluster_id), (MEMBER_ID, CLUSTER_ID));
    assert_eq!(store.lease(7001).await.granted_ttl, 3600);

    // The next start converts nothing, and so keeps this write.
    store.put("since").await.unwrap();
    let expected = store.contents().await;
    let store = serve(store.kill(), &[]).await;
    assert_eq!(store.contents().await, expected);

    let dir = store.kill();
    assert_eq!(names(dir.path()), ["etcd-original", "member"]);
    assert_eq!(names(&dir.path().join("member")), ["meridian", "snap", "wal"]);
    let original = dir.path().join("etcd-original");
    assert!(is_as_recorded(&original, "snap/db") && is_as_recorded(&original, LOG));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversion_that_was_interrupted_before_the_exchange_begins_again() {
    for has_guard in [false, true] {
        let dir = etcd_directory();
        fs::create_dir_all(dir.path().join("converting/checkpoints")).unwrap();
        fs::write(dir.path().join("converting/identity"), "half a").unwrap();
        if has_guard {
            fs::write(dir.path().join("etcd-original"), "").unwrap();
        }
        assert_is_etcds(&serve(dir, &[]).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversion_that_was_interrupted_after_the_exchange_is_completed() {
    let not_yet_moved: [fn(&str) -> bool; 4] =
        [is_meridians, |name| name == "checkpoints", |name| name == "identity", |_| false];
    for is_left in not_yet_moved {
        let dir = converted().await;
        let converting = dir.path().join("converting");
        move_files(dir.path(), &converting, is_left);

        let store = serve(dir, &[]).await;
        assert_is_etcds(&store).await;
        assert!(!converting.exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_outside_the_directory_is_read_where_the_flag_says() {
    let dir = etcd_directory();
    let elsewhere = tempfile::tempdir().unwrap();
    let log = elsewhere.path().join("wal");
    fs::rename(dir.path().join("member/wal"), &log).unwrap();
    start_fails(&dir, &["member/wal is not there", "--wal-dir"]);

    let flag = format!("--wal-dir={}", log.display());
    assert_is_etcds(&serve(dir, &[&flag]).await).await;
}

#[test]
fn half_built_files_are_not_served_when_etcds_are_gone() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("converting/checkpoints")).unwrap();
    start_fails(&dir, &["a conversion that did not finish"]);
    assert_eq!(names(dir.path()), ["converting"]);
}

#[test]
fn the_directory_of_a_running_etcd_is_refused() {
    let dir = etcd_directory();
    let database = File::open(dir.path().join("member/snap/db")).unwrap();
    database.lock().unwrap();
    start_fails(&dir, &["an etcd runs on it"]);
    assert_eq!(names(dir.path()), ["member"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_a_larger_cluster_is_refused_unless_it_is_forced() {
    let dir = etcd_directory();
    let path = dir.path().join("member/snap/db");
    let database = Database::open(&path).unwrap();
    let member = |id: u64| (format!("{id:x}").into_bytes(), format!(r#"{{"id":{id}}}"#).into());
    let surroundings = Surroundings {
        index: database.index(),
        members: vec![member(2), member(3), member(MEMBER_ID)],
        ..Surroundings::default()
    };
    let state = database.load(&mut |_, _| {}).unwrap().state;
    let export = Export::replacing(state.checkpoint(), surroundings).unwrap();
    drop(database);
    fs::write(path, export.write(Vec::new()).unwrap()).unwrap();

    start_fails(&dir, &["2 other voting members", "meridian import", "--force-new-cluster"]);
    assert_eq!(names(dir.path()), ["member"]);

    // As in etcd, the flag drops the last entry, which the log does not show to be committed.
    let store = serve(dir, &["--force-new-cluster"]).await;
    let forced = store.contents().await;
    assert_eq!((forced.revision, forced.hash), (REVISION - 1, 326_198_999));

    let dir = store.kill();
    revert(dir.path()).said(1, &["rejoin its 2 former peers", "by a snapshot"]);
    assert_eq!(serve(dir, &[]).await.contents().await, forced);
}

#[test]
fn the_folder_member_is_not_taken_for_an_empty_data_directory() {
    let dir = etcd_directory();
    let member = dir.path().join("member");
    let before = names(&member);
    run(meridian(&member, free_address())).said(1, &["is the folder `member`", "--data-dir"]);
    assert_eq!(names(&member), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_keeps_the_writes_since_the_conversion() {
    let store = serve(etcd_directory(), &[]).await;
    store.grant(9, 600).await;
    store.put_leased("since", 9).await.unwrap();
    store.compact(store.delete("app/1", "").await).await;
    store.put("last").await.unwrap();
    let expected = store.contents().await;

    let dir = store.kill();
    revert(dir.path()).said(0, &[]);
    assert_eq!(names(dir.path()), ["member", "meridian-original"]);
    revert(dir.path()).said(0, &[]);
    assert_eq!(names(dir.path()), ["member", "meridian-original"]);

    // A conversion reads the database and the log as etcd does, so it would apply an entry twice
    // where etcd would.
    let store = serve(dir, &[]).await;
    assert_eq!(store.contents().await, expected);
    assert_eq!(store.lease(9).await.keys, ["since"]);

    let dir = store.kill();
    revert(dir.path()).said(0, &[]);
    assert_eq!(names(dir.path()), ["member", "meridian-original", "meridian-original-2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_level_leaves_no_guard_in_etcds_way() {
    // An earlier release that has run since has written its own guard too.
    for has_earlier_guard in [false, true] {
        let store = serve(etcd_directory(), &["--hold-level=7"]).await;
        store.put("since").await.unwrap();
        let expected = store.contents().await;

        let dir = store.kill();
        assert!(!dir.path().join("member").exists());
        if has_earlier_guard {
            fs::copy(dir.path().join("proxy"), dir.path().join("member")).unwrap();
        }

        revert(dir.path()).said(0, &[]);
        assert_eq!(names(dir.path()), ["member", "meridian-original"]);
        assert_eq!(serve(dir, &[]).await.contents().await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_way_back_that_was_interrupted_while_it_moved_the_files_is_repeated() {
    let store = serve(etcd_directory(), &[]).await;
    store.put("since").await.unwrap();
    let expected = store.contents().await;
    let dir = store.kill();

    let staging = dir.path().join("rearranging");
    fs::create_dir(dir.path().join("reverting")).unwrap();
    fs::rename(dir.path().join("member/meridian"), &staging).unwrap();
    move_files(&staging, dir.path(), |name| name == "checkpoints");

    revert(dir.path()).said(0, &[]);
    assert_eq!(names(dir.path()), ["member", "meridian-original"]);
    assert_eq!(serve(dir, &[]).await.contents().await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_etcds_member_is_not_taken_for_the_result_of_an_interrupted_way_back() {
    let store = serve(etcd_directory(), &["--hold-level=7"]).await;
    store.put("since").await.unwrap();
    let expected = store.contents().await;
    let dir = store.kill();

    // The command has failed early. Somebody has then removed the guard and started etcd.
    let member = dir.path().join("member");
    fs::create_dir(dir.path().join("reverting")).unwrap();
    fs::remove_file(dir.path().join("proxy")).unwrap();
    move_files(&etcd_directory().path().join("member"), &member, |_| true);

    revert(dir.path()).said(1, &["holds both"]);
    start_fails(&dir, &["holds Meridian's data", "/member out of the directory"]);

    fs::remove_dir_all(member).unwrap();
    revert(dir.path()).said(0, &[]);
    assert_eq!(serve(dir, &[]).await.contents().await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_leaves_no_proxy_and_moves_none_of_the_operator() {
    let dir = serve(etcd_directory(), &[]).await.kill();
    let proxy = dir.path().join("proxy");
    fs::write(&proxy, "somebody else's").unwrap();
    revert(dir.path()).said(1, &["does not start beside", "proxy: move it out"]);
    assert_eq!(names(dir.path()), ["etcd-original", "member", "proxy"]);

    fs::remove_file(&proxy).unwrap();
    revert(dir.path()).said(0, &[]);

    // The `revert` of an earlier release leaves the guard of a held level behind.
    fs::copy(dir.path().join("meridian-original/member"), &proxy).unwrap();
    revert(dir.path()).said(0, &[]);
    assert_eq!(names(dir.path()), ["member", "meridian-original"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_way_back_is_repeated() {
    for was_exchanged in [false, true] {
        let store = serve(etcd_directory(), &[]).await;
        store.put("since").await.unwrap();
        let mut expected = store.contents().await;
        let mut dir = store.kill();
        revert(dir.path()).said(0, &[]);

        // This undoes the last steps of the command.
        let reverting = dir.path().join("reverting");
        fs::rename(dir.path().join("meridian-original"), &reverting).unwrap();
        fs::rename(reverting.join("member"), dir.path().join("etcd-original")).unwrap();
        move_files(&reverting, dir.path(), |name| name != "etcd-db");

        if was_exchanged {
            start_fails(&dir, &["has gone back to etcd", "meridian revert"]);
        } else {
            exchange_member(dir.path());
            let store = serve(dir, &[]).await;
            store.put("between").await.unwrap();
            expected = store.contents().await;
            dir = store.kill();
        }
        revert(dir.path()).said(0, &[]);
        assert_eq!(names(dir.path()), ["member", "meridian-original"]);
        assert_eq!(serve(dir, &[]).await.contents().await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_needs_a_stopped_server_and_a_converted_directory() {
    let dir = etcd_directory();
    let path = dir.path().to_owned();
    let store = serve(dir, &[]).await;
    revert(&path).said(1, &["in use"]);
    store.put("still served").await.unwrap();

    let native = Store::start(&[]).await.kill();
    revert(native.path()).said(1, &["was not converted from etcd"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_etcds_log_the_way_back_is_a_snapshot() {
    let dir = serve(etcd_directory(), &[]).await.kill();
    std::fs::remove_dir_all(dir.path().join("etcd-original/wal")).unwrap();
    revert(dir.path()).said(1, &["--wal-dir", "use a snapshot"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_member_keeps_the_peer_url_that_only_etcds_database_knows() {
    let dir = etcd_directory();
    let database = dir.path().join("member/snap/db");
    let mut bytes = fs::read(&database).unwrap();
    while let Some(at) = bytes.windows(14).position(|it| it == b"localhost:2380") {
        bytes[at..at + 14].copy_from_slice(b"elsewhere:7380");
    }
    fs::write(database, bytes).unwrap();

    let mut store = serve(serve(dir, &[]).await.kill(), &[]).await;
    let request = pb::MemberListRequest::default();
    let list: pb::MemberListResponse =
        store.client.call("/etcdserverpb.Cluster/MemberList", request).await.unwrap();
    assert_eq!(list.members[0].peer_ur_ls, ["http://elsewhere:7380"]);
}
