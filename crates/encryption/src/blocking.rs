//! Runs blocking calls, such as those to a KMS, outside the caller's executor.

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
