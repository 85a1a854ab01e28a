//! The read barrier. Concurrent requests share one round trip to the database, a [`ReadBatch`],
//! which also verifies the newest entry that the member relies on.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use super::backend::{BatchResult, Content, ReadBatch, Role, Session, State, Stored};
use super::background::Background;
use super::connection::Connection;
use super::failure::{Failure, stopped, unavailable};
use super::log::Log;
use super::retry::AdaptiveTimeout;
use crate::{FailureSignal, JournalError, Nonce, Record, Slot};

/// Requests that may wait for a batch.
const MAX_WAITING: usize = 1024;

/// Reads and slots in one batch.
const MAX_LOOK: usize = 32;

/// The limit on concurrent reads if they do not share a [`ReadBatch`].
const MAX_READS: usize = 32;

type Reply<T> = oneshot::Sender<Result<T, JournalError>>;

/// A request that waits for the next batch.
enum Request {
    State(Reply<State>),
    Slot(Slot, Reply<Found>),
    Read { from: Slot, limit: usize, reply: Reply<Vec<Record>> },
}

impl Request {
    fn fail(self, why: JournalError) {
        // The caller may have gone away.
        match self {
            Self::State(reply) => drop(reply.send(Err(why))),
            Self::Slot(_, reply) => drop(reply.send(Err(why))),
            Self::Read { reply, .. } => drop(reply.send(Err(why))),
        }
    }
}

/// The result of reading one slot.
pub(super) struct Found {
    pub(super) state: State,
    /// The nonce and kind, if the slot is occupied.
    pub(super) held: Option<(Nonce, Content)>,
    /// The nonce in the slot before.
    pub(super) before: Option<Nonce>,
}

/// A handle to the read task.
#[derive(Clone)]
pub(super) struct Reads {
    requests: mpsc::Sender<Request>,
    reader: Arc<Reader>,
}

impl Reads {
    /// Starts the task, which ends when all handles are dropped.
    pub(super) fn start(
        log: &Arc<Log>,
        background: Arc<Background>,
        failure: &FailureSignal,
    ) -> Self {
        let (requests, waiting) = mpsc::channel(MAX_WAITING);
        let reader = Arc::new(Reader {
            connection: Connection::new(Arc::clone(log), Role::Read),
            timeout: Mutex::new(AdaptiveTimeout::new(log.limits.look_within)),
            permits: Semaphore::new(MAX_READS),
            log: Arc::clone(log),
            background,
        });
        let reading = Arc::clone(&reader).run(waiting);
        log.runtime.spawn(failure.guard_task("the journal's reader", reading));
        Self { requests, reader }
    }

    /// The log as a whole; its tail is linearizable.
    pub(super) fn state(&self) -> BoxFuture<'static, Result<State, JournalError>> {
        self.request(Request::State)
    }

    /// Reads the nonces of a slot and its predecessor.
    pub(super) fn slot(&self, slot: Slot) -> BoxFuture<'static, Result<Found, JournalError>> {
        self.request(|reply| Request::Slot(slot, reply))
    }

    /// The entries from `from` on, about `limit` bytes of them.
    pub(super) fn entries(
        &self,
        from: Slot,
        limit: usize,
    ) -> BoxFuture<'static, Result<Vec<Record>, JournalError>> {
        if self.reader.log.limits.one_instant {
            return self.request(|reply| Request::Read { from, limit, reply });
        }
        let reader = Arc::clone(&self.reader);
        let task = self.reader.log.runtime.spawn(async move { reader.read(from, limit).await });
        task.map(|read| read.unwrap_or_else(|_| Err(stopped()))).boxed()
    }

    /// Compares the newest entries that the member relies on with those in the database, whatever
    /// the backend promises.
    pub(super) async fn compare(&self) -> Result<(), JournalError> {
        self.reader.read_batch(ReadBatch::default(), true).await.map(drop)
    }

    fn request<T: Send + 'static>(
        &self,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> BoxFuture<'static, Result<T, JournalError>> {
        let (reply, answer) = oneshot::channel();
        if let Err(refused) = self.requests.try_send(request(reply)) {
            refused.into_inner().fail(unavailable("too many reads are waiting"));
        }
        answer.map(|answer| answer.unwrap_or_else(|_| Err(stopped()))).boxed()
    }
}

/// The state of the read task.
struct Reader {
    log: Arc<Log>,
    connection: Connection,
    timeout: Mutex<AdaptiveTimeout>,
    permits: Semaphore,
    background: Arc<Background>,
}

impl Reader {
    async fn run(self: Arc<Self>, mut requests: mpsc::Receiver<Request>) {
        let mut waiting = Vec::new();
        while !waiting.is_empty() || requests.recv_many(&mut waiting, MAX_WAITING).await > 0 {
            let began = Instant::now();
            let (batch, next) = next_batch(&mut waiting);
            match self.read_batch(batch, false).await {
                Ok(result) => self.answer(next, result),
                Err(why) => next.into_iter().for_each(|request| request.fail(why.clone())),
            }
            // Requests that arrive meanwhile share the next round trip.
            sleep_until(began + self.log.limits.look_interval).await;
        }
    }

    fn answer(self: &Arc<Self>, requests: Vec<Request>, result: BatchResult) {
        let BatchResult { state, reads, slots, .. } = result;
        let (mut reads, mut slots) = (reads.into_iter(), slots.into_iter());
        for request in requests {
            match request {
                Request::State(reply) => drop(reply.send(Ok(state.clone()))),
                Request::Slot(_, reply) => {
                    let before = slots.next().flatten().map(|(nonce, _)| nonce);
                    let held = slots.next().flatten();
                    drop(reply.send(Ok(Found { state: state.clone(), held, before })));
                }
                Request::Read { from, limit, reply } => {
                    let stored = reads.next().unwrap_or_else(|| Ok(Vec::new()));
                    match stored.and_then(|stored| self.entries(&state, from, limit, stored)) {
                        Ok(entries) if entries.iter().all(|one| one.content == Content::Body) => {
                            drop(reply.send(Ok(entries.into_iter().map(record).collect())));
                        }
                        // Fetch chunks in another task, so that other requests do not wait for
                        // them.
                        Ok(entries) => {
                            let reader = Arc::clone(self);
                            self.log.runtime.spawn(async move {
                                drop(reply.send(reader.bodies(entries).await));
                            });
                        }
                        Err(why) => drop(reply.send(Err(why))),
                    }
                }
            }
        }
    }

    /// Reads with a request of its own.
    async fn read(&self, from: Slot, limit: usize) -> Result<Vec<Record>, JournalError> {
        let _permit = self.permits.acquire().await.map_err(|_| stopped())?;
        let batch = ReadBatch { reads: vec![(from, limit)], ..ReadBatch::default() };
        let mut result = self.read_batch(batch, false).await?;
        let stored = result.reads.pop().unwrap_or_else(|| Ok(Vec::new()))?;
        self.bodies(self.entries(&result.state, from, limit, stored)?).await
    }

    /// Executes a [`ReadBatch`] and verifies the known entries; with `always`, even if the backend
    /// loses none.
    ///
    /// A loss must be seen on two sessions, because the first may be connected to a former primary.
    async fn read_batch(
        &self,
        mut batch: ReadBatch,
        always: bool,
    ) -> Result<BatchResult, JournalError> {
        let mut contradicted = false;
        loop {
            self.log.known.check()?;
            let session = self.connection.session().await.map_err(Failure::into_journal)?;
            batch.known = self.log.relied_on(always);
            let result = self.send(&session, &batch).await.map_err(|failure| {
                tracing::warn!(error = %failure, "reading the journal failed");
                if let Failure::Refused(why @ JournalError::Diverged(_)) = &failure {
                    self.log.known.conclude(why);
                }
                failure.into_journal()
            })?;
            let Err(why) = self.log.compare(&batch, &result) else {
                self.log.saw(&result.state);
                let is_newer = batch.tail
                    && !self.log.limits.one_instant
                    && self.log.relied_on(always) != batch.known;
                if !is_newer {
                    return Ok(result);
                }
                // An entry that became known meanwhile may predate a loss that the tail already
                // reflects.
                return Box::pin(self.read_batch(ReadBatch::default(), always))
                    .await
                    .map(|_| result);
            };
            if contradicted {
                self.log.known.conclude(&why);
                return Err(why);
            }
            tracing::warn!(error = %why, "the database lacks entries, looking again over a new connection");
            contradicted = true;
            self.connection.discard(&session).await;
        }
    }

    async fn send(
        &self,
        session: &Arc<dyn Session>,
        batch: &ReadBatch,
    ) -> Result<BatchResult, Failure> {
        let (began, within) = (Instant::now(), self.timeout.lock().get());
        if let Ok(answer) = timeout(within, session.read_batch(batch.clone())).await {
            if answer.is_ok() {
                self.timeout.lock().answered(began.elapsed());
                if batch.tail {
                    self.log.stats.tail.record(began.elapsed());
                }
            }
            return answer;
        }
        self.timeout.lock().expired();
        self.connection.discard(session).await;
        let advice = self.log.limits.look_advice;
        Err(Failure::Unknown(format!("no answer within {within:?}; {advice}")))
    }

    /// Checks that entries follow each other from `from` on, and notes that the member relies on
    /// them.
    fn entries(
        &self,
        state: &State,
        from: Slot,
        limit: usize,
        stored: Vec<Stored>,
    ) -> Result<Vec<Stored>, JournalError> {
        if from < state.first {
            return Err(JournalError::Trimmed { first: state.first });
        }
        let (mut next, mut bytes) = (from, 0);
        let mut entries = Vec::with_capacity(stored.len());
        for entry in stored {
            if entry.content == Content::End {
                break;
            }
            if entry.slot != next {
                let found = entry.slot;
                return Err(JournalError::Damaged(format!(
                    "the database has slot {found} where {next} should be: entries were removed by hand; \
                     restore the database"
                )));
            }
            bytes += entry.length();
            if bytes > limit && !entries.is_empty() {
                break;
            }
            next = next.next();
            entries.push(entry);
        }
        if let Some(last) = entries.last() {
            self.log.taken(last.slot);
            self.log.known.note(last.slot, Some(last.nonce));
        }
        Ok(entries)
    }

    async fn bodies(&self, entries: Vec<Stored>) -> Result<Vec<Record>, JournalError> {
        let mut records = Vec::with_capacity(entries.len());
        for entry in entries {
            let (slot, nonce) = (entry.slot, entry.nonce);
            records.push(Record {
                slot,
                nonce,
                body: super::chunks::read_body(&self.background, entry).await?,
            });
        }
        Ok(records)
    }
}

fn record(entry: Stored) -> Record {
    Record { slot: entry.slot, nonce: entry.nonce, body: entry.bytes }
}

/// Takes the waiting requests that fit in the next [`ReadBatch`].
fn next_batch(waiting: &mut Vec<Request>) -> (ReadBatch, Vec<Request>) {
    let mut batch = ReadBatch::default();
    let mut count = 0;
    for request in waiting.iter() {
        match request {
            Request::State(_) => batch.tail = true,
            _ if batch.reads.len() + batch.slots.len() / 2 >= MAX_LOOK => break,
            Request::Slot(slot, _) => {
                batch.tail = true;
                batch.slots.extend([Slot(slot.0.saturating_sub(1)), *slot]);
            }
            Request::Read { from, limit, .. } => batch.reads.push((*from, *limit)),
        }
        count += 1;
    }
    (batch, waiting.drain(..count).collect())
}
