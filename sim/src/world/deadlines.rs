//! The time that a world gets to recover once all its faults are healed.

use crate::runtime::time::{Nanos, SECOND};

/// The time within which the cluster must recover once all faults are healed.
pub(crate) const RECOVERY: Nanos = 60 * SECOND;
/// How long a lease may outlive its TTL after the recovery. Neither an outage nor its grace makes
/// the remaining time longer than the TTL, so this only covers the expiry interval, the append, and
/// revocations that are tried again.
pub(crate) const LEASES_LATE: Nanos = 5 * SECOND;
