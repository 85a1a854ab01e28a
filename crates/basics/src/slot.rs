//! The number of an entry.

use std::fmt;

/// The number of a slot of the journal, and so of the entry in it. Clients see it as the Raft
/// index.
///
/// The first slot is 1. A state, a checkpoint or a member is *at* the slot of the last entry that
/// it has applied, which is 0 before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(pub u64);

impl Slot {
    /// The slot after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
