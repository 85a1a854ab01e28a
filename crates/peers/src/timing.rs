//! The intervals and time-outs of peer connections.

use std::time::Duration;

/// A short election time-out replaces a silent leader sooner. It is no reason to close connections
/// sooner.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The time in which the last messages of a follower that closes its connection can still reach the
/// leader.
pub const FAREWELL_TIMEOUT: Duration = Duration::from_millis(500);

/// The heartbeat of an account's member. Its host notices a failed peer, so this only has to find a
/// single connection that has broken.
const ACCOUNT_HEARTBEAT: Duration = Duration::from_secs(10);

/// The two flags from which all times of a peer connection follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// `--heartbeat-interval`
    pub heartbeat: Duration,
    /// `--election-timeout`
    pub election_timeout: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat: Duration::from_millis(100), election_timeout: Duration::from_secs(1) }
    }
}

impl Timing {
    /// The timing for the member of an account, on a host with these flags.
    #[must_use]
    pub const fn of_account(self) -> Self {
        Self { heartbeat: ACCOUNT_HEARTBEAT, ..self }
    }

    /// A connection that delivers nothing for this long, not even the response to a ping, is
    /// closed.
    #[must_use]
    pub fn idle_timeout(self) -> Duration {
        self.election_timeout.max(MIN_TIMEOUT).max(2 * self.heartbeat)
    }

    /// The time to open a connection to one URL. A long election time-out leaves room for a second
    /// URL.
    pub(super) fn open_timeout(self) -> Duration {
        (self.election_timeout.max(self.heartbeat) / 2).max(MIN_TIMEOUT)
    }

    /// An idle connection is pinged after this long.
    pub(super) fn ping_interval(self) -> Duration {
        self.idle_timeout() * 3 / 10
    }

    pub(super) fn ping_timeout(self) -> Duration {
        self.idle_timeout() - self.ping_interval()
    }
}
