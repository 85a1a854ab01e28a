//! Runs blocking work, such as digests and checkpoints, outside the commit loop.

use std::io;
use std::sync::Arc;
use std::thread;

use journal::FailureSignal;

/// Starts blocking work in the background. The simulation implements it to decide when that work
/// runs.
pub trait Spawner: Send + Sync + 'static {
    /// Runs `work` at most once, without blocking the caller.
    ///
    /// # Errors
    /// If the work cannot be started; it is dropped then.
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()>;
}

/// Starts a thread for each piece of work.
#[derive(Clone, Copy, Debug)]
pub struct Threads;

impl Spawner for Threads {
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
    }
}

/// Stops the store if its background work panics.
pub(crate) struct Guarded {
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) failure: FailureSignal,
}

impl Spawner for Guarded {
    fn run(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        let failure = self.failure.clone();
        self.spawner.run(name, Box::new(move || failure.guard(name, work)))
    }
}
