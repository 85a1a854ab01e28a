//! Distributed tracing (`--enable-distributed-tracing`). A call is sampled if its parent is, or at
//! the configured rate if it has none. Finished spans enter a bounded queue, and are dropped and
//! counted if it is full, so calls never wait.
//!
//! The OpenTelemetry SDK is not used: its batch processor and OTLP exporter do not return the
//! dropped and rejected counts that `meridian_spans_*_total` report.

mod call;
mod context;
mod export;
mod message;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

pub use call::{CallSpan, current, within};
use call::{Finished, Origin};
use config::Tracing;
use context::TraceParent;
pub use export::Exporter;
use http2::Fields;
use rand::RngExt;
use tokio::sync::mpsc;

use super::method::MethodName;

/// Capacity of the export queue, in calls. A write has seven spans.
const QUEUE_CAPACITY: usize = 1024;

/// The tracer: samples calls and queues their spans for the [`Exporter`].
#[derive(Debug)]
pub struct Spans {
    /// A new trace is sampled if its id is below this.
    threshold: u64,
    finished: mpsc::Sender<Finished>,
    counts: Arc<Counts>,
}

/// Export statistics.
#[derive(Debug, Default)]
pub struct Counts {
    /// Spans accepted by the collector.
    pub exported: AtomicU64,
    /// Spans that failed to export or did not fit the queue.
    pub dropped: AtomicU64,
}

impl Spans {
    /// Creates the tracer and its exporter, which the caller must run.
    #[must_use]
    pub fn new(settings: &Tracing) -> (Arc<Self>, Exporter) {
        Self::with(settings, QUEUE_CAPACITY, Duration::from_secs(1))
    }

    /// Like [`Spans::new`], with an explicit queue capacity and batch delay.
    #[must_use]
    pub fn with(
        settings: &Tracing,
        capacity: usize,
        batch_delay: Duration,
    ) -> (Arc<Self>, Exporter) {
        let (finished, queue) = mpsc::channel(capacity);
        let counts = Arc::new(Counts::default());
        let threshold = threshold(settings.sampled_per_million);
        let spans = Self { threshold, finished, counts: Arc::clone(&counts) };
        (Arc::new(spans), Exporter::new(settings, queue, counts, batch_delay))
    }

    /// The export statistics.
    #[must_use]
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Starts a span if the call is sampled.
    #[must_use]
    pub fn begin(self: &Arc<Self>, name: MethodName, headers: &Fields) -> Option<Arc<CallSpan>> {
        let parent = TraceParent::of(headers);
        let origin = match parent {
            Some(parent) if !parent.sampled => return None,
            Some(parent) => Origin { trace: parent.trace, parent: Some(parent.span) },
            None => {
                let trace: [u8; 16] = rand::rng().random();
                let [.., a, b, c, d, e, f, g, h] = trace;
                if u64::from_be_bytes([a, b, c, d, e, f, g, h]) >> 1 >= self.threshold {
                    return None;
                }
                Origin { trace, parent: None }
            }
        };
        Some(Arc::new(CallSpan::begin(Arc::clone(self), name, origin)))
    }

    fn finish(&self, finished: Finished) {
        let spans = finished.spans();
        if self.finished.try_send(finished).is_err() {
            self.counts.dropped.fetch_add(spans, Relaxed);
        }
    }
}

/// Like OpenTelemetry's ratio sampler, the threshold applies to the upper 63 bits of the trace id's
/// last eight bytes.
fn threshold(per_million: u32) -> u64 {
    let whole = u128::from(per_million.min(1_000_000)) << 63;
    u64::try_from(whole / 1_000_000).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threshold_is_proportional_to_the_rate() {
        assert_eq!(threshold(0), 0);
        assert_eq!(threshold(500_000), 1 << 62);
        assert_eq!(threshold(1_000_000), 1 << 63, "above every 63-bit value");
    }
}
