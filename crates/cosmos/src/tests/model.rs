//! Members compete for slots under lost, delayed and throttled requests, restarts, trims and
//! deletions. Each slot must hold one entry: the one reported as committed, and no tail may be
//! below it. Members prove heads, and commands beside them do not.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use journal::{Append, Journal, JournalError, Nonce, Slot, Writers};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::{body, open_with};
use crate::fake::{Container, Odds};
use crate::{CosmosJournal, Options};

/// The number of entries that each member appends.
const EACH: u32 = 8;

/// The nonce that any client has observed in each slot.
#[derive(Default)]
struct Observed {
    seed: u64,
    held: Mutex<BTreeMap<u64, Nonce>>,
}

impl Observed {
    fn is_in(&self, slot: u64, nonce: Nonce) {
        let before = self.held.lock().insert(slot, nonce);
        assert!(before.is_none_or(|before| before == nonce), "seed {}: slot {slot}", self.seed);
    }

    fn is_not_in(&self, slot: u64, nonce: Nonce) {
        assert_ne!(self.held.lock().get(&slot), Some(&nonce), "seed {}: slot {slot}", self.seed);
    }
}

fn options() -> Options {
    Options {
        deadline: Duration::from_millis(300),
        // No outcome may depend on this time.
        removed_after: Duration::ZERO,
        remove_every: Duration::from_millis(60),
        ..Options::default()
    }
}

async fn opened(container: &Container, writers: Writers) -> CosmosJournal {
    loop {
        if let Ok(journal) = open_with(container, options()).await {
            journal.serve(writers);
            return journal;
        }
    }
}

/// Reads from `from` and returns the next slot.
async fn follow(journal: &CosmosJournal, from: u64, observed: &Observed) -> u64 {
    match journal.read(Slot(from), 200).await {
        Ok(records) => {
            for (record, slot) in records.iter().zip(from..) {
                assert_eq!(record.slot.0, slot, "seed {}: a gap", observed.seed);
                assert_eq!(record.body, body(record.nonce.0), "seed {}", observed.seed);
                observed.is_in(slot, record.nonce);
            }
            from + records.len() as u64
        }
        Err(JournalError::Trimmed { first }) => first.0.max(from),
        Err(JournalError::Unavailable(_)) => from,
        Err(error) => panic!("seed {}: {error}", observed.seed),
    }
}

/// Appends like the engine: retries one entry until its outcome is known, then moves on.
async fn member(container: Container, observed: Arc<Observed>, number: u64) {
    let mut random = StdRng::seed_from_u64(observed.seed * 31 + number);
    let writers = if observed.seed % 4 > number { Writers::HeedingHeads } else { Writers::Any };
    let mut journal = opened(&container, writers).await;
    let mut next = 1;
    let mut committed = 0;
    while committed < EACH {
        next = follow(&journal, next, &observed).await;
        let nonce = Nonce(random.random());
        loop {
            match journal.append(Slot(next), nonce, body(nonce.0)).await {
                Append::Committed => {
                    observed.is_in(next, nonce);
                    committed += 1;
                    break;
                }
                Append::Lost => {
                    observed.is_not_in(next, nonce);
                    break;
                }
                Append::Refused(JournalError::Full(_)) => break,
                Append::Unknown(JournalError::Trimmed { first }) => {
                    next = first.0;
                    break;
                }
                Append::Unknown(JournalError::Unavailable(_) | JournalError::Full(_)) => {}
                outcome => panic!("seed {}: {outcome:?}", observed.seed),
            }
            if random.random_range(0..20) == 0 {
                journal = opened(&container, writers).await;
            }
        }
        match random.random_range(0..12) {
            0 => drop(journal.trim(Slot(next.saturating_sub(3))).await),
            1 => sleep(Duration::from_millis(random.random_range(0..700))).await,
            _ => {}
        }

        let last = observed.held.lock().keys().last().copied();
        if let Ok(tail) = journal.tail().await {
            assert!(last < Some(tail.0), "seed {}: the tail {tail} is stale", observed.seed);
        }
    }
}

async fn run(seed: u64) {
    let container = Container::new(seed);
    let observed = Arc::new(Observed { seed, ..Observed::default() });
    container.delay(Duration::from_millis(5));
    container.odds(Odds { creates: 250, others: 60 });
    let members = (0..3).map(|number| member(container.clone(), Arc::clone(&observed), number));
    join_all(members).await;
    container.odds(Odds { creates: 0, others: 0 });
    container.deliver();
    assert_eq!(container.holes(), Vec::<u64>::new(), "seed {seed}");
    let journal = opened(&container, Writers::Any).await;
    let mut next = 1;
    let tail = journal.tail().await.expect("tail").0;
    while next < tail {
        next = follow(&journal, next, &observed).await;
    }
    let held = observed.held.lock();
    assert!(held.keys().last().is_some_and(|last| *last < tail), "seed {seed}: lost");
    assert!(held.len() >= 3 * EACH as usize, "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn each_slot_holds_the_one_append_reported_as_committed() {
    for seed in 0..250 {
        run(seed).await;
    }
}
