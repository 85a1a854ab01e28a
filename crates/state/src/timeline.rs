//! Timelines: how a store goes on when its history has been cut or replaced.
//!
//! Restore, repair, rollback and a database that may have forgotten entries all begin a timeline.
//! Its first revision is above all that clients can have seen, and everything before it is
//! compacted. So no revision gets a second content, and a client that resumes a watch is told to
//! list again.

use crate::ids::{Revision, Timestamp};

/// Clients in JavaScript and Lua hold revisions as floating-point numbers, which are exact below
/// this.
pub const REVISION_LIMIT: Revision = Revision(1 << 53);

/// The revisions that a timeline may use in each millisecond without reaching the start of a later
/// one.
const REVISIONS_PER_MILLISECOND: u64 = 1_000;
/// What is skipped above the highest known revision when the clock is of no use.
const BLIND_GAP: i64 = 1_000_000_000;
/// The period of the clock's part in a blind jump: about 17 minutes, in milliseconds.
const BLIND_PERIOD: u64 = 1_000_000;

/// The beginning of a timeline, as a journal entry has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// The store's revision after the entry. It also names the base. The entry is refused if the
    /// store has reached it.
    pub first: Revision,
    /// What the timeline takes from its *base*, a checkpoint that was stored before the entry.
    /// Without a base, the content of the store stays as it is.
    pub base: Option<Base>,
}

/// The part of a state that a timeline takes from its base. Members and level always stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Base {
    /// Keys and leases. Users stay, so that a rollback does not bring a revoked password back.
    Keys,
    /// Keys, leases, users and alarms.
    Everything,
}

/// The revision at which a new timeline begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstRevision {
    /// Above the highest known revision, and below [`REVISION_LIMIT`] unless that one is not.
    pub revision: Revision,
    /// True if the clock could not be used, because it is behind the known revisions or centuries
    /// ahead. The revision is then not certain to be above a timeline that left no trace, and the
    /// operator should be told.
    pub is_clock_wrong: bool,
}

/// Chooses the first revision of a timeline that begins `now`.
///
/// Earlier timelines may have left no trace: a drill, a restore without an archive, entries that a
/// database forgot. Only time orders them, so the revision is the number of microseconds
/// since 1970. No store commits a million revisions a second, so each timeline stays below the
/// start of the next. The number is below [`REVISION_LIMIT`] until 2255.
#[must_use]
pub fn first_revision(now: Timestamp, highest_known: Revision) -> FirstRevision {
    if basics::planted("timeline-ignores-clock") {
        let revision = Revision(highest_known.0 + BLIND_GAP);
        return FirstRevision { revision, is_clock_wrong: false };
    }

    let by_clock = i64::try_from(now.0.saturating_mul(REVISIONS_PER_MILLISECOND));
    let by_clock = Revision(by_clock.unwrap_or(i64::MAX));
    if highest_known < by_clock && by_clock.0 < REVISION_LIMIT.0 - BLIND_GAP {
        return FirstRevision { revision: by_clock, is_clock_wrong: false };
    }

    // Even a wrong clock runs, which keeps two restores from the same source apart.
    let spread = (now.0 % BLIND_PERIOD * REVISIONS_PER_MILLISECOND).cast_signed();
    let revision = highest_known.0.saturating_add(BLIND_GAP + spread);
    FirstRevision { revision: Revision(revision), is_clock_wrong: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-01.
    const NOW: Timestamp = Timestamp(1_767_225_600_000);

    #[test]
    fn a_later_timeline_is_above_one_that_left_no_trace() {
        let drill = first_revision(NOW, Revision(500));
        let second = first_revision(Timestamp(NOW.0 + 1_000), Revision(500));
        assert_eq!(drill.revision, Revision(1_767_225_600_000_000));
        assert_eq!(second.revision.0 - drill.revision.0, 1_000_000);
        assert!(!drill.is_clock_wrong && !second.is_clock_wrong);
    }

    #[test]
    fn a_wrong_clock_is_reported_and_the_revision_still_rises() {
        let known = first_revision(NOW, Revision(1)).revision;
        for wrong in [0, NOW.0 - 60_000, NOW.0, NOW.0 * 10, u64::MAX] {
            let first = first_revision(Timestamp(wrong), known);
            assert!(first.is_clock_wrong, "{wrong}");
            assert!(known.0 + BLIND_GAP <= first.revision.0 && first.revision < REVISION_LIMIT);
        }
        let [one, other] = [5_000, 6_000].map(|now| first_revision(Timestamp(now), known));
        assert_eq!(other.revision.0 - one.revision.0, 1_000_000);
    }
}
