//! Gives a job its turns on a view, and chooses the thread for each.
//!
//! Most jobs end within their first turn, which is short and runs on the connection's thread. The
//! others go on in turns on blocking threads. They queue for each turn, so they share the cores
//! evenly, and a job whose call is dropped gets no further one.

use std::num::NonZero;
use std::sync::{Arc, LazyLock};

use budget::MemoryBudget;
use engine::{HeldView, HeldViews};
use grpc::{Code, Disclosure, Limit, Status, TOO_MANY_REQUESTS};
use state::{DamagedValue, Pause, Revision, Turn, View};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

use super::job::{CallStage, Job, JobCharge};
use super::protobuf::MAX_MESSAGE;
use crate::pacing::{Pacing, cost};

/// Long turns keep a core busy, so more of them at once would only delay the threads that serve
/// connections. Threads belong to the process, and so does this.
static LONG_TURNS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, NonZero::get)));
/// Short turns that wait for the disk have a queue of their own, so that a small read does not wait
/// for long turns.
static DISK_TURNS: Semaphore = Semaphore::const_new(16);

/// The reason for which a job has returned without its result.
#[derive(Debug)]
pub(crate) enum Halt {
    /// It goes on in its next turn.
    TurnOver,
    Failed(Failure),
}

impl From<Pause> for Halt {
    fn from(pause: Pause) -> Self {
        match pause {
            Pause::TurnOver => Self::TurnOver,
            Pause::Unreadable(record) => Self::Failed(Failure::Unreadable(record)),
        }
    }
}

/// The reason for which a response cannot be made.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// gRPC cannot carry a message of this length.
    TooLarge(usize),
    Unreadable(Box<DamagedValue>),
    /// The engine has taken the view away; see [`HeldView`].
    ViewLost,
    /// The account's budget has no room for what the job keeps while it waits.
    OverBudget,
    /// The thread of a turn has panicked, or the process is stopping.
    Interrupted,
}

impl Failure {
    /// The status of a call whose write is committed at `revision`. No code here makes a client
    /// repeat the call.
    pub(crate) fn after_write(self, revision: Revision) -> Status {
        let status = Status::from(self);
        let effect =
            format!("the request has taken effect, and the store is at revision {revision}");
        let message = format!("{}; {effect}; only its response is lost", status.message).into();
        if status.code != Code::Unavailable {
            return Status { message, ..status };
        }

        // The usual substitute would tell the clients of an account that the request has failed.
        let disclosure = match status.disclosure {
            Disclosure::Message => Disclosure::Message,
            _ => Disclosure::LostResponse,
        };
        let limit = status.limit.or(Some(Limit::Other));
        Status { code: Code::ResourceExhausted, message, disclosure, limit }
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        match failure {
            // The text is that of grpc-go.
            Failure::TooLarge(length) => Self::too_large(format!(
                "grpc: trying to send message larger than max ({length} vs. {MAX_MESSAGE})"
            )),
            Failure::Unreadable(record) if record.is_passing => {
                Self::new(Code::Unavailable, format!("meridian: {record}"))
            }
            Failure::Unreadable(record) => Self::new(Code::DataLoss, format!("meridian: {record}")),
            // etcd's clients resume a watch after this code.
            Failure::ViewLost => Self::fixed(
                Code::Unavailable,
                "meridian: the response was read too slowly, and its revision has been compacted \
                 meanwhile",
            )
            .at_limit(Limit::HeldViews),
            Failure::OverBudget => TOO_MANY_REQUESTS,
            Failure::Interrupted => {
                Self::fixed(Code::Internal, "meridian: internal error: the read task failed")
            }
        }
    }
}

/// The view of one response, the pacing of its turns, and the charge for its memory.
pub(crate) struct Reader {
    source: Source,
    pacing: Pacing,
    charge: JobCharge,
}

enum Source {
    /// Until the response has to wait, it does without the cost of a held view.
    Own {
        view: Arc<View>,
        oldest: Revision,
        views: HeldViews,
    },
    Held(HeldView),
}

/// One turn of a job `J` with the result `T`.
type Step<J, T> = fn(&mut J, &View, &mut Turn) -> Result<T, Halt>;

impl Reader {
    /// Reads from `view`, or from a later one that has the revisions from `oldest` on.
    pub(crate) fn new(
        view: Arc<View>,
        oldest: Revision,
        views: &HeldViews,
        pacing: &Pacing,
        budget: Option<&MemoryBudget>,
    ) -> Self {
        Self {
            source: Source::Own { view, oldest, views: views.clone() },
            pacing: pacing.clone(),
            charge: JobCharge::new(budget),
        }
    }

    /// Reads from a view that the engine may already exchange. Its jobs are not charged.
    pub(crate) fn of_held(view: HeldView, pacing: &Pacing) -> Self {
        Self { source: Source::Held(view), pacing: pacing.clone(), charge: JobCharge::default() }
    }

    /// Notes that the response is that of a write which has taken effect.
    pub(crate) const fn mark_committed(&mut self) {
        self.charge.stage = CallStage::Committed;
    }

    /// Lets the engine exchange the view. Call it before any wait.
    pub(super) fn share_view(&mut self) {
        if let Source::Own { view, oldest, views } = &self.source {
            self.source = Source::Held(views.hold(Arc::clone(view), *oldest));
        }
    }

    /// The present view, for another reader.
    pub(crate) fn into_view(self) -> Result<Arc<View>, Failure> {
        match self.source {
            Source::Own { view, .. } => Ok(view),
            Source::Held(held) => held.get().ok_or(Failure::ViewLost),
        }
    }

    /// Calls `step` until it has a result. Returns the job too.
    pub(crate) async fn run<J: Job, T: Send + 'static>(
        &mut self,
        mut job: J,
        step: Step<J, T>,
    ) -> Result<(J, T), Failure> {
        let mut turn = Turn::inline();
        let result = match &self.source {
            Source::Own { view, .. } => step(&mut job, view, &mut turn),
            Source::Held(held) => step(&mut job, &*held.get().ok_or(Failure::ViewLost)?, &mut turn),
        };
        match result {
            Ok(result) => Ok((job, result)),
            Err(Halt::Failed(failure)) => Err(failure),
            // Boxed, because this future is part of that of every read.
            Err(Halt::TurnOver) => Box::pin(self.run_on(job, step, turn.missed_cache())).await,
        }
    }

    /// Charges the `bytes` that are kept while a piece of the response is on its way.
    pub(super) fn charge_while_sending(&mut self, bytes: usize) -> Result<(), Failure> {
        if !self.charge.resize(bytes) {
            return Err(Failure::OverBudget);
        }
        self.charge.stage = CallStage::Sending;
        Ok(())
    }

    /// Gives a job its turns after the first.
    async fn run_on<J: Job, T: Send + 'static>(
        &mut self,
        mut job: J,
        step: Step<J, T>,
        mut needs_only_disk: bool,
    ) -> Result<(J, T), Failure> {
        self.share_view();
        let Source::Held(held) = &self.source else {
            unreachable!("the view has just been shared")
        };

        loop {
            if !self.charge.resize(job.held_bytes()) {
                return Err(Failure::OverBudget);
            }

            let (queue, mut turn, units) = if std::mem::take(&mut needs_only_disk) {
                (&DISK_TURNS, Turn::waiting(), cost::DISK_TURN)
            } else {
                (&*LONG_TURNS, Turn::long(), cost::LONG_TURN)
            };
            // The queues for threads serve all accounts in the order of arrival, so an account
            // must wait for its share before it joins one.
            self.pacing.proceed(units).await;

            let held = held.clone();
            let work = move || {
                let result = match held.get() {
                    Some(view) => step(&mut job, &view, &mut turn),
                    None => Err(Halt::Failed(Failure::ViewLost)),
                };
                (job, result)
            };

            let result;
            (job, result) = run_blocking(queue, work).await?;
            match result {
                Ok(result) => return Ok((job, result)),
                Err(Halt::Failed(failure)) => return Err(failure),
                Err(Halt::TurnOver) => {}
            }
        }
    }
}

/// Runs a little work that may wait for the disk.
pub(crate) async fn run_waiting<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    run_blocking(&DISK_TURNS, work).await
}

/// Runs `work` on a blocking thread once `queue` admits it. On a runtime with a single thread, such
/// as the simulator's, it runs on that thread after the other tasks.
pub(crate) async fn run_blocking<T: Send + 'static>(
    queue: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        tokio::task::yield_now().await;
        return Ok(work());
    }

    // The thread has the permit, because it finishes its work even if the call is dropped.
    let permit = queue.acquire().await.map_err(|_| Failure::Interrupted)?;
    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    task.await.map_err(|_| Failure::Interrupted)
}
