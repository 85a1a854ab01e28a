//! The names of the objects in an archive; `docs/internals/format.md` describes them.
//!
//! A name says all that is needed to plan a restore: the timeline, the entry at which the object
//! ends, the entry that a segment follows, and the key. It also fixes the content. So an upload can
//! be repeated, and two leaders that write the same name do no harm.

use std::fmt;

use encryption::WriteKey;
use journal::{Record, Slot};
use state::{Revision, Timestamp};

/// The number of a timeline. The first is 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimelineId(pub u32);

impl fmt::Display for TimelineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Identifies an entry and the history up to it: two journals with the same nonce in a slot agree
/// on all earlier slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The entry's slot.
    pub slot: Slot,
    /// The lower half of its nonce.
    pub(crate) tag: u64,
}

impl From<&Record> for Link {
    fn from(record: &Record) -> Self {
        Self { slot: record.slot, tag: record.nonce.0 as u64 }
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:016x}", self.slot.0, self.tag)
    }
}

/// The point in a timeline at which an object ends. Points are ordered by timeline, then by slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    /// The timeline.
    pub timeline: TimelineId,
    /// The last entry that the object covers.
    pub link: Link,
    /// The leader's clock in that entry; for a checkpoint other than the timeline's first, when it
    /// was taken.
    pub time: Timestamp,
    /// The revision after that entry. A segment from the middle of a backlog has a lower bound.
    pub revision: Revision,
}

/// Identifies an encryption key, or the identity for clear text: the CRC-32C of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyId(u32);

impl KeyId {
    pub(crate) fn of(key: &WriteKey) -> Self {
        Self(crc32c::crc32c(key.name().as_bytes()))
    }

    /// The object that holds the key's name.
    pub(crate) fn object(self) -> String {
        format!("key-{:08x}", self.0)
    }
}

/// What an object holds, with the fields that its name has for that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Content {
    /// Nothing: the object is written after all parts, and shows that the checkpoint is complete.
    Checkpoint { parts: u32 },
    /// A part of a checkpoint, numbered from 0.
    Part(u32),
    /// A pack that came with a checkpoint, numbered from 0. Earlier releases do not know this kind,
    /// and so never delete a pack that later checkpoints need.
    Pack(u32),
    /// The entries that follow `after`.
    Segment { after: Link },
}

/// The parsed name of an object. Objects with the same name have the same contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) end: Point,
    pub(crate) content: Content,
    pub(crate) key: KeyId,
}

impl Name {
    /// Returns `None` for an object that is not part of a timeline.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let fields: Vec<&str> = text.split(['-', '.']).collect();
        let [timeline, slot, tag, time, revision, key, content @ ..] = fields.as_slice() else {
            return None;
        };

        let end = Point {
            timeline: TimelineId(timeline.parse().ok()?),
            link: parse_link(slot, tag)?,
            time: Timestamp(time.parse().ok()?),
            revision: Revision(revision.parse().ok()?),
        };
        let content = match content {
            ["checkpoint", parts] => Content::Checkpoint { parts: parts.parse().ok()? },
            ["part", number] => Content::Part(number.parse().ok()?),
            ["pack", number] => Content::Pack(number.parse().ok()?),
            ["segment", slot, tag] => Content::Segment {
                after: parse_link(slot, tag).filter(|after| after.slot < end.link.slot)?,
            },
            _ => return None,
        };

        // Only the exact spelling counts. Objects are read and deleted by the printed name, which
        // would otherwise be that of another object.
        let key = KeyId(u32::from_str_radix(key, 16).ok()?);
        let name = Self { end, content, key };
        (name.to_string() == text).then_some(name)
    }
}

fn parse_link(slot: &str, tag: &str) -> Option<Link> {
    Some(Link { slot: Slot(slot.parse().ok()?), tag: u64::from_str_radix(tag, 16).ok()? })
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Point { timeline, link, time, revision } = self.end;
        write!(f, "{:04}-{link}-{}-{}-{:08x}.", timeline.0, time.0, revision.0, self.key.0)?;
        match self.content {
            Content::Checkpoint { parts } => write!(f, "checkpoint-{parts}"),
            Content::Part(number) => write!(f, "part-{number}"),
            Content::Pack(number) => write!(f, "pack-{number}"),
            Content::Segment { after } => write!(f, "segment-{after}"),
        }
    }
}
