//! Remembers that the journal has refused an append for lack of room.

use std::time::Duration;

use parking_lot::Mutex;
use state::Slot;

/// Only an append shows whether there is room again, and an idle store makes none.
const REMEMBERED: Duration = Duration::from_secs(60);

/// The last refusal. The journal counts as full until an entry is applied after it, or for
/// [`REMEMBERED`].
#[derive(Default)]
pub(crate) struct JournalRoom(Mutex<Option<Refusal>>);

#[derive(Clone, Copy)]
struct Refusal {
    applied: Slot,
    at: Duration,
}

impl JournalRoom {
    pub(super) fn refused(&self, applied: Slot, now: Duration) {
        *self.0.lock() = Some(Refusal { applied, at: now });
    }

    pub(crate) fn is_full(&self, applied: Slot, now: Duration) -> bool {
        self.0.lock().is_some_and(|last| last.applied == applied && now < last.at + REMEMBERED)
    }
}
