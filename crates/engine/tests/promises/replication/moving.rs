//! A standalone member becomes the first of a cluster, and standalone again, while it serves.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::Joining;
use engine::{Engine, Parts};
use journal::MemoryJournal;
use state::{Command, MemberId, Revision};
use tokio::sync::watch;
use tokio::time::sleep;

use super::cluster::{Cluster, local_member};
use crate::support::{get, put};

/// Writes and reads until `stop` is set. Every request must succeed, and take one revision.
async fn write_without_a_gap(engine: Engine, stop: watch::Receiver<bool>) -> Revision {
    let mut last = engine.view().revision();
    while !*stop.borrow() {
        let outcome = engine.commit(put("load", "")).await.expect("no write fails");
        assert_eq!(outcome.revision, last.next());
        last = outcome.revision;
        assert_eq!(engine.linearizable_view().await.expect("no read fails").revision(), last);
        assert!(engine.cluster().has_leader());
        sleep(Duration::from_millis(3)).await;
    }
    last
}

#[tokio::test(start_paused = true)]
async fn a_member_founds_a_cluster_and_dissolves_it_without_a_failed_request() {
    let mut cluster = Cluster::new(Arc::new(MemoryJournal::default()));
    cluster.initial_members = 1;
    let journal = Arc::clone(&cluster.journal);
    let options = cluster.options.clone();
    let mut parts = cluster.parts(journal, 1, options, local_member(1), Joining::default());
    let later = parts.cluster.take().expect("the options of a cluster");
    let first = cluster.open(Parts { cluster: None, ..parts }).await.expect("starts");
    let (stop, stopped) = watch::channel(false);
    let load = tokio::spawn(write_without_a_gap(first.engine.clone(), stopped));

    sleep(Duration::from_secs(1)).await;
    first.engine.found_cluster(later).await.expect("founded");
    assert!(!first.engine.is_standalone());
    let second = cluster.start(2).await;
    assert_eq!(first.engine.status().cluster.members().len(), 2);
    let known = first.engine.view().revision();
    assert!(second.engine.linearizable_view().await.expect("reads").revision() >= known);
    assert!(get(&second.engine, "load").is_some());

    sleep(Duration::from_secs(5)).await;
    let removal = Command::MemberRemove { member: second.member };
    first.engine.commit(removal).await.expect("committed").result.expect("removed");
    first.engine.dissolve_cluster().await.expect("dissolved");
    assert!(first.engine.is_standalone());
    assert!(first.engine.status().cluster.members().is_empty());
    assert_eq!(first.engine.status().leader, MemberId(1));

    let before = first.engine.view().revision();
    sleep(Duration::from_secs(1)).await;
    stop.send_replace(true);
    assert!(load.await.expect("no request has failed") > before);
}
