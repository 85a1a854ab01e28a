//! The violations that the oracle reports, each with the invariant that it breaks.

use std::fmt;

/// Findings beyond this limit are only counted.
const LIMIT: usize = 500;

/// The invariants, numbered as in `docs/internals/invariants.md` if they are listed there.
pub mod invariant {
    /// Invariant 1.
    pub const REVISIONS: &str = "1: the revision grows by one for each changing command";
    /// Invariant 2.
    pub const POSITIONS: &str = "2: applied <= durable <= tail";
    /// Invariant 3.
    pub const WATCHES: &str = "3: a watcher sees every event once, in order, whole";
    /// Invariant 4.
    pub const DIGESTS: &str = "4: same bytes, same digest";
    /// Invariant 5.
    pub const DURABILITY: &str = "5: nothing that was shown is taken back";
    /// Invariant 6.
    pub const ONCE: &str = "6: a request takes effect once or not at all";
    /// Invariant 15, extended to writes.
    pub const REAL_TIME: &str = "15: a request sees everything that completed before it began";
    /// Invariant 16.
    pub const AGREEMENT: &str = "16: members have the same state";
    /// A reply matches the state at its revision.
    pub const EXACT: &str = "replies are exact";
    /// Reads below the compacted revision are refused, others are not.
    pub const COMPACTION: &str = "compaction refuses below its revision, and only there";
    /// Invariant 20. The keys of a lease are also deleted atomically.
    pub const LEASES: &str = "20: a lease lasts for its TTL, and its keys are deleted with it";
    /// The recording has everything that the checks need.
    pub const RECORD: &str = "the recording is complete";
}

/// One violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// One of the constants in [`invariant`].
    pub invariant: &'static str,
    /// The client, the time, and the expected and actual results.
    pub text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}] {}", self.invariant, self.text)
    }
}

/// A bounded list of findings.
#[derive(Debug, Default)]
pub(super) struct Findings {
    reported: Vec<Finding>,
    omitted: usize,
}

impl Findings {
    pub(super) fn add(&mut self, invariant: &'static str, text: String) {
        if self.reported.len() < LIMIT {
            self.reported.push(Finding { invariant, text });
        } else {
            self.omitted += 1;
        }
    }

    pub(super) fn into_list(mut self) -> Vec<Finding> {
        if self.omitted > 0 {
            let text = format!("{} more findings are omitted", self.omitted);
            self.reported.push(Finding { invariant: invariant::RECORD, text });
        }
        self.reported
    }
}
