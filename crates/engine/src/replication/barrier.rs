//! The read barrier, which makes a read linearizable on any member.

use std::sync::atomic::{AtomicU64, Ordering};

use journal::{Journal, JournalError, Slot};
use state::Position;

/// Lets all waiting reads share one request for the end of the journal, as Raft's read index does.
#[derive(Default)]
pub(crate) struct Barrier {
    /// The number of reads that have arrived.
    arrived: AtomicU64,
    latest: tokio::sync::Mutex<Round>,
}

#[derive(Default)]
struct Round {
    /// The reads that had arrived when the request was sent.
    arrived: u64,
    /// The last entry of the journal.
    end: Position,
}

impl Barrier {
    /// The position of the last entry that may have been acknowledged before this call.
    pub(crate) async fn pass(&self, journal: &dyn Journal) -> Result<Position, JournalError> {
        let ticket = self.arrived.fetch_add(1, Ordering::AcqRel) + 1;
        let mut round = self.latest.lock().await;
        // A round counts for this read only if it started after the read arrived.
        if round.arrived >= ticket {
            return Ok(round.end);
        }
        let arrived = self.arrived.load(Ordering::Acquire);
        let Slot(tail) = journal.tail().await?;
        let end = Position(tail.saturating_sub(1));
        *round = Round { arrived, end };
        Ok(end)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use journal::MemoryJournal;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn all_pass_and_none_with_an_answer_from_before_it_came() {
        let (journal, barrier) = (Arc::new(MemoryJournal::default()), Arc::new(Barrier::default()));
        for slot in 1..50 {
            let body = bytes::Bytes::new();
            journal.append(Slot(slot), journal::Nonce(slot.into()), body).await;
            let readers = (0..8).map(|_| {
                let (journal, barrier) = (Arc::clone(&journal), Arc::clone(&barrier));
                tokio::spawn(async move { barrier.pass(&*journal).await })
            });
            for passed in futures::future::join_all(readers).await {
                assert_eq!(passed.unwrap(), Ok(Position(slot)));
            }
        }
    }
}
