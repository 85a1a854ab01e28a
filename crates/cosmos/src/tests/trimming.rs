//! Trimming. A create in a slot that was deleted is never taken for a committed entry.

use std::iter::repeat_n;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use journal::remote::items::{Beginning, Layout, Purpose};
use journal::{Append, Journal, JournalError, Nonce, Slot};
use tokio::time::{Instant, sleep};

use super::{append, body, fill, open, open_with, options};
use crate::fake::{Container, Fault, Odds};
use crate::{Options, Throughput};

fn beginning(container: &Container) -> Beginning {
    let layout = Layout::new(&options().log).expect("a log");
    Beginning::read(&container.item(&layout.beginning()).expect("an item"), "").expect("ours")
}

/// Counts the items of slots and of chunks.
fn item_counts(container: &Container) -> (usize, usize) {
    let mut names = container.names();
    names.retain(|name| name.id != "head");
    let parts = names.iter().filter(|name| name.partition.contains("/part/")).count();
    (names.len() - parts - 1, parts)
}

fn is_trimmed(outcome: &Append) -> bool {
    matches!(outcome, Append::Unknown(JournalError::Trimmed { .. }))
}

/// Options for a client that does not reread the log's beginning in the background.
fn without_removal() -> Options {
    Options { remove_every: Duration::from_secs(1_000_000), ..options() }
}

#[tokio::test(start_paused = true)]
async fn create_that_lands_after_its_slot_was_deleted_is_never_committed() {
    let container = Container::new(1);
    // A delayed batch would find the head changed, and create nothing.
    container.refuse_batches();
    let delayed = open_with(&container, without_removal()).await.expect("open");
    let [reader, tail_reader] =
        [without_removal(), without_removal()].map(|options| open_with(&container, options));
    let reader = reader.await.expect("open");
    let tail_reader = tail_reader.await.expect("open");
    container.script([Fault::Late(1_000_000), Fault::Late(1_000_000)]);
    assert!(matches!(append(&delayed, 1, 7).await, Append::Unknown(_)));
    let other = open(&container).await;
    assert!(matches!(append(&other, 1, 8).await, Append::Unknown(_)));
    fill(&other, 4).await;
    other.trim(Slot(4)).await.expect("trim");
    sleep(options().removed_after * 2).await;
    assert_eq!(item_counts(&container), (1, 0), "all but slot 4 is gone");
    container.deliver();
    assert_eq!(item_counts(&container), (2, 0), "slot 1 was made anew by the first one");
    let read = reader.read(Slot(1), 1000).await;
    assert_eq!(read, Err(JournalError::Trimmed { first: Slot(4) }), "it is not who won slot 1");
    assert_eq!(tail_reader.tail().await, Ok(Slot(5)));
    for (journal, nonce) in [(&delayed, 7), (&other, 7), (&delayed, 8), (&delayed, 10)] {
        let outcome = append(journal, 1, nonce).await;
        assert!(is_trimmed(&outcome), "{nonce}: {outcome:?}");
    }
    let fresh = open(&container).await;
    assert!(is_trimmed(&append(&fresh, 1, 7).await));
    assert_eq!(fresh.tail().await, Ok(Slot(5)));
    for journal in [&delayed, &other, &fresh] {
        let read = journal.read(Slot(1), 1000).await;
        assert_eq!(read, Err(JournalError::Trimmed { first: Slot(4) }));
    }
}

#[tokio::test(start_paused = true)]
async fn idle_client_rereads_the_trim_mark_before_appending() {
    let container = Container::new(1);
    let away = open_with(&container, without_removal()).await.expect("open");
    let other = open(&container).await;
    fill(&other, 4).await;
    other.trim(Slot(4)).await.expect("trim");
    sleep(options().removed_after * 2).await;
    // The client believes that slot 1 is next, and the item is indeed absent.
    assert!(is_trimmed(&append(&away, 1, 7).await));
    assert_eq!(away.read(Slot(2), 1000).await, Err(JournalError::Trimmed { first: Slot(4) }));
    assert_eq!(away.tail().await, Ok(Slot(5)));
    assert_eq!(item_counts(&container), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn slow_append_rereads_the_trim_mark() {
    let container = Container::new(1);
    let patient = Options { deadline: Duration::from_secs(1000), ..without_removal() };
    let slow = open_with(&container, patient).await.expect("open");
    let other = open(&container).await;
    // Earlier timeouts raise the client's timeout enough for the slow request.
    container.script(repeat_n(Fault::Hang, 8).chain([Fault::Slow(options().removed_after * 3)]));
    for _ in 0..8 {
        assert!(matches!(append(&slow, 1, 7).await, Append::Unknown(_)));
    }
    let others = async {
        sleep(Duration::from_millis(100)).await;
        fill(&other, 4).await;
        other.trim(Slot(4)).await.expect("trim");
    };
    let began = Instant::now();
    let (outcome, ()) = futures::join!(append(&slow, 1, 7), others);
    assert!(began.elapsed() >= options().removed_after * 3, "it landed where slot 1 had been");
    assert_eq!(item_counts(&container), (1, 0), "and was deleted again");
    assert!(is_trimmed(&outcome), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn trimmed_slots_and_their_chunks_are_deleted_after_a_delay() {
    let container = Container::new(1);
    let journal = open(&container).await;
    fill(&journal, 600).await;
    let long = vec![1; 2 << 20].into();
    assert!(matches!(journal.append(Slot(601), Nonce(601), long).await, Append::Committed));
    let began = Instant::now();
    journal.trim(Slot(500)).await.expect("trim");
    journal.trim(Slot(602)).await.expect("trim");
    assert_eq!((beginning(&container).first, beginning(&container).removed), (602, 1));
    sleep(options().removed_after - began.elapsed()).await;
    assert_eq!(item_counts(&container), (601, 6), "nothing goes before its time");
    sleep(Duration::from_secs(20)).await;
    assert_eq!(item_counts(&container), (0, 0));
    assert_eq!(beginning(&container).removed, 602);
    let spent = journal.stats().charge(Purpose::Trim);
    assert!(spent < 700.0, "{spent}");
    assert!(matches!(journal.append(Slot(602), Nonce(602), body(602)).await, Append::Committed));
}

#[tokio::test(start_paused = true)]
async fn interrupted_deletion_is_resumed_by_the_next_client() {
    let container = Container::new(1);
    container.set_throughput(Throughput::Unknown);
    let journal = open(&container).await;
    fill(&journal, 3000).await;
    journal.trim(Slot(2901)).await.expect("trim");
    sleep(options().removed_after + Duration::from_secs(7)).await;
    drop(journal);
    let left = item_counts(&container).0;
    let removed = beginning(&container).removed;
    assert!(left > 1000 && left < 2700 && removed > 1, "{left} {removed}");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(item_counts(&container).0, left, "no client is running");
    let next = open(&container).await;
    sleep(options().removed_after * 2).await;
    assert_eq!(item_counts(&container).0, 100);
    assert_eq!(beginning(&container).removed, 2901);
    drop(next);
}

#[tokio::test(start_paused = true)]
async fn only_one_of_several_members_deletes() {
    let mut spent = 0.0;
    for seed in 0..5 {
        let container = Container::new(seed);
        // A chunk takes five seconds.
        container.set_throughput(Throughput::Manual(200));
        let rare = || Options { remove_every: Duration::from_secs(10), ..options() };
        let journals = join_all((0..3).map(|_| open_with(&container, rare()))).await;
        let journals: Vec<_> = journals.into_iter().map(|opened| opened.expect("open")).collect();
        fill(&journals[0], 1000).await;
        journals[1].trim(Slot(1001)).await.expect("trim");
        sleep(options().removed_after + Duration::from_secs(100)).await;
        assert_eq!((beginning(&container).removed, item_counts(&container).0), (1001, 0));
        spent += journals.iter().map(|one| one.stats().charge(Purpose::Trim)).sum::<f64>();
    }
    // Members that start together each waste one batch, and all reread the beginning periodically.
    assert!(spent < 5.0 * (1000.0 + 2.0 * 260.0 + 3.0 * 30.0), "{spent}");
}

#[tokio::test(start_paused = true)]
async fn concurrent_trims_keep_the_highest_mark() {
    for seed in 0..50 {
        let container = Container::new(seed);
        let journals = join_all((0..3).map(|_| open(&container))).await;
        fill(&journals[0], 30).await;
        container.delay(Duration::from_millis(20));
        container.odds(Odds { creates: 0, others: 200 });
        let trims = [10, 30, 20].iter().zip(&journals);
        let trims = join_all(trims.map(|(before, journal)| journal.trim(Slot(*before)))).await;
        let farthest = if trims[1].is_ok() { 30 } else { 1 };
        assert!(beginning(&container).first >= farthest, "{seed}: {trims:?}");
        assert!(trims.iter().any(Result::is_ok), "{seed}: {trims:?}");
    }
}

/// The other member's forty minutes pass while no time passes for these two.
#[tokio::test(start_paused = true)]
async fn members_that_were_paused_with_their_clocks_neither_commit_nor_read_a_deleted_slot() {
    let container = Container::new(1);
    let [writer, reader] = [open(&container).await, open(&container).await];
    fill(&writer, 2).await;
    assert_eq!(reader.tail().await, Ok(Slot(3)));

    let at_once = Options { removed_after: Duration::ZERO, ..options() };
    let other = open_with(&container, at_once).await.expect("open");
    fill(&other, 5).await;
    // A client's first look at the trims deletes nothing.
    for _ in 0..2 {
        other.trim(Slot(7)).await.expect("trim");
    }
    assert_eq!(item_counts(&container), (1, 0));

    assert_eq!(reader.tail().await, Ok(Slot(8)));
    let outcome = append(&writer, 3, 33).await;
    assert!(is_trimmed(&outcome), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn deletion_keeps_up_although_another_member_appends_faster_than_its_share() {
    let container = Container::new(1);
    container.set_throughput(Throughput::Manual(8));
    let writer = open_with(&container, without_removal()).await.expect("open");
    let deleter = open(&container).await;

    for _ in 0..300 {
        fill(&writer, 20).await;
        let tail = writer.tail().await.expect("tail");
        deleter.trim(tail).now_or_never();
        sleep(Duration::from_secs(1)).await;
    }
    let (left, _) = item_counts(&container);
    assert!(left < 2500, "{left} of 6000");
}

/// A member that dies while it prepares the target of a move leaves any of these states.
#[tokio::test(start_paused = true)]
async fn a_log_that_was_interrupted_in_a_skip_opens_and_can_skip_again() {
    let container = Container::new(1);
    let journal = open(&container).await;
    container.delay(Duration::from_millis(10));

    let mut states = Vec::new();
    let mut skip = journal.begin_at(Slot(27));
    while (&mut skip).now_or_never().is_none() {
        states.push(container.back_up());
        sleep(Duration::from_millis(5)).await;
    }
    let sizes: Vec<_> = states.iter().map(|state| state.len()).collect();
    assert!(sizes.first() < sizes.last(), "the states must span the skip: {sizes:?}");

    for state in states {
        for first in [Slot(27), Slot(30)] {
            let container = Container::new(1);
            container.restore(state.clone());
            open(&container).await.begin_at(first).await.expect("begun");

            let journal = open(&container).await;
            fill(&journal, 1).await;
            assert_eq!(journal.tail().await, Ok(first.next()));
        }
    }
}
