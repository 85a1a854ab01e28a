//! Runs the `fuzz/` targets for a few seconds on stable Rust, with seeded mutations of valid input.
//! They must not panic, allocate without bound or return an empty error.

#[path = "../../../../fuzz/src/targets/mod.rs"]
#[allow(unreachable_pub, missing_docs, reason = "a crate of its own, where it is fuzzed")]
mod targets;

mod mutate;

use mutate::Random;

/// Mutations for each target.
const RUNS: u64 = 2_000;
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
        for number in 1..=RUNS {
            // The run number reproduces a failure.
            let mut random = Random(number);
            let input = random.mutated(&seeds);
            let run = std::panic::catch_unwind(|| (target.run)(&input));
            assert!(run.is_ok(), "{} fails on mutation {number}: {input:?}", target.name);
        }
        let taken = peak().saturating_sub(before);
        assert!(taken < MEMORY, "{} took {} MiB", target.name, taken >> 20);
    }
}
