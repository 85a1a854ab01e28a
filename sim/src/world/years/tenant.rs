//! What the simulator knows of one account, and expects of it.

use std::collections::BTreeMap;
use std::time::Duration;

use account::{AccountId, Name};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Counted in eight steps, each of which is shorter than any leap.
pub(super) const DELETED_RETENTION: Duration = Duration::from_hours(2);

/// How the clients of an account use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Habit {
    /// They stay connected, and write in every round.
    Busy,
    /// They stay connected, and seldom write.
    Resting,
    /// They come for a write, and leave.
    Visited,
    /// They have come once.
    Unloaded,
    /// They have come once, and the operator has closed the account.
    Suspended,
    /// The operator has made it in order to delete it.
    Temporary,
}

/// One account.
pub(super) struct Tenant {
    pub(super) id: AccountId,
    pub(super) name: Name,
    pub(super) habit: Habit,
    /// Every acknowledged write.
    pub(super) content: BTreeMap<String, String>,
    pub(super) overwritten: Vec<Overwritten>,
    /// Dropping it closes the connection of its clients.
    pub(super) connection: Option<oneshot::Sender<()>>,
    pub(super) deletion: Option<Deletion>,
    /// Its archive has lost something, which its host need not notice before the next long leap.
    pub(super) is_damaged: bool,
}

/// A value that a client has overwritten and compacted.
pub(super) struct Overwritten {
    pub(super) value: String,
    /// Until then the archive must have it; `None` if it has not been seen there, or was lost.
    pub(super) kept_until: Option<Instant>,
    /// The leaps by more than the retention that the account has been through since.
    pub(super) long_leaps: u32,
}

/// An account that the operator has deleted.
#[derive(Clone, Copy)]
pub(super) struct Deletion {
    /// Until then it can be brought back.
    pub(super) kept_until: Instant,
    /// The leaps after which it must be erased.
    pub(super) leaps_left: u32,
}

impl Tenant {
    pub(super) const fn new(id: AccountId, name: Name, habit: Habit) -> Self {
        Self {
            id,
            name,
            habit,
            content: BTreeMap::new(),
            overwritten: Vec::new(),
            connection: None,
            deletion: None,
            is_damaged: false,
        }
    }

    pub(super) const fn stays_connected(&self) -> bool {
        matches!(self.habit, Habit::Busy | Habit::Resting)
    }
}
