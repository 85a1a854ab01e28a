//! Measures the times in which a member could take no renewals, so that they do not count against
//! leases.
//!
//! In a cluster a renewal is acknowledged only after an answer of the journal. If time simply ran
//! on during an outage of the database, every short lease would be overdue at its end, and the
//! leader would delete the keys of clients that had done nothing wrong.

use std::time::Duration;

use journal::Journal;
use tokio::time::{Instant, timeout};

use super::lease_clock::LeaseClock;

/// How often deadlines and the quota are checked (etcd: 500 ms).
pub(crate) const TICK: Duration = Duration::from_millis(250);
/// While the journal has been silent for longer than this, clients are not told of their renewals
/// in good time.
const MAX_JOURNAL_WAIT: Duration = Duration::from_millis(500);

/// The answers of the journal on which renewals depend. A member of a cluster needs one for each
/// renewal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JournalAnswers {
    /// When the last answer came.
    pub(crate) last: Duration,
    /// For how long the member has been waiting for the next one.
    pub(crate) wait: Duration,
}

impl JournalAnswers {
    /// True during an outage of the journal.
    pub(super) fn are_overdue(self) -> bool {
        self.wait > MAX_JOURNAL_WAIT
    }

    /// The same for a member that stops. It asks once more, because a follower may not have needed
    /// the journal since the outage began.
    pub(super) async fn are_missing(self, journal: &dyn Journal) -> bool {
        self.are_overdue() || !matches!(timeout(MAX_JOURNAL_WAIT, journal.tail()).await, Ok(Ok(_)))
    }
}

/// Finds outages as gaps between the ticks at which renewals were possible. One rule thereby covers
/// a journal that is away, a commit loop that is busy or waits for the disk, and a process that is
/// suspended.
///
/// It reads the timer that causes the ticks, not the engine's clock: a gap is a tick that came late
/// or was left out.
pub(super) struct Outages {
    last_tick: Instant,
}

impl Outages {
    pub(super) fn new() -> Self {
        Self { last_tick: Instant::now() }
    }

    /// Keeps a rest from counting as an outage: a member that rests takes renewals. Only the time
    /// by which it has overslept its `alarm` counts, because the process was not running then.
    pub(super) fn end_rest(&mut self, alarm: Option<Instant>) {
        let now = Instant::now();
        self.last_tick = alarm.map_or(now, |alarm| alarm.min(now));
    }

    /// The time that the next tick would give back to the leases.
    pub(super) fn owed(&self) -> Duration {
        let gap = self.last_tick.elapsed();
        if gap > 2 * TICK { gap - TICK } else { Duration::ZERO }
    }

    /// Gives the leases back the time of an outage that has ended. Returns the moment up to which
    /// deadlines count as passed, or `None` during an outage.
    pub(super) fn tick(
        &mut self,
        leases: &LeaseClock,
        journal: JournalAnswers,
        now: Duration,
    ) -> Option<Duration> {
        // This tick is left out, and so becomes a part of the gap that the next one finds.
        if journal.are_overdue() {
            return None;
        }

        let outage = self.owed();
        self.last_tick = Instant::now();
        if !outage.is_zero() {
            leases.make_up_for(outage, now);
        }

        // An outage may have begun at any moment since the last answer, without having been noticed
        // yet.
        Some(journal.last)
    }
}
