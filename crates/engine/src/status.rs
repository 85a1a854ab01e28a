//! The status of a member, readable without waiting for the commit loop.

use std::sync::Arc;
use std::time::Duration;

use journal::file::Shortage;
use state::{Alarm, Cluster, Epoch, MemberId, Revision, Slot, State, Timestamp};
use storage::values::{DamageReport, ValueStatus};

use crate::leader_history::LeaderHistory;

/// A moment at which the leader went on although acknowledged writes may have been lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PossibleLoss {
    /// When the leader decided to go on.
    pub time: Timestamp,
    /// The reason for its doubt, such as "the journal's database was promoted".
    pub cause: Arc<str>,
    /// The revision that the store had then.
    pub revision: Revision,
    /// False if the cluster's level is too low for a timeline, so that clients were not told.
    pub begins_timeline: bool,
}

/// A member's role in the current epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Orders and appends the commands of all members.
    #[default]
    Leader,
    /// Forwards its clients' commands to the leader.
    Follower,
    /// A follower that reaches the journal but not the leader. It appends in the leader's epoch.
    Detached,
    /// A follower that claims the next epoch. [`Status`] also reports a leader so while it is cut
    /// off from the journal.
    Candidate,
}

/// The reason why an engine stopped by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The member was removed from the cluster.
    Removed,
    /// The member must load its state again, and can then go on. For example, the journal was
    /// trimmed past the applied entries, the next entry needs a value that is damaged here, or a
    /// timeline with a base has begun.
    Overtaken,
    /// The journal has lost entries that were applied here. The operator must run `meridian
    /// repair`.
    Diverged,
    /// A newer process has started as this member.
    Displaced,
    /// Any other failure; the log has the cause.
    Failed,
}

/// The figures behind the Status RPC, health checks and metrics. The commit loop updates them with
/// every entry and tick.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// This member.
    pub member: MemberId,
    /// The leader; 0 if none is known, or if it cannot reach the journal.
    pub leader: MemberId,
    /// The changes of leader seen since the start.
    pub leader_changes: u64,
    /// The latest epochs that have begun since the start.
    pub leader_history: LeaderHistory,
    /// Set if the engine has stopped by itself.
    pub stop_reason: Option<StopReason>,
    /// The last time since the start that this member, as the leader, could not rule out a loss.
    pub possible_loss: Option<PossibleLoss>,
    /// This member's role.
    pub role: Role,
    /// The newest slot known to be durable.
    pub durable: Slot,
    /// The newest entry applied.
    pub applied: Slot,
    /// The current epoch.
    pub epoch: Epoch,
    /// The newest revision.
    pub revision: Revision,
    /// Bytes the state has taken, history included.
    pub allocated_bytes: u64,
    /// Bytes of it that are not yet to be freed.
    pub in_use_bytes: u64,
    /// The shares of memory and disk.
    pub values: ValueStatus,
    /// The damaged values, and the activity of the background check.
    pub damage: Arc<DamageReport>,
    /// What the member lacks to write more data.
    pub shortage: Option<Shortage>,
    /// The journal has refused the last append for lack of room.
    pub journal_is_full: bool,
    /// The disk space that is held back for deletes.
    pub reserved_bytes: u64,
    /// At how many bytes writes are refused; `None` is never.
    pub quota: Option<u64>,
    /// The alarms that are on.
    pub alarms: Vec<Alarm>,
    /// Members, version and level.
    pub cluster: Cluster,
    /// How many leases there are.
    pub leases: usize,
    /// The live import that has not finished.
    pub intake: Option<std::sync::Arc<state::Intake>>,
    /// Commands waiting for or on their way to the journal.
    pub pending: usize,
    /// When the oldest append in flight was sent, on the engine's monotonic clock.
    pub oldest_append: Option<Duration>,
    /// Batches appended since the start.
    pub batches: u64,
    /// Commands appended since the start.
    pub committed: u64,
    /// Bytes appended since the start.
    pub appended_bytes: u64,
    /// The slot of the newest durable checkpoint.
    pub checkpoint: Slot,
    /// When it was written; `None` if there is no checkpoint.
    pub checkpoint_at: Option<Timestamp>,
    /// Its size.
    pub checkpoint_bytes: u64,
    /// Why the last checkpoint could not be written; `None` once another has been.
    pub checkpoint_error: Option<Arc<str>>,
    /// A member with an empty disk could not start from the shared journal's backend alone.
    pub lacks_shared_checkpoint: bool,
    /// The duration of the recovery at the start.
    pub recovery: Duration,
    /// Leases that expired while this member led, since the start.
    pub leases_expired: u64,
    /// Revisions that compaction has still to look at.
    pub compaction_left: u64,
}

/// The part of the status that the state machine does not know.
#[derive(Clone, Copy)]
pub(crate) struct Activity {
    pub(crate) role: Role,
    pub(crate) leader_lost: bool,
    pub(crate) pending: usize,
    pub(crate) oldest_append: Option<Duration>,
}

impl Status {
    /// Copies the figures of the state and of the commit loop.
    pub(crate) fn update(&mut self, state: &State, activity: Activity) {
        self.role = match activity.role {
            // Another member may well lead by now.
            Role::Leader if activity.leader_lost => Role::Candidate,
            role => role,
        };
        self.pending = activity.pending;
        self.oldest_append = activity.oldest_append;
        self.leases = state.leases().count();
        self.intake = state.intake().cloned();

        // The id 0 tells clients that there is no leader.
        let standalone = state.cluster().members().is_empty();
        let leader = if standalone { Some(self.member) } else { state.cluster().leader() };
        let leader =
            if activity.leader_lost { MemberId::default() } else { leader.unwrap_or_default() };
        if std::mem::replace(&mut self.leader, leader) != leader && leader.0 != 0 {
            self.leader_changes += 1;
        }

        self.applied = state.slot();
        self.epoch = state.epoch();
        self.revision = state.revision();
        let sizes = state.sizes();
        self.allocated_bytes = sizes.allocated;
        self.in_use_bytes = sizes.in_use;
        self.compaction_left = state.compaction_left();

        // This runs for every entry, so what allocates is copied only when it has changed.
        if !state.alarms().eq(self.alarms.iter().copied()) {
            self.alarms = state.alarms().collect();
        }
        if self.cluster != *state.cluster() {
            self.cluster = state.cluster().clone();
        }
    }
}
