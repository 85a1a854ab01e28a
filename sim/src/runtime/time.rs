//! The units of simulated time.

/// Nanoseconds since a world began.
pub(crate) type Nanos = u64;
pub(crate) const MILLISECOND: Nanos = 1_000_000;
pub(crate) const SECOND: Nanos = 1_000 * MILLISECOND;
/// The simulated time of one step.
pub(crate) const TICK: Nanos = MILLISECOND;
