//! The long jobs that an archiver is doing, and how far each is.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A kind of job. An archiver does one of each at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Job {
    Checkpoint,
    RestoreTest,
}

/// How far a job is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobProgress {
    /// For how long it has run, with the wait for its turn.
    pub age: Duration,
    /// The stored bytes that it has written or read.
    pub done_bytes: u64,
    /// Their total; 0 if it is not known.
    pub total_bytes: u64,
}

/// The table of one archiver. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Jobs(Arc<Mutex<BTreeMap<Job, (Instant, JobProgress)>>>);

/// A job is listed until this is dropped.
pub(super) struct Listed {
    jobs: Jobs,
    job: Job,
}

impl Jobs {
    pub(super) fn begin(&self, job: Job) -> Listed {
        self.0.lock().insert(job, (Instant::now(), JobProgress::default()));
        Listed { jobs: self.clone(), job }
    }

    /// `None` unless it runs.
    pub(super) fn progress(&self, job: Job) -> Option<JobProgress> {
        let (began, progress) = *self.0.lock().get(&job)?;
        Some(JobProgress { age: began.elapsed(), ..progress })
    }
}

impl Listed {
    pub(super) fn set_total(&self, bytes: u64) {
        self.edit(|progress| progress.total_bytes = bytes);
    }

    pub(super) fn add(&self, bytes: u64) {
        self.edit(|progress| progress.done_bytes += bytes);
    }

    fn edit(&self, change: impl FnOnce(&mut JobProgress)) {
        if let Some((_, progress)) = self.jobs.0.lock().get_mut(&self.job) {
            change(progress);
        }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.jobs.0.lock().remove(&self.job);
    }
}
