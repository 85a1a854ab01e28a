//! The data of the charts: the last hour of rates, latencies and sizes, in memory.

use std::collections::VecDeque;
use std::time::{Instant, SystemTime};

use observe::metrics::CallTotals;
use observe::process;
use serde_json::{Value, json};
use services::{Method, Services};

const MAX_SAMPLES: usize = 1800;
const READS: [usize; 1] = [Method::Range as usize];
const WRITES: [usize; 3] =
    [Method::Put as usize, Method::DeleteRange as usize, Method::Txn as usize];

/// The samples in the order of time, and the counters from which the next one is computed.
pub(super) struct Series {
    /// Each sample with its time in milliseconds since 1970.
    samples: VecDeque<(u64, Value)>,
    last: Counters,
}

struct Counters {
    at: Instant,
    reads: CallTotals,
    writes: CallTotals,
    events: u64,
    cpu_seconds: Option<f64>,
}

impl Counters {
    fn read(services: &Services) -> Self {
        Self {
            at: Instant::now(),
            reads: CallTotals::read(&services.metrics, &READS),
            writes: CallTotals::read(&services.metrics, &WRITES),
            events: services.engine.hub().counts().events_sent,
            cpu_seconds: process::cpu_seconds(),
        }
    }
}

impl Series {
    pub(super) fn new(services: &Services) -> Self {
        Self { samples: VecDeque::new(), last: Counters::read(services) }
    }

    /// Adds a sample for the time since the last one.
    pub(super) fn sample(&mut self, services: &Services, status: &engine::Status) {
        let before = std::mem::replace(&mut self.last, Counters::read(services));
        let now = &self.last;
        let seconds = (now.at - before.at).as_secs_f64();
        let reads = now.reads.since(&before.reads);
        let writes = now.writes.since(&before.writes);
        let at = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let sample = json!({
            "at": at,
            "reads": reads.calls() as f64 / seconds,
            "writes": writes.calls() as f64 / seconds,
            "failed": (reads.failed + writes.failed) as f64 / seconds,
            "events": now.events.saturating_sub(before.events) as f64 / seconds,
            "readMean": reads.mean(),
            "readP99": reads.p99(),
            "writeMean": writes.mean(),
            "writeP99": writes.p99(),
            "bytes": status.in_use_bytes,
            "memory": process::memory().map(|(_, resident)| resident),
            "cpu": now.cpu_seconds.zip(before.cpu_seconds)
                .map(|(now, then)| (now - then) / seconds),
        });
        // The clock may have been set back.
        self.samples.truncate(self.samples.partition_point(|(time, _)| *time < at));
        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back((at, sample));
    }

    /// The samples after the time `since`.
    pub(super) fn since(&self, since: u64) -> Vec<&Value> {
        let first = self.samples.partition_point(|(time, _)| *time <= since);
        self.samples.range(first..).map(|(_, sample)| sample).collect()
    }
}
