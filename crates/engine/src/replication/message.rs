//! The messages of a peer connection.
//!
//! Safety does not depend on their delivery. A follower learns the outcome of a command by applying
//! its entry, which it can also read from the journal.

use bytes::Bytes;
use journal::{Nonce, Slot};
use state::{Command, Entry, Epoch, LeaseId, MemberId, Timestamp};

use crate::error::EngineError;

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
    /// exist.
    Seconds(Option<i64>),
    /// All leases, ordered by deadline.
    Leases(Vec<LeaseId>),
    /// The leader cannot be reached, or did not respond in time.
    Unknown,
}
