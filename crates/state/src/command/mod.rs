//! Commands: the requests that change the state, in the form in which the journal keeps them.
//!
//! `kv` has the requests for keys, `auth` those for users and roles, `identity` the sender of a
//! request. `level` and `size` say what a command requires of the members and of the quota.

mod auth;
mod identity;
mod import;
mod kv;
mod level;
mod permission;
mod presence;
mod secret;
mod size;

pub use auth::AuthChange;
pub use identity::{Authenticated, Identity};
pub use import::{
    Handover, ImportCommand, ImportPhase, ImportStep, ImportedAuth, ImportedRecord, ImportedUser,
    ImportedVersion,
};
pub use kv::{Compare, CompareResult, CompareTarget, DeleteRange, MAX_TXN_DEPTH, Op, Put, Txn};
pub use permission::{Permission, PermissionType};
pub use presence::{Presence, Start};
pub use secret::{PasswordHash, TokenDigest};

use crate::digest::Digest;
use crate::ids::{Epoch, LeaseId, MemberId, Revision, Slot, Timestamp};
use crate::timeline::Timeline;
use crate::version::{ClusterVersion, Level};

/// One request that the journal orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Write a key.
    Put(Put),
    /// Delete the keys of a range.
    DeleteRange(DeleteRange),
    /// Evaluate conditions, then run one of two lists of operations, in one revision.
    Txn(Txn),
    /// Remove the versions of keys that were overwritten or deleted up to a revision.
    Compact {
        /// The oldest revision that stays readable.
        revision: Revision,
    },
    /// Create a lease.
    LeaseGrant {
        /// Its id, never [`LeaseId::NONE`]. The server has chosen it, since the state machine has
        /// no randomness.
        id: LeaseId,
        /// The requested time to live, in seconds.
        ttl: i64,
    },
    /// End a lease and delete the keys attached to it, in one revision.
    LeaseRevoke {
        /// The lease.
        id: LeaseId,
    },
    /// Activate or deactivate an alarm.
    Alarm {
        /// Activate or deactivate.
        action: AlarmAction,
        /// The member that has the alarm. As in etcd, 0 is not a wildcard.
        member: MemberId,
        /// The alarm.
        alarm: AlarmType,
    },
    /// Become the leader: later entries must have this epoch.
    Claim {
        /// The new epoch. The command is rejected unless it is greater than the current one.
        epoch: Epoch,
        /// The member that will lead.
        member: MemberId,
    },
    /// Change users, roles or tokens.
    Auth(AuthChange),
    /// A command and its sender. A command without one was sent by a client that has not
    /// authenticated.
    Authenticated(Box<Authenticated>),
    /// Change the peer URLs of a member.
    MemberUpdate {
        /// The member. If the cluster lists no members, the server has checked the id.
        member: MemberId,
        /// The URLs as requested. As in etcd, they are validated only when a member is added.
        peer_urls: Vec<String>,
    },
    /// Add a member.
    MemberAdd {
        /// Its id, chosen by the server. Ids of removed members are rejected.
        member: MemberId,
        /// Its peer URLs.
        peer_urls: Vec<String>,
        /// True if it is a learner, which cannot lead until it is promoted.
        learner: bool,
    },
    /// Add a learner where more than one is allowed. [`MemberAdd`](Self::MemberAdd) allows one.
    LearnerAdd {
        /// Its id, chosen by the server. Ids of removed members are rejected.
        member: MemberId,
        /// Its peer URLs.
        peer_urls: Vec<String>,
        /// The greatest number of learners, from the settings of the member that received the
        /// request.
        max_learners: u64,
    },
    /// Remove a member. Its id cannot be used again.
    MemberRemove {
        /// The member.
        member: MemberId,
    },
    /// Turn a learner into a voting member.
    MemberPromote {
        /// The member.
        member: MemberId,
    },
    /// Set the attributes that a member reports when it starts.
    MemberPublish {
        /// The member.
        member: MemberId,
        /// Its name.
        name: String,
        /// Its client URLs.
        client_urls: Vec<String>,
        /// The newest cluster version that it supports.
        version: ClusterVersion,
        /// The highest level that it supports.
        level: Level,
    },
    /// Register the process of a member, call it, or retire the member.
    Presence(Presence),
    /// Reset the remaining time of leases. Only a member without a connection to the leader sends
    /// it; otherwise the leader renews leases without a command.
    LeaseRenew {
        /// The leases.
        ids: Vec<LeaseId>,
    },
    /// Compute the digest of the state after this command.
    DigestDue,
    /// Compare with the leader's digest. A member with another one has a damaged state.
    DigestIs {
        /// The slot of the [`Command::DigestDue`].
        slot: Slot,
        /// The leader's digest.
        digest: Digest,
    },
    /// Allow entries and checkpoints of a higher level. Members that do not support it can no
    /// longer join.
    LevelRaise {
        /// The new level, which all members support.
        level: Level,
    },
    /// Start or cancel a downgrade of the cluster.
    Downgrade {
        /// The target version; `None` cancels.
        to: Option<ClusterVersion>,
    },
    /// Begin a new timeline. With a base, it is the only command of its entry.
    Timeline(Timeline),
    /// Drop the list of members, because the journal has moved into the file of the only one.
    MembersClear,
    /// Take a step of a live import.
    Import(Box<ImportCommand>),
}

impl Command {
    /// The command with this sender. A command that has a sender already keeps it.
    #[must_use]
    pub fn by(self, identity: Identity) -> Self {
        match self {
            Self::Authenticated(_) | Self::Claim { .. } => self,
            command => Self::Authenticated(Box::new(Authenticated { identity, command })),
        }
    }

    /// The command without its sender.
    #[must_use]
    pub fn bare(&self) -> &Self {
        match self {
            Self::Authenticated(by) => &by.command,
            command => command,
        }
    }

    /// The sender.
    #[must_use]
    pub fn identity(&self) -> Option<&Identity> {
        match self {
            Self::Authenticated(by) => Some(&by.identity),
            _ => None,
        }
    }

    /// The lowest level that supports this command.
    #[must_use]
    pub fn level(&self) -> Level {
        level::level(self)
    }

    /// The bytes that count against the quota. A command that costs 0 is accepted when the quota is
    /// exceeded.
    #[must_use]
    pub fn cost(&self) -> u64 {
        size::cost(self)
    }

    /// The approximate size in an entry, for the limits of queues and batches.
    #[must_use]
    pub fn size(&self) -> usize {
        size::size(self)
    }
}

/// One entry of the journal: a batch of commands that one append makes durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The epoch of the leader that appended the entry. If it is not the current one, the entry has
    /// no effect.
    pub epoch: Epoch,
    /// The leader's clock when it closed the batch.
    pub clock: Timestamp,
    /// The commands, in the order in which they take effect.
    pub commands: Vec<Command>,
    /// The commands that other members forwarded, in the order of the commands. They do not affect
    /// the state.
    pub origins: Vec<Origin>,
}

/// A run of consecutive commands that a member forwarded to the leader. The member finds its
/// commands in the entry by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The index of the first one among the entry's commands.
    pub at: usize,
    /// The number of commands.
    pub count: u64,
    /// The member that forwarded them.
    pub member: MemberId,
    /// Identifies the process of that member: its numbers start again with each.
    pub session: u64,
    /// The number that the member gave the first one; the others follow.
    pub first: u64,
}

/// The action of an alarm request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmAction {
    /// Activate it.
    Activate,
    /// Deactivate it.
    Deactivate,
}

/// The kinds of alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AlarmType {
    /// The quota is exceeded: commands that need space are rejected.
    NoSpace,
    /// Members have different states: all commands for keys and leases are rejected.
    Corrupt,
}
