//! The append task. It owns every append until its outcome is known and sends them in slot order,
//! pipelined as far as the backend allows.
//!
//! An inconclusive response is resolved by reading the slot. If that fails too, the outcome is
//! unknown and the caller must retry the same entry in the same slot.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesOrdered, FuturesUnordered, StreamExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::backend::{Content, Created, Response, Role, Session, State, Stored};
use super::connection::Connection;
use super::failure::{Failure, unavailable};
use super::known::EntryId;
use super::log::Log;
use super::reading::{Found, Reads};
use super::retry::{AdaptiveTimeout, SOON};
use crate::{Append, JournalError, Slot};

/// The limit on pending appends, including those in flight.
pub(super) const MAX_WAITING: usize = 8192;

/// Bytes per second that an append gets of a slow link: a quarter of 1 Mbit/s.
const SLOW_LINK: u64 = 32 << 10;

/// The limit on remembered appends of unknown outcome. Beyond it, refusals are reported as unknown.
const MAX_UNCERTAIN: usize = 1 << 16;

/// The limit on concurrent reads that resolve appends.
const MAX_READING: usize = 32;

/// An append fails after the database has this often neither created its slot nor shown it
/// occupied.
const MAX_FREE: u32 = 8;

/// The backoff between polls of the tail, and after a failure.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

/// An append without an outcome.
pub(super) struct Pending {
    pub(super) entry: Stored,
    pub(super) since: Instant,
    pub(super) reply: oneshot::Sender<Append>,
    /// The entry in the slot before, if it was read for this append. Without a nonce if it was
    /// trimmed.
    before: Option<EntryId>,
    /// How often its slot was read and found free.
    free: u32,
}

impl Pending {
    pub(super) fn new(entry: Stored, reply: oneshot::Sender<Append>) -> Self {
        Self { entry, since: Instant::now(), reply, before: None, free: 0 }
    }

    const fn slot(&self) -> Slot {
        self.entry.slot
    }

    fn key(&self) -> (Slot, u128) {
        (self.entry.slot, self.entry.nonce.0)
    }

    fn answer(self, outcome: Append) {
        // The receiver may be gone: dropping the future does not cancel an append.
        drop(self.reply.send(outcome));
    }
}

/// An append that was sent.
struct Sent {
    append: Pending,
    at: Instant,
}

type Connecting = BoxFuture<'static, Result<Arc<dyn Session>, Failure>>;
type Resolution = (Pending, Result<Found, JournalError>);

/// The state of the append task.
pub(super) struct Appender {
    log: Arc<Log>,
    reads: Reads,
    connection: Arc<Connection>,
    session: Option<Arc<dyn Session>>,
    connecting: Option<Connecting>,
    /// Appends that have not been sent, by slot.
    waiting: BTreeMap<Slot, VecDeque<Pending>>,
    waiting_count: usize,
    sent: VecDeque<Sent>,
    answers: FuturesOrdered<Response<Created>>,
    /// Appends whose slots are being read.
    resolving: FuturesUnordered<BoxFuture<'static, Resolution>>,
    tail_poll: Option<BoxFuture<'static, Result<State, JournalError>>>,
    /// No append is sent before this time.
    backoff_until: Option<Instant>,
    /// The time of the next poll of the tail.
    poll_at: Option<Instant>,
    pause: Duration,
    timeout: AdaptiveTimeout,
    /// Appends that were answered without an outcome and may still land.
    uncertain: BTreeSet<(Slot, u128)>,
    /// Set once `uncertain` has overflowed.
    uncertain_overflowed: bool,
    /// The slot that was refused last, until it is appended again.
    refused: Option<(Slot, JournalError)>,
    /// The failure that was logged last.
    logged: String,
}

enum Event {
    Requested(Option<Pending>),
    Answered(Result<Created, Failure>),
    Resolved(Box<Resolution>),
    Connected(Result<Arc<dyn Session>, Failure>),
    TailPolled(Result<State, JournalError>),
    TimedOut,
    BackoffElapsed,
    PollTail,
}

impl Appender {
    pub(super) fn new(log: Arc<Log>, reads: Reads) -> Self {
        Self {
            timeout: AdaptiveTimeout::new([log.limits.append_within, log.deadline]),
            connection: Arc::new(Connection::new(Arc::clone(&log), Role::Append)),
            log,
            reads,
            session: None,
            connecting: None,
            waiting: BTreeMap::new(),
            waiting_count: 0,
            sent: VecDeque::new(),
            answers: FuturesOrdered::new(),
            resolving: FuturesUnordered::new(),
            tail_poll: None,
            backoff_until: None,
            poll_at: None,
            pause: FIRST_PAUSE,
            uncertain: BTreeSet::new(),
            uncertain_overflowed: false,
            refused: None,
            logged: String::new(),
        }
    }

    /// Runs until the channel is closed and all sent appends have an outcome.
    pub(super) async fn run(mut self, mut requests: mpsc::Receiver<Pending>) {
        let mut open = true;
        while open || !self.sent.is_empty() || !self.resolving.is_empty() {
            match self.next(&mut requests, open).await {
                Event::Requested(Some(append)) => {
                    self.accept(append);
                    while let Ok(append) = requests.try_recv() {
                        self.accept(append);
                    }
                }
                Event::Requested(None) => open = false,
                Event::Answered(answer) => self.answered(answer),
                Event::Resolved(resolved) => self.resolved(*resolved),
                Event::Connected(session) => self.connected(session),
                Event::TailPolled(state) => self.tail_polled(state),
                Event::TimedOut => {
                    let why = format!("no answer within {:?}", self.patience());
                    self.timeout.expired();
                    self.disconnect(&why);
                }
                Event::BackoffElapsed => self.backoff_until = None,
                Event::PollTail => self.poll_tail(),
            }
            self.send();
        }
    }

    /// The time that the oldest sent append may take. Once the backend has been slow, that includes
    /// the time which the entry needs on a slow link; otherwise a large one would be abandoned and
    /// sent again for ever.
    fn patience(&self) -> Duration {
        let timeout = self.timeout.get();
        if timeout <= SOON || !self.log.backend.detects_stalls() {
            return timeout;
        }
        let bytes = self.sent.front().map_or(0, |sent| sent.append.entry.bytes.len());
        timeout + Duration::from_secs(bytes as u64 / SLOW_LINK)
    }

    async fn next(&mut self, requests: &mut mpsc::Receiver<Pending>, open: bool) -> Event {
        let overdue = self.sent.front().map(|sent| sent.at + self.patience());
        tokio::select! {
            biased;
            Some(answer) = self.answers.next() => Event::Answered(answer),
            Some(resolved) = self.resolving.next() => Event::Resolved(Box::new(resolved)),
            session = ready(&mut self.connecting) => Event::Connected(session),
            state = ready(&mut self.tail_poll) => Event::TailPolled(state),
            append = requests.recv(), if open => Event::Requested(append),
            () = until(overdue) => Event::TimedOut,
            () = until(self.backoff_until) => Event::BackoffElapsed,
            () = until(self.poll_at) => Event::PollTail,
        }
    }

    fn accept(&mut self, append: Pending) {
        let slot = append.slot();
        self.refused.take_if(|(refused, _)| slot <= *refused);
        if self.waiting_count + self.sent.len() + self.resolving.len() >= MAX_WAITING {
            return self.refuse(append, unavailable("too many appends are waiting"));
        }
        self.pause = FIRST_PAUSE;
        self.wait(append);
    }

    /// Lets an append wait for its turn, unless one before it was refused.
    fn wait(&mut self, append: Pending) {
        let tail = self.log.tail();
        let behind = |refused: Slot| append.slot() > refused && refused >= tail;
        let refused = self.refused.as_ref().filter(|(refused, _)| behind(*refused));
        if let Some(why) = refused.map(|(_, why)| why.clone()) {
            return self.refuse(append, why);
        }
        self.waiting_count += 1;
        self.waiting.entry(append.slot()).or_default().push_back(append);
    }

    /// Takes the waiting append with the lowest slot.
    fn take_first(&mut self) -> Option<Pending> {
        let mut entry = self.waiting.first_entry()?;
        let append = entry.get_mut().pop_front();
        if entry.get().is_empty() {
            entry.remove();
        }
        self.waiting_count -= 1;
        append
    }

    /// Takes the waiting appends for slots from `from` on.
    fn take_from(&mut self, from: Slot) -> Vec<Pending> {
        let taken: Vec<_> = self.waiting.split_off(&from).into_values().flatten().collect();
        self.waiting_count -= taken.len();
        taken
    }

    /// Sends the appends whose turn it is, and resolves those whose slots are already occupied.
    fn send(&mut self) {
        self.poll_at = self.poll_at.filter(|_| !self.waiting.is_empty());
        if self.waiting.is_empty() {
            return;
        }
        if let Err(why) = self.log.known.check() {
            for append in self.take_from(Slot(0)) {
                self.unknown(append, why.clone());
            }
            return;
        }
        if let Some((end, successor)) = self.log.end() {
            for append in self.take_from(end) {
                append.answer(Append::Refused(JournalError::Sealed(successor.clone())));
            }
        }
        let closed = self.session.as_ref().is_some_and(|session| !session.is_open());
        if closed && self.sent.is_empty() {
            self.disconnect("the connection was closed");
        }
        while let Some(slot) = self.waiting.keys().next().copied() {
            let tail = self.log.tail();
            if slot < tail {
                if self.resolving.len() >= MAX_READING {
                    break;
                }
                let Some(append) = self.take_first() else { break };
                self.resolve(append);
            } else if !self.create(slot, tail) {
                break;
            }
        }
        let idle = self.sent.is_empty() && self.resolving.is_empty() && self.connecting.is_none();
        if idle
            && self.backoff_until.is_none()
            && self.tail_poll.is_none()
            && !self.waiting.is_empty()
        {
            self.poll_at = self.poll_at.or(Some(Instant::now() + self.pause));
        } else {
            self.poll_at = None;
        }
    }

    /// Sends the first append that waits, if its slot is next. False if it has to wait.
    fn create(&mut self, slot: Slot, tail: Slot) -> bool {
        let next = self.sent.back().map_or(tail, |sent| tail.max(sent.append.slot().next()));
        if slot > next || self.backoff_until.is_some() || self.sent.len() >= self.log.limits.appends
        {
            return false;
        }
        let Some(session) = self.session.clone() else {
            if self.connecting.is_none() {
                let connection = Arc::clone(&self.connection);
                self.connecting = Some(Box::pin(async move { connection.connect().await }));
            }
            return false;
        };
        if !session.is_open() {
            return false;
        }
        let Some(append) = self.take_first() else { return false };
        match self.before(&append) {
            Some(before) => {
                self.answers.push_back(session.append(append.entry.clone(), before));
                self.sent.push_back(Sent { append, at: Instant::now() });
            }
            None => self.resolve(append),
        }
        true
    }

    /// Returns an older entry that the member relies on and the required predecessor, or `None` if
    /// the predecessor must be read first.
    fn before(&self, append: &Pending) -> Option<[EntryId; 2]> {
        let slot = Slot(append.slot().0 - 1);
        if slot == Slot(0) {
            return Some([EntryId::default(); 2]);
        }
        if self.log.is_unchecked() && append.before.is_none() {
            return None;
        }
        let mark = |nonce| EntryId { slot, nonce: Some(nonce) };
        let sent = self.sent.iter().rev().find(|sent| sent.append.slot() == slot);
        let read = sent.map(|sent| mark(sent.append.entry.nonce)).or(append.before);
        let before = read.or_else(|| self.log.known.nonce(slot).map(mark))?;
        let [first, second] = self.log.known.last_two();
        Some([if second.slot < slot { second } else { first }, before])
    }

    fn answered(&mut self, answer: Result<Created, Failure>) {
        let Some(Sent { append, at }) = self.sent.pop_front() else { return };
        let took = at.elapsed();
        match answer {
            Ok(created) => {
                self.timeout.answered(took);
                self.pause = FIRST_PAUSE;
                self.logged.clear();
                if created == Created::Nothing {
                    return self.resolve(append);
                }
                self.log.stats.append.record(took);
                self.committed(append);
            }
            Err(Failure::Busy(wait, _)) if append.since.elapsed() + wait < self.log.deadline => {
                self.backoff_until = Some(Instant::now() + wait);
                self.waiting_count += 1;
                self.waiting.entry(append.slot()).or_default().push_front(append);
            }
            Err(failure) => self.failed(append, failure),
        }
    }

    fn failed(&mut self, append: Pending, failure: Failure) {
        self.report(&failure.to_string());
        self.backoff_until = Some(Instant::now() + self.pause);
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        let is_refusal = matches!(failure, Failure::NoRoom(_));
        let why = failure.into_journal();
        if !is_refusal {
            return self.unknown(append, why);
        }
        let slot = append.slot();
        self.refuse(append, why.clone());
        // Those that wait for this slot would wait for ever.
        for behind in self.take_from(slot.next()) {
            self.refuse(behind, why.clone());
        }
        self.refused = Some((slot, why));
    }

    /// Logs why appends fail, once.
    fn report(&mut self, why: &str) {
        if why != self.logged {
            tracing::warn!(error = why, "appends to the journal fail");
            why.clone_into(&mut self.logged);
        }
    }

    fn committed(&mut self, append: Pending) {
        self.uncertain.remove(&append.key());
        let Stored { slot, nonce, content, .. } = append.entry;
        if content != Content::End {
            self.log.taken(slot);
            self.log.known.note(slot, Some(nonce));
        }
        self.log.stats.appended(append.entry.length());
        append.answer(Append::Committed);
    }

    /// Refuses an append, unless an earlier attempt of the same may still land.
    fn refuse(&mut self, append: Pending, why: JournalError) {
        if self.uncertain_overflowed || self.uncertain.contains(&append.key()) {
            return self.unknown(append, why);
        }
        append.answer(Append::Refused(why));
    }

    fn unknown(&mut self, append: Pending, why: JournalError) {
        self.log.stats.unknown();
        // An append to an occupied slot can no longer land.
        self.uncertain = self.uncertain.split_off(&(self.log.tail(), 0));
        if self.uncertain.len() < MAX_UNCERTAIN {
            self.uncertain.insert(append.key());
        } else {
            self.uncertain_overflowed = true;
        }
        append.answer(Append::Unknown(why));
    }

    /// Drops the session. The appends in flight on it have an unknown outcome.
    fn disconnect(&mut self, why: &str) {
        if self.session.take().is_none() {
            return;
        }
        tracing::warn!(why, "the journal's connection is dropped");
        self.answers = FuturesOrdered::new();
        for sent in std::mem::take(&mut self.sent) {
            self.unknown(sent.append, unavailable(why));
        }
    }

    fn connected(&mut self, session: Result<Arc<dyn Session>, Failure>) {
        let failure = match session {
            Ok(session) => {
                self.pause = FIRST_PAUSE;
                self.session = Some(session);
                return;
            }
            Err(failure) => failure,
        };
        // Fail the appends that have passed their deadline.
        for append in self.take_from(Slot(0)) {
            if append.since.elapsed() > self.log.deadline {
                self.unknown(append, failure.clone().into_journal());
            } else {
                self.wait(append);
            }
        }
    }

    /// Reads the slot of an append, and the one before it.
    fn resolve(&mut self, append: Pending) {
        let found = self.reads.slot(append.slot());
        self.resolving.push(Box::pin(async move { (append, found.await) }));
    }

    fn resolved(&mut self, (mut append, found): Resolution) {
        let Found { state, held, before } = match found {
            Ok(found) => found,
            Err(why) => return self.unknown(append, why),
        };
        let slot = append.slot();
        match held {
            _ if slot < state.first => {
                self.unknown(append, JournalError::Trimmed { first: state.first });
            }
            Some((nonce, _)) if nonce == append.entry.nonce => self.committed(append),
            Some((nonce, content)) if content != Content::End => {
                self.uncertain.remove(&append.key());
                self.log.taken(slot);
                self.log.known.note(slot, Some(nonce));
                append.answer(Append::Lost);
            }
            _ if state.successor.is_some() && slot >= state.tail => self.wait(append),
            _ => {
                append.free += 1;
                if append.free > MAX_FREE || (append.free > 1 && slot < state.tail) {
                    let why = format!(
                        "slot {slot} in the database is free, and those behind it are not, or it cannot be \
                         created: entries were removed by hand; restore the database"
                    );
                    return self.unknown(append, JournalError::Damaged(why));
                }
                if slot < self.log.tail() {
                    self.log.recede(state.tail);
                }
                let is_trimmed = slot <= state.first;
                let slot = Slot(slot.0 - 1);
                append.before =
                    (before.is_some() || is_trimmed).then_some(EntryId { slot, nonce: before });
                self.wait(append);
            }
        }
    }

    /// Polls the tail, because the waiting appends depend on slots that other members append.
    fn poll_tail(&mut self) {
        self.poll_at = None;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        self.tail_poll = Some(Box::pin(self.reads.state()));
    }

    fn tail_polled(&mut self, state: Result<State, JournalError>) {
        if let Err(why) = state {
            self.report(&why.to_string());
        }
    }
}

/// Awaits an optional future and clears it. Never completes if there is none.
async fn ready<T>(future: &mut Option<BoxFuture<'static, T>>) -> T {
    let Some(waiting) = future else { return pending().await };
    let answer = waiting.await;
    *future = None;
    answer
}

async fn until(when: Option<Instant>) {
    match when {
        Some(when) => sleep_until(when).await,
        None => pending().await,
    }
}
