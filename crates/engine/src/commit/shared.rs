//! The data that the commit loop shares with the engine's handles.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use basics::EngineError;
use parking_lot::Mutex;
use state::{Auth, AuthChange, Command, Identity, KeyRange, Level, Outcome, State, View};
use storage::damage::Admission;
use storage::values::keys_may_grow;
use tokio::sync::{MutexGuard, Notify, oneshot, watch};

use super::continuity::Continuity;
use super::inbox::{Committed, Inbox};
use super::journal_room::JournalRoom;
use super::lease_clock::LeaseClock;
use crate::clock::Clock;
use crate::level;
use crate::observer::CommitTimes;
use crate::options::{AutoCompaction, Options};
use crate::provenance::Provenance;
use crate::readers::Readers;
use crate::status::Status;

/// The way into the commit loop and everything that it publishes. Readers use it without waiting
/// for the loop.
pub(crate) struct Shared {
    pub(crate) inbox: Inbox,
    pub(crate) leases: LeaseClock,
    pub(crate) status: Mutex<Status>,
    /// The newest view, sent after its entries are durable and before any response about them.
    /// Receivers are notified only if the watch hub has work.
    pub(crate) published: watch::Sender<Arc<View>>,
    /// Users and roles. Sent before the view, so they are never older than it.
    pub(crate) auth: watch::Sender<Arc<Auth>>,
    /// The cluster's level, for those who wait for it to rise.
    pub(crate) level: watch::Sender<Level>,
    /// The import in progress. Its end is sent after the users and leases that it brings.
    pub(crate) intake: watch::Sender<Option<Arc<state::Intake>>>,
    /// True while `intake` has one, for the check that every request makes.
    pub(crate) is_importing: AtomicBool,
    /// The slot after the newest append. Any append to it or beyond starts after the value was
    /// read.
    pub(crate) next_append: AtomicU64,
    /// Held by the one request that raises the NOSPACE alarm.
    pub(super) alarm_gate: tokio::sync::Mutex<()>,
    /// Held by the one change of users or roles that is taking memory.
    auth_gate: tokio::sync::Mutex<()>,
    /// Set once the journal is known to have lost applied entries. No read is served afterwards.
    pub(crate) diverged: OnceLock<String>,
    /// Set once the entry of a timeline with a base is applied. The published view is out of date
    /// from then on.
    pub(crate) superseded: AtomicBool,
    /// Set to make a shared checkpoint due. The commit loop clears it.
    pub(crate) lacks_shared_checkpoint: AtomicBool,
    pub(crate) continuity: Mutex<Continuity>,
    /// Set if the replay has stopped at a command that needs a damaged value. The state lacks
    /// acknowledged writes then, so only serializable reads are served.
    halted: Option<String>,
    pub(super) admission: Admission,
    pub(crate) journal_room: JournalRoom,
    pub(crate) readers: Readers,
    /// Has the revisions of a view before that is published.
    pub(crate) provenance: Provenance,
    /// The present mode, which the compactor follows.
    pub(crate) auto_compaction: watch::Sender<AutoCompaction>,
    /// Wakes its waiters after each tick. A tick follows every change, so a task that waits here
    /// in place of a timer rests whenever the commit loop does.
    pub(crate) ticked: Notify,
    /// True while the commit loop rests.
    pub(crate) resting: watch::Sender<bool>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) options: Options,
}

impl Shared {
    /// Publishes a recovered state. As in etcd, every lease starts with its full TTL.
    pub(crate) fn new(
        state: &State,
        status: Status,
        admission: Admission,
        continuity: Continuity,
        provenance: Provenance,
        clock: Arc<dyn Clock>,
        options: Options,
    ) -> Self {
        let leases = LeaseClock::default();
        let now = clock.monotonic();
        for (id, ttl) in state.leases().iter() {
            leases.start(id, ttl, now);
        }

        let readers = match &options.shared_readers {
            Some(shared) => shared.for_another_store(),
            None => Readers::new(options.values.memory_limit),
        };
        let max_waiting_bytes = options.max_waiting_bytes.min(readers.shares.waiting_commands());
        Self {
            inbox: Inbox::new(options.max_waiting, max_waiting_bytes),
            leases,
            halted: status.damage.halted.clone(),
            admission,
            status: Mutex::new(status),
            published: watch::Sender::new(Arc::new(state.view())),
            auth: watch::Sender::new(Arc::clone(state.auth())),
            level: watch::Sender::new(state.cluster().level()),
            intake: watch::Sender::new(state.intake().cloned()),
            is_importing: AtomicBool::new(state.intake().is_some()),
            next_append: AtomicU64::new(state.slot().0 + 1),
            alarm_gate: tokio::sync::Mutex::default(),
            auth_gate: tokio::sync::Mutex::default(),
            diverged: OnceLock::new(),
            superseded: AtomicBool::new(false),
            lacks_shared_checkpoint: AtomicBool::new(false),
            continuity: Mutex::new(continuity),
            readers,
            provenance,
            journal_room: JournalRoom::default(),
            auto_compaction: watch::Sender::new(options.auto_compaction),
            ticked: Notify::new(),
            resting: watch::Sender::new(false),
            clock,
            options,
        }
    }

    pub(crate) fn view(&self) -> Arc<View> {
        Arc::clone(&self.published.borrow())
    }

    /// Adds the view that the response needs to an outcome. Call it after the outcome's entry is
    /// published and before the next step of a compaction, which could remove the records: the same
    /// entry may have compacted them.
    pub(crate) fn with_view(&self, outcome: Outcome) -> Committed {
        Committed { view: outcome.selects_records().then(|| self.view()), outcome }
    }

    /// Fails once the journal has lost entries that the published view may show.
    pub(crate) fn check_not_diverged(&self) -> Result<(), EngineError> {
        self.diverged.get().map_or(Ok(()), |why| Err(EngineError::Unavailable(why.clone())))
    }

    /// Fails once a new timeline has replaced the published view.
    pub(crate) fn check_not_superseded(&self) -> Result<(), EngineError> {
        if self.superseded.load(Ordering::Acquire) { Err(EngineError::Stopped) } else { Ok(()) }
    }

    /// Fails if the published view lacks acknowledged writes for good.
    pub(crate) fn check_not_halted(&self) -> Result<(), EngineError> {
        self.halted.as_ref().map_or(Ok(()), |why| Err(EngineError::Damaged(why.clone())))
    }

    /// Refuses a command if a value in `ranges`, which it may need, is damaged.
    async fn check_values(&self, ranges: Vec<KeyRange>) -> Result<(), EngineError> {
        // Conditions may cover the same keys many times.
        let (mut ranges, wide): (Vec<_>, Vec<_>) = ranges.into_iter().partition(KeyRange::is_point);
        ranges.extend(KeyRange::union(wide));

        let view = self.view();
        let applied = self.status.lock().applied;
        let Some(damaged) = self.admission.check(ranges, view, applied).await? else {
            return Ok(());
        };

        if damaged.is_passing {
            let why = format!("the request had no effect: {}", damaged.cause);
            return Err(EngineError::Unavailable(why));
        }

        // Permissions are checked in apply, so the sender may have no right to know the key.
        let what = if self.auth.borrow().is_enabled() {
            "a value that it needs is damaged; the log names the key".to_owned()
        } else {
            damaged.to_string()
        };
        Err(EngineError::Damaged(format!("the request had no effect, because {what}")))
    }

    /// False if memory refuses no write.
    pub(super) const fn has_memory_limit(&self) -> bool {
        self.options.values.memory_limit.is_some() || self.options.budget.is_some()
    }

    /// Refuses a change of users, roles or tokens for which there is no memory. Hold the result
    /// until the change is applied: how much the next one takes depends on this one.
    async fn admit_auth(
        &self,
        change: &AuthChange,
    ) -> Result<Option<MutexGuard<'_, ()>>, EngineError> {
        let gate = if change.is_of_tokens() { None } else { Some(self.auth_gate.lock().await) };

        let auth = Arc::clone(&self.auth.borrow());
        let growth = auth.growth_by(change);
        let keys = self.status.lock().values.keys;
        let Options { values, budget, .. } = &self.options;
        let is_listable = change.is_of_tokens()
            || budget.as_ref().is_none_or(|budget| {
                auth.memory() - auth.token_memory() + growth <= budget.users_limit()
            });
        if growth > 0 && !(is_listable && keys_may_grow(values, budget.as_ref(), keys, growth)) {
            return Err(EngineError::NoSpace);
        }
        Ok(gate)
    }

    /// Marks a command as the server's own, which exempts it from permissions.
    pub(crate) fn internal(&self, command: Command) -> Command {
        if self.auth.borrow().is_enabled() { command.by(Identity::Server) } else { command }
    }

    /// Queues a command and waits for its outcome.
    pub(crate) async fn commit(
        &self,
        command: Command,
        times: Option<Arc<OnceLock<CommitTimes>>>,
    ) -> Result<Committed, EngineError> {
        // What could not be applied is refused now. Once it is in the journal, every member has to
        // get past it, at every replay.
        if command.level() > Level::FIRST {
            let target = self.options.levels().target;
            level::check_command(&command, &self.status.lock().cluster, target)?;
        }
        self.check_not_halted()?;
        let needed = Admission::needs(&command);
        if !needed.is_empty() {
            Box::pin(self.check_values(needed)).await?;
        }
        let _gate = match command.bare() {
            Command::Auth(change) if self.has_memory_limit() => {
                Box::pin(self.admit_auth(change)).await?
            }
            _ => None,
        };

        // If the commit loop drops the request without a response, its entry may be in the journal.
        let outcome = self.inbox.push(command, self.clock.monotonic(), times)?;
        let result = outcome.await.unwrap_or_else(|_| Err(EngineError::outcome_unknown()));
        if matches!(result, Err(EngineError::NoSpace)) {
            // A follower hears of a full journal in no other way.
            self.note_full_journal();
        }
        result
    }

    /// Notes a refusal for lack of room, unless this member's own disk explains it.
    pub(super) fn note_full_journal(&self) {
        if self.options.reserve.shortage().is_none() {
            let applied = self.status.lock().applied;
            self.journal_room.refused(applied, self.clock.monotonic());
        }
    }

    pub(crate) async fn commit_internal(&self, command: Command) -> Result<Outcome, EngineError> {
        Ok(self.commit(self.internal(command), None).await?.outcome)
    }

    /// Runs `query` on the state machine between two entries.
    pub(crate) async fn inspect<T: Send + 'static>(
        &self,
        query: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, EngineError> {
        self.check_not_halted()?;
        let (reply, result) = oneshot::channel();
        self.inbox.push_query(Box::new(move |state| drop(reply.send(query(state)))))?;
        result.await.map_err(|_| EngineError::outcome_unknown())
    }
}
