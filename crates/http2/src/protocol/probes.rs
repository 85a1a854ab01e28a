//! Paces the answers to grpc-go's bandwidth probes.
//!
//! A Go client sends a ping when it receives data and has no such ping outstanding, to size its
//! receive window. If each is answered at once, every small write costs a second round trip.

use std::time::{Duration, Instant};

use super::frame::{ACK, PING, StreamId};
use super::output::Output;

/// The payload that tells a probe from a keepalive ping (`bdpPing` in grpc-go).
pub(crate) const PROBE: &[u8] = &[2, 4, 16, 16, 9, 14, 7, 7];
/// The time between two answers while the connection sends little data.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(25);
/// After this much data no answer is held back. The client grows its window only when two thirds
/// of it, at least 43 KB, arrive during one probe.
pub(crate) const BULK_BYTES: usize = 16 << 10;

/// The probes of one connection. At most one answer is held back.
#[derive(Default)]
pub(super) struct Probes {
    /// The end of the interval that began with the last answer.
    due: Option<Instant>,
    is_held: bool,
}

impl Probes {
    /// Takes a probe. An earlier one must have been released.
    pub(super) fn receive(&mut self, now: Instant, output: &mut Output) {
        self.is_held = true;
        if self.due.is_none_or(|due| due <= now) {
            self.release(now, output);
        }
    }

    /// Answers the probe that is held, if there is one.
    pub(super) fn release(&mut self, now: Instant, output: &mut Output) {
        if std::mem::take(&mut self.is_held) {
            output.frame(PING, ACK, StreamId::CONNECTION, PROBE);
            output.data_since_probe = 0;
            self.due = Some(now + PROBE_INTERVAL);
        }
    }

    /// The time to release the probe that is held, if there is one.
    pub(super) fn held_until(&self) -> Option<Instant> {
        if self.is_held { self.due } else { None }
    }
}
