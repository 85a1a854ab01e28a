//! Threads that the blocking work of many stores shares.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// One piece of work. It must not panic, and returns when it wants to be called again.
pub(crate) type Job = Box<dyn FnMut() -> Option<Duration> + Send>;

/// Runs jobs in their order on a limited number of threads, and has none while it has no job.
///
/// A job must not wait for another one of the same pool, which may be queued behind it.
pub struct ThreadPool {
    name: &'static str,
    limit: usize,
    /// How long a thread without a job waits for one.
    linger: Duration,
    state: Mutex<State>,
    job_arrived: Condvar,
}

#[derive(Default)]
struct State {
    ready: VecDeque<Job>,
    /// By their time and a number that keeps them apart.
    delayed: BTreeMap<(Instant, u64), Job>,
    last_number: u64,
    threads: usize,
    /// The threads that run no job.
    idle: usize,
}

impl ThreadPool {
    /// A pool of at most `limit` threads with this name.
    #[must_use]
    pub fn new(name: &'static str, limit: usize, linger: Duration) -> Arc<Self> {
        Arc::new(Self { name, limit, linger, state: Mutex::default(), job_arrived: Condvar::new() })
    }

    /// Queues `job`, which is dropped if there is no thread and none can be started.
    pub(crate) fn submit(self: &Arc<Self>, job: Job) -> io::Result<()> {
        let mut state = self.state.lock();
        state.ready.push_back(job);
        let provided = self.provide_thread(&mut state);
        let refused = provided.is_err().then(|| state.ready.pop_back());
        drop(state);
        drop(refused);
        provided
    }

    /// Has a thread look at the queue, unless all are busy. Fails only if the pool has none.
    fn provide_thread(self: &Arc<Self>, state: &mut State) -> io::Result<()> {
        self.job_arrived.notify_one();
        if state.idle >= state.ready.len() || state.threads == self.limit {
            return Ok(());
        }

        let pool = Arc::clone(self);
        match thread::Builder::new().name(self.name.to_owned()).spawn(move || pool.work()) {
            Ok(_) => {
                state.threads += 1;
                state.idle += 1;
                Ok(())
            }
            Err(_) if state.threads > 0 => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn work(&self) {
        let mut state = self.state.lock();
        while let Some(mut job) = self.next(&mut state) {
            state.idle -= 1;
            let again = MutexGuard::unlocked(&mut state, move || job().map(|delay| (delay, job)));
            state.idle += 1;

            match again {
                Some((Duration::ZERO, job)) => state.ready.push_back(job),
                Some((delay, job)) => {
                    state.last_number += 1;
                    let key = (Instant::now() + delay, state.last_number);
                    state.delayed.insert(key, job);
                }
                None => {}
            }
        }
        state.idle -= 1;
        state.threads -= 1;
    }

    /// Waits for a job. `None` if this thread is no longer needed.
    fn next(&self, state: &mut MutexGuard<'_, State>) -> Option<Job> {
        let leaves_at = Instant::now() + self.linger;
        loop {
            let now = Instant::now();
            while let Some(due) = state.delayed.first_entry().filter(|it| it.key().0 <= now) {
                let job = due.remove();
                state.ready.push_back(job);
            }
            if let Some(job) = state.ready.pop_front() {
                return Some(job);
            }

            // The last thread stays for the delayed jobs. A busy one comes back here before long.
            let due = state.delayed.keys().next().map(|(at, _)| *at);
            let until = match due {
                Some(due) if state.threads == 1 => due,
                _ if now >= leaves_at => {
                    self.job_arrived.notify_one();
                    return None;
                }
                _ => due.map_or(leaves_at, |due| due.min(leaves_at)),
            };
            self.job_arrived.wait_until(state, until);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn many_jobs_share_the_threads_and_one_that_never_ends_starves_nobody() {
        let pool = ThreadPool::new("test", 2, Duration::from_secs(3600));
        let (report, reports) = mpsc::channel();
        for number in 0..50 {
            let report = report.clone();
            let repeat = move || {
                let is_heard = report.send((number, thread::current().id())).is_ok();
                is_heard.then_some(Duration::ZERO)
            };
            pool.submit(Box::new(repeat)).unwrap();
        }

        let mut jobs = HashSet::new();
        let mut threads = HashSet::new();
        while jobs.len() < 50 {
            let (number, thread) = reports.recv().unwrap();
            jobs.insert(number);
            threads.insert(thread);
        }
        assert!(threads.len() <= 2, "{threads:?}");
    }

    #[test]
    fn a_delayed_job_runs_although_threads_do_not_linger() {
        let pool = ThreadPool::new("test", 4, Duration::ZERO);
        let (report, reports) = mpsc::channel();
        let delay = Duration::from_millis(20);
        let mut delays = vec![delay];
        pool.submit(Box::new(move || {
            report.send(Instant::now()).unwrap();
            delays.pop()
        }))
        .unwrap();

        let times = Vec::from_iter(reports);
        assert!(times[1] - times[0] >= delay);
    }
}
