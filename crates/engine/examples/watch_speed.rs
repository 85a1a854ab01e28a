//! Measures the CPU time of the watch hub and of readers per event and per delivery, and the
//! latency from publishing a view to delivery: `cargo run --release --example watch_speed`.
#![allow(clippy::print_stdout)]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::watch::{Create, Hub, Options, Stream};
use state::{KeyRange, LeaseId, Mvcc, Revision, View};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

const VALUE: &[u8] = &[b'v'; 256];

/// Nanoseconds this thread has run (Linux).
fn thread_cpu() -> u64 {
    let line = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    line.split(' ').next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

struct Plan {
    name: &'static str,
    streams: usize,
    watchers: usize,
    /// Returns the key range of the nth watcher.
    range: fn(usize) -> KeyRange,
    start: Revision,
    /// Keys written in turn.
    keys: usize,
    /// Revisions written before the watchers are created.
    before: usize,
    events: usize,
    /// Revisions per view.
    batch: usize,
    /// The pause between views; without it the readers may fall behind.
    pause: Duration,
}

impl Plan {
    /// The number of distinct events that watchers can receive.
    fn total_events(&self) -> u64 {
        let past = if self.start.0 > 0 { self.before } else { 0 };
        (self.events + past) as u64
    }

    /// The total number of events that all watchers receive.
    fn deliveries(&self) -> u64 {
        let all = self.streams * self.watchers;
        let probe = key(0);
        let each = (0..all).filter(|number| (self.range)(*number).contains(&probe)).count();
        self.total_events() * each as u64
    }
}

fn key(number: usize) -> Bytes {
    Bytes::from(format!("/registry/{number:08}/name"))
}

fn everything(_: usize) -> KeyRange {
    KeyRange { key: Bytes::from_static(b"/"), range_end: Bytes::from_static(b"0") }
}

fn own_prefix(number: usize) -> KeyRange {
    let range_end = format!("/registry/{number:08}0").into();
    KeyRange { key: format!("/registry/{number:08}/").into(), range_end }
}

fn own_key(number: usize) -> KeyRange {
    KeyRange::point(key(number))
}

/// The measurements of one run.
struct Stats {
    begun: Instant,
    /// When each revision was published.
    published: Vec<AtomicU64>,
    events: AtomicU64,
    hub_cpu: AtomicU64,
    reader_cpu: AtomicU64,
}

impl Stats {
    fn now(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().build().expect("a runtime")
}

fn write(mvcc: &mut Mvcc, plan: &Plan, number: usize) {
    mvcc.put(&key(number % plan.keys), VALUE, LeaseId::NONE);
    mvcc.commit();
}

async fn open(hub: &Hub, plan: &Plan) -> Vec<Stream> {
    let mut streams = Vec::new();
    for stream_number in 0..plan.streams {
        let mut stream = hub.stream();
        for watcher in 0..plan.watchers {
            let range = (plan.range)(stream_number * plan.watchers + watcher);
            stream.create(Create { range, start_revision: plan.start, ..Create::default() });
        }
        for _ in 0..plan.watchers {
            assert!(stream.next().await.expect("an engine").created);
        }
        streams.push(stream);
    }
    streams
}

/// Reads a stream to its end; latencies in nanoseconds.
async fn read(mut stream: Stream, stats: Arc<Stats>) -> Vec<u64> {
    let mut latencies = Vec::new();
    while let Some(response) = stream.next().await {
        let revision = usize::try_from(response.revision.0).expect("positive");
        let published = stats.published[revision].load(Ordering::Relaxed);
        latencies.push(stats.now().saturating_sub(published));
        let events = response.copied().expect("no compaction").events;
        stats.events.fetch_add(events.len() as u64, Ordering::Relaxed);
    }
    latencies
}

/// Runs all readers on this thread. Signals when they are ready and when they have all events.
fn read_all(hub: &Hub, plan: &Plan, stats: &Arc<Stats>, signal: &Sender<()>) -> Vec<u64> {
    runtime().block_on(async {
        let streams = open(hub, plan).await;
        signal.send(()).expect("the main thread is running");
        let before = thread_cpu();
        let readers: Vec<_> =
            streams.into_iter().map(|stream| tokio::spawn(read(stream, stats.clone()))).collect();
        while stats.events.load(Ordering::Relaxed) < plan.deliveries() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        stats.reader_cpu.store(thread_cpu() - before, Ordering::Relaxed);
        signal.send(()).expect("the main thread is running");
        let mut latencies = Vec::new();
        for reader in readers {
            latencies.extend(reader.await.expect("a reader"));
        }
        latencies.sort_unstable();
        latencies
    })
}

fn measure(plan: &Plan) {
    let mut mvcc = Mvcc::new();
    (0..plan.before).for_each(|number| write(&mut mvcc, plan, number));
    let (sender, receiver) = watch::channel(Arc::new(mvcc.view()));
    let (hub, run) = Hub::new(receiver, engine::HeldViews::default(), Options::default());
    let total = plan.before + plan.events + 2;
    let stats = Arc::new(Stats {
        begun: Instant::now(),
        published: (0..total).map(|_| AtomicU64::new(0)).collect(),
        events: AtomicU64::new(0),
        hub_cpu: AtomicU64::new(0),
        reader_cpu: AtomicU64::new(0),
    });
    let hub_stats = stats.clone();
    let hub_thread = std::thread::spawn(move || {
        runtime().block_on(run);
        hub_stats.hub_cpu.store(thread_cpu(), Ordering::Relaxed);
    });
    let (signal, signals) = std::sync::mpsc::channel();
    let latencies = std::thread::scope(|scope| {
        let reader = scope.spawn(|| read_all(&hub, plan, &stats, &signal));
        signals.recv().expect("readers that are ready");
        publish_all(&mut mvcc, plan, &stats, &sender);
        signals.recv().expect("readers that are done");
        while hub.seen() < mvcc.revision() {
            std::thread::sleep(Duration::from_millis(1));
        }
        // Stopping the hub ends the streams.
        drop(sender);
        reader.join().expect("the readers")
    });
    hub_thread.join().expect("the hub");
    report(plan, &stats, &latencies);
}

fn publish_all(mvcc: &mut Mvcc, plan: &Plan, stats: &Stats, sender: &watch::Sender<Arc<View>>) {
    for first in (0..plan.events).step_by(plan.batch) {
        let count = plan.batch.min(plan.events - first);
        let begun = mvcc.revision();
        (first..first + count).for_each(|number| write(mvcc, plan, number));
        let now = stats.now();
        for revision in begun.0 + 1..=mvcc.revision().0 {
            let revision = usize::try_from(revision).expect("positive");
            stats.published[revision].store(now, Ordering::Relaxed);
        }
        sender.send_replace(Arc::new(mvcc.view()));
        if !plan.pause.is_zero() {
            std::thread::sleep(plan.pause);
        }
    }
}

fn report(plan: &Plan, stats: &Stats, latencies: &[u64]) {
    let events = plan.total_events() as f64;
    let deliveries = plan.deliveries();
    let hub = stats.hub_cpu.load(Ordering::Relaxed) as f64;
    let readers = stats.reader_cpu.load(Ordering::Relaxed) as f64;
    println!("{}", plan.name);
    println!(
        "  {events:.0} events, {deliveries} deliveries: hub {:.0} ns/event, {:.0} ns/delivery; \
         readers {:.0} ns/delivery",
        hub / events,
        hub / (deliveries.max(1)) as f64,
        readers / (deliveries.max(1)) as f64,
    );
    if plan.start.0 == 0 && !latencies.is_empty() {
        let at = |part: usize| latencies[(latencies.len() - 1) * part / 100] as f64 / 1000.0;
        println!("  latency µs: p50 {:.0}, p99 {:.0}, max {:.0}", at(50), at(99), at(100));
    }
}

fn main() {
    let paced = Duration::from_millis(2);
    let plan = Plan {
        name: "no watchers, one revision a view",
        streams: 1,
        watchers: 0,
        range: everything,
        start: Revision(0),
        keys: 1000,
        before: 0,
        events: 20_000,
        batch: 1,
        pause: Duration::ZERO,
    };
    let shared = Plan { streams: 100, watchers: 10, events: 2000, pause: paced, ..plan };
    let own = Plan { streams: 10, watchers: 1000, keys: 10_000, events: 20_000, ..plan };
    for plan in [
        Plan { name: "100 streams x 10 watchers of everything, one revision a view", ..shared },
        Plan {
            name: "100 streams x 10 watchers of everything, 32 revisions a view",
            batch: 32,
            events: 6400,
            pause: paced * 20,
            ..shared
        },
        Plan {
            name: "10 streams x 1,000 watchers, a prefix each, one revision a view",
            range: own_prefix,
            pause: Duration::from_micros(50),
            ..own
        },
        Plan {
            name: "10 streams x 1,000 watchers, a prefix each, 64 revisions a view",
            range: own_prefix,
            batch: 64,
            pause: paced,
            ..own
        },
        Plan {
            name: "10 streams x 1,000 watchers, a key each, 64 revisions a view",
            range: own_key,
            batch: 64,
            pause: paced,
            ..own
        },
        Plan {
            name: "history: 100 streams x 10 watchers from the first of 20,000 revisions",
            start: Revision(1),
            before: 20_000,
            events: 1,
            ..shared
        },
        plan,
    ] {
        measure(&plan);
    }
}
