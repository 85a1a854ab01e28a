//! The Timeline service, which takes a running store back to an earlier state from its archive.
//!
//! A call rebuilds the earlier state, has the crate `recovery` plan the change, and sends that as a
//! preview. If it is asked to, it then carries the plan out.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use backup::{
    Archiver, Doubt, PartialFlags, PartialRollback, Progress, Restored, Selection, Store, Target,
    TimelineId,
};
use bytes::Bytes;
use engine::timeline::RollbackError;
use engine::{Clock, Engine, SystemClock};
use futures::stream;
use grpc::{Code, Limit, Messages, Status, frame};
use recovery::partial::{Partial, Previewed, Scope};
use recovery::targets::Member;
use recovery::{Content, Present, Revisions, Source, watchers};
use state::{Checkpoint, Revision, State, Timestamp, View};
use storage::checkpoint::base::Bases;
use storage::values::ValueFolder;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use wire::timeline::rollback_response::Step;
use wire::timeline::{self as pb, rollback_request};

use super::rollback_log::{Destination, RollbackLog};
use super::{Method, ServerState};

/// How long a rollback waits until the archive has the store's present state, and how often it
/// looks.
const ARCHIVE_WAIT: Duration = Duration::from_secs(15);
const ARCHIVE_POLL: Duration = Duration::from_millis(300);
/// How long a rollback waits for the archive to take a note of it.
const NOTE_WAIT: Duration = Duration::from_secs(10);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Progress reports take one place at most. The others are for the preview and the result, which
/// must never wait for a client that does not read.
const QUEUE: usize = 4;

/// What a member needs for rollbacks.
#[derive(Clone)]
pub(super) struct Rollbacks {
    bases: Bases,
    log: RollbackLog,
    /// One at a time, because each holds a second set of keys in memory.
    turn: Arc<Semaphore>,
}

impl Rollbacks {
    pub(super) fn new(bases: Bases, log: RollbackLog) -> Self {
        Self { bases, log, turn: Arc::new(Semaphore::new(1)) }
    }
}

/// The steps of a preview or rollback. Dropping this before the entry is appended cancels it.
pub type RollbackSteps = mpsc::Receiver<Result<Step, Status>>;

/// The request of either method, as one that may name some keys.
pub(super) fn decode(method: Method, message: Bytes) -> Result<pb::RollbackKeysRequest, Status> {
    if method == Method::Rollback {
        let rollback = Some(super::decode(message)?);
        return Ok(pb::RollbackKeysRequest { rollback, ..Default::default() });
    }
    let request: pb::RollbackKeysRequest = super::decode(message)?;
    if request.prefix.is_none() && request.namespace.is_none() {
        return Err(invalid("no prefix or namespace"));
    }
    Ok(request)
}

pub(super) fn encode(mut steps: RollbackSteps) -> Messages {
    let encode = |step| frame(&pb::RollbackResponse { step: Some(step) });
    let next = move |cx: &mut std::task::Context<'_>| {
        steps.poll_recv(cx).map(|step| step.map(|step| step.map(encode)))
    };
    Box::pin(stream::poll_fn(next))
}

pub(super) async fn begin(
    server: &ServerState,
    rollbacks: Option<&Rollbacks>,
    request: pb::RollbackKeysRequest,
) -> Result<RollbackSteps, Status> {
    let task = Task::of(request)?;
    let (Some(rollbacks), Some(archiver)) = (rollbacks, server.archiver()) else {
        return Err(refused(
            "this member has no --archive, which is where earlier states are kept; with a \
             snapshot, use `meridian restore`",
        ));
    };

    let turn = Arc::clone(&rollbacks.turn).try_acquire_owned();
    let turn =
        turn.map_err(|_| refused("another rollback or preview is under way; wait for it"))?;
    if task.scope.is_none() {
        server.engine.check_rollback().map_err(status_of)?;
    }

    // The read is linearizable, because a member that lags would wait for too old a revision.
    // Writes that were acknowledged before this call could then be missing from the archive, and so
    // be lost for good.
    let archived = server.engine.linearizable_view().await?.revision();
    wait_for_archive(&archiver, archived).await?;

    let (steps, responses) = mpsc::channel(QUEUE);
    let watchers = server.metrics.usage.clients.watching();
    let job = Job {
        engine: server.engine.clone(),
        bases: rollbacks.bases.clone(),
        log: rollbacks.log.clone(),
        store: archiver.store().clone().sparing_memory(),
        archiver: Arc::downgrade(&archiver),
        archived,
        watchers: watchers.iter().map(ToString::to_string).collect(),
        runtime: Handle::current(),
        steps,
    };

    // The thread owns the turn. If the call held it, a client that left and called again could
    // start a second job while the first still has its keys in memory.
    let span = tracing::Span::current();
    let work = move || span.in_scope(|| job.run(&task, turn));
    let started = std::thread::Builder::new().name("rollback".to_owned()).spawn(work);
    started.map_err(|error| refused(format!("cannot start a thread: {error}")))?;
    Ok(responses)
}

/// A request that has been checked.
struct Task {
    selection: Selection,
    /// `None` for the whole store.
    scope: Option<Scope>,
    unchanged_since: Option<Revision>,
    carry_out: bool,
}

impl Task {
    fn of(request: pb::RollbackKeysRequest) -> Result<Self, Status> {
        let pb::RollbackRequest { target, timeline, carry_out } =
            request.rollback.unwrap_or_default();
        let target = match target {
            Some(rollback_request::Target::TimeMs(time)) => Target::Time(Timestamp(time)),
            Some(rollback_request::Target::Revision(revision)) => {
                Target::Revision(Revision(revision))
            }
            None => return Err(invalid("no time or revision")),
        };
        let timeline = (timeline != 0).then_some(TimelineId(timeline));

        let scope = Scope::new(request.prefix, request.namespace).map_err(invalid)?;
        let unchanged_since = request.unchanged_since.map(Revision);
        if unchanged_since.is_some_and(|revision| scope.is_none() || revision < Revision::FIRST) {
            return Err(invalid(
                "unchanged_since is a revision, and needs a prefix or a namespace",
            ));
        }
        Ok(Self { selection: Selection { target, timeline }, scope, unchanged_since, carry_out })
    }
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
    match tokio::time::timeout(ARCHIVE_WAIT + archiver.options().lag, has_it).await {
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
    log: RollbackLog,
    store: Store,
    /// Weak, so that the job does not keep the journal of a stopped member open.
    archiver: Weak<Archiver>,
    /// The store's revision when the call arrived, which the archive has.
    archived: Revision,
    /// The clients that had an open watch on this member then.
    watchers: Vec<String>,
    runtime: Handle,
    steps: mpsc::Sender<Result<Step, Status>>,
}

impl Job {
    fn run(self, task: &Task, turn: OwnedSemaphorePermit) {
        let checked = if task.carry_out { self.check_undo() } else { Ok(()) };
        let read = checked.and_then(|()| self.read(task.selection));
        let last = read.and_then(|(restored, present)| match &task.scope {
            None => self.take_all_back(task, restored, present),
            Some(scope) => self.take_part_back(task, scope, restored, present),
        });

        // The turn is given back first. The client may send its next request as soon as it has the
        // last step, and that request must not find the turn taken.
        drop(turn);
        drop(self.steps.try_send(last));
    }

    /// Restores the present state from the archive, which is all that an undo will have. A listing
    /// shows only that its objects exist.
    fn check_undo(&self) -> Result<(), Status> {
        // After a fork two timelines may have that revision. Only a leader knows which is its own.
        let archived = self.archiver.upgrade().map(|archiver| archiver.stats().archived);
        let timeline = archived.filter(|it| it.revision >= self.archived).map(|it| it.timeline);
        let present = Selection { target: Target::Revision(self.archived), timeline };
        let mut damage = None;
        drop(self.rebuild(async |values, progress| {
            let restored = backup::restore_into(&self.store, present, values, progress).await;
            damage = restored.as_ref().err().cloned();
            restored
        }));

        let error = match damage {
            // After a fork the operator has to name the timeline, for an undo as well.
            None | Some(backup::Error::Refused(_)) => return Ok(()),
            Some(error @ (backup::Error::Damaged(_) | backup::Error::Missing(_))) => error,
            Some(error) => return Err(refused(format!("the archive cannot be read: {error}"))),
        };
        let remedy = match self.archiver.upgrade().is_some_and(|it| it.replace_backup(&error)) {
            true => "This member is writing a new checkpoint; try again when its",
            false => {
                "Send the command to the leader, which then writes a new checkpoint, and again \
                      when its"
            }
        };
        Err(refused(format!(
            "the archive does not restore the present state, so a rollback could not be undone: \
             {error}. {remedy} meridian_archive_lag_seconds is 0"
        )))
    }

    /// Reads a state of the archive, unless the client leaves first.
    fn rebuild(
        &self,
        read: impl AsyncFnOnce(&ValueFolder, Progress<'_>) -> Result<Restored, backup::Error>,
    ) -> Result<Restored, String> {
        let values = self.engine.rollback_scratch(&self.bases);
        let mut progress = self.progress();
        self.runtime.block_on(async {
            tokio::select! {
                restored = read(&values, &mut progress) => restored.map_err(|it| it.to_string()),
                () = self.steps.closed() => Err("the client has left".to_owned()),
            }
        })
    }

    /// The earlier state and the present one.
    fn read(&self, selection: Selection) -> Result<(Restored, Checkpoint), Status> {
        let mut restored = self
            .rebuild(async |values, progress| {
                backup::restore_into(&self.store, selection, values, progress).await
            })
            .map_err(refused)?;
        let present = self.runtime.block_on(async {
            self.engine.linearizable_view().await.map_err(refused)?;
            self.engine.inspect(State::checkpoint).await.map_err(refused)
        })?;

        // A time after the last entry of the present timeline only means that nothing was written
        // since.
        if restored.state.revision() >= self.archived {
            restored.doubts.retain(|doubt| !matches!(doubt, Doubt::PastEnd { .. }));
        }
        Ok((restored, present))
    }

    fn take_all_back(
        &self,
        task: &Task,
        restored: Restored,
        present: Checkpoint,
    ) -> Result<Step, Status> {
        let mut preview = preview(&restored, present.view().revision());
        let destination = destination(&restored);
        let source = Source::of(Content::Whole(restored.state));
        let view = present.view().clone();
        let plan = recovery::plan(source, Present::Served(present), Revisions::NewTimeline);
        let plan = plan.map_err(refused)?;
        let difference = plan.difference();
        difference.add_to(&mut preview);
        preview.warnings.extend_from_slice(plan.warnings());
        preview.warnings.extend(watchers::warning(&self.watchers, &view, &difference));
        drop(view);
        if !task.carry_out {
            return Ok(Step::Preview(preview));
        }

        // Sending fails only if the client has left, which `is_wanted` notices. An operator who
        // interrupts the command before the entry is appended has changed no key.
        drop(self.steps.try_send(Ok(Step::Preview(preview))));
        let steps = self.steps.clone();
        let member =
            Member::new(self.engine.clone(), self.bases.clone(), move || !steps.is_closed());
        let to_revision = plan.revision();
        let done = timers()?.block_on(recovery::install(
            plan,
            member,
            &*self.engine.clock(),
            &mut |_, _| {},
        ));
        let done = done.map_err(status_of)?;
        self.log.record(done.receipt.last, destination);

        tracing::warn!(
            %to_revision,
            last_revision = %done.receipt.last,
            revision = %done.revision,
            "rolled the store back; a rollback to its last revision undoes that"
        );
        Ok(Step::Done(pb::Done {
            last_revision: done.receipt.last.0,
            first_revision: done.revision.0,
            is_clock_wrong: done.is_clock_wrong,
            warnings: done.receipt.warnings,
        }))
    }

    fn take_part_back(
        &self,
        task: &Task,
        scope: &Scope,
        restored: Restored,
        present: Checkpoint,
    ) -> Result<Step, Status> {
        let previewed = self.previewed(task.unchanged_since, present.view())?;
        let partial =
            Partial::plan(&restored.state, &present, scope, &previewed).map_err(refused)?;
        partial.check_quota(&self.engine).map_err(status_of)?;
        let mut preview = preview(&restored, previewed.revision);
        partial.difference.add_to(&mut preview);
        preview.warnings.extend_from_slice(&partial.warnings);
        if !task.carry_out {
            return Ok(Step::Preview(preview));
        }

        let to_revision = preview.revision;
        let destination = destination(&restored);
        let flags = PartialFlags {
            keys: scope.flags(),
            finish: scope.flags_as_previewed(
                to_revision,
                preview.timeline,
                preview.present_revision,
            ),
        };
        drop(self.steps.try_send(Ok(Step::Preview(preview))));
        drop((restored, present, previewed));

        // This comes first, because it is needed most if the member does not get to the end.
        let begins = async |last: Revision| {
            tracing::warn!(
                to_revision,
                last_revision = %last,
                "rolling some keys back; a rollback of the same keys to the last revision undoes \
                 that"
            );
            self.log.record(last, destination);
            self.note(last, false, &flags).await;
        };
        let is_wanted = || !self.steps.is_closed();
        let progress = &mut self.progress();
        let timers = timers()?;
        let written = timers.block_on(partial.write(&self.engine, &is_wanted, begins, progress));

        let written = written.map_err(status_of)?;
        timers.block_on(self.note(written.before, true, &flags));
        Ok(Step::Done(pb::Done {
            last_revision: written.before.0,
            first_revision: written.revision.0,
            is_clock_wrong: false,
            warnings: written.warnings,
        }))
    }

    /// The state after which changes are left alone. An API server compacts every five minutes, so
    /// a run that finishes an interrupted one may find it only in the archive.
    fn previewed(&self, revision: Option<Revision>, present: &View) -> Result<Previewed, Status> {
        let revision = revision.unwrap_or(present.revision());
        if present.resolve(revision).is_ok() {
            return Ok(Previewed { revision, view: present.clone() });
        }

        let restored = self.rebuild(async |values, progress| {
            backup::history_since(&self.store, revision, values, progress).await
        });
        let restored = restored.map_err(|why| {
            refused(format!(
                "neither the store nor its archive tells what has changed since revision \
                 {revision}: {why}. Make a new preview, without --unchanged-since"
            ))
        })?;
        Ok(Previewed { revision, view: restored.state.checkpoint().view().clone() })
    }

    /// Tells every member's status of a partial rollback, which goes on without that if it must.
    async fn note(&self, from: Revision, is_finished: bool, flags: &PartialFlags) {
        let note = PartialRollback { from, is_finished, time: self.engine.clock().wall() };
        let store = self.store.clone();
        let flags = flags.clone();
        let runtime = self.runtime.clone();
        let write =
            self.runtime.spawn_blocking(move || runtime.block_on(note.write(&store, &flags)));

        let error = match tokio::time::timeout(NOTE_WAIT, write).await {
            Ok(Ok(Ok(()))) => return,
            Ok(Ok(Err(error))) => error.to_string(),
            _ => "it does not answer".to_owned(),
        };
        tracing::warn!(%error, "cannot note the rollback in the archive, for status");
    }

    fn progress(&self) -> impl FnMut(u64, u64) {
        let mut reported = Instant::now();
        move |done, total| {
            if reported.elapsed() >= PROGRESS_INTERVAL && self.steps.capacity() == QUEUE {
                reported = Instant::now();
                drop(self.steps.try_send(Ok(Step::Progress(pb::Progress { done, total }))));
            }
        }
    }
}

/// The job's own timers, because those of the member end with it.
fn timers() -> Result<Runtime, Status> {
    Builder::new_current_thread().enable_time().build().map_err(refused)
}

fn destination(restored: &Restored) -> Destination {
    Destination { revision: restored.state.revision(), time: restored.time }
}

/// A preview that has no changes yet.
fn preview(restored: &Restored, present: Revision) -> pb::Preview {
    pb::Preview {
        revision: restored.state.revision().0,
        time_ms: restored.time.0,
        timeline: restored.timeline.0,
        present_revision: present.0,
        warnings: restored.warnings(SystemClock::new().wall()),
        ..pb::Preview::default()
    }
}

fn invalid(why: &str) -> Status {
    Status::new(Code::InvalidArgument, format!("meridian: {why}"))
}

fn refused(why: impl std::fmt::Display) -> Status {
    status_of(RollbackError::Refused(why.to_string()))
}

fn status_of(error: RollbackError) -> Status {
    let status = |code| Status::new(code, error.to_string());
    match error {
        RollbackError::Refused(_) => status(Code::FailedPrecondition),
        RollbackError::HeldBack(_) => status(Code::FailedPrecondition).at_limit(Limit::Level),
        RollbackError::Unfinished(_) | RollbackError::Unknown { .. } => status(Code::Unknown),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_for_the_level_names_that_limit() {
        let held_back = status_of(RollbackError::HeldBack("why".to_owned()));
        assert_eq!(held_back.code, Code::FailedPrecondition);
        assert_eq!(held_back.limit, Some(Limit::Level));
        assert_eq!(refused("why").limit, None);
        assert_eq!(refused("why").message, held_back.message);
    }
}
