//! Runs the archiver on a thread of its own, so that a hanging mount blocks nothing else.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use backup::{Archiver, Error};
use journal::FailureSignal;
use tokio::sync::oneshot;

/// How long a shutdown waits for the last entries to be copied.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// The thread that runs the archiver. Dropping this stops it.
pub(crate) struct ArchiverThread {
    stop: oneshot::Sender<()>,
    flushed: oneshot::Receiver<Result<(), Error>>,
}

impl ArchiverThread {
    pub(crate) fn spawn(archiver: Arc<Archiver>, failure: &FailureSignal) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (mut done, flushed) = oneshot::channel();
        let work = move || async move {
            tokio::select! {
                () = archiver.run() => {}
                _ = stopped => {}
            }
            let result = tokio::select! {
                result = archiver.flush() => result,
                () = done.closed() => return,
            };
            // The journal closes its files when the last handle is dropped.
            drop(archiver);
            drop(done.send(result));
        };

        let failure = failure.clone();
        std::thread::Builder::new()
            .name("archiver".to_owned())
            .spawn(move || failure.guard("the archiver", || runtime.block_on(work())))?;
        Ok(Self { stop, flushed })
    }

    /// Copies the last entries of a stopped engine, within a time limit.
    pub(super) async fn finish(self) {
        drop(self.stop);
        let error = match tokio::time::timeout(FLUSH_TIMEOUT, self.flushed).await {
            Ok(Ok(Ok(()))) => return,
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(_)) => "the archiver has stopped".to_owned(),
            Err(_) => format!("not finished within {FLUSH_TIMEOUT:?}"),
        };
        tracing::warn!(error, "the archive may lack the last entries until a leader runs again");
    }
}
