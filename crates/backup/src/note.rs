//! Notes: objects that hold no history, but a fact about the archive. The fact is in the name, so a
//! listing has them all, and earlier versions pass over them. `docs/internals/format.md` describes
//! the names.

use std::fmt;
use std::time::Duration;

use basics::Retention;
use engine::StoreId;
use journal::Slot;
use state::{Revision, Timestamp};

use crate::name::{Link, Point, TimelineId};

/// The cluster that writes a timeline, and its settings. A restore gives the new cluster the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    pub(crate) timeline: TimelineId,
    /// Orders the origins of a timeline. Its random tag makes the name one that no other archive
    /// has.
    pub(crate) since: Link,
    /// The cluster id in responses.
    pub cluster_id: u64,
    /// The member that has written the note.
    pub member_id: u64,
    /// That member's `--archive-retention`.
    pub retention: Retention,
}

/// Records that a timeline had reached a point when the archive had run for a certain time.
///
/// An archive's *running time* is counted by the processes that write it, on their monotonic
/// clocks. Retention goes by it, so no setting of a wall clock can make history expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sighting {
    pub(crate) running: Duration,
    pub(crate) timeline: TimelineId,
    slot: Slot,
    /// The time in the point's name. It only tells two checkpoints of one slot apart.
    time: Timestamp,
}

impl Sighting {
    pub(crate) const fn of(point: Point, running: Duration) -> Self {
        Self { running, timeline: point.timeline, slot: point.link.slot, time: point.time }
    }

    /// True if the archive had `point` at that time.
    pub(crate) fn covers(&self, point: Point) -> bool {
        self.timeline == point.timeline && (point.link.slot, point.time) <= (self.slot, self.time)
    }

    /// True if it covers more of their timeline than `other` does.
    pub(crate) fn goes_beyond(&self, other: &Self) -> bool {
        (self.slot, self.time) > (other.slot, other.time)
    }
}

/// Records that a leader has restored the newest backup, and that the result was equal to its own
/// state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Proof {
    /// When the comparison ended.
    pub time: Timestamp,
    /// The timeline that was restored.
    pub timeline: TimelineId,
    /// The revision at which the states were compared.
    pub revision: Revision,
}

/// Records that a timeline was begun to take the place of an earlier one. That holds only for as
/// long as the earlier one does not go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ending {
    pub(crate) timeline: TimelineId,
    /// Its last slot at that time. Zero if the later timeline was begun beside it.
    pub(crate) at: Slot,
    pub(crate) by: TimelineId,
}

/// Records that a member has begun or finished taking some keys back. The keys may be secret, so
/// this note has a content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartialRollback {
    /// When the note was written.
    pub time: Timestamp,
    /// False while it is under way, and after an interruption.
    pub is_finished: bool,
    /// The store's revision before the first write.
    pub from: Revision,
}

/// The parsed name of a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Note {
    Origin(Origin),
    Sighting(Sighting),
    Proof(Proof),
    /// The store that writes a timeline. For an account it is the service's catalogue.
    Writer(TimelineId, StoreId),
    Ending(Ending),
    /// The operator has given a timeline up, when it ended with this slot.
    Abandoned(TimelineId, Slot),
    /// Asks whoever writes to the archive to add an entry. They are numbered from 1.
    Challenge(u64),
    Partial(PartialRollback),
}

impl Note {
    /// Returns `None` for an object that is not a note.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let hex = |field| u64::from_str_radix(field, 16).ok();
        let note = match text.split('-').collect::<Vec<_>>()[..] {
            ["origin", timeline, slot, tag, cluster, member, retention] => Self::Origin(Origin {
                timeline: TimelineId(timeline.parse().ok()?),
                since: Link { slot: Slot(slot.parse().ok()?), tag: hex(tag)? },
                cluster_id: hex(cluster)?,
                member_id: hex(member)?,
                retention: Retention::from_note(retention)?,
            }),
            ["seen", running, timeline, slot, time] => Self::Sighting(Sighting {
                running: Duration::from_millis(running.parse().ok()?),
                timeline: TimelineId(timeline.parse().ok()?),
                slot: Slot(slot.parse().ok()?),
                time: Timestamp(time.parse().ok()?),
            }),
            ["proof", time, timeline, revision] => Self::Proof(Proof {
                time: Timestamp(time.parse().ok()?),
                timeline: TimelineId(timeline.parse().ok()?),
                revision: Revision(revision.parse().ok()?),
            }),
            ["writer", timeline, store] => {
                Self::Writer(TimelineId(timeline.parse().ok()?), StoreId::parse(store)?)
            }
            ["ended", timeline, at, "by", by] => Self::Ending(Ending {
                timeline: TimelineId(timeline.parse().ok()?),
                at: Slot(at.parse().ok()?),
                by: TimelineId(by.parse().ok()?),
            }),
            ["abandoned", timeline, at] => {
                Self::Abandoned(TimelineId(timeline.parse().ok()?), Slot(at.parse().ok()?))
            }
            ["challenge", number] => Self::Challenge(number.parse().ok()?),
            ["partial", from, phase, time] => Self::Partial(PartialRollback {
                from: Revision(from.parse().ok()?),
                is_finished: phase == "finished",
                time: Timestamp(time.parse().ok()?),
            }),
            _ => return None,
        };
        (note.to_string() == text).then_some(note)
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Origin(Origin { timeline, since, cluster_id, member_id, retention }) => {
                write!(f, "origin-{timeline}-{since}-{cluster_id:x}-{member_id:x}-{retention}")
            }
            Self::Sighting(Sighting { running, timeline, slot, time }) => {
                write!(f, "seen-{}-{timeline}-{}-{}", running.as_millis(), slot.0, time.0)
            }
            Self::Proof(Proof { time, timeline, revision }) => {
                write!(f, "proof-{}-{timeline}-{}", time.0, revision.0)
            }
            Self::Writer(timeline, store) => write!(f, "writer-{timeline}-{store}"),
            Self::Ending(Ending { timeline, at, by }) => {
                write!(f, "ended-{timeline}-{}-by-{by}", at.0)
            }
            Self::Abandoned(timeline, at) => write!(f, "abandoned-{timeline}-{}", at.0),
            Self::Challenge(number) => write!(f, "challenge-{number}"),
            Self::Partial(PartialRollback { from, is_finished, time }) => {
                let phase = if is_finished { "finished" } else { "begun" };
                write!(f, "partial-{}-{phase}-{}", from.0, time.0)
            }
        }
    }
}
