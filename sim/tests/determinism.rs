//! A seed reproduces its run, in the same process and in another. All other results of the
//! simulator depend on this.

use std::process::Command;
use std::time::Duration;

use parking_lot::Mutex;
use sim::world::{Counts, Deployment, Plan, Report};

/// A run is repeatable only while it has the process to itself. A thread that waits for a lock of
/// the process gives up its turn, also if another run holds that lock.
fn run(plan: Plan) -> Report {
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock();
    sim::world::run(plan)
}

fn plan(seed: u64) -> Plan {
    Plan { length: Duration::from_secs(15), ..Plan::of(seed) }
}

fn run_clean(seed: u64) -> Report {
    let report = run(plan(seed));
    assert!(report.findings.is_empty(), "seed {seed}: {:?}", report.findings);
    report
}

#[test]
fn the_same_seed_is_the_same_run() {
    for seed in 1..=4 {
        let one = run_clean(seed);
        let other = run_clean(seed);
        assert_eq!((one.digest, one.counts), (other.digest, other.counts), "seed {seed}");
        assert_eq!(one.calls, other.calls);
        assert!(one.calls.1 > 0 && one.digest.1 > 1000, "seed {seed}: nothing happened");
    }
}

/// Runs with a disk add a journal thread, and runs with levels add and replace members.
#[test]
fn every_kind_of_run_is_deterministic() {
    for kind in [Deployment::Cluster, Deployment::Mixed, Deployment::Disk, Deployment::Lies] {
        for seed in 7..=9 {
            let one = run_twice(kind, seed);
            assert!(one.calls.1 > 0, "{kind:?}, seed {seed}: nothing happened");
            let disk = matches!(kind, Deployment::Disk | Deployment::Lies);
            assert_eq!(one.counts.opens > 0, disk, "{kind:?}, seed {seed}");
        }
    }
}

fn run_twice(kind: Deployment, seed: u64) -> Report {
    let plan = Plan { kind: Some(kind), ..plan(seed) };
    let one = run(plan);
    assert!(one.findings.is_empty(), "{kind:?}, seed {seed}: {:?}", one.findings);

    let other = run(plan);
    assert_eq!((one.digest, one.counts), (other.digest, other.counts), "{kind:?}, seed {seed}");
    one
}

/// These runs have real threads.
#[test]
fn a_run_with_timelines_is_deterministic_and_begins_some() {
    let mut counts = Counts::default();
    for seed in 1..=4 {
        counts.add(&run_twice(Deployment::Timelines, seed).counts);
    }
    assert!(counts.failovers > 0 && counts.relists > 0, "{counts:?}");
}

#[test]
fn a_run_with_regions_is_deterministic_and_takes_the_far_ways() {
    for kind in [Deployment::Cluster, Deployment::Timelines] {
        // A third of all seeds have regions, this one among them.
        let counts = run_twice(kind, 2).counts;
        assert!(counts.entries_relayed > 0 && counts.supplies > 0, "{kind:?}: {counts:?}");
        assert!(counts.reads_confirmed > 0, "{kind:?}: {counts:?}");
    }
}

#[test]
fn a_run_with_moves_is_deterministic_and_finishes_some() {
    let mut counts = Counts::default();
    for seed in 1..=3 {
        let plan = Plan { kind: Some(Deployment::Cluster), moves: Some(true), ..plan(seed) };
        let one = run(plan);
        assert!(one.findings.is_empty(), "seed {seed}: {:?}", one.findings);

        let other = run(plan);
        assert_eq!((one.digest, one.counts), (other.digest, other.counts), "seed {seed}");
        counts.add(&one.counts);
    }
    assert!(counts.moves_finished > 0, "{counts:?}");
}

/// A fetch has a thread of its own. Only some seeds have both value files and a member that starts
/// from a shared checkpoint.
#[test]
fn a_run_in_which_a_member_starts_without_its_values_is_deterministic() {
    for kind in [Deployment::Cluster, Deployment::Timelines] {
        let length = Duration::from_secs(30);
        let plan = |seed| Plan { kind: Some(kind), length, ..Plan::of(seed) };
        let one = (9..100).map(plan).map(run).find(|report| report.counts.fetches > 0);
        let one = one.unwrap_or_else(|| panic!("{kind:?}: no run fetches a value file"));
        let seed = one.seed;
        assert!(one.findings.is_empty(), "{kind:?}, seed {seed}: {:?}", one.findings);

        let other = run(plan(seed));
        assert_eq!((one.digest, one.counts), (other.digest, other.counts), "{kind:?}, seed {seed}");
    }
}

#[test]
fn a_run_with_hosts_is_deterministic_and_moves_accounts() {
    let counts = run_twice(Deployment::Hosts, 2).counts;
    assert!(counts.accounts_moved > 0 && counts.accounts_unloaded > 0, "{counts:?}");
    assert!(counts.rests > 0, "{counts:?}");
}

#[test]
fn a_simulated_disk_fills_up_and_is_freed() {
    let counts = run_twice(Deployment::FullDisk, 1).counts;
    assert!(counts.disks_filled > 0 && counts.disks_freed == counts.disks_filled, "{counts:?}");
}

#[test]
fn a_simulated_server_stays_under_its_memory_cap() {
    let counts = run_twice(Deployment::MemoryCap, 1).counts;
    assert!(counts.memories_filled > 0 && counts.responses_unread > 0, "{counts:?}");
}

#[test]
fn another_seed_is_another_run() {
    assert_ne!(run_clean(1).digest, run_clean(2).digest);
}

fn output_of(arguments: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).args(arguments.split(' ')).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Runs with timelines have real threads and real files, through which neighbours could meet.
#[test]
fn a_seed_is_the_same_run_whatever_runs_beside_it() {
    let alone = |seed| run(Plan { kind: Some(Deployment::Timelines), ..plan(seed) }).digest.0;
    let sum = (1..=16).map(alone).fold(0, u64::wrapping_add);

    let together = output_of("16 --jobs 16 --timelines --seconds 15");
    assert!(together.contains(&format!("digest {sum:016x}, 0 seeds failed")), "{together}");
}

#[test]
fn another_process_runs_the_same() {
    let here = run_clean(5);
    let stdout = output_of("--only 5 --seconds 15");
    let (sum, events) = here.digest;
    assert!(stdout.contains(&format!("digest {sum:016x} of {events} events")), "{stdout}");
}

#[test]
fn keeping_the_trace_does_not_change_the_run() {
    let silent = run_clean(6);
    let readable = run(Plan { readable: true, ..plan(6) });
    assert_eq!(silent.digest, readable.digest);
    assert!(readable.trace.len() > 100);
}
