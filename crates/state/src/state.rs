//! The state machine: applies the entries of the journal. Nothing else changes the state.
//!
//! Every member applies the same entries and must arrive at the same state, also at every replay.
//! So the outcome of a command depends only on the state and the entry: not on this member's
//! settings, on how far its compaction has got, or on where its values are. If it cannot read a
//! value that decides an outcome, it chooses none (`undecided`).
//!
//! Each command is checked in full before it changes anything, so a refused one leaves no trace,
//! and one that changes keys takes exactly one revision.

use std::fmt;
use std::sync::Arc;

use crate::alarms::Alarms;
use crate::auth::Auth;
use crate::checkpoint::Checkpoint;
use crate::cluster::Cluster;
use crate::command::{AuthChange, Command, Entry, Identity};
use crate::digest::Digest;
use crate::ids::{Epoch, LeaseId, Revision, Slot, Timestamp};
use crate::intake::{self, Importing, Intake};
use crate::keyspace::{Deleted, Keyspace};
use crate::lease::Leases;
use crate::mvcc::{Layout, Sizes, StoredValues, View};
use crate::outcome::{Alarm, Outcome, Refusal, Reply};
use crate::timeline::{Base, REVISION_LIMIT, Timeline};
use crate::txn;
use crate::undecided::{Assumption, Undecided};

/// The state after the journal's entries up to a slot. The same on every member at that
/// slot.
#[derive(Default)]
pub struct State {
    pub(crate) keyspace: Keyspace,
    pub(crate) alarms: Alarms,
    pub(crate) auth: Arc<Auth>,
    pub(crate) cluster: Cluster,
    /// Set while the store is the partial copy of another.
    pub(crate) intake: Option<Arc<Intake>>,
    pub(crate) slot: Slot,
    pub(crate) epoch: Epoch,
    pub(crate) clock: Timestamp,
    /// Set by a command that needs a value which cannot be read. No later command is applied.
    undecided: Option<Undecided>,
    assumption: Option<Assumption>,
    /// Set by the entry of a timeline with a base. The keys are still those of the timeline before.
    superseded: Option<Timeline>,
}

impl State {
    /// The state before the first entry.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the next entry, which has the slot `slot`. Returns the outcome of each command.
    ///
    /// Every member does this, and again at every replay, so it only decides the next state: the
    /// records of a response are not found, read or sorted here. They are in the [`State::view`]
    /// that is taken before the next [`State::maintain`].
    ///
    /// # Panics
    /// If an entry is skipped or repeated, or the state is [undecided](State::undecided) or
    /// [superseded](State::superseded). The member must not continue then.
    pub fn apply(&mut self, slot: Slot, entry: &Entry) -> Vec<Outcome> {
        assert_eq!(self.undecided, None, "no entry follows one that was not applied in full");
        assert_eq!(self.superseded, None, "the entries of a timeline follow its base");
        assert_eq!(slot.0, self.slot.0 + 1, "entries are applied in order");
        self.slot = slot;

        // A former leader's entry can still land in a free slot after another member's claim. It
        // must have no effect: followers send their commands again once the epoch is over, so these
        // would otherwise be applied twice.
        if entry.epoch != self.epoch
            && !(basics::planted("void-applied") && entry.epoch.0 + 1 == self.epoch.0)
        {
            let stale = Outcome { revision: self.revision(), result: Ok(Reply::Void) };
            return vec![stale; entry.commands.len()];
        }

        // A new leader's clock may be behind that of the one before.
        self.clock = self.clock.max(entry.clock);
        entry.commands.iter().map(|command| self.apply_command(command)).collect()
    }

    /// Applies one command as an entry of its own, to a state that no journal continues.
    ///
    /// # Panics
    /// As [`State::apply`].
    pub fn apply_alone(&mut self, command: Command) {
        let commands = vec![command];
        let entry = Entry { epoch: self.epoch, clock: self.clock, commands, origins: Vec::new() };
        self.apply(self.slot.next(), &entry);
    }

    fn apply_command(&mut self, command: &Command) -> Outcome {
        let before = self.revision();
        if let Some(Undecided { value, .. }) = &self.undecided {
            return Outcome { revision: before, result: Err(Refusal::Unreadable(value.at)) };
        }

        // The keys are about to be replaced, so a change to them would be acknowledged and then
        // lost.
        if self.superseded.is_some() {
            return Outcome { revision: before, result: Ok(Reply::Void) };
        }

        let identity = command.identity();
        let command = command.bare();
        let mut result = self
            .alarms
            .check(command)
            .and_then(|()| self.auth.authorize(identity, command, &self.keyspace.leases))
            .and_then(|()| self.execute(command));

        // A refused command has changed nothing, so it can run again without the damaged value.
        let mut assumed = None;
        while let Err(Refusal::Unreadable(at)) = result {
            let value = StoredValues::of(&self.view()).describe(at);
            let Some(assumption) = &mut self.assumption else {
                self.undecided = Some(Undecided { slot: self.slot, value });
                break;
            };
            let command = assumed.get_or_insert_with(|| command.clone());
            assumption.rewrite(command, &value.key);
            result = self.execute(command);
        }

        // Only a timeline and an import may move the revision by more than one.
        if let Ok(Reply::Timeline { .. } | Reply::Import) = result {
            return Outcome { revision: self.revision(), result };
        }

        let changed = self.keyspace.mvcc.changed();
        assert!(result.is_ok() || !changed, "a rejected command changes no key");
        let revision = if changed { self.keyspace.mvcc.commit() } else { before };
        assert_eq!(revision.0, before.0 + i64::from(changed), "one revision for each change");
        assert_eq!(revision, self.revision(), "an outcome names the newest revision");
        Outcome { revision, result }
    }

    fn execute(&mut self, command: &Command) -> Result<Reply, Refusal> {
        if self.intake.is_some() && intake::changes_content(command) {
            return Err(Refusal::Importing);
        }

        match command {
            Command::Put(put) => {
                self.keyspace.check_put(put)?;
                Ok(Reply::Put { prev_kv: self.keyspace.put(put) })
            }
            Command::DeleteRange(delete) => {
                let Deleted { count, prev_kvs } = self.keyspace.delete_range(delete);
                Ok(Reply::DeleteRange { deleted: count, prev_kvs })
            }
            Command::Txn(txn) => txn::run(&mut self.keyspace, txn).map(Reply::Txn),
            Command::Compact { revision } => {
                self.keyspace.mvcc.compact(*revision)?;
                Ok(Reply::Compact)
            }
            Command::LeaseGrant { id, ttl } => {
                self.keyspace.leases.grant(*id, *ttl)?;
                Ok(Reply::LeaseGrant { id: *id, ttl: *ttl })
            }
            Command::LeaseRevoke { id } => {
                self.keyspace.revoke(*id)?;
                Ok(Reply::LeaseRevoke)
            }
            Command::Alarm { action, member, alarm } => {
                Ok(Reply::Alarm(self.alarms.change(*action, *member, *alarm)))
            }
            Command::Claim { epoch, member } => {
                let granted = *epoch > self.epoch && self.cluster.may_lead(*member);
                if granted {
                    self.cluster.set_leader(*member);
                    self.epoch = *epoch;
                }
                Ok(Reply::Claim { granted })
            }
            Command::Auth(change) => self.change_auth(change),
            Command::Authenticated(_) => unreachable!("a command is executed without its sender"),
            Command::MemberAdd { .. }
            | Command::LearnerAdd { .. }
            | Command::MemberRemove { .. }
            | Command::MemberPromote { .. }
            | Command::MemberPublish { .. }
            | Command::MemberUpdate { .. }
            | Command::Presence(_)
            | Command::MembersClear
            | Command::LevelRaise { .. }
            | Command::Downgrade { .. } => self.cluster.change(command),
            Command::LeaseRenew { ids } => {
                // Deadlines are not part of the state. The leader moves them when it applies this.
                let granted = ids.iter().map(|id| self.keyspace.leases.ttl(*id).unwrap_or(0));
                Ok(Reply::LeaseRenew(granted.collect()))
            }
            // The caller computes and compares digests, because that takes long.
            Command::DigestDue | Command::DigestIs { .. } => Ok(Reply::Digest),
            Command::Timeline(timeline) => self.begin_timeline(*timeline),
            Command::Import(command) => {
                let Self { intake, keyspace, auth, .. } = self;
                Importing { intake, keyspace, auth }.apply(command).map(|()| Reply::Import)
            }
        }
    }

    /// Changes a copy, because readers hold the current one.
    fn change_auth(&mut self, change: &AuthChange) -> Result<Reply, Refusal> {
        let mut changed = Auth::clone(&self.auth);
        changed.change(change)?;
        self.auth = Arc::new(changed);
        Ok(Reply::Auth)
    }

    fn begin_timeline(&mut self, timeline: Timeline) -> Result<Reply, Refusal> {
        let last = self.revision();

        // Another timeline has come first. Its leader may have deleted this one's base since.
        if timeline.first <= last {
            return Err(Refusal::Compacted);
        }
        if timeline.first >= REVISION_LIMIT {
            return Err(Refusal::FutureRevision);
        }

        // The import would go on among the keys and leases of another state.
        if self.intake.is_some() && timeline.base == Some(Base::Keys) {
            return Err(Refusal::Importing);
        }

        // Loading a base takes I/O, so that is left to the caller.
        match timeline.base {
            Some(_) => self.superseded = Some(timeline),
            // No client has seen the revisions of an import, and its importer sends again what the
            // journal has lost. During a cut-over, what was lost may include the import's end.
            None if self.intake.as_ref().is_some_and(|intake| !intake.is_cutting_over()) => {}
            None => self.jump(timeline.first),
        }
        Ok(Reply::Timeline { last })
    }

    /// Goes on at `revision`, which is above the newest, and compacts everything before it.
    fn jump(&mut self, revision: Revision) {
        self.keyspace.mvcc.skip_to(revision);
        let compacted = self.keyspace.mvcc.compact(revision);
        assert!(compacted.is_ok(), "the newest revision was not compacted before");
    }

    /// The command at which the state has stopped, if it has. Whoever applies entries to values on
    /// disk must ask after each.
    #[must_use]
    pub const fn undecided(&self) -> Option<&Undecided> {
        self.undecided.as_ref()
    }

    /// Sets the assumption under which the state continues at such a command. Only `meridian
    /// salvage` makes one.
    pub fn set_assumption(&mut self, assumption: Option<Assumption>) {
        self.assumption = assumption;
    }

    /// Removes the assumption, and returns it with the keys that it has emptied.
    pub const fn take_assumption(&mut self) -> Option<Assumption> {
        self.assumption.take()
    }

    /// The timeline whose base must replace this state, if its last entry has begun one. Whoever
    /// applies entries that may have a [`Timeline`] must ask after each, and go on with
    /// [`Superseded`].
    #[must_use]
    pub const fn superseded(&self) -> Option<Timeline> {
        self.superseded
    }

    /// Pins the current keys for readers. Cheap, and does not block the next entry.
    #[must_use]
    pub fn view(&self) -> View {
        self.keyspace.mvcc.view()
    }

    /// The newest revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.keyspace.mvcc.revision()
    }

    /// The oldest readable revision.
    #[must_use]
    pub fn compact_revision(&self) -> Revision {
        self.keyspace.mvcc.compact_revision()
    }

    /// The slot of the newest applied entry.
    #[must_use]
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// The current epoch.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The latest clock of any entry.
    #[must_use]
    pub fn clock(&self) -> Timestamp {
        self.clock
    }

    /// Users, roles and tokens. The returned value never changes.
    #[must_use]
    pub fn auth(&self) -> &Arc<Auth> {
        &self.auth
    }

    /// Checks that the sender may renew or revoke a lease, which requires write permission for all
    /// of its keys.
    ///
    /// # Errors
    /// [`Refusal::UserEmpty`], [`Refusal::AuthOldRevision`] or [`Refusal::PermissionDenied`].
    pub fn may_revoke_lease(
        &self,
        identity: Option<&Identity>,
        id: LeaseId,
    ) -> Result<(), Refusal> {
        self.auth.may_write_keys(identity, self.keyspace.leases.keys(id))
    }

    /// Checks that the sender may list all leases, which requires read permission for all of their
    /// keys. Checks the leases with an id above `after` until it has seen about `budget` keys.
    /// Returns the last lease that it has checked, or `None` at the end.
    ///
    /// # Errors
    /// As [`State::may_revoke_lease`].
    pub fn may_list_leases(
        &self,
        identity: Option<&Identity>,
        after: Option<LeaseId>,
        budget: usize,
    ) -> Result<Option<LeaseId>, Refusal> {
        let mut seen = 0;
        for (id, keys) in self.keyspace.leases.attached_after(after) {
            self.auth.may_read_keys(identity, keys.iter().map(|key| &**key))?;
            seen += keys.len();
            if seen >= budget {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// The active alarms, sorted by member.
    pub fn alarms(&self) -> impl Iterator<Item = Alarm> + '_ {
        self.alarms.iter()
    }

    /// The import in progress.
    #[must_use]
    pub const fn intake(&self) -> Option<&Arc<Intake>> {
        self.intake.as_ref()
    }

    /// True if no key was ever written, and there are no leases, users or roles.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        intake::is_empty(&self.keyspace, &self.auth)
    }

    /// Members, leader, version and level.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The leases and the keys attached to them.
    #[must_use]
    pub fn leases(&self) -> &Leases {
        &self.keyspace.leases
    }

    /// Removes compacted versions: one step of about `budget` records. Returns whether some are
    /// left. No result of a command or read depends on it, so each member does it at its own pace.
    pub fn maintain(&mut self, budget: usize) -> bool {
        self.keyspace.mvcc.maintain(budget)
    }

    /// True if [`State::maintain`] has something to do.
    #[must_use]
    pub fn needs_maintenance(&self) -> bool {
        self.keyspace.mvcc.needs_maintenance()
    }

    /// The number of revisions that [`State::maintain`] has yet to visit.
    #[must_use]
    pub fn compaction_left(&self) -> u64 {
        self.keyspace.mvcc.compaction_left()
    }

    /// The size of the keys. Their memory includes that of the leases.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        let sizes = self.keyspace.mvcc.sizes();
        Sizes { keys: sizes.keys + self.keyspace.leases.memory() + self.auth.memory(), ..sizes }
    }

    /// Pins the whole state, to be written to a file while the next entries are applied.
    #[must_use]
    pub fn checkpoint(&self) -> Checkpoint {
        assert_eq!(self.undecided, None, "a checkpoint holds whole entries");
        assert_eq!(self.superseded, None, "a checkpoint of a timeline holds its base");
        Checkpoint {
            slot: self.slot,
            epoch: self.epoch,
            clock: self.clock,
            alarms: self.alarms.iter().collect(),
            cluster: self.cluster.clone(),
            leases: self.keyspace.leases.iter().collect(),
            view: self.view(),
            auth: Some(Arc::clone(&self.auth)).filter(|auth| **auth != Auth::default()),
            intake: self.intake.clone(),
        }
    }

    /// The digest, which must be the same on all members at this slot. Reads all records.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.checkpoint().digest()
    }

    /// Raises the revision by `by` and compacts everything before. Clients that have seen a longer
    /// history than the one that was restored then notice that they are behind.
    ///
    /// # Errors
    /// The revision would be too large.
    pub fn bump_revision(&mut self, by: u64) -> Result<(), RevisionOverflow> {
        let before = self.revision();
        let after = i64::try_from(by).ok().and_then(|by| before.0.checked_add(by));
        let after = after.filter(|after| *after < i64::MAX).ok_or(RevisionOverflow(before))?;
        if Revision(after) > before {
            self.jump(Revision(after));
            while self.maintain(usize::MAX) {}
        }
        Ok(())
    }

    /// Goes on in `epoch` at least. For a state that no journal continues.
    pub fn raise_epoch(&mut self, epoch: Epoch) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Takes the users, roles and tokens of another state. For a state that no journal continues.
    pub fn set_auth(&mut self, auth: Auth) {
        self.auth = Arc::new(auth);
    }

    /// Turns this into the state before the first entry of another journal. Its members are
    /// removed, so that any member may claim the first epoch.
    pub fn start_new_journal(&mut self) {
        self.slot = Slot::default();
        self.cluster.clear_members();
    }
}

impl<'a> From<&'a mut State> for Layout<'a> {
    fn from(state: &'a mut State) -> Self {
        Self(&mut state.keyspace.mvcc)
    }
}

/// What remains of a state whose last entry has begun a timeline with a base. It has no keys, so
/// that the memory need not hold two stores while the base is loaded.
#[derive(Debug)]
pub struct Superseded {
    timeline: Timeline,
    rest: State,
}

impl Superseded {
    /// Drops the keys and leases of `state`. `None` unless it is [superseded](State::superseded).
    #[must_use]
    pub fn of(mut state: State) -> Option<Self> {
        let timeline = state.superseded.take()?;
        state.keyspace = Keyspace::default();
        Some(Self { timeline, rest: state })
    }

    /// The timeline that has begun.
    #[must_use]
    pub const fn timeline(&self) -> Timeline {
        self.timeline
    }

    /// The slot of its entry.
    #[must_use]
    pub const fn slot(&self) -> Slot {
        self.rest.slot
    }

    /// The state after the timeline's entry, which is the same on every member.
    ///
    /// # Panics
    /// If `base` has reached the timeline's first revision, which is chosen above it.
    #[must_use]
    pub fn continue_with(self, base: State) -> State {
        let mut state = self.rest;
        state.keyspace = base.keyspace;
        if self.timeline.base == Some(Base::Everything) {
            state.auth = base.auth;
            state.alarms = base.alarms;
            state.intake = base.intake;
        }

        // The leader may have had further entries in flight. They were meant for the old keys, and
        // are void now.
        state.epoch = Epoch(state.epoch.max(base.epoch).0 + 1);
        state.jump(self.timeline.first);
        while state.maintain(usize::MAX) {}
        state
    }
}

/// Prints only slot, epoch and revision.
impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State")
            .field("slot", &self.slot)
            .field("epoch", &self.epoch)
            .field("revision", &self.revision())
            .finish_non_exhaustive()
    }
}

/// No revision is left above this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no revision is left after {0} and as many more")]
pub struct RevisionOverflow(pub Revision);
