//! Keeps slow work, such as a call to a KMS, from stalling the caller's executor.

use std::task::Poll;
use std::thread;

use futures::channel::oneshot;

/// Runs `work` on a new thread. Works on any executor and does not delay its shutdown.
///
/// # Errors
/// If the thread cannot be started, or panics.
pub async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, String> {
    let (sender, result) = oneshot::channel();
    thread::Builder::new()
        .name("keys".to_owned())
        .spawn(move || drop(sender.send(work())))
        .map_err(|error| format!("cannot start a thread to load keys: {error}"))?;
    result.await.map_err(|_| "the thread that loads keys has panicked".to_owned())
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
