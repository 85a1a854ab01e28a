//! Runs a member's archiver and its proofs away from the member's own threads, so that a hanging
//! mount blocks nothing else, and has the last entries copied when the member stops.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use backup::{Archiver, Error, Prover, Refusal};
use journal::FailureSignal;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::archive_threads::{ArchiveThreads, Worker};
use super::outcome::MemberError;

/// How long a shutdown waits for the engine to hand over its state.
const PIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a shutdown waits for an archive that has not answered yet.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How much longer it waits for one that has. The whole stop still fits into the 30 seconds that
/// Kubernetes allows.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(12);

/// The stopping members of this process that wait for their archive.
static FLUSHING: AtomicUsize = AtomicUsize::new(0);

/// The longest that a stopping member of this process may still wait for its archive. `None` if
/// none does.
#[must_use]
pub fn archive_wait() -> Option<Duration> {
    (FLUSHING.load(Ordering::Relaxed) > 0).then_some(ANSWER_TIMEOUT + FLUSH_TIMEOUT)
}

/// Counts in [`FLUSHING`] until it is dropped.
struct Flushing;

impl Flushing {
    fn begin() -> Self {
        FLUSHING.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Flushing {
    fn drop(&mut self) {
        FLUSHING.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The running archiver and its proofs. Dropping this stops them.
pub(crate) struct ArchiverThread {
    archiver: Arc<Archiver>,
    stop: oneshot::Sender<()>,
    stop_proofs: oneshot::Sender<()>,
    /// Closes when the archive has answered after the stop, or has failed to.
    answered: oneshot::Receiver<()>,
    flushed: oneshot::Receiver<Result<(), Error>>,
    explain: Box<dyn Fn(&Refusal) -> String + Send + Sync>,
}

impl ArchiverThread {
    /// Starts both, on the `shared` threads of a host or else on new ones. The temporary files of
    /// proofs go to `scratch`. If either panics, the member stops.
    pub(crate) fn spawn(
        archiver: Arc<Archiver>,
        scratch: PathBuf,
        failure: &FailureSignal,
        shared: Option<&ArchiveThreads>,
    ) -> io::Result<Self> {
        let (stop_proofs, proofs_stopped) = oneshot::channel();
        if let Some(prover) = archiver.prover(scratch) {
            let failure = failure.clone();
            let task =
                move || failure.guard_task("the restore test", prove(prover, proofs_stopped));
            match shared {
                Some(threads) => threads.proving().spawn(task),
                None => Worker::for_proofs()?.spawn(task),
            }
        }

        let (stop, stopped) = oneshot::channel();
        let (answering, answered) = oneshot::channel();
        let (done, flushed) = oneshot::channel();
        let running = Arc::clone(&archiver);
        let failure = failure.clone();
        let task =
            move || failure.guard_task("the archiver", copy(running, stopped, answering, done));
        match shared {
            Some(threads) => threads.copying().spawn(task),
            None => Worker::for_copying()?.spawn(task),
        }
        let explain = Box::new(Refusal::to_string);
        Ok(Self { archiver, stop, stop_proofs, answered, flushed, explain })
    }

    /// Has `explain` add the remedy if the archive refuses the member.
    pub(crate) fn explaining(
        self,
        explain: impl Fn(&Refusal) -> String + Send + Sync + 'static,
    ) -> Self {
        Self { explain: Box::new(explain), ..self }
    }

    /// Keeps what [`ArchiverThread::finish`] may need of an engine that is about to stop.
    pub(super) async fn prepare(&self) {
        // Without the state, a flush that needs it says so.
        drop(timeout(PIN_TIMEOUT, self.archiver.prepare_flush()).await);
    }

    /// Copies the last entries of a stopped engine, within a time limit, or says what the archive
    /// lacks. Fails if the store has turned out to be a copy, or behind its archive.
    pub(super) async fn finish(self) -> Result<(), MemberError> {
        let Self { archiver, stop, stop_proofs, answered, flushed, explain } = self;
        drop((stop, stop_proofs));
        let _flushing = Flushing::begin();

        let late = |limit| format!("not finished within {limit:?}");
        let error = match timeout(ANSWER_TIMEOUT, answered).await {
            Err(_) => Some(late(ANSWER_TIMEOUT)),
            Ok(_) => match timeout(FLUSH_TIMEOUT, flushed).await {
                Ok(Ok(flushed)) => flushed.err().map(|error| error.to_string()),
                Ok(Err(_)) => Some("the archiver has stopped".to_owned()),
                Err(_) => Some(late(FLUSH_TIMEOUT)),
            },
        };
        if let Some(refusal) = archiver.refusal() {
            return Err(MemberError::Outdated(explain(&refusal)));
        }

        if let Some(error) = error {
            tracing::warn!(
                error,
                revision = %archiver.applied_revision(),
                "known-archived-revision" = %archiver.stats().archived.revision,
                "the archive may lack the last entries until a leader runs again"
            );
        }
        Ok(())
    }
}

/// Archives until `stopped`, and then sends the result of the flush to `done`.
async fn copy(
    archiver: Arc<Archiver>,
    stopped: oneshot::Receiver<()>,
    answering: oneshot::Sender<()>,
    mut done: oneshot::Sender<Result<(), Error>>,
) {
    tokio::select! {
        () = archiver.run() => {}
        _ = stopped => {}
    }
    let result = tokio::select! {
        biased;
        () = done.closed() => return,
        result = flush(&archiver, answering) => result,
    };

    // The journal closes its files when the last handle is dropped.
    drop(archiver);
    drop(done.send(result));
}

async fn flush(archiver: &Archiver, answering: oneshot::Sender<()>) -> Result<(), Error> {
    if !archiver.must_flush() {
        return Ok(());
    }
    archiver.reach_for_flush().await?;
    drop(answering);
    archiver.flush().await
}

async fn prove(prover: Prover, stopped: oneshot::Receiver<()>) {
    tokio::select! {
        () = prover.run() => {}
        _ = stopped => {}
    }
}
