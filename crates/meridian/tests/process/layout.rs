//! What scripts that were written for etcd's data directory do to Meridian's.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use wire::etcdserverpb as pb;

use super::identity::{restore, stop};
use super::running::{Process, free_address, meridian, run};
use super::site::{Site, keys};
use super::values::unpack;
use crate::support::soon;

const HELD: &str = "--hold-level=7";
const UNMIXED: &str = "a backup into an empty directory";
const ETCD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/restore/killed/member");

fn start(dir: &Path, flags: &[&str]) -> Process {
    let address = free_address();
    let mut command = meridian(dir, address);
    command.args(flags);
    Process::run(command, address)
}

async fn store_with_a_key(dir: &Path, flags: &[&str]) {
    let server = start(dir, flags);
    server.client().await.put("key", "value").await;
    stop(server);
}

fn copy(from: impl AsRef<Path>, into: &Path) {
    fs::create_dir_all(into).unwrap();
    let copied = Command::new("cp").arg("-R").arg(from.as_ref()).arg(into).status();
    assert!(copied.unwrap().success());
}

fn is_flat(dir: &Path) -> bool {
    !dir.join("member").exists() && dir.join("proxy").is_file() && dir.join("identity").is_file()
}

/// The tests of k0s and of RKE2.
fn looks_used(dir: &Path) -> bool {
    dir.join("member/snap/db").is_file() && dir.join("member/wal").is_dir()
}

#[tokio::test]
async fn a_copy_of_member_holds_the_store() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    store_with_a_key(&path("data"), &[]).await;

    copy(path("data/member"), &path("copy"));
    assert_eq!(keys(&start(&path("copy"), &[])).await, 1);

    fs::rename(path("data/member"), path("monday")).unwrap();
    assert_eq!(fs::read_dir(path("data")).unwrap().count(), 0);
    restore(&path("monday/snap/db"), &path("restored"), &["--skip-hash-check"])
        .said(1, &["holds no data", "the whole data directory"]);

    // etcd's way to restore in place.
    restore(&path("monday"), &path("restored"), &[]).said(0, &[]);
    fs::rename(path("restored/member"), path("data/member")).unwrap();
    assert_eq!(keys(&start(&path("data"), &[])).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_data_directory_looks_used() {
    let site = Site::new().await;
    stop(site.found(&[]).await);
    stop(Process::start(&site.dir("file")));
    restore(&site.dir("file"), &site.dir("restored"), &[]).said(0, &[]);

    fs::remove_file(site.dir("file").join("member/snap/db")).unwrap();
    stop(Process::start(&site.dir("file")));

    for name in ["a", "file", "restored"] {
        assert!(looks_used(&site.dir(name)), "{name}");
    }
}

#[tokio::test]
async fn a_held_level_keeps_the_files_where_earlier_releases_have_them() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    store_with_a_key(dir, &[HELD]).await;
    assert!(is_flat(dir));

    for flags in [&[][..], &[HELD]] {
        let server = start(dir, flags);
        assert_eq!(keys(&server).await, 1);
        stop(server);
        assert_eq!((is_flat(dir), looks_used(dir)), (!flags.is_empty(), flags.is_empty()));
    }
}

#[test]
fn a_refused_start_leaves_an_earlier_releases_directory_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let dir = unpack("33922240-store", folder.path());
    let mut command = meridian(&dir, free_address());
    command.arg("--journal=postgres://nobody@127.0.0.1:1/none");

    let before = checksums(&dir);
    run(command).said(1, &["contains a file journal"]);
    assert_eq!(checksums(&dir), before);
}

#[test]
fn a_held_level_leaves_no_member_that_a_backup_would_save_for_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let dir = unpack("33922240-store", folder.path());
    assert!(dir.join("member").is_file());

    let keys = format!("--encryption-config={}/keys.yaml", folder.path().display());
    stop(start(&dir, &[&keys, HELD]));
    assert!(is_flat(&dir));

    // etcd refuses a directory that has both names, also after a `meridian revert`.
    stop(start(&dir, &[&keys]));
    assert!(looks_used(&dir) && !dir.join("proxy").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_keeps_the_way_back_while_another_holds_the_level() {
    let site = Site::new().await;
    let journal = site.journal("log");
    let holder = site.found(&[HELD]).await;
    let start = |flags: &[&str]| site.member("b").with(&[&journal]).with(flags).serve();
    let dir = site.dir("b");
    stop(start(&[HELD]));

    let upgraded = start(&[]);
    assert_eq!(keys(&upgraded).await, 1);
    assert!(is_flat(&dir));

    stop(holder);
    let _holder = site.member("a").with(&[&journal]).serve();
    soon(async {
        while !looks_used(&dir) {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    })
    .await;

    stop(upgraded);
    assert_eq!(keys(&start(&[])).await, 1);
    assert!(dir.join("member/meridian/identity").exists() && !dir.join("identity").exists());
}

#[tokio::test]
async fn a_file_of_somebody_else_in_member_stays_there_and_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    store_with_a_key(dir, &[]).await;
    fs::write(dir.join("member/snap/db.bak"), "somebody else's").unwrap();

    let address = free_address();
    let mut command = meridian(dir, address);
    command.arg(HELD);
    let server = Process::spawn(command, address);
    server.says(&["member/snap/db.bak", "move it out of `member`"]);
    server.says(&["ready to serve"]);
    assert_eq!(keys(&server).await, 1);
    stop(server);
    assert!(dir.join("member/meridian/identity").exists());

    fs::rename(dir.join("member/snap/db.bak"), dir.join("db.bak")).unwrap();
    assert_eq!(keys(&start(dir, &[HELD])).await, 1);
    assert!(is_flat(dir));
}

/// An earlier release takes a folder `member` without guards for nothing, and would keep a second
/// store beside it that no guard protects.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_failed_first_start_leaves_a_guarded_directory_that_is_still_new() {
    let site = Site::new().await;
    for name in ["a", "b"] {
        site.member(name)
            .with(&["--initial-cluster-state=existing"])
            .end()
            .said(1, &["no cluster"]);
        assert!(looks_used(&site.dir(name)));
    }

    stop(site.found(&[HELD]).await);
    assert!(is_flat(&site.dir("a")));
    assert_eq!(keys(&start(&site.dir("b"), &[])).await, 0);
}

#[tokio::test]
async fn a_directory_that_etcd_has_used_too_gives_up_either_store() {
    for (flags, etcds) in [(&[HELD][..], &["member"][..]), (&[], &["member/snap", "member/wal"])] {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("data");
        store_with_a_key(&dir, flags).await;

        copy(ETCD, &dir);
        let remedy = format!("{} out of the directory", etcds.last().unwrap());
        let advice = ["holds Meridian's data", &remedy, "/member --data-dir"];
        run(meridian(&dir, free_address())).said(1, &advice);
        restore(&dir, &folder.path().join("etcds"), &[]).said(1, &advice);

        restore(&dir.join("member"), &folder.path().join("etcds"), &[]).said(0, &["ready"]);
        etcds.iter().for_each(|name| fs::remove_dir_all(dir.join(name)).unwrap());
        assert_eq!(keys(&Process::start(&dir)).await, 1);
    }
}

/// Every file below `folder`, with its checksum.
fn checksums(folder: &Path) -> String {
    let mut find = Command::new("find");
    find.arg(folder).args(["-type", "f", "-exec", "cksum", "{}", "+"]);
    String::from_utf8(find.output().unwrap().stdout).unwrap()
}

#[tokio::test]
async fn a_backup_that_replaces_the_member_of_a_running_server_is_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    store_with_a_key(&path("data"), &[]).await;
    copy(path("data/member"), &path("backup"));

    let address = free_address();
    let mut command = meridian(&path("data"), address);
    command.arg("--checkpoint-bytes=4096");
    let server = Process::run(command, address);
    let mut client = server.client().await;
    client.put("second", &"large".repeat(4000)).await;

    fs::create_dir(path("aside")).unwrap();
    fs::rename(path("data/member"), path("aside/member")).unwrap();
    fs::rename(path("backup/member"), path("data/member")).unwrap();
    let untouched = checksums(&path("data"));

    let put = pb::PutRequest { key: "third".into(), ..pb::PutRequest::default() };
    let refused = client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put).await;
    assert!(refused.is_err());
    assert!(findings(address).contains("or moved or replaced"));
    server.signal("TERM");
    server.ended();

    assert_eq!(checksums(&path("data")), untouched);
    assert_eq!(keys(&start(&path("data"), &[])).await, 1);
    assert_eq!(keys(&start(&path("aside"), &[])).await, 2);
}

fn findings(address: std::net::SocketAddr) -> String {
    let mut doctor = Command::new(env!("CARGO_BIN_EXE_meridian"));
    doctor.args(["doctor", &format!("http://{address}"), "--write-out=json"]);
    String::from_utf8(doctor.output().unwrap().stdout).unwrap()
}

#[test]
fn doctor_says_when_a_copy_of_member_is_no_backup() {
    for flags in [&[HELD][..], &[]] {
        let folder = tempfile::tempdir().unwrap();
        let address = free_address();
        let mut command = meridian(folder.path(), address);
        command.args(flags);
        let _server = Process::run(command, address);

        let found = findings(address);
        assert!(found.contains("findings"), "{found}");
        assert_eq!(found.contains("data-layout"), !flags.is_empty(), "{found}");
    }
}

#[tokio::test]
async fn a_member_on_another_volume_holds_the_store_and_is_missed() {
    let folder = tempfile::tempdir().unwrap();
    let volume = tempfile::tempdir_in("/dev/shm").unwrap();
    let member = volume.path().join("member");
    fs::create_dir(&member).unwrap();
    symlink(&member, folder.path().join("member")).unwrap();

    store_with_a_key(folder.path(), &[]).await;
    assert_eq!(keys(&start(folder.path(), &[HELD])).await, 1);
    assert!(member.join("meridian/identity").exists());
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);

    drop(volume);
    run(meridian(folder.path(), free_address())).said(1, &["leads nowhere", "mount the volume"]);
}

#[test]
fn an_etcd_whose_member_is_a_link_is_not_converted_onto_another_volume() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    copy(ETCD, &path("volume"));
    fs::create_dir(path("data")).unwrap();
    symlink(path("volume/member"), path("data/member")).unwrap();

    run(meridian(&path("data"), free_address())).said(1, &["symbolic link", "--data-dir"]);
    assert_eq!(fs::read_dir(path("data")).unwrap().count(), 1);
}

#[tokio::test]
async fn no_store_is_founded_above_a_backup_that_lies_one_level_too_deep() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    store_with_a_key(&path("source"), &[]).await;
    copy(path("source/member"), &path("own/member"));
    copy(ETCD, &path("etcds/member"));

    for dir in ["own", "etcds"] {
        let advice = ["member holds a store", "/member away, and then"];
        run(meridian(&path(dir), free_address())).said(1, &advice);
    }

    fs::rename(path("own/member"), path("aside")).unwrap();
    fs::rename(path("aside/member"), path("own/member")).unwrap();
    assert_eq!(keys(&start(&path("own"), &[])).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_backup_in_the_member_of_a_failed_first_start_has_to_take_its_place() {
    let site = Site::new().await;
    let dir = site.dir("a");
    store_with_a_key(&site.dir("source"), &[]).await;
    site.member("a").with(&["--initial-cluster-state=existing"]).end().said(1, &["no cluster"]);
    copy(site.dir("source").join("member"), &dir.join("member"));

    run(meridian(&dir, free_address())).said(1, &["member/member is a copy", "in the place of"]);
    fs::rename(dir.join("member"), site.dir("aside")).unwrap();
    fs::rename(site.dir("aside").join("member"), dir.join("member")).unwrap();
    assert_eq!(keys(&start(&dir, &[])).await, 1);
}

#[test]
fn no_store_is_founded_beside_the_original_of_a_conversion() {
    let folder = tempfile::tempdir().unwrap();
    copy(ETCD, folder.path());
    stop(start(folder.path(), &[]));
    fs::remove_dir_all(folder.path().join("member")).unwrap();

    run(meridian(folder.path(), free_address())).said(1, &["has held a store"]);
}

/// Copies a store with one key to `backup`, writes `value` to a second key until `is_far_enough`,
/// and then copies the backup over `data`.
async fn unpack_an_older_backup(folder: &Path, value: &str, is_far_enough: impl Fn() -> bool) {
    let data = folder.join("data");
    store_with_a_key(&data, &[]).await;
    copy(data.join("member"), &folder.join("backup"));

    let server = start(&data, &["--checkpoint-bytes=4096"]);
    let mut client = server.client().await;
    let mut puts = 0;
    while !is_far_enough() {
        soon(client.put("later", value)).await;
        puts += 1;
        assert!(puts < 20_000, "the store never gets far enough from its backup");
    }
    stop(server);
    copy(folder.join("backup/member"), &data);
}

#[tokio::test]
async fn recover_mends_a_store_over_which_an_older_backup_was_unpacked() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);

    // The segments between the backup's and the oldest that is left have to be trimmed.
    let oldest = || {
        let names = fs::read_dir(path("data/member/meridian")).unwrap();
        let names = names.map(|it| it.unwrap().file_name().into_string().unwrap());
        names.filter_map(|it| it.strip_suffix(".journal")?.parse::<u64>().ok()).min().unwrap()
    };
    unpack_an_older_backup(folder.path(), &"large".repeat(4000), || oldest() >= 4).await;
    run(meridian(&path("data"), free_address())).said(1, &[UNMIXED, "meridian recover"]);

    let mut recover = Command::new(env!("CARGO_BIN_EXE_meridian"));
    recover.args(["recover", "--yes", "--data-dir"]).arg(path("data"));
    assert!(recover.output().unwrap().status.success());
    assert_eq!(keys(&start(&path("data"), &[])).await, 2);
}

#[tokio::test]
async fn a_backup_that_is_unpacked_over_a_later_checkpoint_starts_in_an_empty_directory() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    let checkpoints = path("data/member/meridian/checkpoints");
    let has_checkpoint = || {
        let mut files = fs::read_dir(&checkpoints).into_iter().flatten().flatten();
        files.any(|it| it.path().extension().is_some_and(|it| it == "checkpoint"))
    };
    unpack_an_older_backup(folder.path(), &"large".repeat(400), has_checkpoint).await;
    run(meridian(&path("data"), free_address())).said(1, &["ends before slot", UNMIXED]);

    fs::rename(path("data/member"), path("mixed")).unwrap();
    copy(path("backup/member"), &path("data"));
    assert_eq!(keys(&start(&path("data"), &[])).await, 1);
}

#[tokio::test]
async fn recover_does_not_take_a_store_off_the_volume_of_its_member() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    ["volume", "data", "archive"].into_iter().for_each(|name| fs::create_dir(path(name)).unwrap());
    symlink(path("volume"), path("data/member")).unwrap();
    let archive = format!("--archive=file://{}", path("archive").display());
    store_with_a_key(&path("data"), &[&archive]).await;
    fs::remove_dir_all(path("volume/meridian")).unwrap();

    let mut recover = Command::new(env!("CARGO_BIN_EXE_meridian"));
    recover.args(["recover", "--yes", &archive, "--data-dir"]).arg(path("data"));
    let said = String::from_utf8(recover.output().unwrap().stderr).unwrap();
    assert!(said.contains("symbolic link or a mount point"), "{said}");
    assert!(path("data/member").is_symlink());
}

#[tokio::test]
async fn doctor_notices_a_backup_that_was_unpacked_over_a_running_server() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    store_with_a_key(&path("data"), &[]).await;
    copy(path("data/member"), &path("backup"));
    let address = free_address();
    let _server = Process::run(meridian(&path("data"), address), address);

    // As tar does it.
    let mut unpack = Command::new("cp");
    unpack.args(["-R", "--remove-destination"]).arg(path("backup/member")).arg(path("data"));
    assert!(unpack.status().unwrap().success());
    assert!(findings(address).contains("or moved or replaced"));
}

#[tokio::test]
async fn the_contents_of_member_in_the_data_directory_are_refused_with_a_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    store_with_a_key(&path("source"), &[]).await;
    fs::rename(path("source/member"), path("data")).unwrap();

    run(meridian(&path("data"), free_address())).said(1, &["into a new folder", "data/member"]);
}
