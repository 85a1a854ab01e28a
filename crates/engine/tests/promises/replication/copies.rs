//! A copy of the backend is not the original, and holds the whole store or is refused.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::replication::{Hello, Role};
use futures::{StreamExt, stream};
use journal::{Append, Journal, JournalError, MemoryJournal, Objects, Slot};
use state::Level;
use storage::OpenError;

use super::cluster::{Cluster, assert_agree};
use crate::support::{memory, put};

/// A dump of the cluster's database, for members on the same network.
async fn copy_of(original: &Cluster) -> Cluster {
    let journal = MemoryJournal::default();
    for record in original.journal.read(Slot(1), usize::MAX).await.unwrap() {
        let appended = journal.append(record.slot, record.nonce, record.body).await;
        assert!(matches!(appended, Append::Committed));
    }
    let copy =
        Cluster { network: Arc::clone(&original.network), ..Cluster::new(Arc::new(journal)) };
    for name in original.objects.names().await.unwrap() {
        let pieces = original.objects.get(&name).await.unwrap().unwrap();
        copy.objects.put(&name, pieces).await.unwrap();
    }
    copy
}

#[tokio::test(start_paused = true)]
async fn a_member_on_a_copy_of_the_journal_is_no_peer_of_the_original() {
    let cluster = Cluster::new(memory());
    let leader = cluster.start(1).await;
    let follower = cluster.start(2).await;
    follower.engine.commit(put("before", "")).await.unwrap();
    let before = (leader.engine.view().revision(), leader.engine.epoch());

    // One has the name of a running member, and one that of a member that has never started.
    for machine in [2, 3] {
        let trial = copy_of(&cluster).await.start(machine).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        trial.engine.commit(put("trial", "")).await.unwrap();
        assert_eq!(trial.engine.cluster().role(), Role::Leader);

        assert_eq!((leader.engine.view().revision(), leader.engine.epoch()), before);
        assert_eq!(follower.engine.cluster().role(), Role::Follower);
        assert_agree(&[&leader, &follower]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rehearsal_of_the_upgrade_does_not_reach_members_that_check_nothing() {
    let cluster = Cluster::new(memory());
    let leader = cluster.start_at(1, Level(5)).await;
    let follower = cluster.start_at(2, Level(5)).await;
    follower.engine.commit(put("before", "")).await.unwrap();
    let before = (leader.engine.view().revision(), leader.engine.epoch());

    for machine in [2, 3] {
        let trial = copy_of(&cluster).await.start(machine).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        trial.engine.commit(put("trial", "")).await.unwrap();
        assert_eq!((leader.engine.view().revision(), leader.engine.epoch()), before);
        assert_agree(&[&leader, &follower]).await;
    }

    // The real upgrade follows the same leader.
    follower.stop().await;
    let upgraded = cluster.start(2).await;
    upgraded.engine.commit(put("after", "")).await.unwrap();
    assert_eq!(upgraded.engine.epoch(), before.1);
}

#[tokio::test(start_paused = true)]
async fn an_earlier_release_is_admitted_only_until_the_level_rises() {
    for (level, is_admitted) in [(Level(5), true), (Level::NEWEST, false)] {
        let cluster = Cluster::new(memory());
        let leader = cluster.start_at(1, level).await;
        let follower = cluster.start_at(2, level).await;
        let _third = cluster.start_at(3, level).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        let hello = Hello { processes: None, ..follower.hello() };
        assert_eq!(leader.engine.cluster().admits(hello).await, is_admitted, "{level}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_member_starts_beside_a_checkpoint_of_entries_that_the_journal_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::new(memory());
    cluster.start(1).await.engine.commit(put("a", "")).await.unwrap();

    // The objects were copied later than the entries.
    let copy = Cluster { folder: Some(dir.path().to_owned()), ..copy_of(&cluster).await };
    let name = format!("{:020}.checkpoint", copy.journal.tail().await.unwrap().0 + 5);
    copy.objects.put(&name, stream::iter([Ok(Bytes::new())]).boxed()).await.unwrap();

    let refused = copy.try_start(2).await.err();
    assert!(matches!(refused, Some(OpenError::Journal(JournalError::Diverged(_)))), "{refused:?}");
}
