//! Runs the `fuzz/` targets for a few seconds on stable Rust, with seeded mutations of valid input.
//! They must not panic, allocate without bound or return an empty error.

#[path = "../../../../fuzz/src/targets/mod.rs"]
#[allow(unreachable_pub, missing_docs, reason = "a crate of its own, where it is fuzzed")]
mod targets;

mod mutate;

use std::time::{Duration, Instant};

use mutate::Random;

/// Time per target, within the minimum and maximum number of runs.
const TIME_PER_TARGET: Duration = Duration::from_millis(1500);
const MIN_RUNS: u64 = 50;
const MAX_RUNS: u64 = 20_000;
/// Limit on address space growth. Allocating from an unchecked length field exceeds it.
const MEMORY: u64 = 700 << 20;

/// The peak virtual size of this process.
fn peak() -> u64 {
    let page = std::fs::read_to_string("/proc/self/status").expect("a page");
    let line = page.lines().find_map(|line| line.strip_prefix("VmPeak:")).expect("a size");
    line.trim().trim_end_matches("kB").trim().parse::<u64>().expect("a number") << 10
}

#[test]
fn mutated_inputs_cause_no_panic_or_unbounded_allocation() {
    let before = peak();
    for target in &targets::ALL {
        let seeds = (target.seeds)();
        assert!(!seeds.is_empty());
        seeds.iter().for_each(|seed| (target.run)(seed));
        let (begun, mut runs) = (Instant::now(), 0);
        while runs < MIN_RUNS || (runs < MAX_RUNS && begun.elapsed() < TIME_PER_TARGET) {
            runs += 1;
            // The run number reproduces a failure.
            let mut random = Random(runs);
            let input = random.mutated(&seeds);
            let run = std::panic::catch_unwind(|| (target.run)(&input));
            assert!(run.is_ok(), "{} fails on mutation {runs}: {input:?}", target.name);
        }
        eprintln!("{}: {runs} mutations of {} seeds", target.name, seeds.len());
        let taken = peak().saturating_sub(before);
        assert!(taken < MEMORY, "{} took {} MiB", target.name, taken >> 20);
    }
}
