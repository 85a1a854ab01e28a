//! The reasons why a restored state may not be the one that was current at the requested time.

use std::fmt;

use state::{Revision, Timestamp};

use crate::name::TimelineId;
use crate::timestamp::format;

/// A reason to check a restored state before relying on it. Its text is a warning for the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// The requested time is after the timeline's last object. The store was idle, or its last
    /// writes are not archived.
    PastEnd {
        /// The time of that object.
        end: Timestamp,
    },
    /// The requested time is in a stretch in which the leader's clock was wrong, as a step back
    /// shows.
    ClockWentBack {
        /// The time in the entry before the step.
        from: Timestamp,
        /// The time in the entry after it.
        to: Timestamp,
    },
    /// The timeline ends later than the reader's clock shows.
    EndsInFuture {
        /// The time of its last object.
        end: Timestamp,
    },
    /// The timeline has an unfinished checkpoint beyond its end.
    LaterRevision {
        /// The revision of that checkpoint.
        revision: Revision,
    },
    /// The store has gone on in a timeline whose first checkpoint has not reached the archive.
    UnfinishedTimeline {
        /// That timeline.
        timeline: TimelineId,
    },
    /// A timeline that had begun later was passed over, because it had ended and the chosen one
    /// went on.
    LaterTimeline {
        /// The one that was passed over.
        timeline: TimelineId,
        /// The time of its last object.
        end: Timestamp,
    },
}

const CHECK: &str = "check the state, or choose it with --revision";

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::PastEnd { end } => write!(
                f,
                "the timeline ends at {}, before the requested time: whatever was written after \
                 its end is not in this state",
                format(end)
            ),
            Self::ClockWentBack { from, to } => write!(
                f,
                "the leader's clock went back from {} to {}, so the times around the requested one \
                 cannot be trusted: {CHECK}",
                format(from),
                format(to)
            ),
            Self::EndsInFuture { end } => write!(
                f,
                "the timeline ends at {}, which is in the future, so the leader's clock or this \
                 machine's is wrong: {CHECK}",
                format(end)
            ),
            Self::LaterRevision { revision } => write!(
                f,
                "an unfinished checkpoint shows that the store had reached revision {revision}, so \
                 its last writes are not in this state"
            ),
            Self::UnfinishedTimeline { timeline } => write!(
                f,
                "the store had begun timeline {timeline}, as after a rollback, but its first \
                 checkpoint is not in the archive: this is the state before that. Repeat the \
                 rollback if there was one; the writes after it are not in the archive"
            ),
            Self::LaterTimeline { timeline, end } => write!(
                f,
                "timeline {timeline} was passed over, because it ended at {} and this one went on: \
                 if it is the one that counts, add --timeline {timeline}",
                format(end)
            ),
        }
    }
}
