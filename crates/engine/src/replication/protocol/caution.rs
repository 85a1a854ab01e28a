//! Holds back the claim of a follower whose leader is in another place.
//!
//! When such a leader falls silent, the likely cause is the long link, and the journal is behind
//! that link too. A claim made then would wait, and depose a healthy leader as soon as the link
//! heals. So the follower first reads the journal to its end, which proves that it is not cut off
//! itself, and then gives its connection to the leader the time to open.
//!
//! If entries still appear, somebody works beside the journal. A far member would serve everybody
//! worse, so it then claims only after a long quiet. A member beside the journal needs none of
//! this: it is the better leader in any case.

use std::time::Duration;

use super::event::Step;

/// A connection takes up to four round trips, and the next try begins within one.
const CONNECT_ROUND_TRIPS: u32 = 5;
/// The quiet, in election time-outs, after which a far member believes that the work has ended.
const QUIET_TIMEOUTS: u32 = 5;

/// One suspicion of the leader.
pub(super) struct Caution {
    since: Duration,
    /// Since when every read has found the journal's end where it was.
    quiet_since: Option<Duration>,
    has_seen_work: bool,
}

impl Caution {
    pub(super) fn new(now: Duration) -> Self {
        Self { since: now, quiet_since: None, has_seen_work: false }
    }

    /// A read that began at `began` has found nothing new.
    pub(super) fn end_found(&mut self, now: Duration, began: Duration) {
        if began >= self.since {
            self.quiet_since.get_or_insert(now);
        }
    }

    /// A read has brought entries. Those of the first reads may be the last of a dead leader, and
    /// so count as work only if the end was found before.
    pub(super) fn entries_found(&mut self) {
        self.has_seen_work |= self.quiet_since.take().is_some();
    }

    pub(super) fn read_failed(&mut self) {
        self.quiet_since = None;
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.quiet_since.is_some()
    }

    /// The time for which the journal has been quiet.
    fn quiet(&self, step: &Step<'_>) -> Option<Duration> {
        self.quiet_since.map(|since| step.since(since))
    }

    /// True if a follower that is further from the journal than its leader may claim. `read` is the
    /// time that its last read took.
    pub(super) fn is_over_if_far(
        &self,
        step: &Step<'_>,
        distance: Duration,
        read: Duration,
    ) -> bool {
        // A nearer member may be claiming. To see that takes a read, and a claim that loses takes
        // much longer. The limit is for a read that has waited out an outage.
        let mut needed = CONNECT_ROUND_TRIPS * distance + read.min(CONNECT_ROUND_TRIPS * distance);
        if self.has_seen_work {
            needed += QUIET_TIMEOUTS * step.config.election_timeout;
        }
        self.quiet(step).is_some_and(|quiet| quiet >= needed)
    }

    /// True if a follower that is no further from the journal than its leader may act.
    pub(super) fn is_over_if_near(&self, step: &Step<'_>, distance: Duration) -> bool {
        self.has_seen_work
            || self.quiet(step).is_some_and(|quiet| quiet >= CONNECT_ROUND_TRIPS * distance)
    }
}
