//! Threads of their own for TLS handshakes.
//!
//! When an account moves or a host dies, thousands of clients connect at once. On the host's main
//! runtime their handshakes would queue in front of requests, heartbeats and probes, and the hosts
//! would take each other for dead. Here they wait only for one another.

use std::io;
use std::num::NonZero;

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// The threads for one kind of handshake. They sleep while there is none.
pub(super) struct Handshakes(Option<Runtime>);

impl Handshakes {
    /// Starts one thread for every `cores_per_thread` cores, and at least one.
    pub(super) fn start(name: &str, cores_per_thread: usize) -> Result<Self, String> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let runtime = Builder::new_multi_thread()
            .worker_threads((cores / cores_per_thread).max(1))
            .thread_name(name)
            .enable_time()
            .build();
        let failed = |error: io::Error| format!("cannot start threads: {error}");
        Ok(Self(Some(runtime.map_err(failed)?)))
    }

    /// Runs `handshake` on these threads. Its socket stays with the runtime that has opened it.
    /// Dropping the future cancels it. Returns `None` if it has panicked.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        handshake: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let mut task = JoinSet::new();
        task.spawn_on(handshake, self.0.as_ref()?.handle());
        task.join_next().await?.ok()
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        // A plain drop would block, which no task may do.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_handshake_that_computes_holds_up_no_task_of_the_caller() {
        let handshakes = Handshakes::start("test", 1).unwrap();
        let (sender, receiver) = mpsc::channel();

        // The test's runtime has one thread, on which these two could not both go on.
        let busy = handshakes.run(async move { receiver.recv_timeout(Duration::from_secs(60)) });
        let other = async {
            tokio::task::yield_now().await;
            sender.send(()).ok();
        };
        assert_eq!(tokio::join!(busy, other).0, Some(Ok(())));
    }
}
