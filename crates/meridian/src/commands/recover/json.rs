//! The JSON of `meridian recover`.

use admin::history::model::Restore;
use backup::timestamp;
use recovery::Difference;
use recovery::remains::{self, Origin};
use serde::Serialize;

/// How a command has ended that has not failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    /// A process has the data directory, so the store was not examined.
    Running,
    Healthy,
    /// The server mends the damage when it starts.
    Heals,
    /// A dry run has found something to do.
    Planned,
    Recovered,
}

/// All that is known so far. A command that fails prints it too.
#[derive(Default, Serialize)]
pub(super) struct Document {
    /// Null if the command has failed.
    pub(super) status: Option<Status>,
    /// The states that are left of a store that is not healthy.
    pub(super) candidates: Vec<Candidate>,
    /// The one that is kept, or would be.
    pub(super) keep: Option<Origin>,
    /// What that does to the state in the journal.
    pub(super) changes: Option<Difference>,
    /// The revision at which the store goes on, if a timeline has begun.
    pub(super) revision: Option<i64>,
    /// The accounts of a running service that were restored, or would be.
    pub(super) accounts: Vec<Restore>,
    pub(super) warnings: Vec<String>,
}

#[derive(Serialize)]
pub(super) struct Candidate {
    place: Origin,
    revision: i64,
    time: String,
    keys: usize,
    /// The places that have something which this one lacks.
    loses_from: Vec<Origin>,
}

impl From<&remains::Candidate> for Candidate {
    fn from(candidate: &remains::Candidate) -> Self {
        Self {
            place: candidate.origin,
            revision: candidate.extent.revision.0,
            time: timestamp::format(candidate.extent.clock),
            keys: candidate.keys,
            loses_from: candidate.losses.iter().map(|(place, _)| *place).collect(),
        }
    }
}
