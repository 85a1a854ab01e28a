//! One point of the charts, and the member's counters from which it is computed.

use observe::latencies::Latencies;
use observe::process;
use serde::Serialize;
use services::{Method, Services};
use tokio::time::Instant;

/// The methods that read and write keys.
const KV_METHODS: [Method; 5] =
    [Method::Range, Method::RangeStream, Method::Put, Method::DeleteRange, Method::Txn];

/// A reading of the counters, which only grow, and of the memory.
pub(super) struct Counters {
    at: Instant,
    /// Successful ranges and read-only transactions.
    reads: Latencies,
    /// Successful streamed ranges. They have no latency, as they last as long as the client reads.
    streamed_reads: u64,
    /// Successful puts, deletions and other transactions.
    writes: Latencies,
    failed: u64,
    events: u64,
    appends: Latencies,
    tails: Latencies,
    /// This and the memory are those of the whole process, so a tenant gets neither.
    cpu_seconds: Option<f64>,
    resident_bytes: Option<f64>,
}

impl Counters {
    pub(super) fn read(services: &Services) -> Self {
        let metrics = &services.metrics;
        let journal = services.journal();
        let sees_host = services.audience().sees_host();
        let memory = sees_host.then(process::memory).flatten();

        Self {
            at: Instant::now(),
            reads: services.reads(),
            streamed_reads: metrics.successes(Method::RangeStream as usize),
            writes: services.writes(),
            failed: KV_METHODS.iter().map(|method| metrics.failures(*method as usize)).sum(),
            events: services.engine.hub().counts().events_sent,
            appends: Latencies::read([&metrics.store.fine_append]),
            tails: journal.map(|journal| journal.tail_latencies()).unwrap_or_default(),
            cpu_seconds: sees_host.then(process::cpu_seconds).flatten(),
            resident_bytes: memory.map(|(_, resident)| resident as f64),
        }
    }
}

/// What happened since the sample before. Rates are per second and durations in seconds.
///
/// A member keeps hundreds of these, so each figure has four bytes, and one that is missing, such
/// as the latency of no request, is NaN. JSON has no NaN, so the page gets `null`.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Sample {
    /// The end of the interval, in milliseconds since 1970.
    pub(super) at: u64,
    reads: f32,
    writes: f32,
    failed: f32,
    events: f32,
    read_mean: f32,
    read_p99: f32,
    write_mean: f32,
    write_p99: f32,
    append_p50: f32,
    append_p99: f32,
    tail_mean: f32,
    bytes: f32,
    memory: f32,
    cpu: f32,
}

impl Sample {
    /// `bytes` is the size of the store at the time `at`.
    pub(super) fn between(before: &Counters, now: &Counters, at: u64, bytes: u64) -> Self {
        let seconds = (now.at - before.at).as_secs_f64();
        let rate = |count: u64| (count as f64 / seconds) as f32;
        let figure = |value: Option<f64>| value.map_or(f32::NAN, |value| value as f32);

        let reads = now.reads.since(&before.reads);
        let writes = now.writes.since(&before.writes);
        let appends = now.appends.since(&before.appends);
        let cpu_seconds = now.cpu_seconds.zip(before.cpu_seconds).map(|(now, then)| now - then);

        Self {
            at,
            reads: rate(reads.count() + now.streamed_reads - before.streamed_reads),
            writes: rate(writes.count()),
            failed: rate(now.failed - before.failed),
            events: rate(now.events - before.events),
            read_mean: figure(reads.mean()),
            read_p99: figure(reads.percentile(99)),
            write_mean: figure(writes.mean()),
            write_p99: figure(writes.percentile(99)),
            append_p50: figure(appends.percentile(50)),
            append_p99: figure(appends.percentile(99)),
            tail_mean: figure(now.tails.since(&before.tails).mean()),
            bytes: bytes as f32,
            memory: figure(now.resident_bytes),
            cpu: figure(cpu_seconds.map(|used| used / seconds)),
        }
    }

    pub(super) fn has_events(&self) -> bool {
        self.events > 0.0
    }

    #[cfg(test)]
    pub(super) fn empty(at: u64) -> Self {
        Self { at, ..Self::default() }
    }
}
