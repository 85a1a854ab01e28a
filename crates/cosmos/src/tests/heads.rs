//! What the head of a partition saves, and that it hides nothing.

use journal::remote::items::{Item, ItemKind, Layout, Purpose};
use journal::{Append, Journal, JournalError, Nonce, Slot, Successor, Writers};

use super::{append, fill, open};
use crate::CosmosJournal;
use crate::fake::Container;

async fn member(container: &Container) -> CosmosJournal {
    let journal = open(container).await;
    journal.serve(Writers::HeedingHeads);
    journal
}

/// A leader with `count` entries, and a follower that has been sent the last of them.
async fn pair(container: &Container, count: u64) -> (CosmosJournal, CosmosJournal) {
    let (leader, follower) = (member(container).await, member(container).await);
    fill(&leader, count).await;
    follower.remember(Slot(count), Some(Nonce(count.into())));
    (leader, follower)
}

/// The requests that `work` takes, without those of the removal.
async fn requests<T>(journal: &CosmosJournal, work: impl Future<Output = T>) -> (u64, T) {
    let purposes = [Purpose::Append, Purpose::Tail, Purpose::Read];
    let sum = || purposes.iter().map(|it| journal.stats().requests(*it)).sum::<u64>();
    let before = sum();
    let result = work.await;
    (sum() - before, result)
}

fn layout() -> Layout {
    Layout::new("etcd-cluster").unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_append_a_tail_and_a_poll_take_one_request_each_on_any_member() {
    let container = Container::new(1);
    let (leader, follower) = pair(&container, 3).await;
    assert!(matches!(requests(&leader, append(&leader, 4, 4)).await, (1, Append::Committed)));
    for journal in [&leader, &follower] {
        assert_eq!(requests(journal, journal.tail()).await, (1, Ok(Slot(5))));
    }
    assert_eq!(requests(&leader, leader.read(Slot(5), 1)).await, (1, Ok(Vec::new())));

    // The next leader goes on with the head that it finds.
    follower.remember(Slot(4), Some(Nonce(4)));
    assert!(matches!(append(&follower, 5, 5).await, Append::Committed));
    assert_eq!(requests(&leader, leader.tail()).await, (1, Ok(Slot(6))));
}

#[tokio::test(start_paused = true)]
async fn a_head_is_proven_only_when_every_writer_heeds_it() {
    let container = Container::new(1);
    let leader = open(&container).await;
    leader.serve(Writers::Any);
    fill(&leader, 3).await;
    let (name, body) = (layout().slot(4), super::body(4));
    container.put(Item { name, slot: 4, nonce: Nonce(4), kind: ItemKind::BODY, body, tag: None });
    let follower = member(&container).await;
    follower.remember(Slot(3), Some(Nonce(3)));
    assert_eq!(follower.tail().await, Ok(Slot(5)), "an earlier release has appended");

    leader.serve(Writers::HeedingHeads);
    fill(&leader, 2).await;
    assert_eq!(requests(&leader, leader.tail()).await, (1, Ok(Slot(7))));
}

#[tokio::test(start_paused = true)]
async fn the_entry_of_a_command_and_the_seal_of_an_earlier_release_are_not_hidden() {
    let container = Container::new(1);
    let (leader, follower) = pair(&container, 3).await;
    fill(&open(&container).await, 1).await;
    assert_eq!(follower.tail().await, Ok(Slot(5)));

    leader.read(Slot(4), 1).await.unwrap();
    fill(&leader, 2).await;
    follower.remember(Slot(6), Some(Nonce(6)));
    let (name, body) = (layout().slot(7), "next".into());
    container.put(Item { name, slot: 7, nonce: Nonce(7), kind: ItemKind::END, body, tag: None });

    let next = Successor("next".into());
    let refused = append(&leader, 7, 8).await;
    assert!(matches!(refused, Append::Refused(JournalError::Sealed(it)) if it == next));
    assert_eq!(follower.successor().await, Ok(Some(next)));
}

#[tokio::test(start_paused = true)]
async fn a_container_that_has_gone_back_takes_no_append_and_confirms_no_read() {
    let container = Container::new(1);
    let (leader, follower) = pair(&container, 3).await;
    let backup = container.back_up();
    fill(&leader, 1).await;
    follower.remember(Slot(4), Some(Nonce(4)));

    container.restore(backup);
    assert!(matches!(append(&member(&container).await, 4, 44).await, Append::Committed));
    assert!(matches!(follower.tail().await, Err(JournalError::Diverged(_))));
    assert!(matches!(append(&leader, 5, 5).await, Append::Unknown(JournalError::Diverged(_))));
    assert!(container.item(&layout().slot(5)).is_none());
}

#[tokio::test(start_paused = true)]
async fn the_log_goes_on_in_the_next_partition_and_old_heads_are_removed() {
    let container = Container::new(1);
    let end = Layout::SEGMENT_SLOTS;
    open(&container).await.begin_at(Slot(end - 4)).await.unwrap();
    let (leader, follower) = (member(&container).await, member(&container).await);
    for slot in end - 4..end + 3 {
        fill(&leader, 1).await;
        assert_eq!(follower.tail().await, Ok(Slot(slot + 1)));
        follower.remember(Slot(slot), Some(Nonce(slot.into())));
    }
    assert_eq!(requests(&follower, follower.tail()).await.0, 1);

    assert!(container.item(&layout().head(1)).is_some());
    leader.trim(Slot(end + 1)).await.unwrap();
    tokio::time::sleep(super::options().removed_after * 2).await;
    assert!(container.item(&layout().head(1)).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_log_that_skips_slots_or_loses_its_batches_leaves_no_head_behind() {
    let container = Container::new(1);
    let (leader, follower) = pair(&container, 3).await;
    container.refuse_batches();
    fill(&leader, 2).await;
    assert_eq!(follower.tail().await, Ok(Slot(6)));

    let container = Container::new(1);
    let (_, follower) = pair(&container, 3).await;
    open(&container).await.begin_at(Slot(100)).await.unwrap();
    assert_eq!(follower.tail().await, Ok(Slot(100)));
}
