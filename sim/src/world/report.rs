//! What a run hands back.

use std::time::Duration;

use crate::runtime::counts::Counts;

/// The result of a run.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// The digest of the trace and its number of events.
    pub digest: (u64, u64),
    /// The injected faults.
    pub counts: Counts,
    /// The violations found.
    pub findings: Vec<String>,
    /// The simulated duration.
    pub simulated: Duration,
    /// The number of client calls, and of those with a known outcome.
    pub calls: (u64, u64),
    /// The number of events that watches received.
    pub watched: u64,
    /// The readable trace, if it was asked for.
    pub trace: Vec<String>,
}
