//! The start of an engine: from a journal and a directory to a member that is ready to serve.
//!
//! 1. Recover the state up to the end of the journal (`recover.rs`).
//! 2. Let the owner refuse that state, before anything is appended ([`StartCheck`]).
//! 3. In a cluster, find out which member this is, and join (`replication/join.rs`).
//! 4. Read which incarnation of the database the store has accounted for (`incarnation.rs`).
//! 5. Claim an epoch, unless another member leads or this one is an observer.
//! 6. Build the commit loop around the state, and hand it to the caller to run.
//!
//! Until the last step the start applies entries by itself, and nothing is published.

use std::path::PathBuf;
use std::sync::Arc;

use boxed::boxed;
use futures::FutureExt;
use futures::future::{self, BoxFuture, OptionFuture, select};
use journal::{Journal, JournalError};
use state::{MemberId, State};
use storage::checkpoint::{self, Checkpointer, Written};
use storage::damage::{self, Admission, Copies, Scrubber};
use storage::values::Mover;
use storage::{DiskPath, Guarded, OpenError, Spawner};

use crate::clock::Clock;
use crate::commit::{self, Applier, Continuity, Node, Shared};
use crate::compactor::Notebook;
use crate::engine::Engine;
use crate::incarnation;
use crate::observer::Observer;
use crate::options::{Options, StartCheck};
use crate::recover::{Recovered, RecoveredMember};
use crate::replication::{
    ClusterOptions, DriverSlot, Introduction, Joined, Regime, join, keep_shared_checkpoint,
};
use crate::status::Status;
use crate::watch::Hub;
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

/// A process that has become a member, and has the state at the journal's end.
struct Entered {
    found: Recovered,
    member: MemberId,
    copies: Option<Copies>,
    continuity: Continuity,
    /// The journal had no room for its claim.
    lacks_claim: bool,
}

impl Engine {
    /// Recovers the state and joins the cluster, if there is one. Claims an epoch unless another
    /// member leads.
    ///
    /// # Errors
    /// If the stored data is damaged, too new or inconsistent, or the cluster refuses this member.
    #[boxed]
    pub async fn open(mut parts: Parts) -> Result<(Self, Tasks), OpenError> {
        let failure = parts.options.failure.clone();
        parts.spawner = Arc::new(Guarded { spawner: parts.spawner, failure: failure.clone() });

        // After a disk failure the outcome of the claim stays unknown, and the recovery would
        // repeat it for ever.
        let mut opened = None;
        let recovery = async { opened = Some(Self::assemble(parts).await) };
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

    /// Recovers the state, and puts an engine together around it.
    async fn assemble(parts: Parts) -> Result<(Self, Tasks), OpenError> {
        let began = parts.clock.monotonic();
        let Entered { found, member, copies, continuity, lacks_claim } = parts.enter().await?;
        let checkpoints = parts.folder();
        let Parts { journal, clock, spawner, cluster, observer, options, .. } = parts;
        let objects = cluster.as_ref().map(|cluster| Arc::clone(&cluster.objects));
        let objects = objects.or_else(|| options.later_objects.clone());
        let folder = checkpoints.as_ref();

        let state = found.state;
        let checkpoint = found.checkpoint;
        let recovery = clock.monotonic().saturating_sub(began);
        let mut status = Status { member, recovery, ..first_status(&state, checkpoint, &options) };

        let alone = if cluster.is_none() { folder } else { None };
        let admission = Admission::new(Arc::clone(&spawner), alone, &options.encryption, &state);
        let scrubber = Scrubber::new(&found.values, &options.storage(), copies, &spawner);
        let notebook = Notebook::new(checkpoints.as_deref(), Arc::clone(&spawner));
        let checkpointer = Checkpointer::new(
            checkpoints,
            Arc::clone(&journal),
            objects.clone(),
            Arc::clone(&spawner),
            &options.storage(),
            checkpoint,
            found.tail_bytes,
        );
        let mut mover = Mover::new(found.values, Arc::clone(&spawner), options.encryption.clone());
        // The first write must find the budget in line with what was loaded.
        status.values = mover.report(state.sizes(), began);

        let provenance = found.provenance;
        let shared = Shared::new(&state, status, admission, continuity, provenance, clock, options);
        let shared = Arc::new(shared);
        let (hub, watches) = start_hub(&shared);
        let mut applier = Applier::new(
            state,
            Arc::clone(&shared),
            hub.clone(),
            observer,
            checkpointer,
            mover,
            scrubber,
        );
        applier.last = found.last;
        let mut node = Node::new(Arc::clone(&shared), Arc::clone(&journal), applier);
        node.lacks_claim = lacks_claim;
        node.publish_status();

        let driver = DriverSlot::default();
        let (regime, changes) = Regime::new(
            &mut node,
            cluster,
            driver.clone(),
            Arc::clone(&journal),
            Arc::clone(&spawner),
        );
        let mut commit_loop = commit::run(node, regime).boxed();
        if let Some(objects) = objects {
            // These two never end by themselves, so they are dropped when the commit loop does.
            let keeping = keep_shared_checkpoint(
                Arc::clone(&shared),
                driver.clone(),
                Arc::clone(&journal),
                Arc::clone(&objects),
            );
            let recording = commit::keep_incarnation_record(Arc::clone(&shared), journal, objects);
            let chores = select(recording.boxed(), keeping.boxed());
            commit_loop = select(commit_loop, chores).map(drop).boxed();
        }

        let compactor = compactor::run(&shared, notebook).boxed();
        let tasks = Tasks { commit_loop, watches: watches.boxed(), compactor };
        Ok((Self { shared, driver, changes, hub, spawner }, tasks))
    }
}

impl Parts {
    fn folder(&self) -> Option<DiskPath> {
        let path = self.checkpoints.as_ref()?;
        Some(DiskPath::new(Arc::clone(&self.options.disk), path))
    }

    /// Recovers, joins and claims. Begins again if a new timeline replaces the state meanwhile, or
    /// the leader trims the entries that this process has yet to read.
    async fn enter(&self) -> Result<Entered, OpenError> {
        loop {
            match self.try_to_enter().await {
                Err(OpenError::Superseded(_)) if self.checkpoints.is_some() => {}
                // The recovery deals with a trim by itself, so this is from a later step.
                Err(OpenError::Journal(JournalError::Trimmed { .. })) if self.cluster.is_some() => {
                }
                entered => return entered,
            }
        }
    }

    async fn try_to_enter(&self) -> Result<Entered, OpenError> {
        let Self { journal, clock, spawner, cluster, options, .. } = self;
        let objects = cluster.as_ref().map(|cluster| Arc::clone(&cluster.objects));
        let folder = self.folder();
        let folder = folder.as_ref();
        let own_level = options.level;
        let any_objects = objects.clone().or_else(|| options.later_objects.clone());
        let copies =
            folder.map(|folder| Copies::new(journal, any_objects, folder, options.storage()));

        checkpoint::recycle_unfinished(folder, &options.reserve);
        let introduction = cluster.as_ref().map(Introduction::new);
        let storing = OptionFuture::from(introduction.as_ref().map(Introduction::store));
        let recovering = async {
            let recovered = recover::recover_member(
                &**journal,
                folder,
                objects.as_ref(),
                copies.as_ref(),
                &**spawner,
                options,
            )
            .await?;
            if let Some(check) = &options.start_check {
                StartCheck::check(&**check, &recovered.found.state.view()).await?;
            }
            Ok::<_, OpenError>(recovered)
        };
        // Side by side, the introduction costs a far member one round trip at most.
        let RecoveredMember { mut found, listed } = future::join(recovering, storing).await.0?;

        let Joined { member, has_claimed } = match cluster.as_ref().zip(introduction.as_ref()) {
            None => Joined { member: self.member, has_claimed: false },
            Some((cluster, introduction)) => {
                let levels = options.levels();
                let joined =
                    join(&mut found, journal, &**clock, cluster, introduction, levels).await?;
                introduction.tidy(found.state.cluster(), joined.member, &listed);
                joined
            }
        };
        let state = &found.state;

        // If the member has a record of its last entry, the recovery has found that entry in the
        // journal. The database decides whether that is evidence enough.
        let remembers_entry = folder.and_then(checkpoint::read_applied).is_some();
        let present = options.database.as_ref().and_then(|database| database.incarnation());
        let recorded = match objects.zip(present) {
            // An old listing must not raise a doubt that a leader has ended since.
            Some((objects, present)) => match incarnation::recorded_among(&listed, present) {
                Some(recorded) if recorded == present => Some(recorded),
                _ => incarnation::recorded(&*objects, present).await?,
            },
            None => None,
        };
        let database = options.database.clone();
        let level = state.cluster().level();
        let continuity = Continuity::new(database, recorded, remembers_entry, level);

        // A member that restarts leaves another leader alone. If that one is dead, the protocol
        // finds out and claims.
        let claims = cluster.as_ref().is_none_or(|cluster| {
            let is_vacant = state.cluster().leader().is_none_or(|leader| leader == member);
            is_vacant && !cluster.local.place.is_observer
        });
        let mut lacks_claim = false;
        if claims && !has_claimed && state.undecided().is_none() {
            let claimed = recover::claim(&mut found, journal, &**clock, member, own_level);
            match (claimed.await, cluster) {
                // Reads need no epoch, so a member serves them until the database has room.
                (Err(OpenError::Journal(JournalError::Full(why))), Some(_)) => {
                    tracing::warn!(why, "starting without a leader, because the journal is full");
                    lacks_claim = true;
                }
                (claimed, _) => claimed?,
            }
        }

        Ok(Entered { found, member, copies, continuity, lacks_claim })
    }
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
    options.budget.clone_from(&shared.options.budget);
    Hub::new(shared.published.subscribe(), shared.readers.views.clone(), options)
}

/// Runs an engine's tasks on the current runtime until it stops. For tests and small programs.
pub async fn run(tasks: Tasks) {
    tokio::select! {
        () = tasks.commit_loop => {}
        _ = futures::future::join(tasks.watches, tasks.compactor) => {}
    }
}
