//! An in-memory journal, for tests and experiments. It does not survive the process.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;

use crate::remote::{Known, Observed};
use crate::{Append, Body, Journal, JournalError, Nonce, Record, Slot, Successor};

/// The limit on appends that wait for an earlier slot.
const MAX_WAITING: usize = 8192;

/// One client of a log in memory. A clone is another client of the same log, as another member
/// would be.
#[derive(Default)]
pub struct MemoryJournal {
    log: Arc<Mutex<Log>>,
    known: Arc<Known>,
}

impl Clone for MemoryJournal {
    fn clone(&self) -> Self {
        Self { log: Arc::clone(&self.log), known: Arc::default() }
    }
}

impl std::fmt::Debug for MemoryJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let log = self.log.lock();
        f.debug_struct("MemoryJournal").field("tail", &log.tail()).finish_non_exhaustive()
    }
}

#[derive(Default)]
struct Log {
    /// The slots before the first record.
    trimmed: u64,
    records: std::collections::VecDeque<Record>,
    sealed: Option<Successor>,
    waiting: BTreeMap<Slot, Vec<AppendRequest>>,
    waiters: usize,
}

struct AppendRequest {
    record: Record,
    /// The entries known to the appending client.
    known: Arc<Known>,
    reply: oneshot::Sender<Append>,
}

impl Log {
    fn first(&self) -> Slot {
        Slot(self.trimmed + 1)
    }

    fn tail(&self) -> Slot {
        Slot(self.trimmed + self.records.len() as u64 + 1)
    }

    fn at(&self, slot: Slot) -> Option<&Record> {
        let back = slot.0.checked_sub(self.trimmed + 1)?;
        self.records.get(usize::try_from(back).ok()?)
    }

    /// Checks that the log still holds the last entry that a client knows.
    fn check(&self, known: &Known) -> Result<(), JournalError> {
        known.check()?;
        let newest = known.last();
        let nonce = self.at(newest.slot).map(|record| record.nonce);
        let found = Observed { first: self.first(), tail: self.tail(), nonce };
        known.compare(newest, found).inspect_err(|error| known.conclude(error))
    }

    fn append(&mut self, request: AppendRequest) {
        let AppendRequest { record, known, reply } = request;
        let slot = record.slot;
        let nonce = record.nonce;
        let outcome = if let Err(error) = self.check(&known) {
            Append::Unknown(error)
        } else if slot == Slot(0) {
            Append::Refused(JournalError::Unavailable("there is no slot 0".into()))
        } else if slot < self.first() {
            Append::Unknown(JournalError::Trimmed { first: self.first() })
        } else if let Some(stored) = self.at(slot) {
            known.note(slot, Some(stored.nonce));
            if stored.nonce == nonce { Append::Committed } else { Append::Lost }
        } else if let Some(successor) = &self.sealed {
            Append::Refused(JournalError::Sealed(successor.clone()))
        } else if slot == self.tail() {
            self.records.push_back(record);
            known.note(slot, Some(nonce));
            Append::Committed
        } else if self.waiters < MAX_WAITING {
            self.waiters += 1;
            self.waiting.entry(slot).or_default().push(AppendRequest { record, known, reply });
            return;
        } else {
            Append::Refused(JournalError::Unavailable("too many appends are waiting".into()))
        };
        // The receiver may be gone: dropping the future does not cancel an append.
        drop(reply.send(outcome));
    }

    /// Processes the waiting appends whose predecessor now exists.
    fn resume_waiting(&mut self) {
        while let Some(requests) = self.waiting.remove(&self.tail()) {
            self.waiters -= requests.len();
            for request in requests {
                self.append(request);
            }
        }
    }
}

impl MemoryJournal {
    /// Loses the entries from `from` on, as a database does after a failover to a standby that
    /// lacked them.
    pub fn forget(&self, from: Slot) {
        let mut log = self.log.lock();
        let kept = from.0.saturating_sub(log.trimmed + 1);
        log.records.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
    }
}

impl Journal for MemoryJournal {
    fn append(&self, slot: Slot, nonce: Nonce, body: Body) -> BoxFuture<'_, Append> {
        let (reply, result) = oneshot::channel();
        let mut log = self.log.lock();
        let known = Arc::clone(&self.known);
        log.append(AppendRequest { record: Record { slot, nonce, body }, known, reply });
        log.resume_waiting();
        let stopped = || JournalError::Unavailable("the journal has stopped".into());
        result.map(move |result| result.unwrap_or_else(|_| Append::Unknown(stopped()))).boxed()
    }

    fn read(&self, from: Slot, limit: usize) -> BoxFuture<'_, Result<Vec<Record>, JournalError>> {
        let log = self.log.lock();
        if let Err(error) = log.check(&self.known) {
            return ready(Err(error)).boxed();
        }
        if from < log.first() {
            return ready(Err(JournalError::Trimmed { first: log.first() })).boxed();
        }
        let mut records = Vec::new();
        let mut taken = 0;
        let mut next = from;
        while let Some(record) = log.at(next) {
            taken += record.body.len();
            if taken > limit && !records.is_empty() {
                break;
            }
            records.push(record.clone());
            next = next.next();
        }
        if let Some(last) = records.last() {
            self.known.note(last.slot, Some(last.nonce));
        }
        ready(Ok(records)).boxed()
    }

    fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        self.known.note(slot, nonce);
    }

    fn tail(&self) -> BoxFuture<'_, Result<Slot, JournalError>> {
        async move {
            let log = self.log.lock();
            log.check(&self.known)?;
            Ok(log.tail())
        }
        .boxed()
    }

    fn trim(&self, before: Slot) -> BoxFuture<'_, Result<(), JournalError>> {
        let mut log = self.log.lock();
        if let Err(error) = log.check(&self.known) {
            return ready(Err(error)).boxed();
        }
        let removed = before.0.saturating_sub(log.trimmed + 1).min(log.records.len() as u64);
        log.records.drain(..removed as usize);
        log.trimmed += removed;
        ready(Ok(())).boxed()
    }

    fn seal(&self, successor: Successor) -> BoxFuture<'_, Result<Slot, JournalError>> {
        let mut log = self.log.lock();
        let known = log.sealed.get_or_insert_with(|| successor.clone()).clone();
        for request in std::mem::take(&mut log.waiting).into_values().flatten() {
            log.append(request);
        }
        log.waiters = 0;
        let sealed =
            if known == successor { Ok(log.tail()) } else { Err(JournalError::Sealed(known)) };
        ready(sealed).boxed()
    }

    fn successor(&self) -> BoxFuture<'_, Result<Option<Successor>, JournalError>> {
        ready(Ok(self.log.lock().sealed.clone())).boxed()
    }
}
