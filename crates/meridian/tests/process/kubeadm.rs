//! What kubeadm does to a member of a shared journal. `conformance/judge kubeadm` runs kubeadm
//! itself.

use std::fs;
use std::time::Duration;

use super::moves::move_to;
use super::running::{Process, free_address};
use super::site::{Site, Start, keys};
use crate::support::soon;
use crate::tls::support::TestPki;

fn stop(member: Process) {
    member.signal("TERM");
    member.ended().said(0, &[]);
}

/// The flags of `kubeadm init` on a node with an empty data directory.
fn init(site: &Site, pki: &TestPki, peer_url: &str) -> Start {
    drop(fs::remove_dir_all(site.dir("a")));
    let file = |flag: &str, name: &str| format!("--peer-{flag}-file={}", pki.path(name).display());
    site.member_at("a", peer_url.to_owned()).alone("a").with(&[
        "--initial-cluster-token=prod",
        &file("cert", "server.crt"),
        &file("key", "server.key"),
        &file("trusted-ca", "ca.crt"),
    ])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_founder_with_another_ca_does_not_get_the_existing_store() {
    let site = Site::new().await;
    let url = format!("https://{}", free_address());
    let old = TestPki::new();
    let first = init(&site, &old, &url).serve();
    first.client().await.put("key", "value").await;
    stop(first);

    let new = TestPki::new();
    let refusal = ["another CA", "another --initial-cluster-token", "state existing"];
    init(&site, &new, &url).end().said(1, &refusal);

    // The three remedies.
    let own = ["--initial-cluster-token=other", &site.journal("other")];
    for (pki, flags, expected) in
        [(&new, &own[..], 0), (&old, &[], 1), (&new, &["--initial-cluster-state=existing"], 1)]
    {
        let member = init(&site, pki, &url).with(flags).serve();
        assert_eq!(keys(&member).await, expected, "{flags:?}");
        stop(member);
    }

    // The last has made the new CA one of the store's.
    assert_eq!(keys(&init(&site, &new, &url).serve()).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_directory_that_is_emptied_under_a_member_stays_empty() {
    let site = Site::new().await;
    let member = site.found(&[]).await;
    let dir = site.dir("a");
    let is_allocated = |piece| {
        fs::metadata(dir.join("member/meridian").join(piece)).is_ok_and(|file| file.len() > 0)
    };
    soon(async {
        while !is_allocated("checkpoints/applied") || !is_allocated("reserve/0") {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;

    // The member is paused, so that it never sees the directory half emptied.
    member.signal("STOP");
    fs::rename(&dir, site.dir("deleted")).unwrap();
    fs::create_dir(&dir).unwrap();
    member.signal("CONT");

    // A member looks after its reserve twice a second, and records the last entry when it stops.
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        member.client().await.put("key", "again").await;
    }
    stop(member);
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_refused_founder_does_not_remember_where_the_old_store_has_moved() {
    let site = Site::new().await;
    let url = format!("https://{}", free_address());
    let old = TestPki::new();
    let first = init(&site, &old, &url).serve();
    move_to(&first, &site.journal("next")).said(0, &[]);
    stop(first);

    init(&site, &TestPki::new(), &url).end().said(1, &["another CA"]);
    assert!(!site.dir("a").join("member/meridian/moved").exists());
}
