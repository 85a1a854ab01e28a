//! Measures the file journal on a disk: `cargo run --release -p journal --example journal_speed
//! [directory [in flight]...]`. Appends records of 512 bytes, by default with 1, 8, 64 and 256 in
//! flight. `written` is the kernel's count of written bytes per record, including spare segments;
//! for buffered writes it counts whole folios, not the bytes that reach the disk.

#![allow(clippy::print_stdout)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::executor::block_on;
use futures::stream::{FuturesUnordered, StreamExt};
use journal::{Append, FileJournal, FileOptions, Journal, Nonce, Slot};

const BODY: usize = 512;
const DURATION: Duration = Duration::from_secs(3);

fn main() {
    let given = std::env::args_os().nth(1).map(PathBuf::from);
    let dir = given.unwrap_or_else(|| "journal-speed".into());
    let depths = std::env::args().skip(2).map(|number| number.parse().expect("a number"));
    let mut depths: Vec<u64> = depths.collect();
    if depths.is_empty() {
        depths = vec![1, 8, 64, 256];
    }
    println!("in flight    records    records/s     p50 µs     p99 µs     cpu µs    written");
    for in_flight in depths {
        let dir = dir.join(in_flight.to_string());
        run(&dir, in_flight);
        std::fs::remove_dir_all(&dir).expect("remove the journal");
    }
}

fn run(dir: &Path, in_flight: u64) {
    let (journal, opening) = FileJournal::open(dir, FileOptions::default()).expect("open");
    assert!(opening.created, "{} is not empty", dir.display());
    let body = Bytes::from(vec![7; BODY]);
    let mut next = 0;
    let mut times = Vec::new();
    let submit = |next: &mut u64| {
        *next += 1;
        let slot = Slot(*next);
        let since = Instant::now();
        let append = journal.append(slot, Nonce(u128::from(slot.0) << 1 | 1), body.clone());
        async move { (append.await, since) }
    };
    let cpu = cpu_time();
    let written = written();
    let start = Instant::now();
    block_on(async {
        let mut pending: FuturesUnordered<_> = (0..in_flight).map(|_| submit(&mut next)).collect();
        while let Some((outcome, since)) = pending.next().await {
            assert!(matches!(outcome, Append::Committed), "{outcome:?}");
            times.push(since.elapsed());
            if start.elapsed() < DURATION {
                pending.push(submit(&mut next));
            }
        }
    });
    let took = start.elapsed();
    let cpu = (cpu_time() - cpu).as_secs_f64() * 1e6 / times.len() as f64;
    let written = (self::written() - written) / times.len() as u64;
    times.sort_unstable();
    let at = |share: f64| times[(times.len() as f64 * share) as usize].as_micros();
    let rate = times.len() as f64 / took.as_secs_f64();
    let count = times.len();
    let p50 = at(0.5);
    let p99 = at(0.99);
    println!("{in_flight:9} {count:10} {rate:12.0} {p50:10} {p99:10} {cpu:10.2} {written:10}");
}

/// The CPU time of the process, with a resolution of 10 ms.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: u64 = fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 10)
}

/// The bytes the process has caused to be written, as the kernel counts them.
fn written() -> u64 {
    let io = std::fs::read_to_string("/proc/self/io").unwrap_or_default();
    let line = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    line.and_then(|bytes| bytes.parse().ok()).unwrap_or(0)
}
