//! The thread that runs the engine's commit loop on its own runtime. A remote journal's append
//! connection uses the same runtime, so an append wakes no other thread.

use std::future::Future;
use std::io;
use std::thread::{Builder, JoinHandle};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::{self, Handle};
use tokio::sync::oneshot;

/// The started thread, waiting for the commit loop.
pub struct CommitThread {
    handle: Handle,
    work: oneshot::Sender<BoxFuture<'static, ()>>,
    ended: oneshot::Receiver<()>,
    thread: JoinHandle<()>,
}

/// Handles to the thread while it runs the commit loop.
pub struct RunningCommitThread {
    /// Resolves when the loop returns or panics.
    pub ended: oneshot::Receiver<()>,
    /// The thread, which exits after the loop.
    pub thread: JoinHandle<()>,
}

impl CommitThread {
    /// Starts the thread. It exits when this value is dropped or the loop ends.
    ///
    /// # Errors
    /// If the runtime or the thread cannot be created.
    pub fn start() -> io::Result<Self> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (work, given) = oneshot::channel::<BoxFuture<'static, ()>>();
        let (ending, ended) = oneshot::channel();
        let thread = Builder::new().name("commit".to_owned()).spawn(move || {
            runtime.block_on(async {
                if let Ok(work) = given.await {
                    work.await;
                }
            });
            // Do not wait for a pending DNS lookup.
            runtime.shutdown_background();
            drop(ending);
        })?;
        Ok(Self { handle, work, ended, thread })
    }

    /// The thread's runtime.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Runs the commit loop on the thread.
    #[must_use]
    pub fn run(
        self,
        commit_loop: impl Future<Output = ()> + Send + 'static,
    ) -> RunningCommitThread {
        // If the thread has died, `ended` reports it.
        drop(self.work.send(commit_loop.boxed()));
        RunningCommitThread { ended: self.ended, thread: self.thread }
    }
}
