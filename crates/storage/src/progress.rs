//! Logs the progress of long work.

use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(5);

/// Writes a log line with the time left every few seconds. Shorter work leaves none.
pub struct ProgressLog {
    message: &'static str,
    total: u64,
    began: Instant,
    next: Duration,
}

impl ProgressLog {
    /// Begins to time work of the size `total`. Each line has the text `message`.
    pub fn new(message: &'static str, total: u64) -> Self {
        Self { message, total, began: Instant::now(), next: INTERVAL }
    }

    /// Reports how much of the total is `left`.
    pub fn update(&mut self, left: u64) {
        let elapsed = self.began.elapsed();
        let done = self.total.saturating_sub(left);
        if elapsed >= self.next && done > 0 {
            self.next = elapsed + INTERVAL;
            let seconds = (elapsed.as_secs_f64() * left as f64 / done as f64).ceil() as u64;
            tracing::info!(
                percent = done * 100 / self.total,
                "seconds-left" = seconds,
                "{}",
                self.message
            );
        }
    }
}
