//! The Timeline service, which takes a running store back to an earlier state from its archive.
//!
//! A call rebuilds the earlier state, sends a preview of the differences and, if it is asked to,
//! has [`Engine::roll_back`](engine::Engine::roll_back) begin a new timeline with that state.
//! Everything before that last step leaves the store as it is.

use std::sync::Arc;
use std::time::{Duration, Instant};

use backup::{Archiver, Doubt, Restored, Selection, Store, Target, TimelineId};
use engine::timeline::{Bases, Changes, Difference, RollbackError};
use engine::{Clock, Engine, SystemClock};
use futures::stream;
use grpc::{Code, Messages, Status, frame};
use state::{Revision, Timestamp};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use wire::timeline::rollback_response::Step;
use wire::timeline::{self as pb, rollback_request};

use super::ServerState;

/// How long a rollback waits until the archive has the store's present state, and how often it
/// looks.
const ARCHIVE_WAIT: Duration = Duration::from_secs(15);
const ARCHIVE_POLL: Duration = Duration::from_millis(300);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Progress reports take one place at most. The others are for the preview and the result, which
/// must never wait for a client that does not read.
const QUEUE: usize = 4;

/// What a member needs for rollbacks.
#[derive(Clone)]
pub(super) struct Rollbacks {
    bases: Bases,
    /// One at a time, because each holds a second set of keys in memory.
    turn: Arc<Semaphore>,
}

impl Rollbacks {
    pub(super) fn new(bases: Bases) -> Self {
        Self { bases, turn: Arc::new(Semaphore::new(1)) }
    }
}

/// The steps of a preview or rollback. Dropping this before the entry is appended cancels it.
pub type RollbackSteps = mpsc::Receiver<Result<Step, Status>>;

pub(super) async fn rollback(
    server: &ServerState,
    rollbacks: Option<&Rollbacks>,
    request: pb::RollbackRequest,
) -> Result<Messages, Status> {
    let mut responses = begin(server, rollbacks, request).await?;
    let encode = |step| frame(&pb::RollbackResponse { step: Some(step) });
    let next = move |cx: &mut std::task::Context<'_>| {
        responses.poll_recv(cx).map(|step| step.map(|step| step.map(encode)))
    };
    Ok(Box::pin(stream::poll_fn(next)))
}

pub(super) async fn begin(
    server: &ServerState,
    rollbacks: Option<&Rollbacks>,
    request: pb::RollbackRequest,
) -> Result<RollbackSteps, Status> {
    let selection = selection(&request)?;
    let (Some(rollbacks), Some(archiver)) = (rollbacks, server.archiver()) else {
        return Err(refused(
            "this member has no --archive, which is where earlier states are kept; with a \
             snapshot, use `meridian restore`",
        ));
    };

    let turn = Arc::clone(&rollbacks.turn).try_acquire_owned();
    let turn =
        turn.map_err(|_| refused("another rollback or preview is under way; wait for it"))?;
    server.engine.check_rollback().map_err(status_of)?;

    // The read is linearizable, because a member that lags would wait for too old a revision.
    // Writes that were acknowledged before this call could then be missing from the archive, and so
    // be lost for good.
    let archived = server.engine.linearizable_view().await?.revision();
    wait_for_archive(&archiver, archived).await?;

    let (steps, responses) = mpsc::channel(QUEUE);
    let job = Job {
        engine: server.engine.clone(),
        bases: rollbacks.bases.clone(),
        store: archiver.store().clone().sparing_memory(),
        archived,
        runtime: Handle::current(),
        steps,
    };

    // The thread owns the turn. If the call held it, a client that left and called again could
    // start a second job while the first still has its keys in memory.
    let span = tracing::Span::current();
    let work = move || span.in_scope(|| job.run(selection, request.carry_out, turn));
    let started = std::thread::Builder::new().name("rollback".to_owned()).spawn(work);
    started.map_err(|error| refused(format!("cannot start a thread: {error}")))?;
    Ok(responses)
}

fn selection(request: &pb::RollbackRequest) -> Result<Selection, Status> {
    let target = match request.target {
        Some(rollback_request::Target::TimeMs(time)) => Target::Time(Timestamp(time)),
        Some(rollback_request::Target::Revision(revision)) => Target::Revision(Revision(revision)),
        None => return Err(Status::fixed(Code::InvalidArgument, "meridian: no time or revision")),
    };
    let timeline = (request.timeline != 0).then_some(TimelineId(request.timeline));
    Ok(Selection { target, timeline })
}

/// Waits until the archive has `revision`. It then has every earlier state, and a rollback can be
/// undone.
async fn wait_for_archive(archiver: &Archiver, revision: Revision) -> Result<(), Status> {
    let has_it = async {
        loop {
            let catalog = archiver.catalog().await?;
            let mut ranges = catalog.timelines().map(|it| it.start().revision..=it.end().revision);
            if ranges.any(|range| range.contains(&revision)) {
                return Ok::<(), backup::Error>(());
            }
            tokio::time::sleep(ARCHIVE_POLL).await;
        }
    };
    match tokio::time::timeout(ARCHIVE_WAIT, has_it).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(refused(format!("the archive cannot be read: {error}"))),
        Err(_) => Err(refused(format!(
            "the archive does not have the present revision {revision} yet, so a rollback could \
             not be undone; look at the leader's log, and try again when its \
             meridian_archive_lag_seconds is 0"
        ))),
    }
}

/// One preview or rollback, on a thread of its own.
struct Job {
    engine: Engine,
    bases: Bases,
    store: Store,
    /// The store's revision when the call arrived, which the archive has.
    archived: Revision,
    runtime: Handle,
    steps: mpsc::Sender<Result<Step, Status>>,
}

impl Job {
    fn run(self, selection: Selection, carry_out: bool, turn: OwnedSemaphorePermit) {
        let last = self.preview(selection).and_then(|(restored, preview)| {
            if !carry_out {
                return Ok(preview);
            }

            // Sending fails only if the client has left, which `carry_out` notices.
            drop(self.steps.try_send(Ok(preview)));
            self.carry_out(&restored)
        });

        // The turn is given back first. The client may send its next request as soon as it has the
        // last step, and that request must not find the turn taken.
        drop(turn);
        drop(self.steps.try_send(last));
    }

    fn preview(&self, selection: Selection) -> Result<(Restored, Step), Status> {
        let mut reported = Instant::now();
        let mut progress = |done, total| {
            if reported.elapsed() >= PROGRESS_INTERVAL && self.steps.capacity() == QUEUE {
                reported = Instant::now();
                drop(self.steps.try_send(Ok(Step::Progress(pb::Progress { done, total }))));
            }
        };

        let values = self.engine.rollback_scratch(&self.bases);
        let restored = self.runtime.block_on(async {
            tokio::select! {
                restored = backup::restore_into(&self.store, selection, &values, &mut progress) => {
                    restored.map_err(refused)
                }
                () = self.steps.closed() => Err(refused("the client has left")),
            }
        });
        let mut restored = restored?;

        // A time after the last entry of the present timeline only means that nothing was written
        // since.
        if restored.state.revision() >= self.archived {
            restored.doubts.retain(|doubt| !matches!(doubt, Doubt::PastEnd { .. }));
        }

        let present = self.engine.view();
        let Difference { total, by_prefix } = Difference::between(&present, &restored.state.view());
        let preview = pb::Preview {
            revision: restored.state.revision().0,
            time_ms: restored.time.0,
            timeline: restored.timeline.0,
            present_revision: present.revision().0,
            total: Some(changes(Vec::new(), total)),
            by_prefix: by_prefix.into_iter().map(|(prefix, it)| changes(prefix, it)).collect(),
            warnings: restored.warnings(SystemClock::new().wall()),
        };
        Ok((restored, Step::Preview(preview)))
    }

    fn carry_out(&self, earlier: &Restored) -> Result<Step, Status> {
        // This is asked once the earlier state is stored, which can take long. An operator who
        // interrupts the command until then has changed nothing.
        let is_wanted = || !self.steps.is_closed();
        let done = self.engine.roll_back(&self.bases, &earlier.state, is_wanted);
        let done = done.map_err(status_of)?;
        tracing::warn!(
            to_revision = %earlier.state.revision(),
            last_revision = %done.last,
            revision = %done.first,
            "rolled the store back; a rollback to its last revision undoes that"
        );
        Ok(Step::Done(pb::Done {
            last_revision: done.last.0,
            first_revision: done.first.0,
            is_clock_wrong: done.is_clock_wrong,
        }))
    }
}

fn changes(prefix: Vec<u8>, Changes { added, changed, removed }: Changes) -> pb::Changes {
    pb::Changes { prefix: prefix.into(), added, changed, removed }
}

fn refused(why: impl std::fmt::Display) -> Status {
    status_of(RollbackError::Refused(why.to_string()))
}

fn status_of(error: RollbackError) -> Status {
    let code = match error {
        RollbackError::Refused(_) => Code::FailedPrecondition,
        RollbackError::Unknown { .. } => Code::Unknown,
    };
    Status::new(code, error.to_string())
}
