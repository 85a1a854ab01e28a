//! Timelines: how a store goes on when its history has been cut or replaced.
//!
//! Restore, repair, rollback and a database that may have forgotten entries all begin a timeline.
//! Its first revision is above all that clients can have seen, and everything before it is
//! compacted. So no revision gets a second content, and a client that resumes a watch is told to
//! list again.

use crate::ids::{Epoch, Revision, Timestamp};

/// Clients in JavaScript hold revisions as floating-point numbers, which are exact below this.
pub const REVISION_LIMIT: Revision = Revision(1 << 53);
/// Lua prints a number with 14 digits, so its clients round revisions from here on.
pub const LONG_REVISIONS: Revision = Revision(100_000_000_000_000);

/// Turns a time into a revision.
#[derive(Clone, Copy)]
struct Scale {
    /// The time of revision 0.
    origin: Timestamp,
    /// The revisions that a timeline may use in each millisecond without reaching the start of a
    /// later one.
    per_millisecond: u64,
    /// The scale is of no use from this revision on.
    end: Revision,
}

/// 25,000 revisions a second from 2026 on, which lasts until 2152.
const SHORT: Scale =
    Scale { origin: Timestamp(1_767_225_600_000), per_millisecond: 25, end: LONG_REVISIONS };
/// For a store that has long revisions already: microseconds since 1970, which last until 2255.
const LONG: Scale = Scale { origin: Timestamp(0), per_millisecond: 1_000, end: REVISION_LIMIT };

/// What is skipped above the highest known revision when the clock is of no use.
const BLIND_GAP: i64 = 1_000_000_000;
/// The period of the clock's part in a blind jump: about 17 minutes, in milliseconds.
const BLIND_PERIOD: u64 = 1_000_000;
/// On the short scale, this allows for ten elections a second.
const REVISIONS_PER_EPOCH: u64 = 2_500;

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

impl FirstRevision {
    /// An epoch above all that clients can have seen. Patroni refuses a store whose Raft term has
    /// fallen, and the epochs of a lost history are as unknown as its revisions.
    #[must_use]
    pub const fn epoch(self) -> Epoch {
        Epoch(self.revision.0.unsigned_abs() / REVISIONS_PER_EPOCH)
    }
}

/// True if a client can only know `asked` from a timeline with long revisions, and the store has
/// since begun the one of `present` from a snapshot that was older than that timeline.
#[must_use]
pub fn is_of_lost_long_timeline(asked: Revision, present: Revision) -> bool {
    let earliest = Revision((SHORT.origin.0 * LONG.per_millisecond).cast_signed());
    (earliest..LONG.end).contains(&asked) && (Revision(BLIND_GAP)..SHORT.end).contains(&present)
}

/// Chooses the first revision of a timeline that begins `now`.
///
/// Earlier timelines may have left no trace: a drill, a restore without an archive, entries that a
/// database forgot. Only time orders them, so the revision is taken from the clock. A timeline that
/// has on average used fewer revisions than the clock's rate stays below the start of the next.
#[must_use]
pub fn first_revision(now: Timestamp, highest_known: Revision) -> FirstRevision {
    if basics::planted("timeline-ignores-clock") {
        let revision = Revision(highest_known.0 + BLIND_GAP);
        return FirstRevision { revision, is_clock_wrong: false };
    }

    let scale = if highest_known < SHORT.end { SHORT } else { LONG };
    let elapsed = now.0.saturating_sub(scale.origin.0);
    let by_clock = i64::try_from(elapsed.saturating_mul(scale.per_millisecond));
    let by_clock = Revision(by_clock.unwrap_or(i64::MAX));
    if highest_known < by_clock && by_clock.0 < scale.end.0 - BLIND_GAP {
        return FirstRevision { revision: by_clock, is_clock_wrong: false };
    }

    // Even a wrong clock runs, which keeps two restores from the same source apart.
    let spread = (now.0 % BLIND_PERIOD * scale.per_millisecond).cast_signed();
    let revision = highest_known.0.saturating_add(BLIND_GAP + spread);
    FirstRevision { revision: Revision(revision), is_clock_wrong: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-01.
    const NOW: Timestamp = Timestamp(1_798_761_600_000);
    const YEAR: u64 = 365 * 24 * 3_600_000;

    #[test]
    fn a_later_timeline_is_above_one_that_left_no_trace() {
        let drill = first_revision(NOW, Revision(500));
        let second = first_revision(Timestamp(NOW.0 + 1_000), Revision(500));
        assert_eq!(drill.revision, Revision(788_400_000_000));
        assert_eq!(second.revision.0 - drill.revision.0, 25_000);
        assert_eq!(second.epoch().0 - drill.epoch().0, 10);
        assert!(!drill.is_clock_wrong && !second.is_clock_wrong);
    }

    #[test]
    fn a_wrong_clock_is_reported_and_the_revision_still_rises() {
        let known = first_revision(NOW, Revision(1));
        for wrong in [0, NOW.0 - 60_000, NOW.0, NOW.0 + 126 * YEAR, u64::MAX] {
            let first = first_revision(Timestamp(wrong), known.revision);
            assert!(first.is_clock_wrong, "{wrong}");
            assert!(known.revision.0 + BLIND_GAP <= first.revision.0);
            assert!(first.revision < LONG_REVISIONS && first.epoch() > known.epoch());
        }
        let [one, other] = [5_000, 6_000].map(|now| first_revision(Timestamp(now), known.revision));
        assert_eq!(other.revision.0 - one.revision.0, 25_000);
    }

    #[test]
    fn a_store_with_long_revisions_goes_on_by_the_clock() {
        let first = first_revision(NOW, Revision(1_798_278_243_552_001));
        assert_eq!(first.revision, Revision(1_798_761_600_000_000));
        assert!(!first.is_clock_wrong);
    }
}
