//! What scripts that were written for etcd's data directory do to Meridian's.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::identity::{restore, stop};
use super::running::{Process, free_address, meridian, run};
use super::site::{Site, keys};
use super::values::unpack;
use crate::support::soon;

const HELD: &str = "--hold-level=7";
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
    dir.join("member").is_file() && dir.join("identity").is_file()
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
        .said(1, &["holds no data", "its folder `member`"]);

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

    run(command).said(1, &["contains a file journal"]);
    assert!(is_flat(&dir));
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
async fn a_directory_that_etcd_has_used_too_gives_up_either_store() {
    for (flags, etcds) in [(&[HELD][..], &["member"][..]), (&[], &["member/snap", "member/wal"])] {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("data");
        store_with_a_key(&dir, flags).await;

        drop(fs::remove_file(dir.join("member")));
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
