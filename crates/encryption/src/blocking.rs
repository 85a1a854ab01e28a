//! Keeps slow work, such as a call to a KMS, from stalling the caller's executor.

use std::task::Poll;
use std::{io, thread};

use futures::channel::oneshot;

/// The reason why [`unblock`] has no result.
#[derive(Debug, thiserror::Error)]
pub enum ThreadError {
    /// The thread could not be started, so the work has not begun.
    #[error("cannot start a thread to load keys: {0}")]
    NotStarted(io::Error),
    /// The work has panicked.
    #[error("the thread that loads keys has panicked")]
    Panicked,
}

/// Runs `work` on a new thread. Works on any executor and does not delay its shutdown.
///
/// # Errors
/// If the thread cannot be started, or panics.
pub async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ThreadError> {
    let (sender, result) = oneshot::channel();
    thread::Builder::new()
        .name("keys".to_owned())
        .spawn(move || drop(sender.send(work())))
        .map_err(ThreadError::NotStarted)?;
    result.await.map_err(|_| ThreadError::Panicked)
}

/// Lets the executor run its other tasks once.
pub(crate) fn yield_now() -> impl Future<Output = ()> {
    let mut yielded = false;
    std::future::poll_fn(move |context| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
}
