//! What a host tells of a job.

use std::time::Duration;

use account::{AccountId, Name};
use tokio::time::Instant;

use super::next::Settings;
use super::task::{Lane, Task};

/// A step of an erasure that takes this long is reported, although it has not failed.
const SLOW_STEP: Duration = Duration::from_secs(15);

/// A task that is due, or that an operator has asked for.
#[derive(Clone, Debug)]
pub struct JobStatus {
    /// `None` for the catalogue.
    pub account: Option<Name>,
    /// `None` for the catalogue, and for a branch that has no record yet.
    pub id: Option<AccountId>,
    /// What is to be done.
    pub task: Task,
    /// For how long it has been due.
    pub age: Duration,
    /// `None` while it waits.
    pub progress: Option<JobProgress>,
    /// Why its last attempt has failed, or what a slow erasure waits for.
    pub obstacle: Option<String>,
    /// It has failed, or has been due for longer than a host in good order needs.
    pub is_overdue: bool,
}

/// How far a job is.
#[derive(Clone, Copy, Debug)]
pub struct JobProgress {
    /// What it does now.
    pub step: &'static str,
    /// The bytes of that step that are done.
    pub done_bytes: u64,
    /// Their total; 0 if it is not known.
    pub total_bytes: u64,
    step_since: Instant,
}

impl JobProgress {
    pub(crate) const fn new(step: &'static str, now: Instant) -> Self {
        Self { step, done_bytes: 0, total_bytes: 0, step_since: now }
    }

    pub(crate) const fn with_bytes(self, done_bytes: u64, total_bytes: u64) -> Self {
        Self { done_bytes, total_bytes, ..self }
    }

    /// Keeps the beginning of a step that goes on.
    pub(super) fn after(self, earlier: Option<Self>) -> Self {
        let same = earlier.filter(|earlier| earlier.step == self.step);
        Self { step_since: same.unwrap_or(self).step_since, ..self }
    }

    /// What a step of `task` waits for, if that takes so long that the operator should know.
    pub(super) fn slowness(&self, task: Task, now: Instant) -> Option<String> {
        let is_slow = task == Task::Erasure && now.duration_since(self.step_since) >= SLOW_STEP;
        is_slow.then(|| format!("it waits for {}", self.step))
    }
}

impl JobStatus {
    /// Sets [`Self::is_overdue`]. A survey and a change of a record fail at each short outage,
    /// which has findings of its own, so only their age counts.
    pub(super) fn judged(self, settings: &Settings) -> Self {
        let patience = match self.task {
            // A host does these for thousands of accounts, one at a time.
            Task::RestoreTest => settings.test_interval,
            Task::Expiry | Task::Encryption => Some(Duration::from_hours(24)),
            // These take as long as their data does.
            task if matches!(task.lane(), Lane::Move | Lane::Request) => None,
            _ => Some(Duration::from_hours(1)),
        };
        let is_late = patience.is_some_and(|patience| self.age >= patience);
        let is_routine = matches!(self.task.lane(), Lane::Survey | Lane::Record);
        Self { is_overdue: is_late || (self.obstacle.is_some() && !is_routine), ..self }
    }
}
