//! The archiver's numbers, for the metrics.

use std::time::Duration;

use engine::Status;
use state::Timestamp;

use crate::name::Point;

/// The progress of one member's archiver.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats {
    /// The newest point that this member knows to be archived.
    pub archived: Point,
    /// The size of the archive at the last listing.
    pub stored_bytes: u64,
    /// The bytes uploaded since the start.
    pub uploaded_bytes: u64,
    /// The failed operations since the start.
    pub failures: u64,
    /// This member has nothing left to copy from before this time.
    pub(super) complete_at: Timestamp,
}

impl Stats {
    /// For how long entries have been waiting for this member to copy them; zero on a follower. It is computed by the
    /// caller, so it also grows while the archiver is blocked.
    #[must_use]
    pub fn lag(&self, status: &Status, now: Timestamp) -> Duration {
        if status.leader != status.member || status.applied.0 <= self.archived.link.slot.0 {
            return Duration::ZERO;
        }
        Duration::from_millis(now.0.saturating_sub(self.complete_at.0))
    }
}
