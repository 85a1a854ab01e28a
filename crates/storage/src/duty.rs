//! When a part of a member next needs the commit loop, which lets an idle member do without ticks.

use std::time::Duration;

/// The moment at which a part must be looked at again if no request comes. Duties are ordered from
/// the most urgent, so that of several parts is their minimum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// It has work in progress, and needs the regular ticks.
    Busy,
    /// At this time on the engine's monotonic clock.
    At(Duration),
    /// Only a request can give it work.
    None,
}

impl Duty {
    /// [`Busy`](Self::Busy) or [`None`](Self::None).
    #[inline]
    pub const fn busy_if(is_busy: bool) -> Self {
        if is_busy { Self::Busy } else { Self::None }
    }
}
