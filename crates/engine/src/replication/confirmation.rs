//! The read barrier of a member that is far from the journal or has lost it, which asks the leader
//! where the journal ends.
//!
//! The member's own request to a distant journal can take several round trips, and a read first
//! waits for the request before it (`barrier`). The leader is beside the journal. It passes the
//! barrier there and answers with its last entry, so a read costs one round trip. That trusts the
//! leader with nothing new: even one that has been replaced answers only what the journal shows.
//!
//! As in `barrier`, a request serves only the reads that arrived before it was sent. But many
//! requests are under way at once, a few milliseconds apart, so no read waits for an earlier one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::message::{FollowerMessage, Position};

/// The requests in one round trip. The pause between two adds that fraction to a read.
const REQUESTS_PER_ROUND_TRIP: u32 = 50;
/// The requests share the connection's queue with commands, and must not fill it.
const MAX_IN_FLIGHT: usize = 256;

/// The leader's answer, which all reads of one request share. `None` if there is none.
type Answer = Shared<BoxFuture<'static, Option<Position>>>;

/// The requests of a member to its leader. The driver says when there is a leader to ask.
#[derive(Default)]
pub(super) struct Confirmations {
    requests: Arc<Mutex<Requests>>,
    opened: Notify,
}

#[derive(Default)]
struct Requests {
    /// Present while reads should ask the leader.
    leader: Option<FarLeader>,
    /// The request that has not been sent yet, so that reads can still join it.
    gathering: Option<Answer>,
    next_send: Option<Instant>,
    last_id: u64,
    in_flight: BTreeMap<u64, oneshot::Sender<Position>>,
}

struct FarLeader {
    connection: mpsc::Sender<FollowerMessage>,
    distance: Duration,
}

impl Confirmations {
    /// Lets reads ask over this connection.
    pub(super) fn open(&self, connection: mpsc::Sender<FollowerMessage>, distance: Duration) {
        let before = self.requests.lock().leader.replace(FarLeader { connection, distance });
        if before.is_none() {
            self.opened.notify_waiters();
        }
    }

    /// Completes when reads next begin to ask a leader.
    pub(super) fn opened(&self) -> Notified<'_> {
        self.opened.notified()
    }

    /// Sends all reads to the journal, also those that wait.
    pub(super) fn close(&self) {
        let mut requests = self.requests.lock();
        requests.leader = None;
        requests.in_flight.clear();
    }

    /// The distance of the leader, if reads should ask it.
    pub(super) fn distance(&self) -> Option<Duration> {
        self.requests.lock().leader.as_ref().map(|leader| leader.distance)
    }

    /// An entry of the leader's, after which none was acknowledged before this call.
    pub(super) fn ask(&self) -> Answer {
        let mut requests = self.requests.lock();
        let send_at = requests.next_send;
        // The request is stored in what it refers to, so a strong reference would never be freed.
        let weak = Arc::downgrade(&self.requests);
        let request = async move {
            if let Some(send_at) = send_at.filter(|at| *at > Instant::now()) {
                sleep_until(send_at).await;
            }
            let answer = weak.upgrade()?.lock().send()?;
            answer.await.ok()
        };
        requests.gathering.get_or_insert_with(|| request.boxed().shared()).clone()
    }

    /// Takes the leader's response.
    pub(super) fn answered(&self, id: u64, end: Option<Position>) {
        let reply = self.requests.lock().in_flight.remove(&id);
        if let Some((reply, end)) = reply.zip(end) {
            // The reads may have given up.
            reply.send(end).ok();
        }
    }
}

impl Requests {
    /// Sends the request that has been gathering reads.
    fn send(&mut self) -> Option<oneshot::Receiver<Position>> {
        // This happens under the same lock as the sending, so no read joins a request that is sent.
        self.gathering = None;

        let leader = self.leader.as_ref()?;
        if self.in_flight.len() >= MAX_IN_FLIGHT {
            return None;
        }
        self.last_id += 1;
        leader.connection.try_send(FollowerMessage::Confirm { id: self.last_id }).ok()?;
        self.next_send = Some(Instant::now() + leader.distance / REQUESTS_PER_ROUND_TRIP);

        let (reply, answer) = oneshot::channel();
        self.in_flight.insert(self.last_id, reply);
        Some(answer)
    }
}

#[cfg(test)]
mod tests {
    use journal::{Nonce, Slot};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_read_shares_only_a_request_that_is_sent_after_it_came() {
        let confirmations = Confirmations::default();
        let (connection, mut sent) = mpsc::channel(8);
        confirmations.open(connection, Duration::from_millis(100));
        let end = |slot| Some(Position { slot: Slot(slot), nonce: Nonce(0) });

        let first = tokio::spawn(confirmations.ask());
        assert_eq!(sent.recv().await, Some(FollowerMessage::Confirm { id: 1 }));
        let second = tokio::spawn(confirmations.ask());
        let third = tokio::spawn(confirmations.ask());
        assert_eq!(sent.recv().await, Some(FollowerMessage::Confirm { id: 2 }));

        confirmations.answered(1, end(5));
        confirmations.answered(2, end(6));
        assert_eq!(first.await.unwrap(), end(5));
        assert_eq!(second.await.unwrap(), end(6));
        assert_eq!(third.await.unwrap(), end(6));

        let last = tokio::spawn(confirmations.ask());
        assert_eq!(sent.recv().await, Some(FollowerMessage::Confirm { id: 3 }));
        confirmations.close();
        assert_eq!(last.await.unwrap(), None);
    }
}
