//! Checks the simulator itself: it must find each fault of `sim/planted.txt`.
//!
//! A fault is on for a whole process, so each run is a child process. A finding counts only if the
//! same run without the fault finds nothing. Otherwise one real bug would pass for all of them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::{Command, ExitCode, Output};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;

/// The number of seeds within which a fault must be found, unless the command line gives another.
pub const SEEDS: u64 = 200;
/// A finding is cut to this many characters.
const FINDING_WIDTH: usize = 160;

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// The argument of `basics::planted` where the mistake is made.
    pub name: &'static str,
    /// The flag for the kind of run that finds it.
    kind: &'static str,
    first_seed: u64,
}

impl Fault {
    /// All rows.
    #[must_use]
    pub fn all() -> Vec<Self> {
        let lines = include_str!("../planted.txt").lines();
        let rows = lines.filter(|line| line.starts_with(char::is_alphabetic));
        rows.map(|row| Self::parse(row).unwrap_or_else(|| panic!("malformed row: {row}"))).collect()
    }

    /// The row with this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(name: &str) -> Result<Self, String> {
        let found = Self::all().into_iter().find(|fault| fault.name == name);
        found.ok_or_else(|| format!("sim/planted.txt has no fault called {name}"))
    }

    fn parse(row: &'static str) -> Option<Self> {
        let columns: Vec<_> = row.split_whitespace().collect();
        let [name, _invariant, kind, seed] = columns[..] else { return None };
        Some(Self { name, kind, first_seed: seed.parse().ok()? })
    }
}

/// One run of the simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Trial {
    fault: Option<&'static str>,
    kind: &'static str,
    seed: u64,
}

/// How a [`Trial`] has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All checks have passed.
    Clean,
    /// A check has failed, with this finding.
    Found(String),
    /// The process has said neither, for this reason.
    Missing(String),
}

impl Verdict {
    /// The exit code and the output must agree: a process that is killed, or that refuses its
    /// arguments, fails too.
    fn of(output: &Output) -> Self {
        let stdout = String::from_utf8_lossy(&output.stdout);
        let finding = stdout.lines().find_map(|line| line.strip_prefix("FOUND: "));
        match (output.status.code(), finding) {
            (Some(0), None) if stdout.starts_with("seed ") => Self::Clean,
            (Some(1), Some(finding)) => Self::Found(finding.chars().take(FINDING_WIDTH).collect()),
            _ => {
                let stderr = String::from_utf8_lossy(&output.stderr);
                Self::Missing(format!("{}\n{stdout}{stderr}", output.status))
            }
        }
    }
}

/// Runs `trial` in another process of this program.
#[must_use]
pub fn in_child(trial: Trial) -> Verdict {
    let output = std::env::current_exe().and_then(|program| {
        let mut command = Command::new(program);
        command.args([trial.kind, "--only", &trial.seed.to_string()]);
        if let Some(name) = trial.fault {
            command.args(["--plant", name]);
        }
        command.output()
    });
    match output {
        Ok(output) => Verdict::of(&output),
        Err(error) => Verdict::Missing(format!("cannot start the simulator: {error}")),
    }
}

/// Looks for `jobs` faults at a time, and prints a line for each. Succeeds if all are found.
pub fn find_all(
    faults: &[Fault],
    seeds: &Range<u64>,
    jobs: usize,
    run: impl Fn(Trial) -> Verdict + Sync,
    print: impl Fn(&str) + Sync,
) -> ExitCode {
    // Many faults are found by the same seed, and share its run without a fault.
    let verdicts = Mutex::new(BTreeMap::new());
    let run_once = |trial| {
        let known = verdicts.lock().get(&trial).cloned();
        let verdict = known.unwrap_or_else(|| run(trial));
        verdicts.lock().insert(trial, verdict.clone());
        verdict
    };

    let next = AtomicUsize::new(0);
    let found = AtomicUsize::new(0);
    let work = || {
        while let Some(fault) = faults.get(next.fetch_add(1, Relaxed)) {
            let Fault { name, kind, .. } = fault;
            match find(fault, seeds, run_once) {
                Ok(how) => {
                    found.fetch_add(1, Relaxed);
                    print(&format!("found  {name} {kind}: {how}"));
                }
                Err(why) => print(&format!("FAILED {name} {kind}: {why}")),
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(work);
        }
    });

    let found = found.into_inner();
    print(&format!("{found} of {} planted faults found", faults.len()));
    if found == faults.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Says how the fault was found, or why it was not.
fn find(
    fault: &Fault,
    seeds: &Range<u64>,
    run: impl Fn(Trial) -> Verdict,
) -> Result<String, String> {
    let others = seeds.clone().filter(|seed| *seed != fault.first_seed);
    for seed in std::iter::once(fault.first_seed).chain(others) {
        let trial = Trial { fault: Some(fault.name), kind: fault.kind, seed };
        let finding = match run(trial) {
            Verdict::Clean => continue,
            Verdict::Found(finding) => finding,
            Verdict::Missing(why) => return Err(format!("seed {seed} has no verdict: {why}")),
        };

        return match run(Trial { fault: None, ..trial }) {
            Verdict::Clean => Ok(format!("seed {seed}: {finding}")),
            Verdict::Found(why) | Verdict::Missing(why) => {
                Err(format!("seed {seed} fails without the fault too: {why}"))
            }
        };
    }
    Err(format!("it survives the seeds {seeds:?}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;

    /// Looks for the faults `a` and `b` in seed 70, and then in the seeds 1 to 3.
    fn search(run: fn(Option<&str>, u64) -> Verdict) -> ExitCode {
        let faults = ["a", "b"].map(|name| Fault { name, kind: "--disk", first_seed: 70 });
        find_all(&faults, &(1..4), 2, |trial| run(trial.fault, trial.seed), |_| {})
    }

    fn found() -> Verdict {
        Verdict::Found("a stale read".to_owned())
    }

    #[test]
    fn the_search_passes_if_some_seed_finds_each_fault() {
        let code = search(|fault, seed| match (fault, seed) {
            (Some("a"), 70) | (Some("b"), 3) => found(),
            _ => Verdict::Clean,
        });
        assert_eq!(code, ExitCode::SUCCESS);
    }

    #[test]
    fn one_survivor_fails_the_search() {
        let code = search(|fault, seed| match (fault, seed) {
            (Some("a"), 4) | (Some("b"), _) => found(),
            _ => Verdict::Clean,
        });
        assert_eq!(code, ExitCode::FAILURE);
    }

    #[test]
    fn a_finding_without_a_fault_fails_the_search() {
        assert_eq!(search(|_, _| found()), ExitCode::FAILURE);
    }

    #[test]
    fn a_run_without_a_verdict_fails_the_search() {
        let with_fault = search(|fault, seed| match (fault, seed) {
            (Some("a"), 70) => Verdict::Missing(String::new()),
            (Some(_), _) => found(),
            (None, _) => Verdict::Clean,
        });
        assert_eq!(with_fault, ExitCode::FAILURE);

        let without = search(|fault, _| fault.map_or(Verdict::Missing(String::new()), |_| found()));
        assert_eq!(without, ExitCode::FAILURE);
    }

    #[test]
    fn a_verdict_needs_both_the_exit_code_and_the_output() {
        let verdict = |status, stdout: &str| {
            Verdict::of(&Output { status, stdout: stdout.into(), stderr: Vec::new() })
        };
        let exit = |code: i32| ExitStatus::from_raw(code << 8);
        let clean = "seed 1: digest\n";
        let finding = "seed 1: digest\nFOUND: a stale read\n";
        assert_eq!(verdict(exit(0), clean), Verdict::Clean);
        assert_eq!(verdict(exit(1), finding), found());

        let killed = ExitStatus::from_raw(libc::SIGKILL);
        let others = [(exit(0), ""), (exit(0), finding), (exit(1), clean), (killed, finding)];
        for (status, stdout) in others {
            assert!(matches!(verdict(status, stdout), Verdict::Missing(_)), "{status}: {stdout}");
        }
    }

    #[test]
    fn only_the_names_of_the_table_are_known() {
        assert_eq!(Fault::named("sync-skipped").unwrap().kind, "--disk");
        assert!(Fault::named("sync").is_err());
    }
}
