//! The handle through which requests reach a running engine. `open.rs` makes one.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use basics::EngineError;
use budget::MemoryBudget;
use journal::FailureSignal;
use state::{Auth, Command, Epoch, Intake, Outcome, Revision, State, View};
use storage::Spawner;
use storage::values::Pressure;
use tokio::sync::{mpsc, watch};

use crate::commit::{self, Committed, Shared};
use crate::leases::Leases;
use crate::observer::CommitTimes;
use crate::options::AutoCompaction;
use crate::provenance::Provenance;
use crate::readers::Readers;
use crate::replication::{Change, DriverSlot, Membership};
use crate::status::Status;
use crate::watch::{Hub, Stream};

/// The handle through which requests read, write and watch one member's store. Clones are cheap,
/// and a process may run any number of engines.
#[derive(Clone)]
pub struct Engine {
    /// The way into the commit loop, and all that it publishes.
    pub(crate) shared: Arc<Shared>,
    /// Empty for a standalone member.
    pub(crate) driver: DriverSlot,
    /// The way to make a standalone member one of a cluster, and back.
    pub(crate) changes: mpsc::Sender<Change>,
    pub(crate) hub: Hub,
    pub(crate) spawner: Arc<dyn Spawner>,
}

impl Engine {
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
        // A standalone member needs no round trip: it publishes every write before it acknowledges
        // it, and has its journal to itself.
        self.shared.check_not_halted()?;
        if let Some(driver) = self.driver.get() {
            driver.catch_up().await?;
        }

        // Catching up may have applied the entry of a timeline with a base, or found a loss, so
        // these checks come after it.
        self.shared.check_not_superseded()?;
        self.serializable_view()
    }

    /// Checks that this member itself can read the journal. A linearizable read does not show
    /// that, because a far member has it confirmed by the leader. Nor does its failure show the
    /// opposite: after a change of the database it waits for a leader, which may have died.
    ///
    /// # Errors
    /// As [`Engine::linearizable_view`].
    pub async fn check_journal(&self) -> Result<(), EngineError> {
        self.shared.check_not_halted()?;
        if let Some(driver) = self.driver.get() {
            driver.catch_up_unaided().await?;
        }
        self.shared.check_not_superseded()?;
        self.shared.check_not_diverged()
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

    /// The file system of the checkpoints and value files.
    #[must_use]
    pub fn disk(&self) -> Arc<dyn journal::file::Disk> {
        Arc::clone(&self.shared.options.disk)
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

    /// True while the store is the partial copy of a live import, which no client may see.
    #[must_use]
    pub fn is_importing(&self) -> bool {
        self.shared.is_importing.load(Ordering::Acquire)
    }

    /// The import in progress, and its changes.
    #[must_use]
    pub fn intake(&self) -> watch::Receiver<Option<Arc<Intake>>> {
        self.shared.intake.subscribe()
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

    /// The store's part of the memory, if it shares its process with others.
    #[must_use]
    pub fn budget(&self) -> Option<&MemoryBudget> {
        self.shared.options.budget.as_ref()
    }

    /// The memory of the keys and values of this store, or of all that share its process.
    #[must_use]
    pub fn memory_in_use(&self) -> u64 {
        let values = self.shared.status.lock().values;
        let of_all = self.budget().map_or(0, |budget| budget.pool().claimed());
        of_all.max(values.keys + values.in_memory)
    }

    /// The times and authors of recent revisions.
    #[must_use]
    pub fn provenance(&self) -> &Provenance {
        &self.shared.provenance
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

    /// Changes the quota; `None` is no limit. A higher one ends the NOSPACE alarm at the leader's
    /// next tick, if the store fits.
    pub fn set_quota(&self, quota: Option<u64>) {
        self.shared.status.lock().quota = quota;
        self.wake();
    }

    /// Changes the mode of automatic compaction. Setting the present one has no effect.
    pub fn set_auto_compaction(&self, mode: AutoCompaction) {
        self.shared.auto_compaction.send_if_modified(|old| std::mem::replace(old, mode) != mode);
    }

    /// True while the member [rests](crate::Options::may_rest). It turns false before the member
    /// applies an entry or changes its role, so a task that polls either can wait here instead.
    #[must_use]
    pub fn resting(&self) -> watch::Receiver<bool> {
        self.shared.resting.subscribe()
    }

    /// Makes a member that rests look for work that comes without a request, such as a checkpoint
    /// that its encryption asks for.
    pub fn wake(&self) {
        self.shared.inbox.wake();
    }

    /// True if the store has a lease, which only a running member can let expire.
    #[must_use]
    pub fn has_leases(&self) -> bool {
        self.shared.status.lock().leases > 0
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
        Leases { shared: &self.shared, driver: &self.driver }
    }

    /// The operations that concern other members.
    #[must_use]
    pub fn cluster(&self) -> Membership<'_> {
        Membership { shared: &self.shared, driver: &self.driver }
    }

    /// A copy of the current status.
    #[must_use]
    pub fn status(&self) -> Status {
        let reserve = &self.shared.options.reserve;
        let mut status = self.shared.status.lock().clone();
        let now = self.shared.clock.monotonic();
        status.journal_is_full = self.shared.journal_room.is_full(status.applied, now);

        // The pressure is that of the last entry, and other stores may have made room since.
        let pressure = &mut status.values.pressure;
        let budget = self.shared.options.budget.as_ref();
        if *pressure == Pressure::TooManyKeys && budget.is_some_and(MemoryBudget::has_room) {
            *pressure = Pressure::None;
        }
        Status { shortage: reserve.shortage(), reserved_bytes: reserve.held_bytes(), ..status }
    }

    /// For how long a write has been waiting for the journal to answer, or for the commit loop to
    /// take it. It keeps growing if the loop is stuck, and also after the write's client has left.
    #[must_use]
    pub fn longest_write_wait(&self) -> Duration {
        let sent = self.shared.status.lock().oldest_append;
        let since = sent.into_iter().chain(self.shared.inbox.oldest_arrival()).min();
        since.map_or(Duration::ZERO, |since| self.shared.clock.monotonic().saturating_sub(since))
    }

    /// The current epoch, which clients see as the Raft term.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.shared.status.lock().epoch
    }

    /// The member's clock.
    #[must_use]
    pub fn clock(&self) -> Arc<dyn crate::Clock> {
        Arc::clone(&self.shared.clock)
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

    /// Tells the engine that its archive has a history up to `revision` which its journal does not
    /// continue. If the store is below that, it has gone back, and its leader begins a timeline
    /// before it orders anything more.
    ///
    /// Call it before the commit loop runs, if the archive can be read by then. Until the call,
    /// revisions of that history can be given out again.
    pub fn stay_above(&self, revision: Revision) {
        self.shared.continuity.lock().archived = revision;
        self.wake();
    }

    /// True from [`Engine::stay_above`] until the timeline has begun.
    #[must_use]
    pub fn is_below_archive(&self) -> bool {
        let archived = self.shared.continuity.lock().archived;
        self.view().revision() < archived
    }

    /// Refuses new requests. The commit loop completes the accepted ones and ends.
    pub fn stop(&self) {
        self.shared.inbox.close();
    }

    /// True while the journal may have lost entries, and no timeline has accounted for that.
    #[must_use]
    pub fn is_in_doubt(&self) -> bool {
        self.shared.is_in_doubt()
    }

    /// True once the engine refuses new requests.
    #[must_use]
    pub fn stopping(&self) -> bool {
        self.shared.inbox.is_closed()
    }
}
