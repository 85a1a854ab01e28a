//! Flow control of the data that the client sends.
//!
//! The connection's window is credited when data arrives, as in grpc-go, and a stream's window when
//! its handler reads. A stream that is not read therefore blocks only itself. In return the
//! connection's window bounds no memory, so [`Intake`] counts the unread bytes of all streams: when
//! they grow, every stream gets a narrow window, and beyond a limit streams are reset.

use super::frame::{StreamId, WINDOW_UPDATE};
use super::output::Output;

/// The size of every window until a frame changes it.
pub(super) const DEFAULT_WINDOW: u32 = 65_535;
/// The most bytes that a client may send on a stream before its handler reads them.
pub(super) const MAX_STREAM_WINDOW: u32 = 1 << 20;
/// The same on a connection that holds much unread data.
const NARROW_STREAM_WINDOW: u32 = 32 << 10;
/// The bytes that may be on their way to the server.
pub(super) const CONNECTION_WINDOW: u32 = 4 << 20;
/// Smaller increments are collected, unless the client is about to run out of credit.
const MIN_INCREMENT: usize = 256 << 10;

/// The unread bytes at which windows become narrow, and wide again. The gap keeps them from
/// flapping.
const NARROW_ABOVE: usize = 4 << 20;
const WIDEN_BELOW: usize = 1 << 20;
/// The unread bytes at which streams are reset, and how many remain then. Finding those streams
/// visits all, so it must free enough to be rare.
pub(super) const MAX_UNREAD: usize = 16 << 20;
pub(super) const UNREAD_AFTER_RESETS: usize = 14 << 20;

/// The request data of a whole connection.
pub(super) struct Intake {
    /// The bytes of all DATA frames so far.
    received: u64,
    /// Those of them that were not yet credited to the connection's window.
    uncredited: usize,
    /// The sum of the unread bytes of the open streams.
    pub(super) unread: usize,
    /// The initial window of streams, as last announced.
    stream_window: u32,
    /// The initial window while little is unread.
    wide_window: u32,
}

impl Intake {
    pub(super) fn new(stream_window: u32) -> Self {
        Self { received: 0, uncredited: 0, unread: 0, stream_window, wide_window: stream_window }
    }

    /// Counts a DATA frame of any stream, and credits the connection's window if that is due.
    pub(super) fn arrived(&mut self, bytes: usize, output: &mut Output) {
        self.received += bytes as u64;
        self.uncredited += bytes;
        if self.uncredited > MIN_INCREMENT {
            credit(StreamId::CONNECTION, &mut self.uncredited, output);
        }
    }

    /// Adapts the window of streams to the unread bytes. Returns a new size, which the caller must
    /// announce.
    pub(super) fn resize(&mut self) -> Option<u32> {
        let window = match self.unread {
            ..WIDEN_BELOW => self.wide_window,
            WIDEN_BELOW..=NARROW_ABOVE => return None,
            _ => self.wide_window.min(NARROW_STREAM_WINDOW),
        };
        (std::mem::replace(&mut self.stream_window, window) != window).then_some(window)
    }
}

/// The used part of a stream's receive window.
#[derive(Default)]
pub(super) struct ReceiveWindow {
    /// Bytes that were received and not yet read.
    pub(super) unread: usize,
    /// Bytes that were read and not yet credited to the client.
    released: usize,
    /// What the stream was given beyond the initial window.
    extra: u32,
    /// The connection's received bytes when the handler last read, or had nothing to read.
    pub(super) waiting_since: u64,
}

impl ReceiveWindow {
    /// Returns false, and changes nothing, if the bytes exceed the window. That is always the
    /// largest one, because the client may have sent them before it learned of a smaller one.
    pub(super) fn take(&mut self, bytes: usize, intake: &mut Intake) -> bool {
        if self.unread + self.released + bytes > MAX_STREAM_WINDOW as usize {
            return false;
        }

        if self.unread == 0 {
            self.waiting_since = intake.received;
        }
        self.unread += bytes;
        intake.unread += bytes;
        true
    }

    /// Counts bytes as read.
    pub(super) fn release(&mut self, bytes: usize, intake: &mut Intake) {
        if bytes > 0 {
            self.waiting_since = intake.received;
        }
        self.unread -= bytes;
        intake.unread -= bytes;
        self.released += bytes;
    }

    /// Raises the window to the largest size, once.
    pub(super) fn widen(&mut self, id: StreamId, intake: &Intake, output: &mut Output) {
        let missing = MAX_STREAM_WINDOW - intake.wide_window - self.extra;
        if missing > 0 {
            self.extra += missing;
            credit(id, &mut (missing as usize), output);
        }
    }

    /// Sends WINDOW_UPDATE if one is due.
    pub(super) fn update(&mut self, id: StreamId, intake: &Intake, output: &mut Output) {
        let window = (intake.stream_window + self.extra) as usize;
        let available = window.saturating_sub(self.unread + self.released);
        if self.released > MIN_INCREMENT.min(available) {
            credit(id, &mut self.released, output);
        }
    }
}

fn credit(id: StreamId, bytes: &mut usize, output: &mut Output) {
    let increment = std::mem::take(bytes) as u32;
    output.frame(WINDOW_UPDATE, 0, id, &increment.to_be_bytes());
}
