//! The engine's handle, and the start that puts an engine together.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, select};
use journal::{FailureSignal, Journal};
use state::{Auth, Command, Epoch, MemberId, Outcome, State, View};
use tokio::sync::watch;

use crate::checkpoint::{self, Checkpointer, Written};
use crate::clock::Clock;
use crate::commit::{self, Applier, Committed, Continuity, Node, Shared, Standalone, gate};
use crate::damage::{self, Admission, Copies, Scrubber};
use crate::error::{EngineError, OpenError};
use crate::incarnation::{self, Witness};
use crate::leases::Leases;
use crate::observer::{CommitTimes, Observer};
use crate::options::Options;
use crate::readers::Readers;
use crate::recover::Recovered;
use crate::replication::{ClusterOptions, Driver, DriverHandle, Membership, join};
use crate::spawner::{Guarded, Spawner};
use crate::status::Status;
use crate::values::Mover;
use crate::watch::{Hub, Stream};
use crate::{compactor, recover};

/// The dependencies of an engine. Storage, time, threads and network are passed in, so that tests
/// can replace them.
pub struct Parts {
    /// Makes entries durable.
    pub journal: Arc<dyn Journal>,
    /// The directory for checkpoints. Without one the journal is never trimmed.
    pub checkpoints: Option<PathBuf>,
    /// The source of time.
    pub clock: Arc<dyn Clock>,
    /// Runs blocking work.
    pub spawner: Arc<dyn Spawner>,
    /// The id of a standalone member. A member of a cluster gets its id when it joins.
    pub member: MemberId,
    /// `None` for a standalone member.
    pub cluster: Option<ClusterOptions>,
    /// Receives measurements; `()` discards them.
    pub observer: Arc<dyn Observer>,
    /// Limits and intervals.
    pub options: Options,
}

/// The futures that the caller must run for an engine to work.
pub struct Tasks {
    /// Ends after [`Engine::stop`], or when the member stops by itself. Best run on a thread of its
    /// own.
    pub commit_loop: BoxFuture<'static, ()>,
    /// Delivers events to watchers.
    pub watches: BoxFuture<'static, ()>,
    /// Compacts automatically, if that is configured.
    pub compactor: BoxFuture<'static, ()>,
}

/// The handle through which requests read, write and watch one member's store. Clones are cheap,
/// and a process may run any number of engines.
#[derive(Clone)]
pub struct Engine {
    pub(crate) shared: Arc<Shared>,
    /// `None` for a standalone member.
    driver: Option<Arc<DriverHandle>>,
    hub: Hub,
}

impl Engine {
    /// Recovers the state and joins the cluster, if there is one. Claims an epoch unless another
    /// member leads.
    ///
    /// # Errors
    /// If the stored data is damaged, too new or inconsistent, or the cluster refuses this member.
    pub async fn open(mut parts: Parts) -> Result<(Self, Tasks), OpenError> {
        let failure = parts.options.failure.clone();
        parts.spawner = Arc::new(Guarded { spawner: parts.spawner, failure: failure.clone() });

        // After a disk failure the outcome of the claim stays unknown, and the recovery would
        // repeat it for ever.
        let mut opened = None;
        let recovery = async { opened = Some(assemble(parts).await) };
        tokio::select! {
            biased;
            _ = failure.wait() => {}
            () = failure.guard_task("the recovery", recovery) => {}
        }
        let Some(opened) = opened else { return Err(OpenError::Failed(failure.wait().await)) };

        let (engine, mut tasks) = opened?;
        tasks.watches = failure.guard_task("the watch hub", tasks.watches).boxed();
        tasks.compactor = failure.guard_task("the compactor", tasks.compactor).boxed();
        Ok((engine, tasks))
    }

    /// The newest applied state.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.shared.view()
    }

    /// The view for a serializable read.
    ///
    /// # Errors
    /// [`EngineError::Unavailable`] once the journal is known to have lost applied entries.
    pub fn serializable_view(&self) -> Result<Arc<View>, EngineError> {
        self.shared.check_not_diverged().map(|()| self.view())
    }

    /// A view with every write that was acknowledged before this call. In a cluster that takes one
    /// round trip to the journal, which concurrent reads share.
    ///
    /// # Errors
    /// [`EngineError::Timeout`] if the member cannot catch up in time; otherwise as
    /// [`Engine::serializable_view`].
    pub async fn linearizable_view(&self) -> Result<Arc<View>, EngineError> {
        self.shared.check_not_halted()?;
        if let Some(driver) = &self.driver {
            driver.catch_up().await?;
        }
        self.shared.check_not_superseded()?;
        self.serializable_view()
    }

    /// Describes the applied entries that the journal has lost, if it has lost any.
    #[must_use]
    pub fn diverged(&self) -> Option<&str> {
        self.shared.diverged.get().map(String::as_str)
    }

    /// Holds the store's failure, if it has had one. Reporting one there stops the engine.
    #[must_use]
    pub fn failure(&self) -> &FailureSignal {
        &self.shared.options.failure
    }

    /// Users, roles and tokens; at least as new as any view taken before.
    #[must_use]
    pub fn auth(&self) -> Arc<Auth> {
        Arc::clone(&self.shared.auth.borrow())
    }

    /// Subscribes to changes of users, roles and tokens.
    #[must_use]
    pub fn auth_changes(&self) -> watch::Receiver<Arc<Auth>> {
        self.shared.auth.subscribe()
    }

    /// Makes a command durable, applies it and returns its outcome. Dropping the future cancels the
    /// command unless it has been appended or forwarded.
    ///
    /// # Errors
    /// Each [`EngineError`] says whether the command may still take effect.
    pub async fn commit(&self, command: Command) -> Result<Outcome, EngineError> {
        Ok(self.commit_for_response(command).await?.outcome)
    }

    /// As [`Engine::commit`], with the view from which the response is made.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    pub async fn commit_for_response(&self, command: Command) -> Result<Committed, EngineError> {
        self.shared.commit(command, None).await
    }

    /// The memory that responses share.
    #[must_use]
    pub fn readers(&self) -> &Readers {
        &self.shared.readers
    }

    /// Commits a command of the server itself, which needs no permission.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    pub async fn commit_internal(&self, command: Command) -> Result<Outcome, EngineError> {
        self.shared.commit_internal(command).await
    }

    /// As [`Engine::commit_for_response`], with the times of the command's stages if this member
    /// appended it.
    pub async fn commit_timed(
        &self,
        command: Command,
    ) -> (Result<Committed, EngineError>, Option<CommitTimes>) {
        let times = Arc::new(OnceLock::new());
        let outcome = self.shared.commit(command, Some(Arc::clone(&times))).await;
        (outcome, times.get().copied())
    }

    /// True if `bytes` more fit the quota. Otherwise raises the NOSPACE alarm.
    ///
    /// # Errors
    /// If the alarm cannot be committed, or the memory limit refuses the write.
    pub async fn check_quota(&self, bytes: u64) -> Result<bool, EngineError> {
        commit::check_quota(&self.shared, bytes).await
    }

    /// Runs `query` on the state machine between two entries. It delays all writes, so long work
    /// should only pin a view or a checkpoint here.
    ///
    /// # Errors
    /// If the engine is stopping or overloaded.
    pub async fn inspect<T: Send + 'static>(
        &self,
        query: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, EngineError> {
        self.shared.inspect(query).await
    }

    /// The operations on the deadlines of leases.
    #[must_use]
    pub fn leases(&self) -> Leases<'_> {
        Leases { shared: &self.shared, driver: self.driver.as_deref() }
    }

    /// The operations that concern other members.
    #[must_use]
    pub fn cluster(&self) -> Membership<'_> {
        Membership { shared: &self.shared, driver: self.driver.as_ref() }
    }

    /// A copy of the current status.
    #[must_use]
    pub fn status(&self) -> Status {
        let reserve = &self.shared.options.reserve;
        let mut status = self.shared.status.lock().clone();
        let now = self.shared.clock.monotonic();
        status.journal_is_full = self.shared.journal_room.is_full(status.applied, now);
        Status { shortage: reserve.shortage(), reserved_bytes: reserve.held_bytes(), ..status }
    }

    /// The current epoch, which clients see as the Raft term.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.shared.status.lock().epoch
    }

    /// Opens a watch stream.
    #[must_use]
    pub fn watch(&self) -> Stream {
        self.hub.stream()
    }

    /// The watches, for their statistics.
    #[must_use]
    pub const fn hub(&self) -> &Hub {
        &self.hub
    }

    /// Waits until compacted history has left the memory and the value files.
    ///
    /// # Errors
    /// As [`Engine::inspect`].
    pub async fn wait_for_compaction(&self) -> Result<(), EngineError> {
        while self.inspect(State::needs_maintenance).await?
            || self.shared.status.lock().values.rewriting
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }

    /// Refuses new requests. The commit loop completes the accepted ones and ends.
    pub fn stop(&self) {
        self.shared.inbox.close();
    }

    /// True once the engine refuses new requests.
    #[must_use]
    pub fn stopping(&self) -> bool {
        self.shared.inbox.is_closed()
    }
}

/// Recovers the state, and puts an engine together around it.
async fn assemble(parts: Parts) -> Result<(Engine, Tasks), OpenError> {
    let began = parts.clock.monotonic();
    let Entered { found, member, copies, continuity } = enter(&parts).await?;
    let Parts { journal, checkpoints, clock, spawner, cluster, observer, options, .. } = parts;
    let objects = cluster.as_ref().map(|cluster| Arc::clone(&cluster.objects));
    let folder = checkpoints.as_deref();

    let state = found.state;
    let checkpoint = found.checkpoint;
    let recovery = clock.monotonic().saturating_sub(began);
    let status = Status { member, recovery, ..first_status(&state, checkpoint, &options) };
    let alone = if cluster.is_none() { folder } else { None };
    let admission = Admission::new(Arc::clone(&spawner), alone, &options.encryption, &state);
    let scrubber = Scrubber::new(&found.values, &options.encryption, copies, &spawner);
    let checkpointer = Checkpointer::new(
        checkpoints,
        Arc::clone(&journal),
        objects,
        Arc::clone(&spawner),
        &options,
        checkpoint,
        found.tail_bytes,
    );
    let mover = Mover::new(found.values, Arc::clone(&spawner), options.encryption.clone());
    let shared = Arc::new(Shared::new(&state, status, admission, continuity, clock, options));
    let (hub, watches) = start_hub(&shared);
    let applier = Applier::new(
        state,
        Arc::clone(&shared),
        hub.clone(),
        observer,
        checkpointer,
        mover,
        scrubber,
    );
    let mut node = Node::new(Arc::clone(&shared), Arc::clone(&journal), applier);
    node.publish_status();
    let (commit_loop, driver) = match cluster {
        None => (commit::run(node, Standalone).boxed(), None),
        Some(cluster) => {
            let objects = Arc::clone(&cluster.objects);
            let recording = gate::keep_record(Arc::clone(&shared), Arc::clone(&journal), objects);
            let (driver, handle) = Driver::new(&mut node, member, cluster, journal, spawner);
            let both = select(commit::run(node, driver).boxed(), recording.boxed());
            (both.map(drop).boxed(), Some(handle))
        }
    };
    let compactor = compactor::run(Arc::clone(&shared)).boxed();
    Ok((Engine { shared, driver, hub }, Tasks { commit_loop, watches: watches.boxed(), compactor }))
}

/// A process that has become a member, and has the state at the journal's end.
struct Entered {
    found: Recovered,
    member: MemberId,
    copies: Option<Copies>,
    continuity: Continuity,
}

/// Recovers, joins and claims. Begins again if a new timeline replaces the state meanwhile.
async fn enter(parts: &Parts) -> Result<Entered, OpenError> {
    loop {
        match try_to_enter(parts).await {
            Err(OpenError::Superseded(_)) if parts.checkpoints.is_some() => {}
            entered => return entered,
        }
    }
}

async fn try_to_enter(parts: &Parts) -> Result<Entered, OpenError> {
    let Parts { journal, clock, spawner, cluster, options, .. } = parts;
    let objects = cluster.as_ref().map(|cluster| Arc::clone(&cluster.objects));
    let (folder, own) = (parts.checkpoints.as_deref(), options.level);
    let copies = folder.map(|folder| Copies::new(journal, objects.clone(), folder, options));
    checkpoint::recycle_unfinished(folder, &options.reserve);
    let mut found = recover::recover_member(
        &**journal,
        folder,
        objects.as_deref(),
        copies.as_ref(),
        &**spawner,
        options,
    )
    .await?;

    let state = &mut found.state;
    let member = match cluster {
        None => parts.member,
        Some(cluster) => join(state, journal, &**clock, cluster, own).await?,
    };
    let witness = match folder.and_then(checkpoint::read_applied) {
        None => Witness::Ignorant,
        Some(_) => Witness::Earlier,
    };
    let present = options.database.as_ref().and_then(|database| database.incarnation());
    let recorded = match objects.zip(present) {
        Some((objects, present)) => incarnation::recorded(&*objects, present).await?,
        None => None,
    };
    let database = options.database.clone();
    let continuity = Continuity::new(database, recorded, witness);

    let claims = cluster.is_none() || state.cluster().leader().is_none_or(|id| id == member);
    if claims && state::undecided(state).is_none() {
        recover::claim(state, journal, &**clock, member, own).await?;
    }
    Ok(Entered { found, member, copies, continuity })
}

/// The status of a member that has recovered `state` from `checkpoint` and the journal.
fn first_status(state: &State, checkpoint: Written, options: &Options) -> Status {
    Status {
        quota: options.quota,
        durable: state.slot(),
        checkpoint: checkpoint.slot,
        checkpoint_at: checkpoint.at,
        checkpoint_bytes: checkpoint.bytes,
        damage: Arc::new(damage::report_at_start(state)),
        ..Status::default()
    }
}

/// The watch hub and its dispatch loop.
fn start_hub(shared: &Shared) -> (Hub, impl Future<Output = ()> + Send + use<>) {
    let mut options = shared.options.watch.clone();
    options.max_watcher_bytes = options.max_watcher_bytes.or(shared.readers.shares.watchers());
    Hub::new(shared.published.subscribe(), shared.readers.views.clone(), options)
}

/// Runs an engine's tasks on the current runtime until it stops. For tests and small programs.
pub async fn run(tasks: Tasks) {
    tokio::select! {
        () = tasks.commit_loop => {}
        _ = futures::future::join(tasks.watches, tasks.compactor) => {}
    }
}
