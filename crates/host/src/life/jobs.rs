//! The tables of the rollbacks, branches, restores and moves that a host is doing.

use std::collections::BTreeMap;

use account::Name;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use server::hosted::StoreName;

/// The jobs of one host, by the account that each writes to.
pub type Jobs = Mutex<BTreeMap<Name, Job>>;

/// The moves between backends of one host, by the store that moves.
pub type Reports = Mutex<BTreeMap<StoreName, MoveReport>>;

/// How far the move of one store is.
#[derive(Clone, Debug, Default)]
pub struct MoveReport {
    /// The bytes that are copied.
    pub done_bytes: u64,
    /// Their total; 0 if it is not known yet.
    pub total_bytes: u64,
    /// Why the last attempt has failed.
    pub obstacle: Option<String>,
}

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
