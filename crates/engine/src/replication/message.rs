//! The messages of a peer connection.
//!
//! Safety does not depend on their delivery. A follower learns the outcome of a command by applying
//! its entry, which it can also read from the journal.
//!
//! A member of an earlier version closes the connection at a message that it does not know. So the
//! leader sends the messages about distance only after a hello with a [`Reach`], and a follower
//! only after an [`Overview`].

use std::time::Duration;

use basics::EngineError;
use bytes::Bytes;
use journal::{Nonce, Slot};
use state::{Command, Entry, Epoch, LeaseId, MemberId, Timestamp};

use super::place::Standing;

/// The first message of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The follower.
    pub member: MemberId,
    /// A random number that identifies the follower's process.
    pub session: u64,
    /// The follower's current epoch.
    pub epoch: Epoch,
    /// The follower's newest applied entry.
    pub applied: Slot,
    /// The nonce of that entry, from a process that wants to join. Only the journal and members
    /// know nonces, so it proves that the caller could as well add itself through the journal.
    pub proof: Option<Nonce>,
    /// `None` from a process that joins and is no observer, and from an earlier version.
    pub reach: Option<Reach>,
    /// `None` from the member of an account, whose host has shown that it shares the journal, and
    /// from an earlier version.
    pub processes: Option<Processes>,
}

/// The ids of the processes at both ends of a connection, which show that they share a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Processes {
    /// The caller's own.
    pub caller: u64,
    /// The one that the caller's state lists for the member that it calls; 0 if there is none.
    pub callee: u64,
}

/// What a member that knows of regions adds to its hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It calls the leader.
    Leader {
        /// It must not be made the leader.
        is_observer: bool,
        /// The entries that it wants, until it says otherwise.
        wants: Wants,
    },
    /// It calls the relay of its region, for entries only.
    Relay,
}

/// The entries that a follower wants from the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wants {
    /// Those that are committed from now on. It reads what it misses from the journal.
    NewEntries,
    /// All after this slot, because its own way to the journal is long.
    EntriesAfter(Slot),
    /// None, because a relay passes them on.
    NoEntries,
}

/// What a follower tells the leader about itself, once a second.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Its place and distances.
    pub standing: Standing,
    /// Its newest single round trip to the journal; `None` if that has failed.
    pub newest_distance: Option<Duration>,
    /// The follower's clock, which the answer repeats.
    pub sent_at: Duration,
}

/// The leader's answer to a hello with a [`Reach`], and to each [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overview {
    /// The leader and every member that it knows about.
    pub members: Vec<Standing>,
    /// The leader's newest applied entry.
    pub applied: Slot,
    /// The report's [`Report::sent_at`].
    pub report_sent_at: Option<Duration>,
}

/// An entry, which also stands for the whole history that leads to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Its slot.
    pub slot: Slot,
    /// Its nonce.
    pub nonce: Nonce,
}

/// A message from a follower to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FollowerMessage {
    /// Forwarded commands.
    Commands {
        /// The leader ignores them in any other epoch.
        epoch: Epoch,
        /// The number of the first command; the others follow. The leader skips numbers that it has
        /// seen.
        first: u64,
        /// The commands, encoded as an entry without clock and origins.
        body: Bytes,
    },
    /// A request to the leader's lease clock.
    Lease {
        /// Repeated in the response.
        id: u64,
        /// The request.
        request: LeaseRequest,
    },
    /// The follower shuts down and will not append, so the leader need not pause for it.
    Leaving,
    /// Asks for an [`Overview`].
    Report(Box<Report>),
    /// Changes the entries that the leader sends.
    Wants(Wants),
    /// Asks where the journal ends, for linearizable reads.
    Confirm {
        /// Repeated in the response.
        id: u64,
    },
}

impl FollowerMessage {
    pub(super) fn commands(epoch: Epoch, first: u64, commands: Vec<Command>) -> Self {
        let entry = Entry { epoch, clock: Timestamp::default(), commands, origins: Vec::new() };
        Self::Commands { epoch, first, body: entry.encode() }
    }
}

/// A message from the leader to a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderMessage {
    /// A committed entry.
    Entry {
        /// Its slot.
        slot: Slot,
        /// Its nonce; `None` from a leader of an earlier version.
        nonce: Option<Nonce>,
        /// The encoded entry.
        body: Bytes,
    },
    /// Forwarded commands that will never take effect.
    Refused {
        /// The number of the first command.
        first: u64,
        /// The number of commands.
        count: u64,
        /// The error for their clients.
        error: EngineError,
    },
    /// The response to [`FollowerMessage::Lease`].
    Lease {
        /// The request's id.
        id: u64,
        /// The response.
        response: LeaseResponse,
    },
    /// Sent on an idle connection.
    Heartbeat,
    /// The standing of all members.
    Overview(Box<Overview>),
    /// The next entry on this connection follows this one in the sender's history.
    Continues(Position),
    /// Leases that nobody has renewed in this epoch. Only from [`state::Level::FAILOVER`] on.
    Deadlines {
        /// The leader's newest applied entry.
        as_of: Slot,
        /// Each with the time that is left to it.
        leases: Vec<(LeaseId, Duration)>,
    },
    /// The response to [`FollowerMessage::Confirm`].
    Confirmed {
        /// The request's id.
        id: u64,
        /// No later entry was acknowledged before the request arrived. `None` if the leader could
        /// not find out.
        end: Option<Position>,
    },
}

impl LeaderMessage {
    /// A slot that the message shows to be committed.
    pub(super) fn committed(&self) -> Option<Slot> {
        match self {
            Self::Entry { slot, .. } => Some(*slot),
            Self::Overview(overview) => Some(overview.applied),
            _ => None,
        }
    }
}

/// A request about the deadlines of leases, which only the leader knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRequest {
    /// Resets a lease to its full TTL.
    Renew(LeaseId),
    /// Asks for the remaining TTL of a lease.
    Remaining(LeaseId),
    /// Asks for all leases, ordered by deadline.
    Leases,
}

/// The response to a [`LeaseRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseResponse {
    /// The granted TTL after a renewal, otherwise the remaining one; `None` if the lease does not
    /// exist, or if its renewal has to go through the journal.
    Seconds(Option<i64>),
    /// The granted TTL after a renewal, which the leader has checked against the journal itself.
    Renewed(i64),
    /// All leases, ordered by deadline.
    Leases(Vec<LeaseId>),
    /// The leader cannot be reached, or did not respond in time.
    Unknown,
}
