//! Blocking work of a store that has a thread only while there is something to do.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::failure::{FailureSignal, StoreFailure};
use crate::thread_pool::{Job, ThreadPool};

/// Calls a function on a thread of a pool after each [`wake`](Self::wake), never twice at the same
/// time.
///
/// If the function panics or no thread can be started, the store fails. The function is then
/// dropped with all that it owns, which is how those who wait for it find out.
#[derive(Clone)]
pub struct OnDemand(Arc<Shared>);

struct Shared {
    pool: Arc<ThreadPool>,
    /// The name of the work in a failure.
    part: &'static str,
    failure: FailureSignal,
    state: Mutex<State>,
    became_idle: Condvar,
}

struct State {
    /// `None` while it is queued or runs, and after the end.
    work: Option<Job>,
    is_woken: bool,
    /// The pool has the work.
    is_busy: bool,
    /// The pool has a delayed job that will wake the work.
    has_timer: bool,
}

impl OnDemand {
    /// Starts no thread yet. `work` should do one step, so that others get their turn, and return
    /// the time after which it wants another call. That may come earlier, or as late as a time that
    /// it has asked for before.
    pub fn new(
        pool: Arc<ThreadPool>,
        part: &'static str,
        failure: FailureSignal,
        work: impl FnMut() -> Option<Duration> + Send + 'static,
    ) -> Self {
        let work: Option<Job> = Some(Box::new(work));
        let state = Mutex::new(State { work, is_woken: false, is_busy: false, has_timer: false });
        Self(Arc::new(Shared { pool, part, failure, state, became_idle: Condvar::new() }))
    }

    /// Makes sure that a call of the function begins after this one. Does not wait for it.
    pub fn wake(&self) {
        let mut state = self.0.state.lock();
        state.is_woken = true;
        let mut work = state.work.take();
        if work.is_none() {
            return;
        }
        state.is_busy = true;
        drop(state);

        let shared = Arc::clone(&self.0);
        if let Err(error) = self.0.pool.submit(Box::new(move || shared.step(&mut work))) {
            let why = format!("cannot start a thread for {}: {error}", self.0.part);
            self.0.failure.report(StoreFailure::Disk(why));
            self.0.rest(&mut self.0.state.lock());
        }
    }

    /// Blocks until the function neither runs nor is queued, and drops it.
    pub fn finish(&self) {
        let mut state = self.0.state.lock();
        self.0.became_idle.wait_while(&mut state, |state| state.is_busy);
        let work = state.work.take();
        drop(state);
        drop(work);
    }
}

impl Shared {
    /// Calls the work once. Returns zero if the pool is to keep it for another call.
    fn step(self: &Arc<Self>, held: &mut Option<Job>) -> Option<Duration> {
        self.state.lock().is_woken = false;
        let mut work = held.take()?;
        let mut delay = None;
        self.failure.guard(self.part, || {
            delay = work();
            *held = Some(work);
        });

        // The check and the return of the work are one step, so no wake-up falls between them.
        let mut state = self.state.lock();
        if held.is_some() && (state.is_woken || delay == Some(Duration::ZERO)) {
            return Some(Duration::ZERO);
        }
        state.work = held.take();
        self.rest(&mut state);

        let delay = delay?;
        if state.has_timer {
            return None;
        }
        state.has_timer = true;
        drop(state);

        // This thread belongs to the pool, so the pool refuses no job.
        drop(self.pool.submit(timer(Arc::downgrade(self), delay)));
        None
    }

    fn rest(&self, state: &mut State) {
        state.is_busy = false;
        self.became_idle.notify_all();
    }
}

/// A job that wakes the work after `delay`.
fn timer(shared: Weak<Shared>, delay: Duration) -> Job {
    let mut delay = Some(delay);
    Box::new(move || {
        if delay.is_some() {
            return delay.take();
        }
        let shared = shared.upgrade()?;
        shared.state.lock().has_timer = false;
        OnDemand(shared).wake();
        None
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
    use std::sync::mpsc;

    use super::*;

    fn pool() -> Arc<ThreadPool> {
        ThreadPool::new("test", 2, Duration::ZERO)
    }

    #[test]
    fn a_call_that_is_asked_for_later_comes_without_a_wake_up() {
        let (answer, answers) = mpsc::channel();
        let mut delays = vec![Duration::from_millis(10), Duration::ZERO];
        let work = move || {
            answer.send(delays.len()).unwrap();
            delays.pop()
        };
        let worker = OnDemand::new(pool(), "the test", FailureSignal::default(), work);

        worker.wake();
        assert_eq!(Vec::from_iter(answers.iter().take(3)), [2, 1, 0]);
        worker.finish();
    }

    #[test]
    fn no_wake_up_is_lost_when_the_thread_is_about_to_end() {
        let asked = Arc::new(AtomicU32::new(0));
        let (answer, answers) = mpsc::channel();
        let seen = Arc::clone(&asked);
        let work = move || {
            answer.send(seen.load(SeqCst)).unwrap();
            None
        };
        let worker = OnDemand::new(pool(), "the test", FailureSignal::default(), work);

        for round in 1..=500 {
            asked.store(round, SeqCst);
            worker.wake();
            while answers.recv().unwrap() < round {}
        }
        worker.finish();
    }

    #[test]
    fn a_panic_fails_the_store_and_wakes_who_waits() {
        let failure = FailureSignal::default();
        let (answer, answers) = mpsc::channel::<()>();
        let work = move || panic!("with {answer:?}");
        let worker = OnDemand::new(pool(), "the test", failure.clone(), work);

        worker.wake();
        assert!(answers.recv().is_err());
        worker.finish();
        assert!(matches!(failure.get(), Some(StoreFailure::Panic { part: "the test", .. })));
    }
}
