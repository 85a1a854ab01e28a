//! Notices that this process was frozen for so long that the others may have gone on without it.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::times::{PROBATION, RECOVERY};

/// The end of a freeze, in milliseconds since the start. The default stands for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Thaw(u64);

/// A freeze is a long gap between two calls of [`Freezes::last_thaw`], which the detector makes at
/// each tick. Whichever task runs first after a freeze thus finds it, and takes no lock for that.
pub(crate) struct Freezes {
    start: Instant,
    awake_at: AtomicU64,
    thawed_at: AtomicU64,
    news: Notify,
}

impl Freezes {
    pub(super) fn new() -> Self {
        Self {
            start: Instant::now(),
            awake_at: AtomicU64::new(0),
            thawed_at: AtomicU64::new(0),
            news: Notify::new(),
        }
    }

    pub(crate) fn last_thaw(&self) -> Thaw {
        let now = self.start.elapsed().as_millis() as u64;
        let gap = now.saturating_sub(self.awake_at.load(SeqCst));

        // The thaw is noted first, so that no other thread finds neither it nor the gap.
        if Duration::from_millis(gap) > RECOVERY {
            self.thawed_at.fetch_max(now, SeqCst);
            self.news.notify_one();
        }
        if gap > 0 {
            self.awake_at.fetch_max(now, SeqCst);
        }
        Thaw(self.thawed_at.load(SeqCst))
    }

    /// When that freeze ended. Without one, it is the start.
    pub(crate) fn time_of(&self, thaw: Thaw) -> Instant {
        self.start + Duration::from_millis(thaw.0)
    }

    /// True for a while after a freeze.
    pub(crate) fn has_just_thawed(&self) -> bool {
        let Thaw(at) = self.last_thaw();
        at > 0 && self.start.elapsed() < Duration::from_millis(at) + PROBATION
    }

    /// Completes after a thaw. Only one task may wait for that.
    pub(crate) async fn thawed(&self) {
        self.news.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_long_gap_is_a_freeze_and_the_first_call_after_it_tells() {
        let freezes = Freezes::new();
        for _ in 0..3 {
            advance(RECOVERY).await;
            assert_eq!(freezes.last_thaw(), Thaw::default());
        }
        assert!(!freezes.has_just_thawed());

        advance(2 * RECOVERY).await;
        let thaw = freezes.last_thaw();
        assert!(thaw > Thaw::default() && freezes.has_just_thawed());

        for _ in 0..4 {
            advance(RECOVERY).await;
            assert_eq!(freezes.last_thaw(), thaw);
        }
        assert!(!freezes.has_just_thawed());
    }
}
