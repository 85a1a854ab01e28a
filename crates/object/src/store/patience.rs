//! Decides how long a request may wait. No request has a limit on its total time: on a slow link a
//! transfer can take minutes, and one that is abandoned only starts again from its first byte.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A request fails if nothing arrives for this long.
pub(crate) const STALL: Duration = Duration::from_secs(30);

/// The range of the assumed rate of an upload, in bytes per second. The highest is a quarter of 1
/// Mbit/s.
const HIGHEST_RATE: u64 = 32 << 10;
const LOWEST_RATE: u64 = 2 << 10;

/// The outcome of a smaller upload says nothing about the link's rate.
const TELLING_SIZE: usize = 256 << 10;

/// The wait for the response to an upload.
///
/// Only the kernel sees an upload's progress, because socket buffers take megabytes at once. It
/// ends a connection whose data is not acknowledged for 30 s (`reqwest` sets `TCP_USER_TIMEOUT` on
/// Linux). What remains is a server that takes everything and never answers. That is told from a
/// slow link by the time which the bytes need at a low rate. The rate is halved whenever it was not
/// reached, so that a repeated upload finishes on a slower link too.
#[derive(Debug)]
pub(crate) struct Patience {
    rate: AtomicU64,
}

impl Default for Patience {
    fn default() -> Self {
        Self { rate: AtomicU64::new(HIGHEST_RATE) }
    }
}

impl Patience {
    /// The longest wait for the response to a request with a body of this size.
    pub(crate) fn limit(&self, bytes: usize) -> Duration {
        STALL + Duration::from_secs(bytes as u64 / self.rate())
    }

    pub(crate) fn expired(&self, bytes: usize) {
        if bytes >= TELLING_SIZE {
            self.rate.store((self.rate() / 2).max(LOWEST_RATE), Ordering::Relaxed);
        }
    }

    /// Raises the rate again after an upload that was at least four times as fast.
    pub(crate) fn answered(&self, bytes: usize, took: Duration) {
        let rate = self.rate();
        if bytes >= TELLING_SIZE && took * 4 <= Duration::from_secs(bytes as u64 / rate) {
            self.rate.store((rate * 2).min(HIGHEST_RATE), Ordering::Relaxed);
        }
    }

    fn rate(&self) -> u64 {
        self.rate.load(Ordering::Relaxed)
    }
}
