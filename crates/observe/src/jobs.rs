//! The progress of long work, and the time that it still needs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Ended jobs beyond this number are forgotten, oldest first.
const MAX_ENDED: usize = 8;
/// The rate is measured over one to two of these, so that it follows a change of speed.
const RATE_WINDOW: Duration = Duration::from_secs(15);
/// A shorter measurement gives no estimate.
const MIN_MEASURED: Duration = Duration::from_millis(500);

/// The unit in which a job counts its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Unit {
    Bytes,
    Revisions,
}

/// The amount of work done and its recent rate. The caller supplies the time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Estimate {
    /// The work done so far.
    pub done: u64,
    /// All of the work; 0 while it is unknown.
    pub total: u64,
    window: Option<Window>,
}

/// Two earlier readings. The rate is measured from the older, which the newer replaces in time.
#[derive(Clone, Copy, Debug)]
struct Window {
    older: Reading,
    newer: Reading,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    at: Instant,
    done: u64,
}

impl Estimate {
    /// Records a reading. The measurement restarts if `done` has decreased.
    pub fn update(&mut self, now: Instant, done: u64, total: u64) {
        if done < self.done {
            self.window = None;
        }

        let reading = Reading { at: now, done };
        let window = self.window.get_or_insert(Window { older: reading, newer: reading });
        if now - window.newer.at >= RATE_WINDOW {
            *window = Window { older: window.newer, newer: reading };
        }
        self.done = done;
        self.total = total;
    }

    /// The share that is done, from 0 to 100.
    #[must_use]
    pub fn percent(&self) -> u64 {
        (u128::from(self.done.min(self.total)) * 100 / u128::from(self.total.max(1))) as u64
    }

    /// The time left at the recent rate. It grows while the work stalls. `None` if the rate or the
    /// remaining work is unknown.
    #[must_use]
    pub fn left(&self, now: Instant) -> Option<Duration> {
        let Reading { at: since, done: before } = self.window?.older;
        let measured = Some(now - since).filter(|measured| *measured >= MIN_MEASURED)?;
        let remaining = self.total.checked_sub(self.done).filter(|remaining| *remaining > 0)?;
        let seconds = measured.as_secs_f64() * remaining as f64 / (self.done - before) as f64;
        Duration::try_from_secs_f64(seconds).ok()
    }
}

/// The state of one job at an instant.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct JobStatus {
    pub name: &'static str,
    pub unit: Unit,
    pub estimate: Estimate,
    pub started: Instant,
    pub ended: Option<Instant>,
    /// False for a job that runs, failed or was canceled.
    pub finished: bool,
}

/// The running jobs of a process and the last ones that ended. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct Jobs(Arc<Mutex<Vec<Arc<Mutex<JobStatus>>>>>);

impl Jobs {
    /// Adds a running job. The caller limits their number.
    #[must_use]
    pub fn start(&self, name: &'static str, unit: Unit) -> Job {
        let estimate = Estimate::default();
        let started = Instant::now();
        let status = JobStatus { name, unit, estimate, started, ended: None, finished: false };
        let status = Arc::new(Mutex::new(status));
        let has_ended = |job: &Arc<Mutex<JobStatus>>| job.lock().ended.is_some();
        let mut jobs = self.0.lock();
        let excess = jobs.iter().filter(|job| has_ended(job)).count().saturating_sub(MAX_ENDED);
        jobs.extract_if(.., |job| has_ended(job)).take(excess).for_each(drop);
        jobs.push(Arc::clone(&status));
        Job(status)
    }

    /// All jobs in the order of their start.
    #[must_use]
    pub fn list(&self) -> Vec<JobStatus> {
        self.0.lock().iter().map(|job| job.lock().clone()).collect()
    }
}

/// The handle through which work reports its progress. Dropping it without [`Job::finish`] marks
/// the job as stopped.
#[derive(Debug)]
pub struct Job(Arc<Mutex<JobStatus>>);

impl Job {
    /// Records that `done` of `total` units are done.
    pub fn update(&self, done: u64, total: u64) {
        self.0.lock().estimate.update(Instant::now(), done, total);
    }

    /// The last reading.
    #[must_use]
    pub fn estimate(&self) -> Estimate {
        self.0.lock().estimate
    }

    /// Ends the job as successful.
    pub fn finish(self) {
        self.0.lock().finished = true;
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.0.lock().ended = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_the_recent_rate() {
        let start = Instant::now();
        let mut estimate = Estimate::default();
        let at = |seconds| start + Duration::from_secs(seconds);
        estimate.update(at(0), 0, 1000);
        assert_eq!(estimate.left(at(5)), None, "no work is done yet");
        (1..=60).for_each(|second| estimate.update(at(second), second * 10, 1000));
        assert_eq!(estimate.left(at(60)), Some(Duration::from_secs(40)));
        (61..=100).for_each(|second| estimate.update(at(second), 540 + second, 1000));
        assert_eq!(estimate.left(at(100)), Some(Duration::from_secs(360)));
        assert!(estimate.left(at(110)) > estimate.left(at(100)), "the work stalls");
        estimate.update(at(111), 5, 1000);
        assert_eq!(estimate.left(at(112)), None, "the work began again");
    }

    #[test]
    fn only_ended_jobs_are_forgotten() {
        let jobs = Jobs::default();
        let _running = jobs.start("running", Unit::Bytes);
        (0..50).for_each(|_| jobs.start("short", Unit::Bytes).finish());
        drop(jobs.start("canceled", Unit::Bytes));
        let list = jobs.list();
        let [first, .., short, last] = &list[..] else { panic!("{list:?}") };
        assert_eq!((list.len(), first.name, first.ended), (MAX_ENDED + 2, "running", None));
        assert!(short.finished && !last.finished && last.ended.is_some());
    }
}
