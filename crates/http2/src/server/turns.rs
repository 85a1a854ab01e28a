//! Decides which call of a connection runs next.
//!
//! Calls wait in one of two lanes, by what their last turn cost. A new request and a small response
//! are in the short lane, which goes first, so they wait for one long turn at most and not for one
//! of every large response. Within a lane the calls take turns.

use super::queue::Queue;
use crate::protocol::{Blocked, Key, Streams};

/// Responses wait while this many bytes are not written.
const OUTPUT_TARGET: usize = 128 << 10;
/// After this many short turns in a row a long one is due, so that neither lane starves the other.
const SHORT_TURNS_IN_A_ROW: usize = 32;

/// The cost that is expected of a call's next turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    Short,
    Long,
}

/// What a call needs for its next turn.
pub(super) enum Need {
    Nothing,
    /// Room in the output.
    Output,
    Window(Blocked),
}

/// The calls that wait for a turn. An entry may outlive its stream, which costs a needless poll.
#[derive(Default)]
pub(super) struct Turns {
    short: Waiting,
    long: Waiting,
    short_in_a_row: usize,
}

impl Turns {
    pub(super) fn push(&mut self, key: Key, lane: Lane, need: Need) {
        let waiting = match lane {
            Lane::Short => &mut self.short,
            Lane::Long => &mut self.long,
        };
        match need {
            Need::Nothing => waiting.ready.push(key),
            Need::Output => waiting.output.push(key),
            Need::Window(Blocked::Connection) => waiting.connection_window.push(key),
            Need::Window(Blocked::Stream) => waiting.stream_window.push(key),
        }
    }

    /// The next call that can run.
    pub(super) fn pop(&mut self, streams: &Streams) -> Option<Key> {
        let long_is_due = self.short_in_a_row >= SHORT_TURNS_IN_A_ROW && self.long.can_run(streams);
        if !long_is_due && let Some(key) = self.short.pop(streams) {
            self.short_in_a_row = self.short_in_a_row.saturating_add(1);
            return Some(key);
        }

        let key = self.long.pop(streams)?;
        self.short_in_a_row = 0;
        Some(key)
    }

    /// Returns true if [`Turns::pop`] has a call.
    pub(super) fn can_run(&self, streams: &Streams) -> bool {
        self.short.can_run(streams) || self.long.can_run(streams)
    }

    /// Readies the calls that waited for the window of their stream.
    pub(super) fn windows_grew(&mut self) {
        for waiting in [&mut self.short, &mut self.long] {
            waiting.ready.take_from(&mut waiting.stream_window);
        }
    }
}

/// The calls of one lane, by their need.
#[derive(Default)]
struct Waiting {
    ready: Queue,
    output: Queue,
    connection_window: Queue,
    stream_window: Queue,
}

impl Waiting {
    /// Responses that had to wait go first.
    fn pop(&mut self, streams: &Streams) -> Option<Key> {
        if !has_room(streams) {
            return self.ready.pop();
        }
        let key = if streams.has_send_window() { self.connection_window.pop() } else { None };
        key.or_else(|| self.output.pop()).or_else(|| self.ready.pop())
    }

    fn can_run(&self, streams: &Streams) -> bool {
        let has_window = streams.has_send_window() && !self.connection_window.is_empty();
        !self.ready.is_empty() || (has_room(streams) && (has_window || !self.output.is_empty()))
    }
}

/// Returns true if a response may add to the output.
pub(super) fn has_room(streams: &Streams) -> bool {
    streams.output.pending().len() < OUTPUT_TARGET
}
