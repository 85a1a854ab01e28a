//! Runs the archiver on a thread of its own, so that a hanging mount blocks nothing else, and its
//! proofs on another.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backup::{Archiver, Error, Prover};
use journal::FailureSignal;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long a shutdown waits for the engine to hand over its state.
const PIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a shutdown waits for an archive that has not answered yet.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How much longer it waits for one that has. The whole stop still fits into the 30 seconds that
/// Kubernetes allows.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(12);
/// A proof gets the processor only as far as clients leave it.
const PROOF_NICE: i32 = 15;

/// The threads that run the archiver. Dropping this stops them.
pub(crate) struct ArchiverThread {
    archiver: Arc<Archiver>,
    stop: oneshot::Sender<()>,
    stop_proofs: oneshot::Sender<()>,
    /// Closes when the archive has answered after the stop, or has failed to.
    answered: oneshot::Receiver<()>,
    flushed: oneshot::Receiver<Result<(), Error>>,
}

impl ArchiverThread {
    /// Starts the threads. The temporary files of proofs go to `scratch`.
    pub(crate) fn spawn(
        archiver: Arc<Archiver>,
        scratch: PathBuf,
        failure: &FailureSignal,
    ) -> io::Result<Self> {
        let (stop_proofs, proofs_stopped) = oneshot::channel();
        if let Some(prover) = archiver.prover(scratch) {
            spawn("archive-proof", "the proof of the archive", failure, move || {
                prove(prover, proofs_stopped)
            })?;
        }

        let (stop, stopped) = oneshot::channel();
        let (answering, answered) = oneshot::channel();
        let (mut done, flushed) = oneshot::channel();
        let running = Arc::clone(&archiver);
        spawn("archiver", "the archiver", failure, move || async move {
            tokio::select! {
                () = running.run() => {}
                _ = stopped => {}
            }
            let result = tokio::select! {
                biased;
                () = done.closed() => return,
                result = flush(&running, answering) => result,
            };
            // The journal closes its files when the last handle is dropped.
            drop(running);
            drop(done.send(result));
        })?;
        Ok(Self { archiver, stop, stop_proofs, answered, flushed })
    }

    /// Keeps what [`ArchiverThread::finish`] may need of an engine that is about to stop.
    pub(super) async fn prepare(&self) {
        // Without the state, a flush that needs it says so.
        drop(timeout(PIN_TIMEOUT, self.archiver.prepare_flush()).await);
    }

    /// Copies the last entries of a stopped engine, within a time limit, or says what the archive
    /// lacks.
    pub(super) async fn finish(self) {
        let Self { archiver, stop, stop_proofs, answered, flushed } = self;
        drop((stop, stop_proofs));

        let late = |limit| format!("not finished within {limit:?}");
        let error = match timeout(ANSWER_TIMEOUT, answered).await {
            Err(_) => late(ANSWER_TIMEOUT),
            Ok(_) => match timeout(FLUSH_TIMEOUT, flushed).await {
                Ok(Ok(Ok(()))) => return,
                Ok(Ok(Err(error))) => error.to_string(),
                Ok(Err(_)) => "the archiver has stopped".to_owned(),
                Err(_) => late(FLUSH_TIMEOUT),
            },
        };
        tracing::warn!(
            error,
            revision = %archiver.applied_revision(),
            "known-archived-revision" = %archiver.stats().archived.revision,
            "the archive may lack the last entries until a leader runs again"
        );
    }
}

async fn flush(archiver: &Archiver, answering: oneshot::Sender<()>) -> Result<(), Error> {
    if !archiver.must_flush() {
        return Ok(());
    }
    archiver.reach().await?;
    drop(answering);
    archiver.flush().await
}

async fn prove(prover: Prover, stopped: oneshot::Receiver<()>) {
    // On Linux this concerns only the calling thread. A proof also works at normal priority.
    rustix::process::nice(PROOF_NICE).ok();
    tokio::select! {
        () = prover.run() => {}
        _ = stopped => {}
    }
}

/// Runs a future on a new thread with a runtime of its own. If it panics, the member stops and
/// names `part`.
fn spawn<F: Future<Output = ()>>(
    name: &str,
    part: &'static str,
    failure: &FailureSignal,
    work: impl FnOnce() -> F + Send + 'static,
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let failure = failure.clone();
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.spawn(move || failure.guard(part, || runtime.block_on(work()))).map(drop)
}
