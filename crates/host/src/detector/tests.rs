//! Golden transcripts of the failure detector, in `transcripts/`.
//!
//! The hosts h1, h2 and h3 each run a detector, and sample each other, their `disk` and the
//! backends `default` and `east` at the fast beat. A line at the margin is a command or a `#`
//! comment. The indented lines are the verdicts of h1 as they change, and all changes of the
//! catalogue, with the time in milliseconds. Add commands, run
//! `REWRITE=1 cargo test -p host transcripts`, read the diff.
//!
//! | command | |
//! |---|---|
//! | `wait MILLISECONDS` | time passes |
//! | `kill H`, `freeze H`, `thaw H` | the process ends, stands still, or goes on |
//! | `fill H`, `empty H` | the disk refuses writes, or takes them again |
//! | `cut H X`, `mend H X` | the host, backend or disk X stops answering H, or answers again |
//! | `slow H X MILLISECONDS` | X takes this long to answer H |
//!
//! In the last two rows, H may be `all`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::{env, fs};

use account::place::DEFAULT;
use account::{Change, Contents, Host, Presence};

use super::machine::Detector;
use super::times::BEAT;
use super::{Answer, Condition, LinkFailure, Mark, Observation, Resource, Verdicts};

const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
const STEP: Duration = Duration::from_millis(10);

struct Process {
    detector: Detector,
    verdicts: Verdicts,
    /// The catalogue as this host has last read it.
    contents: Contents,
    /// It stands still while the process does.
    clock: Duration,
    samples: BTreeMap<&'static str, Sample>,
}

#[derive(Clone, Copy)]
enum Sample {
    Due(Duration),
    Began(Duration),
}

#[derive(Default)]
struct Service {
    now: Duration,
    catalogue: Contents,
    processes: BTreeMap<String, Process>,
    frozen: BTreeSet<String>,
    full: BTreeSet<String>,
    delays: BTreeMap<(String, String), Duration>,
    output: String,
}

impl Service {
    fn new() -> Self {
        let mut service = Self::default();
        for (process, name) in (1..).zip(HOSTS) {
            let host = Host { process, ..Host::named(name) };
            let targets =
                HOSTS.into_iter().filter(|it| *it != name).chain([DEFAULT, "east", "disk"]);
            let process = Process {
                detector: Detector::new(&host),
                verdicts: Verdicts::default(),
                contents: Contents::default(),
                clock: Duration::ZERO,
                samples: targets.map(|target| (target, Sample::Due(BEAT))).collect(),
            };
            service.processes.insert(name.to_owned(), process);
            service.catalogue.apply(&Change::Host(host));
        }
        assert_eq!(service.run("wait 1000"), "");
        Self { now: Duration::ZERO, ..service }
    }

    fn run(&mut self, line: &str) -> String {
        let millis = |text: &str| Duration::from_millis(text.parse().unwrap());
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["wait", time] => {
                let end = self.now + millis(time);
                while self.now < end {
                    self.now += STEP;
                    HOSTS.into_iter().for_each(|name| self.step(name));
                }
            }
            ["kill", host] => self.kill(host),
            ["freeze", host] => assert!(self.frozen.insert(host.to_owned())),
            ["thaw", host] => assert!(self.frozen.remove(host)),
            ["fill", host] => assert!(self.full.insert(host.to_owned())),
            ["empty", host] => assert!(self.full.remove(host)),
            ["cut", host, target] => self.delay(host, target, Duration::MAX),
            ["mend", host, target] => self.delay(host, target, Duration::ZERO),
            ["slow", host, target, time] => self.delay(host, target, millis(time)),
            _ => panic!("unknown command: {line}"),
        }
        std::mem::take(&mut self.output)
    }

    fn delay(&mut self, host: &str, target: &str, delay: Duration) {
        for name in HOSTS.into_iter().filter(|name| host == "all" || host == *name) {
            self.delays.insert((name.to_owned(), target.to_owned()), delay);
        }
    }

    fn delay_of(&self, host: &str, target: &str) -> Duration {
        self.delays.get(&(host.to_owned(), target.to_owned())).copied().unwrap_or_default()
    }

    fn kill(&mut self, name: &str) {
        self.frozen.insert(name.to_owned());
        let killed = self.catalogue.hosts[name].process;
        for Process { detector, clock, .. } in self.processes.values_mut() {
            for failure in [LinkFailure::Closed, LinkFailure::Refused] {
                detector.observe(*clock, Observation::LinkFailed(killed, failure, String::new()));
            }
        }
    }

    fn step(&mut self, name: &str) {
        if self.frozen.contains(name) {
            return;
        }
        let mut process = self.processes.remove(name).unwrap();
        process.clock += STEP;
        self.sample(name, &mut process);

        let has_catalogue = self.delay_of(name, DEFAULT) != Duration::MAX;
        if has_catalogue {
            process.contents = self.catalogue.clone();
        }
        let verdicts = process.detector.judge(process.clock, &process.contents);
        if name == HOSTS[0] && describe(&verdicts) != describe(&process.verdicts) {
            self.print(name, &format!("finds: {}", describe(&verdicts)));
        }
        if has_catalogue {
            self.write(name, &verdicts);
        }
        self.processes.insert(name.to_owned(), Process { verdicts, ..process });
    }

    fn sample(&self, name: &str, process: &mut Process) {
        let now = process.clock;
        for (target, sample) in &mut process.samples {
            let peer = self.catalogue.hosts.get(*target).map(|host| host.process);
            let resource =
                if *target == "disk" { Resource::Disk } else { Resource::backend(target) };
            if matches!(*sample, Sample::Due(at) if at <= now) {
                *sample = Sample::Began(now);
                let check = Observation::CheckBegan(resource.clone());
                process.detector.observe(now, peer.map_or(check, Observation::ProbeSent));
            }
            if matches!(*sample, Sample::Began(at) if now - at >= self.delay_of(name, target))
                && !self.frozen.contains(*target)
            {
                *sample = Sample::Due(now + BEAT);
                let answered = peer.map(|it| Observation::Answered(it, self.answer(target, name)));
                let is_full = resource == Resource::Disk && self.full.contains(name);
                let ended = Observation::CheckEnded(resource, is_full.then(|| "full".to_owned()));
                process.detector.observe(now, answered.unwrap_or(ended));
            }
        }
    }

    fn answer(&self, host: &str, prober: &str) -> Answer {
        let Process { verdicts, contents, .. } = &self.processes[host];
        Answer {
            troubles: verdicts.own.clone().into_iter().collect(),
            is_prober_down: contents.hosts[prober].presence == Presence::Down,
            prober_exclusions: verdicts.exclusions_of(prober),
            accounts_revision: None,
        }
    }

    fn write(&mut self, name: &str, verdicts: &Verdicts) {
        let record = self.catalogue.hosts[name].clone();
        let registers = record.presence != Presence::Up && !verdicts.stays_down;
        let own = registers.then_some(Mark { record, presence: Presence::Up, fault: None });
        let marks = verdicts.peers.values().filter_map(|peer| peer.mark.clone());
        for Mark { record, presence, fault } in marks.chain(own) {
            let why = fault.map(|fault| format!(" for its {fault:?}")).unwrap_or_default();
            self.print(name, &format!("marks {} {presence:?}{why}", record.name));
            let host = Host { presence, ailment: fault, ..Host::clone(&record) };
            self.catalogue.apply(&Change::Host(host));
        }
    }

    fn print(&mut self, host: &str, text: &str) {
        self.output += &format!("  {:>5} {host} {}\n", self.now.as_millis(), text.to_lowercase());
    }
}

fn describe(verdicts: &Verdicts) -> String {
    let name = |resource: &Resource| match resource {
        Resource::Backend(name) => name.clone(),
        Resource::Disk => "disk".to_owned(),
    };
    let own = verdicts.own.iter().map(|(it, condition)| format!("own {} {condition:?}", name(it)));
    let mut parts = Vec::from_iter(own);
    for (host, peer) in &verdicts.peers {
        match peer.link {
            _ if peer.is_cut_off => parts.push(format!("{host} cut off")),
            Condition::Failed => parts.push(format!("{host} lost")),
            Condition::Stalled => parts.push(format!("{host} silent")),
            Condition::Working => {}
        }
        parts.extend(peer.troubles.iter().map(|(it, proven)| match proven {
            Condition::Working => format!("{host} complains of {}", name(it)),
            _ => format!("{host}'s {} {proven:?}", name(it)),
        }));
    }
    for (backend, hosts) in &verdicts.exclusions {
        parts.extend(hosts.iter().map(|host| format!("{host} excluded from {backend}")));
    }
    parts.extend(verdicts.has_given_up.then(|| "gives up".to_owned()));
    if parts.is_empty() { "all well".to_owned() } else { parts.join(", ") }
}

#[test]
fn transcripts_are_reproduced() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src/detector/transcripts");
    let files = Vec::from_iter(fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()));
    assert!(!files.is_empty(), "transcripts are missing from {folder}");
    for file in files {
        let expected = fs::read_to_string(&file).unwrap();
        let mut service = Service::new();
        let replay = |line: &str| match line.is_empty() || line.starts_with('#') {
            true => format!("{line}\n"),
            false => format!("{line}\n{}", service.run(line)),
        };
        let actual: String =
            expected.lines().filter(|it| !it.starts_with(' ')).map(replay).collect();
        if env::var_os("REWRITE").is_some() {
            fs::write(&file, actual).unwrap();
        } else {
            assert!(actual == expected, "{} differs; this run gave:\n{actual}", file.display());
        }
    }
}

#[test]
fn a_host_without_its_disk_takes_writes_for_as_long_as_its_accounts_are_leaving() {
    let mut service = Service::new();
    service.run("cut h1 disk");
    service.run("wait 30000");
    let verdicts = &service.processes["h1"].verdicts;
    assert!(verdicts.has_given_up && verdicts.expects_relief);

    // Without another host to take over, the writes would only fill the memory.
    service.run("cut all disk");
    service.run("wait 30000");
    assert!(!service.processes["h1"].verdicts.expects_relief);
}
