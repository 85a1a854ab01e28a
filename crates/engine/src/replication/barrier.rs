//! The read barrier, which makes a read linearizable on any member.
//!
//! A linearizable read must see every write that was acknowledged before it arrived. Each such
//! write is in the journal by then, so it is enough to ask for the end of the journal *after* the
//! read has arrived, and to apply up to there.
//!
//! One request can serve many reads, but only those that arrived before it was sent. The database
//! may have answered already when a later read arrives, and a write may be acknowledged in between.
//! So reads draw tickets, and each request notes the last ticket that it covers. Requests go one at
//! a time; a read waits for the one in flight and then for its own, which it shares with all that
//! have arrived meanwhile.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::BoxFuture;
use journal::{Journal, JournalError, Slot};

/// Lets all waiting reads share one request for the end of the journal, as Raft's read index does.
#[derive(Default)]
pub(crate) struct Barrier {
    /// The number of reads that have arrived, which is the newest ticket.
    arrived: AtomicU64,
    /// The read that holds the lock drives the request. The others queue for it.
    latest: tokio::sync::Mutex<Round>,
}

/// The newest answer of the journal, and the request for the next.
#[derive(Default)]
struct Round {
    /// The last ticket that `end` is good for.
    arrived: u64,
    /// The last entry of the journal.
    end: Slot,
    /// The request in flight. It is kept here so that it outlives a read that times out. Otherwise,
    /// once reads have queued up to their time-out, each would cancel its own request and none
    /// would ever finish.
    next: Option<Request>,
}

/// A request for the first free slot of the journal.
struct Request {
    /// The reads that had arrived before it was sent.
    arrived: u64,
    tail: BoxFuture<'static, Result<Slot, JournalError>>,
}

impl Barrier {
    /// The slot of the last entry that may have been acknowledged before this call.
    pub(crate) async fn pass(&self, journal: &Arc<dyn Journal>) -> Result<Slot, JournalError> {
        let ticket = self.arrived.fetch_add(1, Ordering::AcqRel) + 1;
        let mut round = self.latest.lock().await;
        loop {
            // A round counts for this read only if it started after the read arrived.
            if round.arrived >= ticket {
                return Ok(round.end);
            }

            // The count is taken before the request is sent. Taken when the answer comes, it would
            // include reads that arrived after the database had looked.
            let request = round.next.get_or_insert_with(|| {
                let journal = Arc::clone(journal);
                let arrived = self.arrived.load(Ordering::Acquire);
                Request { arrived, tail: Box::pin(async move { journal.tail().await }) }
            });
            let arrived = request.arrived;
            let result = (&mut request.tail).await;
            round.next = None;

            let Slot(tail) = result?;
            round.arrived = arrived;
            round.end = Slot(tail.saturating_sub(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use journal::MemoryJournal;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn all_pass_and_none_with_an_answer_from_before_it_came() {
        let (journal, barrier): (Arc<dyn Journal>, _) =
            (Arc::new(MemoryJournal::default()), Arc::new(Barrier::default()));
        for slot in 1..50 {
            let body = bytes::Bytes::new();
            journal.append(Slot(slot), journal::Nonce(slot.into()), body).await;
            let readers = (0..8).map(|_| {
                let journal = Arc::clone(&journal);
                let barrier = Arc::clone(&barrier);
                tokio::spawn(async move { barrier.pass(&journal).await })
            });
            for passed in futures::future::join_all(readers).await {
                assert_eq!(passed.unwrap(), Ok(Slot(slot)));
            }
        }
    }

    #[test]
    fn a_round_outlives_the_reads_that_give_up_on_it() {
        let (journal, barrier): (Arc<dyn Journal>, _) =
            (Arc::new(MemoryJournal::default()), Barrier::default());
        let (respond, response) = tokio::sync::oneshot::channel();
        let request = Request { arrived: 2, tail: response.map(Result::unwrap).boxed() };
        barrier.latest.try_lock().unwrap().next = Some(request);
        assert_eq!(barrier.pass(&journal).now_or_never(), None);
        respond.send(Ok(Slot(8))).unwrap();
        assert_eq!(barrier.pass(&journal).now_or_never(), Some(Ok(Slot(7))));
        // The third read arrived after that round began, so it asks the journal.
        assert_eq!(barrier.pass(&journal).now_or_never(), Some(Ok(Slot(0))));
    }
}
