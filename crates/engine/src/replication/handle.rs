//! The way to the replication driver from other tasks.
//!
//! The driver lives inside the commit loop. Request handlers, peer connections and the driver's own
//! background requests reach it through one bounded channel of [`Input`], and see its progress
//! through `watch` channels. [`DriverHandle::catch_up`] builds the linearizable read from these.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use basics::{Backoff, EngineError};
use journal::{Journal, JournalError, Nonce, Record};
use parking_lot::Mutex;
use state::{MemberId, Slot};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

use super::barrier::Barrier;
use super::confirmation::Confirmations;
use super::introduction::Introduction;
use super::message::{LeaderMessage, LeaseRequest, LeaseResponse};
use super::nonces::RecentNonces;
use super::options::{ConnectError, PeerConnection};
use super::place::Standing;
use super::protocol::Event;
use crate::commit::Shared;
use crate::status::StopReason;

/// The inputs that may wait for the driver. Further senders wait.
const MAX_INPUTS: usize = 1_024;
/// The pauses before a failed read barrier is repeated.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));
/// A far member asks the journal too if the leader takes two round trips and this much longer.
const LEADER_PATIENCE: Duration = Duration::from_millis(500);

/// A message to the driver.
pub(crate) enum Input {
    /// An event that goes to the protocol as it is.
    Event(Event<'static>),
    /// The result of a read of the journal.
    Records(Result<Vec<Record>, JournalError>),
    /// News of one of this member's peer connections.
    Peer { upstream: Upstream, generation: u64, news: PeerNews },
    /// A request to the leader's lease clock, and where its response goes.
    Lease(LeaseRequest, oneshot::Sender<LeaseResponse>),
    /// A request to hand the leadership to this follower, or to any.
    Transfer(Option<MemberId>, oneshot::Sender<Result<MemberId, EngineError>>),
    /// The host has new verdicts.
    Verdicts,
    /// Another task has found a reason why the member must stop.
    Stop(StopReason, String),
}

/// The members to which a follower connects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Upstream {
    Leader,
    Relay,
    /// One that may have become the leader while this member lacked the journal.
    Successor,
}

/// What has happened to a peer connection of a follower.
pub(crate) enum PeerNews {
    Opened(PeerConnection),
    /// The attempt to open it has ended.
    Failed(ConnectError),
    /// One of many overlapping tries has failed, and the attempt goes on.
    StillFailing(ConnectError),
    Message(LeaderMessage),
    Closed,
}

/// A message of the leader and its recipients.
#[derive(Clone, Debug)]
pub(super) enum Outgoing {
    All(LeaderMessage),
    One { member: MemberId, session: u64, message: LeaderMessage },
}

/// The data that the driver shares with request handlers and peer connections.
pub(crate) struct DriverHandle {
    pub(super) shared: Arc<Shared>,
    pub(super) journal: Arc<dyn Journal>,
    pub(super) introduction: Introduction,
    pub(super) inputs: mpsc::Sender<Input>,
    /// Present while this member leads and reaches the journal. Dropping it closes the connections
    /// of all followers.
    pub(super) followers: Mutex<Option<broadcast::Sender<Outgoing>>>,
    /// Present while this member is the relay of its region. Dropping it closes those connections.
    pub(super) relayed: Mutex<Option<broadcast::Sender<Outgoing>>>,
    /// Numbers the connections of followers.
    pub(super) next_connection: AtomicU64,
    /// Held while the proof of an unknown caller is read, so that strangers cause one read at a
    /// time.
    pub(super) checking_proof: tokio::sync::Mutex<()>,
    barrier: Barrier,
    pub(super) confirmations: Confirmations,
    /// Has each entry before `applied` does.
    pub(super) nonces: Mutex<RecentNonces>,
    /// The members' standings, as the protocol has last given them.
    pub(super) overview: Mutex<Vec<Standing>>,
    /// The newest published entry.
    pub(super) applied: watch::Sender<Slot>,
    /// The newest entry that the leader has named on the present connection.
    pub(super) announced: AtomicU64,
    /// The newest published entry that this member appended.
    pub(super) applied_own: watch::Sender<Slot>,
    /// True while streams that require a leader must end.
    pub(super) leader_gone: watch::Sender<bool>,
}

/// Holds the way to the member's driver while it has one. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct DriverSlot(watch::Sender<Option<Arc<DriverHandle>>>);

impl DriverSlot {
    pub(crate) fn get(&self) -> Option<Arc<DriverHandle>> {
        self.0.borrow().clone()
    }

    pub(crate) fn set(&self, driver: Option<Arc<DriverHandle>>) {
        self.0.send_replace(driver);
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Arc<DriverHandle>>> {
        self.0.subscribe()
    }
}

impl DriverHandle {
    pub(super) fn new(
        shared: Arc<Shared>,
        journal: Arc<dyn Journal>,
        introduction: Introduction,
        applied: Slot,
    ) -> (Arc<Self>, mpsc::Receiver<Input>) {
        let (inputs, receiver) = mpsc::channel(MAX_INPUTS);
        let handle = Self {
            shared,
            journal,
            introduction,
            inputs,
            followers: Mutex::new(None),
            relayed: Mutex::new(None),
            next_connection: AtomicU64::new(0),
            checking_proof: tokio::sync::Mutex::default(),
            barrier: Barrier::default(),
            confirmations: Confirmations::default(),
            nonces: Mutex::new(RecentNonces::new(applied)),
            overview: Mutex::default(),
            applied: watch::Sender::new(applied),
            announced: AtomicU64::new(0),
            applied_own: watch::Sender::new(Slot::default()),
            leader_gone: watch::Sender::new(false),
        };
        (Arc::new(handle), receiver)
    }

    /// Queues an input, and waits while the queue is full. Fails once the driver has ended.
    pub(super) async fn send(&self, input: Input) -> Result<(), EngineError> {
        self.inputs.send(input).await.map_err(|_| EngineError::Stopped)
    }

    /// Runs `work` as a task and sends its result to the driver, if that still runs.
    pub(super) fn spawn(&self, work: impl Future<Output = Input> + Send + 'static) {
        let inputs = self.inputs.clone();
        let task = async move { drop(inputs.send(work.await).await) };
        tokio::spawn(self.shared.options.failure.guard_task("the replication", task));
    }

    /// Asks for the end of the journal. The read barrier is not used, because it may be stuck on an
    /// older request.
    pub(super) fn probe_journal(&self, timeout: Duration) {
        let journal = Arc::clone(&self.journal);
        self.spawn(async move {
            let end = match tokio::time::timeout(timeout, journal.tail()).await {
                Ok(Ok(tail)) => Some(Slot(tail.0.saturating_sub(1))),
                Ok(Err(JournalError::Diverged(why))) => {
                    return Input::Stop(StopReason::Diverged, why);
                }
                Ok(Err(_)) | Err(_) => None,
            };
            Input::Event(Event::JournalProbed(end))
        });
    }

    /// Measures the distance to the journal.
    pub(super) fn ping_journal(&self, timeout: Duration) {
        let journal = Arc::clone(&self.journal);
        self.spawn(async move {
            let distance = match tokio::time::timeout(timeout, journal.ping()).await {
                Ok(Err(JournalError::Diverged(why))) => {
                    return Input::Stop(StopReason::Diverged, why);
                }
                answer => answer.ok().and_then(Result::ok),
            };
            Input::Event(Event::JournalPinged(distance))
        });
    }

    /// The newest published entry.
    pub(super) fn applied(&self) -> Slot {
        *self.applied.borrow()
    }

    /// The nonce that this member's history has in an applied slot; `None` if it cannot be found.
    ///
    /// That of an old entry, or of the last one before the start, is read from the journal, whose
    /// client answers only from the history that the member has.
    pub(super) async fn nonce_of(&self, slot: Slot) -> Option<Nonce> {
        let known = self.nonces.lock().get(slot);
        if known.is_some() {
            return known;
        }

        let nonce = self.journal.read(slot, 1).await.ok()?.first()?.nonce;
        self.nonces.lock().fill_in(slot, nonce);
        Some(nonce)
    }

    /// Sends a request to the lease clock of the leader, which may be this member.
    pub(crate) async fn lease_request(
        &self,
        request: LeaseRequest,
    ) -> Result<LeaseResponse, EngineError> {
        let (reply, response) = oneshot::channel();
        self.send(Input::Lease(request, reply)).await?;
        response.await.map_err(|_| EngineError::Timeout)
    }

    /// Waits until every entry is published that any member may have acknowledged before this call.
    /// If the database may have lost some of those, it waits for the timeline that follows them.
    pub(crate) async fn catch_up(&self) -> Result<(), EngineError> {
        self.in_time(self.shared.catch_up_beyond_doubt(|| self.apply_to_end())).await
    }

    /// As [`Self::catch_up_with_journal`], but the leader's word does not stand in for the
    /// journal's.
    pub(crate) async fn catch_up_unaided(&self) -> Result<(), EngineError> {
        self.in_time(async { self.reach_end_by_journal().await.map(drop) }).await
    }

    /// Waits until every entry is published that the journal has now. This is for connections of
    /// followers, which must not wait for the end of a doubt.
    pub(super) async fn catch_up_with_journal(&self) -> Result<(), EngineError> {
        self.in_time(self.apply_to_end()).await
    }

    async fn in_time(
        &self,
        work: impl Future<Output = Result<(), EngineError>>,
    ) -> Result<(), EngineError> {
        let timeout = self.shared.options.request_timeout;
        tokio::time::timeout(timeout, work).await.map_err(|_| EngineError::Timeout)?
    }

    /// The leader is no exception. It may have been suspended and replaced without knowing it, and
    /// only the journal can tell.
    async fn apply_to_end(&self) -> Result<(), EngineError> {
        if basics::planted("read-without-barrier") {
            return Ok(());
        }

        // Two things can prove where the journal ended when this call began, and whichever comes
        // first is used. On a busy leader that is often one of its own appends.
        let next_append = Slot(self.shared.next_append.load(Ordering::Acquire));
        let end = tokio::select! {
            biased;
            // An append that started after this call has found its slot free, so all that was
            // acknowledged before is in lower slots, and was applied first. An append that was in
            // flight already proves nothing: it may have been committed long ago, with its answer
            // still on the way.
            result = wait_for(&self.applied_own, next_append) => result.map(|()| next_append)?,
            // Otherwise the journal is asked, by this member or for it.
            end = self.reach_end() => end?,
        };

        let applied = self.shared.status.lock().applied;
        assert!(applied >= end, "a linearizable read sees the journal up to its end");

        // Another task may have found meanwhile that the journal has lost applied entries.
        self.shared.check_not_diverged()
    }

    /// Finds the end of the journal, and waits until it is applied. A read that waits for the
    /// journal begins again when it can ask a leader, because the journal may never answer.
    async fn reach_end(&self) -> Result<Slot, EngineError> {
        loop {
            let opened = self.confirmations.opened();
            tokio::select! {
                biased;
                end = self.reach_end_by_quicker_way() => return end,
                () = opened, if self.shared.options.verdicts.is_some() => {}
            }
        }
    }

    async fn reach_end_by_quicker_way(&self) -> Result<Slot, EngineError> {
        let Some(distance) = self.confirmations.distance() else {
            return self.reach_end_by_journal().await;
        };

        // This is boxed, because every read of every member would carry its size.
        Box::pin(async {
            let mut by_leader = pin!(self.reach_end_by_leader());
            match tokio::time::timeout(2 * distance + LEADER_PATIENCE, &mut by_leader).await {
                Ok(Some(end)) => Ok(end),
                Ok(None) => self.reach_end_by_journal().await,
                Err(_) => tokio::select! {
                    biased;
                    Some(end) = by_leader => Ok(end),
                    end = self.reach_end_by_journal() => end,
                },
            }
        })
        .await
    }

    /// Asks the journal, and has the driver fetch what is missing.
    async fn reach_end_by_journal(&self) -> Result<Slot, EngineError> {
        // The journal has whatever the leader has announced, unless the two members use different
        // primaries of the database. This one's would then make the read stale, so it fails
        // instead.
        let announced = Slot(self.announced.load(Ordering::Acquire));
        let end = self.end_of_journal().await?.max(announced);
        if self.applied() < end {
            self.send(Input::Event(Event::ReadWaiting(end))).await?;
            // One of the missing entries may be the one that stops this member.
            tokio::select! {
                biased;
                applied = wait_for(&self.applied, end) => applied?,
                () = self.inputs.closed() => return Err(EngineError::Stopped),
            }
        }
        Ok(end)
    }

    /// Asks the leader. `None` if it has no answer, or one from another history than this member's.
    async fn reach_end_by_leader(&self) -> Option<Slot> {
        let applied_before = self.applied();
        let end = self.confirmations.ask().await?;
        if basics::planted("far-read-does-not-wait") {
            return Some(applied_before);
        }
        wait_for(&self.applied, end.slot).await.ok()?;

        // If the database has lost entries, this member may have some that the leader lacks: beyond
        // the leader's last, or in their place. Its own request to the journal then finds that out.
        let is_same_history =
            applied_before <= end.slot && self.nonce_of(end.slot).await == Some(end.nonce);
        is_same_history.then_some(end.slot)
    }

    /// Passes the read barrier. Repeats until it succeeds; the caller sets the time-out.
    async fn end_of_journal(&self) -> Result<Slot, EngineError> {
        if basics::planted("leader-skips-barrier") && self.followers.lock().is_some() {
            return Ok(*self.applied.borrow());
        }
        let mut backoff = BACKOFF;
        loop {
            match self.barrier.pass(&self.journal).await {
                Ok(end) => return Ok(end),
                // This member's state has entries that the journal no longer has. The read fails,
                // and the member stops.
                Err(JournalError::Diverged(why)) => {
                    drop(self.send(Input::Stop(StopReason::Diverged, why.clone())).await);
                    return Err(EngineError::Unavailable(why));
                }
                Err(_) if self.inputs.is_closed() => return Err(EngineError::Stopped),
                Err(error) => tracing::debug!(%error, "cannot read the end of the journal"),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }
}

/// Waits until `slots` has reached `slot`.
async fn wait_for(slots: &watch::Sender<Slot>, slot: Slot) -> Result<(), EngineError> {
    slots.subscribe().wait_for(|now| *now >= slot).await.map(drop).map_err(|_| EngineError::Stopped)
}
