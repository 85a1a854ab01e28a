//! The times of the failure detector. Those for an answer grow with the measured round trip.

use std::time::Duration;

/// The pause between two samples on which a follower's takeover depends.
pub(crate) const BEAT: Duration = Duration::from_millis(100);
/// An answer that is this late moves the lead.
pub(crate) const STALL: Duration = Duration::from_millis(200);
/// An answer that is this late moves accounts.
pub(crate) const FAILURE: Duration = Duration::from_millis(1500);
/// How long trouble is held against a host after it has ended.
pub(crate) const PROBATION: Duration = Duration::from_secs(10);

/// The pause between two samples that no follower depends on. Members read the journal as often.
pub(crate) const SLOW_BEAT: Duration = BEAT.saturating_mul(10);
/// The time that a host may need to connect again when a backend is back for all.
pub(crate) const RECOVERY: Duration = FAILURE.saturating_mul(2);
/// The longest wait for a backend, however slow it has been.
pub(crate) const LONGEST_WAIT: Duration = SLOW_BEAT.saturating_mul(5);
