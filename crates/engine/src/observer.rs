//! The measurements of the commit path, for metrics and traces.

use std::time::Duration;

use state::{Command, Outcome};

/// An entry that was applied and published.
#[derive(Clone, Copy, Debug)]
pub struct Applied<'a> {
    /// Its commands.
    pub commands: &'a [Command],
    /// The outcome of each command.
    pub outcomes: &'a [Outcome],
    /// Its bytes in the journal.
    pub bytes: u64,
    /// The duration of the append; `None` for another member's entry.
    pub append: Option<Duration>,
    /// The time from learning that it is durable until its view was published.
    pub lag: Duration,
    /// The part of `lag` spent in the state machine.
    pub apply: Duration,
}

/// A checkpoint that is durable.
#[derive(Clone, Copy, Debug)]
pub struct Checkpointed {
    /// The time from the first write to the rename.
    pub took: Duration,
    /// The duration of the final sync.
    pub sync: Duration,
}

/// Receives measurements on the commit loop's thread, so its methods must be quick and must not
/// block.
pub trait Observer: Send + Sync + 'static {
    /// An entry was applied.
    fn applied(&self, _: &Applied<'_>) {}

    /// A step of a compaction blocked the commit loop for this long.
    fn compaction_step(&self, _: Duration) {}

    /// A compaction finished, this long after it was committed.
    fn compacted(&self, _: Duration) {}

    /// A checkpoint was written.
    fn checkpointed(&self, _: &Checkpointed) {}
}

/// Discards all measurements.
impl Observer for () {}

/// When one command passed each stage, by the engine's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitTimes {
    /// It entered the inbox.
    pub queued: Duration,
    /// Its entry was sent to the journal.
    pub sent: Duration,
    /// The journal reported the entry as durable.
    pub durable: Duration,
    /// The entry was applied and its view published.
    pub applied: Duration,
}
