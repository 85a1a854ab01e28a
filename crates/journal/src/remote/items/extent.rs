//! The cached bounds of a log.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::Successor;

/// A time on two clocks: the monotonic one stops during a suspend, and the wall clock can be set
/// back.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    steady: Instant,
    wall: SystemTime,
}

impl Moment {
    pub(super) fn now() -> Self {
        Self { steady: Instant::now(), wall: SystemTime::now() }
    }

    /// The larger of the two elapsed times. Too great an age only costs a read, while too small a
    /// one could let a deleted slot pass for a free one.
    pub(super) fn age(&self) -> Duration {
        self.steady.elapsed().max(self.wall.elapsed().unwrap_or_default())
    }
}

/// The first slot and the tail as this client last saw them.
#[derive(Debug)]
pub(super) struct Extent {
    /// The first slot that can be read.
    pub(super) first: u64,
    /// The time at which the last read of the beginning was *sent*. The response is at least that
    /// new, however long it took.
    pub(super) read: Moment,
    /// Every slot below has been taken; the end, if the log has ended.
    pub(super) tail: u64,
    /// The successor, if the log is sealed.
    pub(super) end: Option<Successor>,
}

impl Extent {
    pub(super) fn new(first: u64, read: Moment) -> Self {
        Self { first, read, tail: first, end: None }
    }

    /// Records the result of a read of the beginning that was sent at `read`. Responses may arrive
    /// out of order, so nothing moves back.
    pub(super) fn begins(&mut self, first: u64, read: Moment) {
        self.first = self.first.max(first);
        self.tail = self.tail.max(first);
        if read.steady > self.read.steady {
            self.read = read;
        }
    }

    /// Records that the log is sealed at `slot`.
    pub(super) fn ends(&mut self, slot: u64, successor: Successor) {
        self.tail = self.tail.max(slot);
        self.end = Some(successor);
    }
}
