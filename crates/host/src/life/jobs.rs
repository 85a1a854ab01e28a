//! What hosts tell each other of the rollbacks, branches and restores that they are doing.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The answer to a question for progress.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Progress {
    /// `None` if no rollback, branch or restore writes to the account.
    pub job: Option<Job>,
    /// The host that answers may have entries of the account that the database has lost.
    #[serde(default)]
    pub keeps_lost_entries: bool,
}

/// A rollback, branch or restore that is under way.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Job {
    /// The host that does it.
    pub host: String,
    /// What it does now.
    pub step: Step,
    /// The bytes of that step that are done.
    pub done_bytes: u64,
    /// Their total; 0 if it is not known.
    pub total_bytes: u64,
}

/// The steps of a [`Job`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Step {
    /// It waits for the account to be loaded or stopped, or for its archive to catch up.
    Waiting,
    /// It reads the archive.
    Reading,
    /// It stores the state.
    Writing,
    /// It loads the account.
    Loading,
}

impl Step {
    /// The word that JSON has for it.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Reading => "reading",
            Self::Writing => "writing",
            Self::Loading => "loading",
        }
    }
}
