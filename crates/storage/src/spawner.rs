//! Runs blocking work, such as digests and checkpoints, outside the commit loop.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use journal::FailureSignal;

/// Work that yields still gets a quarter of a busy core, so a flood cannot put it off for ever.
const YIELDING_NICE: i32 = 5;

/// Starts blocking work in the background. The simulation implements it to decide when that work
/// runs.
pub trait Spawner: Send + Sync + 'static {
    /// Runs `work` at most once, without blocking the caller.
    ///
    /// # Errors
    /// If the work cannot be started; it is dropped then.
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()>;

    /// Runs `work` at a lower priority than requests have. Threads that it starts inherit that.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    fn run_yielding(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        self.run(name, work)
    }

    /// Runs `round` until it breaks, with about `pause` between two rounds. Work that retries uses
    /// this and does not sleep itself, because only the spawner knows how its time passes.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    fn repeat(
        &self,
        name: &'static str,
        pause: Duration,
        mut round: Box<dyn FnMut() -> ControlFlow<()> + Send>,
    ) -> io::Result<()> {
        let work = move || {
            while round().is_continue() {
                // Unlike a sleep, this is a wait that simulated threads can take turns at.
                thread::park_timeout(pause);
            }
        };
        self.run(name, Box::new(work))
    }
}

/// Starts a thread for each piece of work.
#[derive(Clone, Copy, Debug)]
pub struct Threads;

impl Spawner for Threads {
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
    }

    fn run_yielding(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        let yielding = move || {
            // Other systems would lower the whole process. The work can do without.
            if cfg!(target_os = "linux") {
                rustix::process::nice(YIELDING_NICE).ok();
            }
            work();
        };
        self.run(name, Box::new(yielding))
    }
}

/// Stops the store if its background work panics.
pub struct Guarded {
    /// Runs the work.
    pub spawner: Arc<dyn Spawner>,
    /// Is told of a panic.
    pub failure: FailureSignal,
}

impl Spawner for Guarded {
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        let failure = self.failure.clone();
        self.spawner.run(name, Box::new(move || failure.guard(name, work)))
    }

    fn run_yielding(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        let failure = self.failure.clone();
        self.spawner.run_yielding(name, Box::new(move || failure.guard(name, work)))
    }

    fn repeat(
        &self,
        name: &'static str,
        pause: Duration,
        mut round: Box<dyn FnMut() -> ControlFlow<()> + Send>,
    ) -> io::Result<()> {
        let failure = self.failure.clone();
        let guarded = move || {
            let mut next = ControlFlow::Break(());
            failure.guard(name, || next = round());
            next
        };
        self.spawner.repeat(name, pause, Box::new(guarded))
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn only_the_thread_that_yields_has_a_lower_priority() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let own = nice();
        let spawner = Guarded { spawner: Arc::new(Threads), failure: FailureSignal::default() };

        let (sender, seen) = std::sync::mpsc::channel();
        spawner.run_yielding("test", Box::new(move || sender.send(nice()).unwrap())).unwrap();
        assert_eq!((seen.recv().unwrap(), nice()), ((own + YIELDING_NICE).min(19), own));
    }
}
