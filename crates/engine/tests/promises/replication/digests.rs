//! Members compare the digests of their states.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use journal::MemoryJournal;
use state::{Alarm, AlarmType, Entry, MemberId};

use super::altered_journal::AlteredJournal;
use super::cluster::{Cluster, assert_agree};
use crate::support::put;

fn alter_value(body: &Bytes) -> Bytes {
    let mut entry = Entry::decode(body).unwrap();
    for command in &mut entry.commands {
        if *command == put("key", "true") {
            *command = put("key", "lies");
        }
    }
    entry.encode()
}

#[tokio::test]
async fn member_with_a_different_state_raises_corrupt_and_stops() {
    let journal = MemoryJournal::default();
    let cluster = Cluster::new(Arc::new(journal.clone()));
    let first = cluster.start(1).await;
    let second = cluster.start(2).await;
    let third =
        cluster.try_start_on(Arc::new(AlteredJournal(journal, alter_value)), 3).await.unwrap();
    // Without a peer connection, the third member reads the altered entry from the journal.
    cluster.network.cut(MemberId(1), MemberId(3), true);
    second.engine.commit(put("key", "true")).await.unwrap();
    third.engine.linearizable_view().await.unwrap();
    cluster.network.cut(MemberId(1), MemberId(3), false);
    assert_eq!(third.engine.view().get(b"key").unwrap().value, b"lies");
    assert_agree(&[&first, &second]).await;
    first.engine.commit_internal(state::Command::DigestDue).await.unwrap();
    for _ in 0..1_000 {
        if third.engine.stopping() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(third.engine.stopping(), "the mismatch was not detected");
    first.engine.linearizable_view().await.unwrap();
    let alarm = Alarm { member: MemberId(3), alarm: AlarmType::Corrupt };
    assert_eq!(first.engine.status().alarms, [alarm]);
    assert!(!first.engine.stopping() && !second.engine.stopping());
}
