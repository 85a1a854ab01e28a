//! Spreads the uploads of a log over time while it is being appended to.
//!
//! Chunks and entries share the server's write-ahead log, its disk and the links to its standbys.
//! An upload at full speed fills all three, and each commit waits behind it. So beside appends an
//! upload gets [`BASE_RATE`], and [`PER_APPENDED`] bytes for each one that is appended. A log
//! without appends has nobody to delay, and uploads as fast as it can.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// Bytes a second that may be uploaded however little is appended.
const BASE_RATE: f64 = 8.0 * MIB;
/// A shared checkpoint is usually at most twice as large as the entries that it replaces. With
/// twice that again, uploads outrun any load, and the journal stays short.
const PER_APPENDED: f64 = 4.0;
/// The most bytes that can be saved up.
const MAX_SAVED: f64 = 2.0 * MIB;
/// A log counts as idle once it has had no append for this long.
const IDLE_AFTER: Duration = Duration::from_secs(1);

const MIB: f64 = (1 << 20) as f64;

/// The pace of one log's uploads.
pub(crate) struct Pace(Mutex<Allowance>);

struct Allowance {
    /// What may be uploaded now. It is negative if the uploads are ahead.
    bytes: f64,
    /// When `bytes` was last brought up to date.
    counted_at: Instant,
    appended_at: Option<Instant>,
}

impl Allowance {
    /// Adds what the time since the last call has earned, and `change`.
    fn add(&mut self, change: f64) {
        let now = Instant::now();
        let earned = (now - self.counted_at).as_secs_f64() * BASE_RATE;
        let saved = (self.bytes + earned).min(MAX_SAVED);
        self.bytes = (saved + change).min(MAX_SAVED);
        self.counted_at = now;
    }
}

impl Pace {
    pub(crate) fn new() -> Self {
        let counted_at = Instant::now();
        Self(Mutex::new(Allowance { bytes: MAX_SAVED, counted_at, appended_at: None }))
    }

    pub(crate) fn note_append(&self, bytes: usize) {
        let mut allowance = self.0.lock();
        allowance.add(bytes as f64 * PER_APPENDED);
        allowance.appended_at = Some(Instant::now());
    }

    pub(crate) fn note_upload(&self, bytes: usize) {
        let mut allowance = self.0.lock();
        if allowance.appended_at.is_some_and(|at| at.elapsed() < IDLE_AFTER) {
            allowance.add(-(bytes as f64));
        }
    }

    /// Waits for as long as the uploads are ahead now, which is a few chunks at most.
    pub(crate) async fn turn(&self) {
        let ahead = {
            let mut allowance = self.0.lock();
            allowance.add(0.0);
            -allowance.bytes
        };
        if ahead > 0.0 {
            sleep(Duration::from_secs_f64(ahead / BASE_RATE)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNK: usize = 256 << 10;

    /// The seconds that 82 MiB take, if `appended` bytes come before each chunk.
    async fn upload(pace: &Pace, appended: Option<usize>) -> f64 {
        let began = Instant::now();
        for _ in 0..82 * 4 {
            if let Some(bytes) = appended {
                pace.note_append(bytes);
            }
            pace.note_upload(CHUNK);
            pace.turn().await;
        }
        began.elapsed().as_secs_f64()
    }

    #[tokio::test(start_paused = true)]
    async fn beside_small_appends_an_upload_has_the_base_rate() {
        let pace = Pace::new();
        // A long pause saves up no more than the first 2 MiB.
        sleep(Duration::from_secs(3600)).await;
        let took = upload(&pace, Some(1)).await;
        assert!((9.9..10.1).contains(&took), "{took} s");
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_may_be_four_times_as_fast_as_the_appends() {
        assert_eq!(upload(&Pace::new(), Some(CHUNK / 4)).await, 0.0);

        let took = upload(&Pace::new(), Some(CHUNK / 8)).await;
        assert!((4.8..5.0).contains(&took), "{took} s");
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_log_uploads_without_waiting() {
        let pace = Pace::new();
        assert_eq!(upload(&pace, None).await, 0.0);

        pace.note_append(1);
        let took = upload(&pace, None).await;
        assert!((1.0..1.1).contains(&took), "only the first second is paced: {took} s");
    }
}
