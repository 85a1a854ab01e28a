//! The command line of the simulator. Runs seeds on all cores and prints a summary; `--first` stops
//! at the first failure. Each failing seed is printed with the command that reproduces it.
//! `--planted` looks for the planted faults instead, and `--plant` turns one of them on. `--large`
//! prints the figures of one large service.
//!
//! Each seed runs in a process of its own, as it does when it is repeated. Runs in one process
//! share its locks, and a wait for one changes the order in which a run's threads take turns.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use sim::planted::{self, Fault};
use sim::world::{Counts, Deployment, Plan, Report, Size, run, run_large};

fn main() -> ExitCode {
    let args = match Args::parse(std::env::args().skip(1)) {
        Ok(args) => args,
        Err(error) => {
            print_line(&format!(
                "{error}\nusage: sim SEEDS [--from N] [--jobs N] [--only SEED] [--seconds N] \
                 [--first] [--calm] [--trace] [--json] [--cluster] [--levels] [--disk] [--lies] \
                 [--full-disk] [--memory-cap] [--timelines] [--hosts] [--years] [--regions] \
                 [--no-regions] [--moves] [--no-moves] [--lasting] [--lasting-hosts] \
                 [--plant NAME]\n       \
                 sim [SEEDS] [--from N] [--jobs N] --planted [NAME...]\n       \
                 sim [--from N] --large HOSTS ACCOUNTS"
            ));
            return ExitCode::FAILURE;
        }
    };
    if let Some(size) = args.large {
        let print = |figure: &str, value: f64| print_line(&format!("{value:10.2} {figure}"));
        return conclude(&run_large(args.from, size, print));
    }
    if let Some(faults) = &args.planted {
        return run_planted(&args, faults);
    }

    #[cfg(feature = "planted")]
    if let Some(fault) = args.plant {
        basics::plant(fault.name);
    }
    match args.only {
        Some(seed) if args.json => {
            print_line(&serde_json::to_string(&run(args.plan(seed))).expect("plain data"));
            ExitCode::SUCCESS
        }
        Some(seed) => run_one(&args, seed),
        None => run_many(&args),
    }
}

fn print_line(text: &str) {
    // Ignore a closed stdout.
    drop(writeln!(std::io::stdout(), "{text}"));
}

struct Args {
    seeds: u64,
    from: u64,
    jobs: usize,
    only: Option<u64>,
    seconds: u64,
    first: bool,
    calm: bool,
    trace: bool,
    /// Print the report of `--only` as JSON.
    json: bool,
    kind: Option<Deployment>,
    regions: Option<bool>,
    moves: Option<bool>,
    is_lasting: bool,
    large: Option<Size>,
    /// The fault that is on in this process.
    plant: Option<Fault>,
    /// The faults to look for; all if it is empty.
    planted: Option<Vec<Fault>>,
}

impl Args {
    fn parse(arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut args = Self {
            seeds: 100,
            from: 1,
            jobs: cores,
            only: None,
            seconds: 60,
            first: false,
            calm: false,
            trace: false,
            json: false,
            kind: None,
            regions: None,
            moves: None,
            is_lasting: false,
            large: None,
            plant: None,
            planted: None,
        };
        let mut seeds = None;
        let mut arguments = arguments;
        while let Some(argument) = arguments.next() {
            let mut number = || {
                let value = arguments.next().ok_or(format!("{argument} needs a number"))?;
                value.parse::<u64>().map_err(|_| format!("{value} is not a number"))
            };
            match argument.as_str() {
                "--from" => args.from = number()?,
                "--jobs" => args.jobs = usize::try_from(number()?.max(1)).unwrap_or(1),
                "--only" => args.only = Some(number()?),
                "--seconds" => args.seconds = number()?,
                "--first" => args.first = true,
                "--calm" => args.calm = true,
                "--trace" => args.trace = true,
                "--json" => args.json = true,
                "--cluster" => args.kind = Some(Deployment::Cluster),
                "--levels" => args.kind = Some(Deployment::Mixed),
                "--disk" => args.kind = Some(Deployment::Disk),
                "--lies" => args.kind = Some(Deployment::Lies),
                "--full-disk" => args.kind = Some(Deployment::FullDisk),
                "--memory-cap" => args.kind = Some(Deployment::MemoryCap),
                "--timelines" => args.kind = Some(Deployment::Timelines),
                "--hosts" => args.kind = Some(Deployment::Hosts),
                "--years" => args.kind = Some(Deployment::Years),
                "--regions" => {
                    args.regions = Some(true);
                    args.kind.get_or_insert(Deployment::Cluster);
                }
                "--no-regions" => args.regions = Some(false),
                "--moves" => {
                    args.moves = Some(true);
                    args.kind = Some(Deployment::Cluster);
                }
                "--no-moves" => args.moves = Some(false),
                "--lasting" => (args.is_lasting, args.kind) = (true, Some(Deployment::Cluster)),
                "--lasting-hosts" => (args.is_lasting, args.kind) = (true, Some(Deployment::Hosts)),
                "--large" => {
                    let hosts = u8::try_from(number()?).ok().filter(|it| (2..=100).contains(it));
                    let hosts = hosts.ok_or("--large needs 2 to 100 hosts")?;
                    args.large = Some(Size { hosts, accounts: number()? as usize });
                }
                "--plant" | "--planted" if !cfg!(feature = "planted") => {
                    return Err(format!("{argument} needs a build with --features planted"));
                }
                "--plant" => {
                    let name = arguments.next().ok_or("--plant needs a name")?;
                    args.plant = Some(Fault::named(&name)?);
                }
                "--planted" => {
                    args.planted = Some(Vec::new());
                    args.seeds = planted::SEEDS;
                }
                word => match (word.parse(), &mut args.planted) {
                    (Ok(number), _) => seeds = Some(number),
                    (Err(_), Some(faults)) => faults.push(Fault::named(word)?),
                    (Err(_), None) => return Err(format!("{word}?")),
                },
            }
        }
        args.seeds = seeds.unwrap_or(args.seeds);
        Ok(args)
    }

    fn plan(&self, seed: u64) -> Plan {
        let length = Duration::from_secs(self.seconds);
        let Self { kind, regions, moves, is_lasting, .. } = *self;
        Plan {
            seed,
            length,
            readable: self.trace,
            faults: !self.calm,
            kind,
            regions,
            moves,
            is_lasting,
        }
    }

    /// The flags that run one of the seeds alone.
    fn flags(&self, seed: u64) -> String {
        let calm = if self.calm { " --calm" } else { "" };
        let kind = match self.kind {
            None => "",
            Some(Deployment::Hosts) if self.is_lasting => " --lasting-hosts",
            Some(_) if self.is_lasting => " --lasting",
            Some(Deployment::Cluster) => " --cluster",
            Some(Deployment::Mixed) => " --levels",
            Some(Deployment::Disk) => " --disk",
            Some(Deployment::Lies) => " --lies",
            Some(Deployment::FullDisk) => " --full-disk",
            Some(Deployment::MemoryCap) => " --memory-cap",
            Some(Deployment::Timelines) => " --timelines",
            Some(Deployment::Hosts) => " --hosts",
            Some(Deployment::Years) => " --years",
        };
        let regions = match self.regions {
            None => "",
            Some(true) => " --regions",
            Some(false) => " --no-regions",
        };
        let moves = match self.moves {
            None => "",
            Some(true) => " --moves",
            Some(false) => " --no-moves",
        };
        let seconds = self.seconds;
        let plant = self.plant.map(|fault| format!(" --plant {}", fault.name)).unwrap_or_default();
        format!("--only {seed} --seconds {seconds}{calm}{kind}{regions}{moves}{plant}")
    }

    /// The command with which a person repeats a seed.
    fn command(&self, seed: u64) -> String {
        let program = match self.plant {
            None => "just sim",
            Some(_) => "cargo run --profile sim -p sim --features planted --",
        };
        format!("{program} {} --trace", self.flags(seed))
    }
}

/// Looks for the `chosen` faults, or for all.
fn run_planted(args: &Args, chosen: &[Fault]) -> ExitCode {
    let faults = if chosen.is_empty() { &Fault::all() } else { chosen };
    let seeds = args.from..args.from + args.seeds;
    planted::find_all(faults, &seeds, args.jobs, planted::in_child, print_line)
}

/// Runs one seed and writes its trace if requested.
fn run_one(args: &Args, seed: u64) -> ExitCode {
    let began = Instant::now();
    let report = run(args.plan(seed));
    let took = began.elapsed();
    if args.trace {
        let file = format!("sim-{seed}.trace");
        match std::fs::write(&file, report.trace.join("\n")) {
            Ok(()) => print_line(&format!("wrote {file}, {} lines", report.trace.len())),
            Err(error) => print_line(&format!("cannot write {file}: {error}")),
        }
    }
    print_line(&format!(
        "seed {seed}: digest {:016x} of {} events, {:?} simulated in {took:.1?}, {} calls, {} \
         answered, {} events watched",
        report.digest.0,
        report.digest.1,
        report.simulated,
        report.calls.0,
        report.calls.1,
        report.watched
    ));
    print_counts(&report.counts);
    conclude(&report.findings)
}

fn conclude(findings: &[String]) -> ExitCode {
    for finding in findings {
        print_line(&format!("FOUND: {finding}"));
    }
    if findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[derive(Default)]
struct Totals {
    seeds: u64,
    counts: Counts,
    simulated: Duration,
    calls: u64,
    answered: u64,
    watched: u64,
    /// The sum of all trace digests, for comparing two runs of the same seeds.
    digest: u64,
    failed: BTreeMap<u64, Vec<String>>,
}

impl Totals {
    fn add(&mut self, report: Report) {
        self.seeds += 1;
        self.counts.add(&report.counts);
        self.simulated += report.simulated;
        self.calls += report.calls.0;
        self.answered += report.calls.1;
        self.watched += report.watched;
        self.digest = self.digest.wrapping_add(report.digest.0);
        if !report.findings.is_empty() {
            self.failed.insert(report.seed, report.findings);
        }
    }
}

fn run_many(args: &Args) -> ExitCode {
    let began = Instant::now();
    let next = AtomicU64::new(args.from);
    let totals = Mutex::new(Totals::default());
    std::thread::scope(|scope| {
        for _ in 0..args.jobs {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    let found = || totals.lock().is_ok_and(|totals| !totals.failed.is_empty());
                    if seed >= args.from + args.seeds || (args.first && found()) {
                        return;
                    }
                    let report = run_in_child(args, seed);
                    for finding in &report.findings {
                        print_line(&format!(
                            "seed {seed} FOUND: {finding}\n  repeat: {}",
                            args.command(seed)
                        ));
                    }
                    let Ok(mut totals) = totals.lock() else { return };
                    totals.add(report);
                    progress(args, &totals, began.elapsed());
                }
            });
        }
    });
    let Ok(totals) = totals.into_inner() else { return ExitCode::FAILURE };
    let hours = totals.simulated.as_secs_f64() / 3600.0;
    let faults: u64 = totals.counts.kinds().iter().map(|(_, count)| count).sum();
    print_line(&format!(
        "{} seeds, {hours:.2} simulated hours in {:.0?}, {faults} faults, {} calls ({} answered), \
         {} events watched, digest {:016x}, {} seeds failed",
        totals.seeds,
        began.elapsed(),
        totals.calls,
        totals.answered,
        totals.watched,
        totals.digest,
        totals.failed.len()
    ));
    print_counts(&totals.counts);
    if totals.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// A process that ends without a report, as after an abort, is a finding of its seed.
fn run_in_child(args: &Args, seed: u64) -> Report {
    let failed = |finding| Report { seed, findings: vec![finding], ..Report::default() };

    // Unlike the program's path, this one still leads to the same build after the next compilation.
    let mut command = Command::new("/proc/self/exe");
    command.args(args.flags(seed).split(' ')).arg("--json").stderr(Stdio::inherit());
    match command.output() {
        Err(error) => failed(format!("cannot start the simulator: {error}")),
        Ok(output) if !output.status.success() => failed(format!("ended with {}", output.status)),
        Ok(output) => serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| failed(format!("its report cannot be read: {error}"))),
    }
}

fn progress(args: &Args, totals: &Totals, took: Duration) {
    let every = (args.seeds / 100).max(1);
    if totals.seeds.is_multiple_of(every) {
        let speed = totals.simulated.as_secs_f64() / took.as_secs_f64();
        drop(write!(
            std::io::stderr(),
            "\r{}/{} seeds, {:.2} hours simulated, {speed:.0} s a second, {} failed ",
            totals.seeds,
            args.seeds,
            totals.simulated.as_secs_f64() / 3600.0,
            totals.failed.len()
        ));
    }
}

/// Prints the count of each fault and flags those that never occurred.
fn print_counts(counts: &Counts) {
    for (label, count) in counts.kinds() {
        let never = if count == 0 { "   never" } else { "" };
        print_line(&format!("{count:10} {label}{never}"));
    }
}
