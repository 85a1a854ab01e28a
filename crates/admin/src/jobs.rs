//! The jobs of a host, as the API shows them.

use std::collections::BTreeMap;

use account::AccountId;
use host::life::schedule::{JobStatus, Task};
use serde::{Deserialize, Serialize};

/// Work that a host is doing, or is late with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JobView {
    /// The account; `None` for the catalogue.
    pub account: Option<String>,
    /// The host that owes it.
    pub host: String,
    /// Such as `backup`, `restore_test`, `expiry`, `erasure`, `move` or `restore`. Later releases
    /// may add more.
    pub task: String,
    /// For how long it has been due.
    pub seconds: u64,
    /// It has failed, or has been due for longer than a host in good order needs.
    #[serde(rename = "overdue")]
    pub is_overdue: bool,
    /// What it does now; `None` while it waits.
    pub step: Option<String>,
    /// The bytes of that step that are done.
    pub done_bytes: u64,
    /// Their total; 0 if it is not known.
    pub total_bytes: u64,
    /// Why its last attempt has failed, or what it waits for.
    pub obstacle: Option<String>,
}

/// Those of `jobs` that run or are overdue. The others only wait for their turn.
pub(crate) fn views<'a>(host: &str, jobs: impl IntoIterator<Item = &'a JobStatus>) -> Vec<JobView> {
    let view = |job: &JobStatus| JobView {
        account: job.account.as_ref().map(ToString::to_string),
        host: host.to_owned(),
        task: job.task.as_str().to_owned(),
        seconds: job.age.as_secs(),
        is_overdue: job.is_overdue,
        step: job.progress.map(|progress| progress.step.to_owned()),
        done_bytes: job.progress.map_or(0, |progress| progress.done_bytes),
        total_bytes: job.progress.map_or(0, |progress| progress.total_bytes),
        obstacle: job.obstacle.clone(),
    };
    jobs.into_iter().filter(|job| job.progress.is_some() || job.is_overdue).map(view).collect()
}

/// By account, what holds up its jobs with one of these tasks.
pub(crate) fn obstacles(jobs: &[JobStatus], tasks: &[Task]) -> BTreeMap<AccountId, String> {
    let of_tasks = jobs.iter().filter(|job| tasks.contains(&job.task));
    of_tasks.filter_map(|job| Some((job.id?, job.obstacle.clone()?))).collect()
}

/// The tasks that take a store to another backend.
pub(crate) const MOVING: [Task; 2] = [Task::Move, Task::Cleanup];
