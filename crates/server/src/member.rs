//! A member: one running copy of a store, from its start to the reason why it stopped.
//!
//! The program, the simulation and the tests all use [`Member`]. It never ends the process:
//! whatever stops it is returned by [`Member::run`], and other members in the same process go on.

mod archive_threads;
mod archiver;
mod lock;
mod outcome;
mod thread;

use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use engine::{Engine, StopReason, Tasks};
use futures::FutureExt;
use futures::future::BoxFuture;
use observe::journal::SharedJournal;
use observe::metrics::Metrics;
use observe::peers::PeerMetrics;
use observe::spans::Exporter;
use peers::PeerService;
use services::{Audience, Authentication, Identity, Limits, ServerState, Services};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::Instrument;

pub(crate) use self::archive_threads::ArchiveThreads;
pub(crate) use self::archiver::ArchiverThread;
pub use self::archiver::archive_wait;
pub(crate) use self::lock::{DirectoryLock, MovableLock};
pub use self::outcome::{DIVERGED, MemberError, PANICKED, Stopped};
pub(crate) use self::thread::{CommitThread, Committer};
use crate::announce::Arrival;
use crate::http::Access;
use crate::serve::{self, DRAIN, Door, Doorway, Further, Listener, Lobby};

/// Time allowed at shutdown to export the remaining spans.
const SPAN_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member that has gone back waits for its timeline before it serves.
const TIMELINE_WAIT: Duration = Duration::from_secs(2);
/// Time that a stopping leader waits for another member to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that the stopping leader of an account waits for a follower. One that is listed and has not
/// connected is usually the member of a dead host, and the next host takes over without a transfer.
const ACCOUNT_FOLLOWER_WAIT: Duration = Duration::from_millis(150);
const TRANSFER_RETRY: Duration = Duration::from_millis(50);
const FAREWELL_POLL: Duration = Duration::from_millis(2);
/// Time that a failed member gets to stop in good order. Its disk may hang, and its owner must
/// still hear of it.
const FAILED_STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// The parts of a member that differ between a server, the simulation and a test.
pub struct Setup {
    /// The journal, the clock, the other members and the engine's limits.
    pub engine: engine::Parts,
    /// The names that clients see. The member id is replaced by the engine's.
    pub identity: Identity,
    /// Limits on requests.
    pub limits: Limits,
    /// The metrics. `metrics.store` should be the engine's observer.
    pub metrics: Arc<Metrics>,
    /// Token, password and certificate authentication.
    pub authentication: Authentication,
    /// Status and metrics of the journal backend, if members share it.
    pub shared_journal: Option<Arc<dyn SharedJournal>>,
    /// The bound sockets.
    pub listeners: Vec<Listener>,
    /// Limits of a connection.
    pub settings: grpc::Settings,
    /// Host and origin restrictions for HTTP requests.
    pub access: Access,
    /// Serve the JSON gateway.
    pub gateway: bool,
}

/// A member that has recovered its state and is ready to serve. [`start`](crate::start::start)
/// makes one from a server's settings, [`Member::open`] from given parts.
pub struct Member {
    engine: Engine,
    tasks: Tasks,
    listeners: Vec<Listener>,
    doorway: Doorway,
    pub(crate) serving: serve::Parts,
    pub(crate) extras: Extras,
    on_stopping: Box<dyn FnOnce() + Send>,
}

/// The parts that only a member with a server's settings has.
#[derive(Default)]
pub(crate) struct Extras {
    /// Without it, the commit loop is a task on the caller's runtime.
    pub(crate) committer: Option<Committer>,
    /// Runs while the member serves, and ends before the engine does.
    background: Vec<BoxFuture<'static, ()>>,
    pub(crate) exporter: Option<Exporter>,
    pub(crate) archiver: Option<ArchiverThread>,
    /// Its archive. The accounts of a host go by that of the catalogue.
    pub(crate) binding: Option<backup::Binding>,
    pub(crate) lock: Option<DirectoryLock>,
    /// Has the listeners, and answers probes until the member runs.
    pub(crate) lobby: Option<Lobby>,
    pub(crate) further: Further,
    pub(crate) arrival: Option<Arrival>,
    /// Who comes through the door.
    pub(crate) audience: Audience,
}

impl Member {
    /// Recovers the state, joins the cluster if there is one, and creates the services.
    ///
    /// # Errors
    /// If the stored data is damaged, too new or inconsistent, or the cluster refuses this member.
    #[boxed]
    pub async fn open(setup: Setup) -> Result<Self, MemberError> {
        let may_have_peers =
            setup.engine.cluster.is_some() || setup.engine.options.later_objects.is_some();
        let (engine, tasks) = Engine::open(setup.engine).await?;

        let identity = Identity { member_id: engine.status().member.0, ..setup.identity };
        let peers = may_have_peers.then(|| {
            let service = PeerService::new(identity.cluster_id, Arc::new(engine.clone()));
            service.counting(setup.metrics.peers.clone())
        });
        let services = Services::of(ServerState {
            engine: engine.clone(),
            identity,
            limits: setup.limits,
            metrics: setup.metrics,
            authentication: setup.authentication,
            shared_journal: setup.shared_journal,
            host: services::HostSlot::default(),
            archiver: std::sync::OnceLock::new(),
        });
        let serving = serve::Parts {
            services,
            peers,
            dashboard: None,
            settings: setup.settings,
            access: setup.access,
            gateway: setup.gateway,
            drain: DRAIN,
        };

        Ok(Self {
            engine,
            tasks,
            listeners: setup.listeners,
            doorway: Doorway::default(),
            serving,
            extras: Extras::default(),
            on_stopping: Box::new(|| {}),
        })
    }

    /// The handle to the member's store. A clone keeps the store's memory in use after the member
    /// has stopped.
    #[must_use]
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The way in for connections that the member's owner accepts. They wait for [`Member::run`].
    /// Like a clone of the engine, a door keeps the store's memory in use.
    #[must_use]
    pub fn door(&self) -> Door {
        self.doorway.door(&self.serving, self.extras.audience)
    }

    /// The store as the start has found it; `None` for a member from [`Member::open`].
    #[must_use]
    pub fn arrival(&self) -> Option<Arrival> {
        self.extras.arrival
    }

    /// Ends the answers of a starting member to probes, which then wait for [`Member::run`].
    pub fn end_start(&self) {
        if let Some(lobby) = &self.extras.lobby {
            lobby.stop_answering();
        }
    }

    /// Has `notify` called when the member begins to stop for good, before it drains its
    /// connections.
    pub fn on_stopping(&mut self, notify: impl FnOnce() + Send + 'static) {
        self.on_stopping = Box::new(notify);
    }

    /// Sets the times of the connections that this member serves as the leader.
    pub fn set_peer_timing(&mut self, timing: peers::Timing) {
        self.serving.peers = self.serving.peers.take().map(|peers| peers.timed(timing));
    }

    /// Adds a task that runs while the member serves. If it panics, the member stops and names
    /// `part`.
    pub fn add_task(
        &mut self,
        part: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        if basics::planted("panic-swallowed") {
            let unheard = journal::FailureSignal::default();
            return self.extras.background.push(unheard.guard_task(part, task).boxed());
        }
        self.extras.background.push(self.engine.failure().guard_task(part, task).boxed());
    }

    /// Serves until `stop` completes with its reason, or until the member cannot go on. `stop` is
    /// first polled once every listener accepts.
    ///
    /// Afterwards the member's tasks and threads have ended and its sockets and data directory are
    /// free, so that it can be started again. Dropping the future stops the member too, but waits
    /// for none of that.
    ///
    /// # Errors
    /// If the member's disk or journal fails, or a part of it panics.
    pub async fn run(
        self,
        stop: impl Future<Output = &'static str> + Send,
    ) -> Result<Stopped, MemberError> {
        self.run_until(Box::pin(stop)).await
    }

    #[boxed]
    async fn run_until(self, stop: BoxFuture<'_, &'static str>) -> Result<Stopped, MemberError> {
        let failure = self.engine.failure().clone();
        let overdue = async {
            let failure = failure.wait().await;
            sleep(FAILED_STOP_TIMEOUT).await;
            failure
        };

        // `stop` is the owner's code, so what it logs is not about this member.
        let stop = stop.instrument(observe::logs::host_span());

        let mut outcome = None;
        let work = async { outcome = Some(self.serve_and_release(stop).await) };
        tokio::select! {
            biased;
            () = failure.guard_task("the member", work) => {}
            failure = overdue => return Err(MemberError::Failed(failure)),
        }
        match outcome {
            Some(outcome) => outcome,
            None => Err(MemberError::Failed(failure.wait().await)),
        }
    }

    async fn serve_and_release(
        self,
        stop: impl Future<Output = &'static str>,
    ) -> Result<Stopped, MemberError> {
        let Self { engine, tasks, listeners, doorway, serving, extras, on_stopping } = self;
        let running = StopOnDrop(engine);
        let engine = &running.0;
        let peer_metrics = serving.services.metrics.peers.clone();

        let mut committing = JoinSet::new();
        let commit_loop = tasks.commit_loop.in_current_span().boxed();
        match extras.committer {
            Some(committer) => committing.spawn(committer.run(commit_loop)),
            None => committing.spawn(commit_loop),
        };
        let mut engine_tasks: JoinSet<()> = [tasks.watches, tasks.compactor].into_iter().collect();
        let mut background: JoinSet<()> = extras.background.into_iter().collect();
        let mut exporting = JoinSet::new();
        if let Some(exporter) = extras.exporter {
            exporting.spawn(engine.failure().guard_task("the span exporter", exporter.run()));
        }

        let mut requested = None;
        let shutdown = async {
            requested = wait_for_end(engine, stop, &mut committing).await;
            if engine.status().stop_reason != Some(StopReason::Overtaken) {
                on_stopping();
            }
            // Only a member that is in good order can still append a transfer.
            if requested.is_some() {
                let patience = match extras.audience {
                    Audience::Owner => TRANSFER_TIMEOUT,
                    Audience::Tenant => ACCOUNT_FOLLOWER_WAIT,
                };
                transfer_leadership(engine, patience).await;
            }
        };
        let further = extras.further;
        wait_for_timeline(engine).await;
        let served =
            serve::serve_after_lobby(serving, listeners, further, extras.lobby, doorway, shutdown)
                .await;

        // The key rotation commits, so it ends before the engine; the archiver copies the engine's
        // last entries.
        background.shutdown().await;
        if let Some(archiver) = &extras.archiver {
            archiver.prepare().await;
        }
        engine.stop();
        committing.join_next().await;
        let archived = match extras.archiver {
            Some(archiver) => archiver.finish().await,
            None => Ok(()),
        };
        engine_tasks.shutdown().await;
        wait_for_farewell(&peer_metrics).await;

        // All calls have ended. Spans that are not exported in time are dropped.
        drop(timeout(SPAN_FLUSH_TIMEOUT, exporting.join_next()).await);
        exporting.shutdown().await;

        let outcome = archived.and_then(|()| outcome::of(engine, requested));
        drop(running);

        // The lock goes last: until now, something of this member could still write to its files.
        if let Some(lock) = extras.lock {
            lock.release().await;
        }
        served.map_err(MemberError::refused)?;
        outcome
    }
}

/// Ends the commit loop, which may run on another thread, if [`Member::run`] is cancelled.
struct StopOnDrop(Engine);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Waits for the owner's request to stop, and returns its reason; or for the member's own end, and
/// returns `None`.
async fn wait_for_end(
    engine: &Engine,
    stop: impl Future<Output = &'static str>,
    committing: &mut JoinSet<()>,
) -> Option<&'static str> {
    tokio::select! {
        biased;
        reason = stop => Some(reason),
        // The commit loop ends after a failure too, but only once its threads have.
        _ = engine.failure().wait() => None,
        _ = committing.join_next() => None,
    }
}

/// Transfers leadership while this member still serves, so that clients pause for only one append.
/// `patience` limits the wait for a follower to connect.
async fn transfer_leadership(engine: &Engine, patience: Duration) {
    let status = engine.status();
    if status.cluster.members().len() < 2 || status.leader != status.member {
        return;
    }

    // Set between attempts. If the time is up then, no follower was there to take over.
    let mut is_refused = false;
    let began = Instant::now();
    let transfer = timeout(TRANSFER_TIMEOUT, async {
        while began.elapsed() < patience {
            is_refused = false;
            match engine.cluster().transfer_leadership(None).await {
                Ok(to) => return Some(to),
                // The followers may still be connecting.
                Err(error) => tracing::debug!(%error, "cannot transfer leadership yet"),
            }
            is_refused = true;
            sleep(TRANSFER_RETRY).await;
        }
        None
    });
    match transfer.await.ok().flatten() {
        Some(to) => tracing::info!(%to, "leadership transfer finished"),
        None if is_refused => tracing::info!("skipped leadership transfer: no follower"),
        None => tracing::warn!("leadership transfer timed out"),
    }
}

/// A store that has gone back begins a timeline at once. Until then a read would show clients a
/// term and a revision below those that they know. The wait is short, because the leader that has
/// to do it may need this member's peer listeners.
async fn wait_for_timeline(engine: &Engine) {
    let begun = async {
        while engine.is_below_archive() && !engine.stopping() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    drop(timeout(TIMELINE_WAIT, begun).await);
}

/// Waits a moment for the peer connections to end. A follower's last message says that it stops in
/// good order, and the end of the process would otherwise overtake it.
async fn wait_for_farewell(peers: &PeerMetrics) {
    let closed = async {
        while peers.has_connections() {
            sleep(FAREWELL_POLL).await;
        }
    };
    drop(timeout(peers::FAREWELL_TIMEOUT, closed).await);
}
