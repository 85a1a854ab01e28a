//! The contract suite of [`Journal`]. Each test gets a fresh [`Log`]. Backends in other crates
//! include this file.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use futures::executor::block_on;
use futures::future::{BoxFuture, join_all};
use journal::{Append, Journal, JournalError, Nonce, Slot, Successor};

/// Instantiates the suite for one backend; `$make` creates a fresh log. With `ignore = "why"`
/// the tests are ignored.
macro_rules! contract {
    ($name:ident, $make:expr $(, ignore = $why:literal)?) => {
        mod $name {
            use super::*;
            contract!(@ $make, $(ignore = $why,)? first_slot_is_one, a_slot_is_written_once,
                retry_with_the_same_nonce_is_committed, racing_writers_have_one_winner,
                readers_see_no_gap, the_tail_is_linearizable, overlapping_appends_land_in_order,
                dropped_append_can_be_retried, trim_removes_a_prefix,
                seal_ends_the_log, bodies_of_any_size, acknowledged_entries_survive_a_restart,
                lost_entries_are_noticed, another_history_is_noticed,
                lost_entries_are_noticed_after_a_restart);
        }
    };
    (@ $make:expr, ignore = $why:literal, $($test:ident),*) => {
        $(#[test]
        #[ignore = $why]
        fn $test() {
            $crate::suite::$test(&mut $make);
        })*
    };
    (@ $make:expr, $($test:ident),*) => {
        $(#[test]
        fn $test() {
            $crate::suite::$test(&mut $make);
        })*
    };
}
pub(crate) use contract;

/// One log under test.
pub(crate) trait Log {
    /// Returns two clients of the log, as two members would have. An exclusive backend returns the
    /// same client twice.
    fn openers(&self) -> [Arc<dyn Journal>; 2];

    /// Closes all clients and reopens the log. Returns `None` if the log is not persistent.
    fn reopen(&mut self) -> Option<()>;

    /// Loses the entries from `from` on, like a failover to a lagging standby. Returns false if
    /// that cannot happen to an open log; all clients must then have been dropped, and the log is
    /// reopened.
    fn forget(&mut self, from: Slot) -> bool;

    /// The number of slots that a trim may keep beyond the request.
    fn trim_grain(&self) -> u64;
}

static NONCES: AtomicU64 = AtomicU64::new(1);

pub(crate) fn nonce() -> Nonce {
    Nonce(u128::from(NONCES.fetch_add(1, Ordering::Relaxed)) << 64 | 0xfeed)
}

fn body(of: impl std::fmt::Display) -> Bytes {
    Bytes::from(format!("body {of}"))
}

/// Retries an append until its outcome is final.
async fn append_until_final(
    journal: &dyn Journal,
    slot: Slot,
    nonce: Nonce,
    body: &Bytes,
) -> Append {
    use JournalError::{Diverged, Full, Trimmed, Unavailable};
    for _ in 0..1000 {
        match journal.append(slot, nonce, body.clone()).await {
            Append::Unknown(error @ (Trimmed { .. } | Diverged(_))) => {
                return Append::Unknown(error);
            }
            Append::Unknown(_) | Append::Refused(Unavailable(_) | Full(_)) => {}
            outcome => return outcome,
        }
    }
    panic!("slot {slot} has no final outcome after 1000 attempts");
}

type Request = (Slot, Nonce, Bytes);

/// Starts the appends concurrently in this order, and asserts that all commit.
fn append_concurrently<'a>(journal: &dyn Journal, requests: impl Iterator<Item = &'a Request>) {
    let append_until_final =
        |(slot, nonce, body): &'a Request| append_until_final(journal, *slot, *nonce, body);
    for outcome in block_on(join_all(requests.map(append_until_final))) {
        assert!(matches!(outcome, Append::Committed), "there is no competing append: {outcome:?}");
    }
}

/// Appends with retries. Returns true if committed and false if lost.
fn commits(journal: &dyn Journal, slot: Slot, nonce: Nonce, body: &Bytes) -> bool {
    match block_on(append_until_final(journal, slot, nonce, body)) {
        Append::Committed => true,
        Append::Lost => false,
        outcome => panic!("slot {slot}: {outcome:?}"),
    }
}

/// Retries a call while the journal is unavailable.
fn retry<'a, T>(
    mut call: impl FnMut() -> BoxFuture<'a, Result<T, JournalError>>,
) -> Result<T, JournalError> {
    for _ in 0..1000 {
        match block_on(call()) {
            Err(JournalError::Unavailable(_)) => {}
            result => return result,
        }
    }
    panic!("no answer in a thousand calls");
}

/// Appends `count` records from the tail on and returns their nonces.
pub(crate) fn fill(journal: &dyn Journal, count: u64) -> Vec<Nonce> {
    let start = tail(journal).0;
    (start..start + count)
        .map(|slot| {
            let nonce = nonce();
            assert!(commits(journal, Slot(slot), nonce, &body(slot)), "slot {slot}");
            nonce
        })
        .collect()
}

fn tail(journal: &dyn Journal) -> Slot {
    retry(|| journal.tail()).expect("tail")
}

/// Reads `from..tail`, tolerating short and lagging reads.
pub(crate) fn read_to_tail(journal: &dyn Journal, from: Slot) -> Vec<journal::Record> {
    let end = tail(journal);
    let mut records: Vec<journal::Record> = Vec::new();
    let mut next = from;
    for _ in 0..100_000 {
        if next >= end {
            return records;
        }
        let found = retry(|| journal.read(next, 300)).expect("read");
        for record in &found {
            assert_eq!(record.slot, next, "a gap");
            next = next.next();
        }
        records.extend(found);
    }
    panic!("the tail {end} was not reached");
}

pub(crate) fn first_slot_is_one(log: &mut impl Log) {
    let [journal, _] = log.openers();
    assert_eq!(tail(&*journal), Slot(1));
    assert_eq!(retry(|| journal.read(Slot(1), 1000)), Ok(vec![]));
    assert!(commits(&*journal, Slot(1), nonce(), &body(1)));
    assert_eq!(tail(&*journal), Slot(2));
    let refused = block_on(journal.append(Slot(0), nonce(), body(0)));
    assert!(
        !matches!(refused, Append::Committed | Append::Lost),
        "there is no slot 0: {refused:?}"
    );
}

pub(crate) fn a_slot_is_written_once(log: &mut impl Log) {
    let [journal, other] = log.openers();
    let winner = nonce();
    assert!(commits(&*journal, Slot(1), winner, &body("first")));
    assert!(!commits(&*other, Slot(1), nonce(), &body("second")));
    let records = read_to_tail(&*other, Slot(1));
    assert_eq!(records.len(), 1);
    assert_eq!((records[0].nonce, &records[0].body), (winner, &body("first")));
}

pub(crate) fn retry_with_the_same_nonce_is_committed(log: &mut impl Log) {
    let [journal, other] = log.openers();
    let nonces = fill(&*journal, 5);
    for (at, nonce) in nonces.iter().enumerate() {
        assert!(commits(&*other, Slot(at as u64 + 1), *nonce, &body("again")));
    }
    assert_eq!(tail(&*journal), Slot(6));
    assert_eq!(read_to_tail(&*journal, Slot(3))[0].body, body(3));
}

pub(crate) fn racing_writers_have_one_winner(log: &mut impl Log) {
    const SLOTS: u64 = 60;
    let openers = log.openers();
    let wins = std::thread::scope(|scope| {
        let race = |writer: usize| {
            let journal = Arc::clone(&openers[writer % 2]);
            scope.spawn(move || {
                let mut committed = Vec::new();
                for slot in 1..=SLOTS {
                    let nonce = nonce();
                    if commits(&*journal, Slot(slot), nonce, &body(writer)) {
                        committed.push((slot, nonce));
                    }
                }
                committed
            })
        };
        let threads: Vec<_> = (0..4).map(race).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("writer")).collect::<Vec<_>>()
    });
    let mut wins = wins;
    wins.sort_unstable_by_key(|(slot, _)| *slot);
    assert_eq!(wins.iter().map(|(slot, _)| *slot).collect::<Vec<_>>(), Vec::from_iter(1..=SLOTS));
    let records = read_to_tail(&*openers[0], Slot(1));
    let stored: Vec<_> = records.iter().map(|record| (record.slot.0, record.nonce)).collect();
    assert_eq!(stored, wins);
}

pub(crate) fn readers_see_no_gap(log: &mut impl Log) {
    let openers = log.openers();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for journal in &openers {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    let before = tail(&**journal);
                    let seen = read_to_tail(&**journal, Slot(1));
                    assert!(seen.len() as u64 >= before.0 - 1, "less than the tail said");
                    assert!(tail(&**journal) >= before, "the tail went back");
                    std::thread::yield_now();
                }
            });
        }
        let writer = &openers[0];
        for round in 0..10u64 {
            let slots = round * 8 + 1..=round * 8 + 8;
            let requests: Vec<_> = slots.map(|slot| (Slot(slot), nonce(), body(slot))).collect();
            // Backwards, so that every one but the last must wait for its predecessor.
            append_concurrently(&**writer, requests.iter().rev());
        }
        done.store(true, Ordering::Relaxed);
    });
    assert_eq!(tail(&*openers[0]), Slot(81));
}

pub(crate) fn the_tail_is_linearizable(log: &mut impl Log) {
    let [journal, other] = log.openers();
    for slot in 1..=50 {
        assert!(commits(&*journal, Slot(slot), nonce(), &body(slot)));
        assert!(tail(&*other) > Slot(slot), "the tail lags behind an acknowledged slot");
    }
}

pub(crate) fn overlapping_appends_land_in_order(log: &mut impl Log) {
    let [journal, _] = log.openers();
    let requests: Vec<_> = (1..=100).map(|slot| (Slot(slot), nonce(), body(slot))).collect();
    append_concurrently(&*journal, requests.iter());
    let records = read_to_tail(&*journal, Slot(1));
    assert_eq!(records.len(), 100);
    assert!(records.iter().zip(&requests).all(|(record, request)| record.nonce == request.1));
}

pub(crate) fn dropped_append_can_be_retried(log: &mut impl Log) {
    let [journal, _] = log.openers();
    let requests: Vec<_> = (1..=40).map(|slot| (Slot(slot), nonce(), body(slot))).collect();
    for (slot, nonce, body) in &requests {
        let mut future = journal.append(*slot, *nonce, body.clone());
        if slot.0 % 2 == 0 {
            drop(futures::FutureExt::now_or_never(&mut future));
        }
        drop(future);
    }
    for (slot, nonce, body) in &requests {
        assert!(
            commits(&*journal, *slot, *nonce, body),
            "a retry must not lose to its own first attempt"
        );
    }
    let records = read_to_tail(&*journal, Slot(1));
    assert_eq!(records.len(), requests.len());
    let nonces: HashSet<_> = records.iter().map(|record| record.nonce).collect();
    assert_eq!(nonces.len(), requests.len());
}

pub(crate) fn trim_removes_a_prefix(log: &mut impl Log) {
    let [journal, other] = log.openers();
    let nonces = fill(&*journal, 200);
    retry(|| journal.trim(Slot(150))).expect("trim");
    let records = read_to_tail(&*other, Slot(150));
    assert_eq!(records.len(), 51);
    let kept = 150 - log.trim_grain();
    let Err(JournalError::Trimmed { first }) = retry(|| other.read(Slot(1), 1000)) else {
        panic!("slot 1 is still read");
    };
    assert!(first <= Slot(150) && first.0 >= kept, "trimmed to {first}");
    assert_eq!(read_to_tail(&*other, first).len() as u64, 201 - first.0);
    let late = block_on(append_until_final(&*journal, Slot(1), nonces[0], &body(1)));
    assert!(matches!(late, Append::Unknown(_) | Append::Committed), "slot 1 was ours: {late:?}");
    assert!(commits(&*journal, Slot(201), nonce(), &body(201)));
    retry(|| journal.trim(Slot(5000))).expect("trim");
    assert_eq!(tail(&*journal), Slot(202), "a trim never moves the tail");
    assert!(commits(&*journal, Slot(202), nonce(), &body(202)));
    drop((journal, other));
    if log.reopen().is_some() {
        let [journal, _] = log.openers();
        let trimmed = retry(|| journal.read(Slot(1), 10));
        assert!(matches!(trimmed, Err(JournalError::Trimmed { .. })), "{trimmed:?}");
        assert_eq!(tail(&*journal), Slot(203));
    }
}

/// For the remote backends. A second attempt at a move finds the entries of the first.
pub(crate) fn a_log_can_begin_at_a_later_slot(log: &mut impl Log) {
    let [journal, _] = log.openers();
    for first in [Slot(5_000), Slot(9_000)] {
        retry(|| journal.begin_at(first)).expect("begun");
        let [_, other] = log.openers();
        assert_eq!(retry(|| other.end()), Ok((first, None)));
        assert!(commits(&*journal, first, nonce(), &body(first)));
        assert!(commits(&*other, first.next(), nonce(), &body(first.next())));

        // Nothing is made up for the slots that were skipped.
        for skipped in [Slot(1), Slot(first.0 - 1)] {
            assert_eq!(retry(|| other.read(skipped, 1000)), Err(JournalError::Trimmed { first }));
        }
        let bodies: Vec<_> = read_to_tail(&*other, first).into_iter().map(|it| it.body).collect();
        assert_eq!(bodies, [body(first), body(first.next())]);
    }

    let successor = Successor("elsewhere".to_owned());
    assert_eq!(retry(|| journal.seal(successor.clone())), Ok(Slot(9_002)));
    let [_, other] = log.openers();
    assert_eq!(retry(|| other.end()), Ok((Slot(9_002), Some(successor))));
}

pub(crate) fn seal_ends_the_log(log: &mut impl Log) {
    let [journal, other] = log.openers();
    let nonces = fill(&*journal, 3);
    assert_eq!(retry(|| journal.successor()), Ok(None));
    let next = Successor("file:the next one".into());
    let sealed = |journal: &dyn Journal, to: &Successor| retry(|| journal.seal(to.clone()));
    assert_eq!(sealed(&*journal, &next), Ok(Slot(4)));
    assert_eq!(sealed(&*other, &next), Ok(Slot(4)), "idempotent");
    let elsewhere = Successor("elsewhere".into());
    assert_eq!(sealed(&*other, &elsewhere), Err(JournalError::Sealed(next.clone())));
    let after_the_end = |journal: &dyn Journal| {
        for slot in [4, 5, 9] {
            let refused = block_on(append_until_final(journal, Slot(slot), nonce(), &body(slot)));
            let Append::Refused(JournalError::Sealed(to)) = refused else {
                panic!("slot {slot}: {refused:?}");
            };
            assert_eq!(to, next);
        }
        assert!(commits(journal, Slot(2), nonces[1], &body(2)));
        assert!(!commits(journal, Slot(2), nonce(), &body(2)));
        assert_eq!(tail(journal), Slot(4));
        assert_eq!(retry(|| journal.successor()), Ok(Some(next.clone())));
        assert_eq!(read_to_tail(journal, Slot(1)).len(), 3);
    };
    after_the_end(&*other);
    drop((journal, other));
    if log.reopen().is_some() {
        after_the_end(&*log.openers()[0]);
    }
}

pub(crate) fn bodies_of_any_size(log: &mut impl Log) {
    let [journal, other] = log.openers();
    let large = |byte: u8| Bytes::from(vec![byte; 2 << 20]);
    let bodies = [Bytes::new(), large(0xff), large(0), Bytes::new(), body("small")];
    for (at, body) in bodies.iter().enumerate() {
        assert!(commits(&*journal, Slot(at as u64 + 1), nonce(), body));
    }
    let check = |journal: &dyn Journal| {
        let read: Vec<_> = read_to_tail(journal, Slot(1)).into_iter().map(|r| r.body).collect();
        assert!(read == bodies, "the bodies came back changed");
        let found = retry(|| journal.read(Slot(2), 1)).expect("read");
        assert!(found.len() <= 1, "the read limit was ignored");
    };
    check(&*other);
    drop((journal, other));
    if log.reopen().is_some() {
        check(&*log.openers()[0]);
    }
}

pub(crate) fn acknowledged_entries_survive_a_restart(log: &mut impl Log) {
    let mut nonces = Vec::new();
    for round in 1..=4 {
        let [journal, _] = log.openers();
        let records = read_to_tail(&*journal, Slot(1));
        assert!(records.iter().map(|record| record.nonce).eq(nonces.iter().copied()));
        nonces.extend(fill(&*journal, 30 * round));
        drop(journal);
        if log.reopen().is_none() {
            return;
        }
    }
    let [journal, _] = log.openers();
    assert_eq!(read_to_tail(&*journal, Slot(1)).len(), nonces.len());
    assert!(commits(&*journal, Slot(17), nonces[16], &body(17)));
    assert!(!commits(&*journal, Slot(17), nonce(), &body(17)));
}

/// Asserts that append, tail and read all report lost entries.
pub(crate) fn assert_diverged(journal: &dyn Journal, next: Slot) {
    let lost = |error: &JournalError| matches!(error, JournalError::Diverged(_));
    let appended = block_on(append_until_final(journal, next, nonce(), &body("too late")));
    assert!(matches!(&appended, Append::Unknown(error) if lost(error)), "{appended:?}");
    let tail = retry(|| journal.tail());
    assert!(tail.as_ref().is_err_and(lost), "{tail:?}");
    let read = retry(|| journal.read(Slot(1), 1000));
    assert!(read.as_ref().is_err_and(lost), "{read:?}");
}

pub(crate) fn lost_entries_are_noticed(log: &mut impl Log) {
    let [writer, reader] = log.openers();
    fill(&*writer, 9);
    assert_eq!(read_to_tail(&*reader, Slot(1)).len(), 9);
    let [behind, new] = log.openers();
    let known = retry(|| behind.read(Slot(6), 1)).expect("read");
    // A lagging read may return nothing.
    assert!(known.iter().all(|record| record.slot == Slot(6)));
    if Arc::ptr_eq(&writer, &reader) || !log.forget(Slot(7)) {
        return;
    }
    assert_diverged(&*writer, Slot(10));
    assert_diverged(&*reader, Slot(7));
    assert_eq!(tail(&*behind), Slot(7), "this client knows no lost entry");
    assert!(commits(&*behind, Slot(7), nonce(), &body("anew")));
    assert_eq!(read_to_tail(&*new, Slot(1)).len(), 7);
}

pub(crate) fn another_history_is_noticed(log: &mut impl Log) {
    let [writer, reader] = log.openers();
    fill(&*writer, 9);
    assert_eq!(read_to_tail(&*reader, Slot(1)).len(), 9);
    if Arc::ptr_eq(&writer, &reader) || !log.forget(Slot(7)) {
        return;
    }
    let [other, _] = log.openers();
    let nonces = fill(&*other, 5);
    // Slot 12 is free, but an append to it must not follow entries that the client does not know.
    assert_diverged(&*writer, Slot(12));
    assert_diverged(&*reader, Slot(12));
    let stored = read_to_tail(&*other, Slot(7));
    assert!(stored.iter().map(|record| record.nonce).eq(nonces), "nothing was added to it");
}

pub(crate) fn lost_entries_are_noticed_after_a_restart(log: &mut impl Log) {
    let [journal, other] = log.openers();
    let nonces = fill(&*journal, 9);
    drop((journal, other));
    log.forget(Slot(7));
    let [journal, other] = log.openers();
    journal.remember(Slot(6), Some(nonces[5]));
    assert_eq!(tail(&*journal), Slot(7));
    assert!(commits(&*journal, Slot(7), nonce(), &body("anew")));
    other.remember(Slot(9), None);
    assert_diverged(&*other, Slot(10));
    drop((journal, other));
    if log.reopen().is_some() {
        let [journal, _] = log.openers();
        journal.remember(Slot(7), Some(nonces[6]));
        assert_diverged(&*journal, Slot(8));
    }
}
