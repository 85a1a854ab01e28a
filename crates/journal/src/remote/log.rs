//! The state that a client's append, read and background tasks share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::backend::{Backend, BatchResult, Limits, ReadBatch, State};
use super::known::{Found, Known, EntryId};
use super::stats::Stats;
use crate::{JournalError, Nonce, Slot, Successor};

/// A client's backend and its cached knowledge of the log.
pub(super) struct Log {
    pub(super) backend: Arc<dyn Backend>,
    pub(super) limits: Limits,
    /// How long an append waits for a connection or a throttled database.
    pub(super) deadline: Duration,
    /// Where the client's tasks run.
    pub(super) runtime: Handle,
    pub(super) stats: Arc<Stats>,
    pub(super) known: Known,
    /// The member knows entries from before this client was opened. They must be compared even if
    /// the backend loses none.
    unchecked: AtomicBool,
    extent: Mutex<Extent>,
}

/// The last observed end of the log.
struct Extent {
    tail: Slot,
    successor: Option<Successor>,
}

impl Log {
    pub(super) fn new(backend: Arc<dyn Backend>, stats: Arc<Stats>, deadline: Duration) -> Self {
        Self {
            limits: backend.limits(),
            backend,
            deadline,
            runtime: Handle::current(),
            stats,
            known: Known::default(),
            unchecked: AtomicBool::new(false),
            extent: Mutex::new(Extent { tail: Slot(1), successor: None }),
        }
    }

    /// The first free slot, as it was seen last.
    pub(super) fn tail(&self) -> Slot {
        self.extent.lock().tail
    }

    /// Returns the tail and successor if the log is known to be sealed.
    pub(super) fn end(&self) -> Option<(Slot, Successor)> {
        let extent = self.extent.lock();
        extent.successor.clone().map(|successor| (extent.tail, successor))
    }

    /// Records an observed state, which may be stale.
    pub(super) fn saw(&self, state: &State) {
        let mut extent = self.extent.lock();
        if extent.successor.is_none() {
            extent.tail = extent.tail.max(state.tail);
        }
        if let Some(successor) = &state.successor {
            *extent = Extent { tail: state.tail, successor: Some(successor.clone()) };
        }
    }

    /// Notes that a slot is taken.
    pub(super) fn taken(&self, slot: Slot) {
        let mut extent = self.extent.lock();
        if extent.successor.is_none() {
            extent.tail = extent.tail.max(slot.next());
        }
    }

    /// Moves the tail back, because the database lost entries that the member does not rely on.
    pub(super) fn recede(&self, tail: Slot) {
        self.extent.lock().tail = tail;
    }

    /// Notes an entry that the member has learnt of elsewhere.
    pub(super) fn remember(&self, slot: Slot, nonce: Option<Nonce>) {
        if self.known.last().slot == Slot(0) {
            self.unchecked.store(true, Ordering::SeqCst);
        }
        self.known.note(slot, nonce);
    }

    /// Returns true if entries must be compared before the next append, whatever the backend
    /// guarantees.
    pub(super) fn is_unchecked(&self) -> bool {
        self.unchecked.load(Ordering::SeqCst)
    }

    /// The entries that an answer of the database has to be compared with: none if the backend
    /// loses none, unless `always` asks for them.
    pub(super) fn relied_on(&self, always: bool) -> Vec<EntryId> {
        if !always && !self.backend.can_lose() && !self.is_unchecked() {
            return Vec::new();
        }
        self.known.last_two().into_iter().filter(|mark| mark.slot > Slot(0)).collect()
    }

    /// Compares what was seen with what the member relies on.
    ///
    /// # Errors
    /// [`JournalError::Diverged`] if the database contradicts it; see [`Known::compare`].
    pub(super) fn compare(
        &self,
        batch: &ReadBatch,
        result: &BatchResult,
    ) -> Result<(), JournalError> {
        let State { first, tail, .. } = result.state;
        for (mark, nonce) in &result.known {
            // The tail may lag unless it was requested.
            let is_behind = !batch.tail && nonce.is_some();
            let tail = if is_behind { tail.max(mark.slot.next()) } else { tail };
            self.known.compare(*mark, Found { first, tail, nonce: *nonce })?;
        }
        // An entry that was trimmed cannot be compared any more.
        let newest = self.known.last().slot;
        if newest < first || result.known.iter().any(|(mark, _)| mark.slot == newest) {
            self.unchecked.store(false, Ordering::SeqCst);
        }
        Ok(())
    }
}
