//! The read barrier, which makes a read linearizable on any member.
//!
//! A linearizable read must see every write that was acknowledged before it arrived. Each such
//! write is in the journal by then, so it is enough to ask for the end of the journal *after* the
//! read has arrived, and to apply up to there.
//!
//! One request can serve many reads, but only those that arrived before it was sent. The database
//! may have answered already when a later read arrives, and a write may be acknowledged in between.
//! So a read joins a *round* only while its request is unsent. Requests go one at a time; a read
//! waits for the one in flight and then for its own, which it shares with all that have arrived
//! meanwhile. They are all woken together, so that their responses share writes to the network.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use journal::{Journal, JournalError, Slot};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// A round with so many reads that takes so long shows a busy member; see [`gathering`].
const BUSY_READS: usize = 8;
const BUSY_TIME: Duration = Duration::from_millis(1);
const MAX_GATHERING: Duration = Duration::from_millis(2);

/// Lets all waiting reads share one request for the end of the journal, as Raft's read index does.
#[derive(Default)]
pub(crate) struct Barrier {
    /// The newest round is kept here so that it outlives the reads that time out. Otherwise, once
    /// reads have queued up to their time-out, each would cancel its own request and none would
    /// ever finish.
    newest: Mutex<Option<Round>>,
}

/// One request to the journal. Whichever of its reads is polled drives it, and the round before.
struct Round {
    /// The reads that have joined; `None` from just before the request is sent.
    reads: Arc<Mutex<Option<usize>>>,
    answer: Shared<BoxFuture<'static, Answer>>,
}

#[derive(Clone)]
struct Answer {
    /// The first free slot of the journal.
    tail: Result<Slot, JournalError>,
    /// The next round gathers reads until then.
    gather_until: Instant,
}

impl Barrier {
    /// The slot of the last entry that may have been acknowledged before this call.
    pub(crate) async fn pass(&self, journal: &Arc<dyn Journal>) -> Result<Slot, JournalError> {
        let request = || {
            let journal = Arc::clone(journal);
            async move { journal.tail().await }.boxed()
        };
        let Slot(tail) = self.join(request).await.tail?;
        Ok(Slot(tail.saturating_sub(1)))
    }

    /// Joins the round that is not sent yet, or begins one with `request`.
    fn join(&self, request: impl FnOnce() -> Request) -> Shared<BoxFuture<'static, Answer>> {
        let mut newest = self.newest.lock();
        if let Some(round) = &*newest
            && let Some(reads) = &mut *round.reads.lock()
        {
            *reads += 1;
            return round.answer.clone();
        }

        let round = Round::after(newest.take(), request());
        newest.insert(round).answer.clone()
    }
}

/// A request for the first free slot of the journal. It is sent when it is first polled.
type Request = BoxFuture<'static, Result<Slot, JournalError>>;

impl Round {
    fn after(previous: Option<Self>, request: Request) -> Self {
        let reads = Arc::new(Mutex::new(Some(1)));
        let joined = Arc::clone(&reads);
        let answer = async move {
            if let Some(previous) = previous {
                // Even a timer that is due waits for the runtime's next millisecond.
                let Answer { gather_until, .. } = previous.answer.await;
                if Instant::now() < gather_until {
                    sleep_until(gather_until).await;
                }
            }

            // The round closes before the request is sent. If it closed when the answer comes, it
            // would include reads that arrived after the database had looked.
            let reads = joined.lock().take().unwrap_or_default();
            let sent = Instant::now();
            if basics::planted("barrier-shared-late") {
                *joined.lock() = Some(reads);
            }
            let tail = request.await;
            if basics::planted("barrier-shared-late") {
                *joined.lock() = None;
            }
            Answer { tail, gather_until: Instant::now() + gathering(reads, sent.elapsed()) }
        };
        Self { reads, answer: answer.boxed().shared() }
    }
}

/// The pause after a round. The clients that it has answered are about to send their next reads,
/// and without a pause the first of them would get a round almost for itself. Few clients, and a
/// journal that answers faster than a timer, get no pause.
fn gathering(reads: usize, took: Duration) -> Duration {
    if reads < BUSY_READS || took < BUSY_TIME {
        return Duration::ZERO;
    }
    took.min(MAX_GATHERING)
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

    /// A request that the journal answers with `tail` after five milliseconds.
    fn slow(tail: u64) -> Request {
        Box::pin(async move {
            tokio::time::sleep(Duration::from_millis(5)).await;
            Ok(Slot(tail))
        })
    }

    #[tokio::test(start_paused = true)]
    async fn reads_that_arrive_during_a_request_share_the_next() {
        let barrier = Barrier::default();
        let mut first = barrier.join(|| slow(1));
        assert!((&mut first).now_or_never().is_none());

        let second = barrier.join(|| slow(2));
        let third = barrier.join(|| slow(3));
        assert_eq!(third.await.tail, Ok(Slot(2)));
        assert_eq!(second.await.tail, Ok(Slot(2)));
        assert_eq!(first.await.tail, Ok(Slot(1)));
    }

    #[tokio::test]
    async fn a_round_outlives_the_reads_that_give_up_on_it() {
        let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
        let barrier = Barrier::default();
        let (respond, response) = tokio::sync::oneshot::channel();
        assert!(barrier.join(|| response.map(Result::unwrap).boxed()).now_or_never().is_none());
        assert_eq!(barrier.pass(&journal).now_or_never(), None);

        respond.send(Ok(Slot(8))).expect("the request is still awaited");
        // This read arrived after that round began, so it asks the journal.
        assert_eq!(barrier.pass(&journal).await, Ok(Slot(0)));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_round_is_followed_by_a_pause() {
        for (reads, millis) in [(1, 5), (BUSY_READS - 1, 5), (BUSY_READS, 7)] {
            let barrier = Barrier::default();
            futures::future::join_all((0..reads).map(|_| barrier.join(|| slow(1)))).await;

            let began = Instant::now();
            barrier.join(|| slow(1)).await;
            assert_eq!(began.elapsed().as_millis(), millis, "after {reads} reads");
        }
        assert_eq!(gathering(1000, BUSY_TIME / 2), Duration::ZERO);
    }
}
