//! Runs the [`Judge`] of several processes against a model of a primary and its copies: first in
//! scripts that show each rule, then in random histories.
//!
//! A server is its write-ahead log, and a standby has a prefix of it.

use std::collections::BTreeMap;
use std::time::Duration;

use journal::{Continuation, Evidence};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::judge::{Holdings, Judge, PATIENCE, Refusal, Step};
use super::registry::{ProcessId, Registration, Registry, Verdict};
use super::standbys::{Replication, Sender};
use crate::lifetime::Lifetime;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Commit {
    Entry(u64),
    Row(ProcessId, Registration),
    Left(ProcessId),
    Verdict(Lifetime, Verdict),
}

struct Process {
    judge: Judge,
    number: u64,
    newest: Option<u64>,
    /// It has a registered connection to the present server.
    is_connected: bool,
    /// The registrations since its last look, if it has looked over that connection.
    heard: Option<Vec<(ProcessId, u64)>>,
    /// The lifetime whose shutdown is the last that it has heard.
    saw_end_of: Option<Lifetime>,
    /// Since its last look, a standby has connected.
    is_outdated: bool,
}

struct Standby {
    /// Commits may wait for it.
    is_synchronous: bool,
    is_connected: bool,
    /// The commits that it has; `None` if it has to be rebuilt.
    commits: Option<usize>,
}

const WITHOUT_DISK: Evidence = Evidence { remembers_entry: false, are_all_registered: true };

impl Process {
    fn disconnect(&mut self, lifetime: Lifetime, is_shut_down: bool) {
        self.is_connected = false;
        if let Some(heard) = self.heard.take() {
            self.judge.hear(lifetime, heard.into_iter(), is_shut_down);
            self.saw_end_of = is_shut_down.then_some(lifetime);
        }
    }
}

struct World {
    log: Vec<Commit>,
    lifetime: Lifetime,
    now: Duration,
    processes: BTreeMap<ProcessId, Process>,
    /// The lifetime in which each entry was acknowledged.
    acknowledged: Vec<Lifetime>,
    standbys: Vec<Standby>,
}

impl World {
    fn new() -> Self {
        Self {
            log: Vec::new(),
            lifetime: Lifetime { tables: 1, timeline: 1, started: 1 },
            now: Duration::ZERO,
            processes: BTreeMap::new(),
            acknowledged: Vec::new(),
            standbys: Vec::new(),
        }
    }

    fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        for commit in &self.log {
            match *commit {
                Commit::Entry(_) => {}
                Commit::Row(process, row) => registry.add(process, row),
                Commit::Left(process) => {
                    registry.processes.get_mut(&process).unwrap().has_left = true
                }
                Commit::Verdict(lifetime, verdict) => {
                    registry.verdicts.entry(lifetime).or_insert(verdict);
                }
            }
        }
        registry
    }

    /// Starts the process if it does not run.
    fn connect(&mut self, id: ProcessId) -> Result<(), Refusal> {
        let registration = self.registry().processes.get(&id).map_or(0, |row| row.number);
        let new = || Process {
            judge: Judge::new(id),
            number: 0,
            newest: None,
            is_connected: false,
            heard: None,
            saw_end_of: None,
            is_outdated: false,
        };
        let process = self.processes.entry(id).or_insert_with(new);
        if process.is_connected {
            return Ok(());
        }

        let lacks = process.newest.is_some_and(|entry| !self.log.contains(&Commit::Entry(entry)));
        let holdings = Holdings { shortened_logs: lacks.into(), registration };
        if process.judge.is_change(self.lifetime) {
            process.judge.refusal(self.lifetime, holdings).map_or(Ok(()), Err)?;
        }
        process.judge.arrive(self.lifetime, self.now);
        process.is_connected = true;
        let number = self.write_row(id);
        let listeners = self.processes.values_mut().filter_map(|it| it.heard.as_mut());
        listeners.for_each(|heard| heard.push((id, number)));
        Ok(())
    }

    fn write_row(&mut self, id: ProcessId) -> u64 {
        let process = self.processes.get_mut(&id).unwrap();
        process.number += 1;
        let row = Registration { number: process.number, lifetime: self.lifetime, has_left: false };
        self.log.push(Commit::Row(id, row));
        row.number
    }

    fn append(&mut self, id: ProcessId) -> Result<(), Refusal> {
        self.connect(id)?;
        let entry = self.acknowledged.len() as u64;
        self.acknowledged.push(self.lifetime);
        self.log.push(Commit::Entry(entry));
        self.processes.get_mut(&id).unwrap().newest = Some(entry);
        Ok(())
    }

    /// One round of the task in `heartbeats.rs`.
    fn beat(&mut self, id: ProcessId) -> Result<Step, Refusal> {
        self.connect(id)?;
        let registry = self.registry();
        let replication = self.replication();
        let Process { judge, heard, saw_end_of, is_outdated, .. } =
            self.processes.get_mut(&id).unwrap();
        *heard = Some(Vec::new());
        *saw_end_of = None;
        *is_outdated = false;
        let step = judge.look(self.lifetime, registry.clone(), replication, self.now);
        match step {
            Step::Wait => {}
            Step::Conclude(verdict) => {
                self.log.push(Commit::Verdict(self.lifetime, verdict));
                self.beat(id)?;
            }
            Step::Proceed => {
                let has_lock = |other| self.processes.get(&other).is_some_and(|it| it.is_connected);
                let gone = registry.active().filter(|(other, _)| !has_lock(*other));
                self.log.extend(gone.map(|(other, _)| Commit::Left(other)));
                let number = self.write_row(id);
                self.processes.get_mut(&id).unwrap().judge.note_heartbeat(number);
            }
        }
        Ok(step)
    }

    fn replication(&self) -> Replication {
        let numbers = |is_wanted: fn(&Standby) -> bool| {
            (0..self.standbys.len()).filter(move |number| is_wanted(&self.standbys[*number]))
        };
        let sender = |number: usize| Sender {
            name: number.to_string(),
            pid: number as i32,
            is_streaming: false,
        };
        Replication {
            synchronous: numbers(|it| it.is_synchronous).map(|it| it.to_string()).collect(),
            needed: 1,
            connected: numbers(|it| it.is_connected).map(sender).collect(),
        }
    }

    /// Gives the whole log to the standbys that are connected.
    fn replicate(&mut self) {
        let connected = self.standbys.iter_mut().filter(|standby| standby.is_connected);
        connected.for_each(|standby| standby.commits = Some(self.log.len()));
    }

    fn can_commit(&self) -> bool {
        let mut synchronous = self.standbys.iter().filter(|it| it.is_synchronous).peekable();
        synchronous.peek().is_none() || synchronous.any(|standby| standby.is_connected)
    }

    /// The standbys that are not ahead of the promoted one follow it.
    fn promote(&mut self, number: usize) {
        let kept = self.standbys[number].commits.take().unwrap();
        let timeline = self.lifetime.timeline;
        self.change(kept, timeline + u64::from(timeline != 0));
        for standby in &mut self.standbys {
            standby.commits = standby.commits.filter(|commits| *commits <= kept);
            standby.is_connected = standby.commits.is_some();
        }
    }

    fn kill(&mut self, id: ProcessId) {
        self.processes.remove(&id);
    }

    fn crash(&mut self) {
        self.processes.values_mut().for_each(|process| process.disconnect(self.lifetime, false));
    }

    /// Shuts the server down, and replaces it by one that has the first `kept` commits.
    fn change(&mut self, kept: usize, timeline: u64) {
        self.processes.values_mut().for_each(|process| process.disconnect(self.lifetime, true));
        self.log.truncate(kept);
        self.lifetime = Lifetime { timeline, started: self.lifetime.started + 1, ..self.lifetime };
    }

    fn continuation(&self, id: ProcessId, earlier: Lifetime) -> Continuation {
        self.processes[&id].judge.continuation(earlier, self.lifetime, WITHOUT_DISK, self.now)
    }

    /// Panics if the process calls the way from one of `lifetimes` lossless that is not. Returns
    /// the number of those that it calls so, and whether any entry is lost.
    fn check(&self, id: ProcessId, lifetimes: &[Lifetime], seed: u64) -> (usize, bool) {
        let is_lost = |entry: &usize| !self.log.contains(&Commit::Entry(*entry as u64));
        let last_lost = (0..self.acknowledged.len()).rfind(is_lost);
        let damaged = last_lost.map(|entry| self.acknowledged[entry].started);

        let mut lossless = 0;
        for earlier in lifetimes.iter().filter(|earlier| **earlier != self.lifetime) {
            if self.processes.contains_key(&id)
                && self.continuation(id, *earlier) == Continuation::Lossless
            {
                lossless += 1;
                assert!(damaged.is_none_or(|damaged| damaged < earlier.started), "seed {seed}");
            }
        }
        (lossless, damaged.is_some())
    }
}

/// Runs lines of the form `ACTION` or `ACTION -> RESULT`. Processes are letters, and `asks` is
/// about the first lifetime. The standbys that the primary has are numbered from 0.
fn run(script: &str) {
    let mut world = World::new();
    let first = world.lifetime;
    let mut standby = None;
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (action, expected) = line.split_once(" -> ").unwrap_or((line, ""));
        let (subject, verb) = action.split_once(' ').expect("a subject and a verb");
        let id = ProcessId(subject.as_bytes()[0].into());
        let timeline = world.lifetime.timeline;

        let mut found = String::new();
        match verb {
            "appends" => {
                found = world.append(id).err().map(|it| format!("{it:?}")).unwrap_or_default()
            }
            "beats" => found = world.beat(id).err().map(|it| format!("{it:?}")).unwrap_or_default(),
            "asks" => found = format!("{:?}", world.continuation(id, first)),
            "asks with a disk" => {
                let evidence = Evidence { remembers_entry: true, ..WITHOUT_DISK };
                let judge = &world.processes[&id].judge;
                found =
                    format!("{:?}", judge.continuation(first, world.lifetime, evidence, world.now));
            }
            "is synchronous" | "is asynchronous" => {
                let is_synchronous = verb == "is synchronous";
                world.standbys.push(Standby { is_synchronous, is_connected: true, commits: None });
            }
            "loses the primary" => {
                world.standbys[subject.parse::<usize>().unwrap()].is_connected = false
            }
            "takes over" => world.promote(subject.parse().unwrap()),
            "crashes" => world.crash(),
            "dies" => world.kill(id),
            "passes" => world.now += PATIENCE,
            "is cut off" => standby = Some(world.log.len()),
            "is promoted" => world.change(standby.take().unwrap_or(usize::MAX), timeline + 1),
            "restarts" => world.change(usize::MAX, timeline),
            "returns" => world.change(usize::MAX, timeline - 1),
            _ => panic!("unknown action: {line}"),
        }
        world.replicate();
        assert_eq!(found, expected, "{line}");
    }
}

#[test]
fn a_switchover_is_lossless_once_all_have_come_and_stays_so_for_later_processes() {
    run("
        a beats
        b appends
        a beats
        standby is promoted
        a beats
        a asks -> Pending
        b beats
        a beats
        a asks -> Lossless
        primary restarts
        b appends
        a beats
        a dies
        b dies
        c beats
        c asks -> Lossless
    ");
}

#[test]
fn a_process_that_has_left_before_is_not_waited_for() {
    run("
        a beats
        b appends
        b dies
        a beats
        standby is promoted
        a beats
        a asks -> Lossless
    ");
}

#[test]
fn a_process_that_dies_with_the_primary_leaves_a_doubt_that_later_changes_do_not_end() {
    run("
        a beats
        b beats
        standby is cut off
        b appends
        b dies
        standby is promoted
        a beats
        time passes
        a beats
        a asks -> Unproven
        primary restarts
        a beats
        a asks -> Unproven
    ");
}

#[test]
fn a_process_whose_registration_is_lost_is_remembered() {
    run("
        a beats
        standby is cut off
        b appends
        a beats
        b dies
        standby is promoted
        a beats
        a asks -> Unproven
    ");
}

#[test]
fn a_process_that_comes_and_goes_while_the_standby_lags_is_not_overlooked() {
    for end in ["", "primary crashes", "a beats\na beats"] {
        run(&format!(
            "
            a beats
            standby is cut off
            b appends
            b dies
            {end}
            standby is promoted
            a beats
            a asks -> Unproven
        "
        ));
    }
}

#[test]
fn after_a_crash_only_a_restart_is_lossless() {
    run("
        a beats
        primary crashes
        primary restarts
        a beats
        a asks -> Lossless
        primary crashes
        standby is promoted
        a beats
        a asks -> Unproven
    ");
}

#[test]
fn after_a_crash_the_promotion_of_a_synchronous_standby_is_lossless_once_all_have_come() {
    run("
        0 is synchronous
        a beats
        b appends
        primary crashes
        0 takes over
        a beats
        a asks -> Pending
        b beats
        a beats
        a asks -> Lossless
    ");
}

#[test]
fn a_synchronous_standby_at_home_says_nothing_of_a_replica_elsewhere() {
    let kinds = ["synchronous", "asynchronous"];
    for (kind, writer) in kinds.into_iter().flat_map(|kind| [(kind, "b beats"), (kind, "")]) {
        run(&format!(
            "
            0 is synchronous
            1 is {kind}
            {writer}
            a beats
            1 loses the primary
            primary crashes
            b appends
            b dies
            1 takes over
            a beats
            time passes
            time passes
            time passes
            a beats
            a asks with a disk -> Unproven
        "
        ));
    }
}

#[test]
fn a_standby_that_follows_the_promoted_one_answers_for_a_process_that_has_died() {
    for (event, verdict) in [("", "Lossless"), ("0 loses the primary", "Unproven")] {
        run(&format!(
            "
            0 is synchronous
            1 is synchronous
            b beats
            a beats
            {event}
            b appends
            b dies
            primary crashes
            0 takes over
            a beats
            a asks -> Pending
            time passes
            time passes
            time passes
            a beats
            a asks -> {verdict}
        "
        ));
    }
}

#[test]
fn a_disk_answers_for_a_restart_unless_a_running_process_has_doubted_it() {
    run("
        a beats
        a dies
        primary restarts
        b beats
        b asks -> Pending
        b asks with a disk -> Lossless
        b dies
        standby is promoted
        c beats
        time passes
        c beats
        c asks with a disk -> Unproven
    ");
    run("
        a beats
        b beats
        b dies
        primary restarts
        a beats
        a asks with a disk -> Pending
        time passes
        a beats
        a asks with a disk -> Unproven
        a dies
        c beats
        c asks with a disk -> Unproven
    ");
}

#[test]
fn a_lifetime_that_ends_before_its_verdict_is_bridged() {
    run("
        a beats
        b beats
        standby is promoted
        a beats
        primary restarts
        b appends
        a beats
        a asks -> Lossless
    ");
}

#[test]
fn processes_that_start_after_the_change_prove_nothing() {
    run("
        a beats
        a dies
        primary restarts
        b beats
        b asks -> Pending
        time passes
        b beats
        b asks -> Unproven
    ");
}

#[test]
fn a_server_that_lacks_an_entry_is_never_used_by_the_process_that_has_seen_it() {
    run("
        a beats
        b beats
        standby is cut off
        a appends
        standby is promoted
        a appends -> LacksEntries
        b beats
        time passes
        a beats -> LacksEntries
        b beats
        b asks -> Unproven
    ");
}

#[test]
fn an_idle_process_takes_a_standby_that_lags_and_refuses_an_old_copy() {
    run("
        a beats
        standby is cut off
        a beats
        a beats
        standby is promoted
        a beats
        a asks -> Lossless
        standby is cut off
        a beats
        a beats
        a beats
        standby is promoted
        a beats -> LacksHeartbeats
    ");
}

#[test]
fn a_former_primary_is_refused_even_if_it_lacks_nothing() {
    run("
        a beats
        standby is promoted
        a beats
        primary returns
        a appends -> EarlierTimeline
    ");
}

#[test]
fn no_random_history_calls_a_change_lossless_that_has_lost_an_entry() {
    let mut lossless = 0;
    let mut losses = 0;
    for seed in 0..400 {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut world = World::new();
        let mut running = [1, 2, 3];
        let mut lifetimes = vec![world.lifetime];
        for _ in 0..150 {
            let which = random.random_range(0..running.len());
            let id = ProcessId(running[which]);
            match random.random_range(0..30) {
                0 => {
                    world.kill(id);
                    running[which] += 3;
                }
                1 => world.now += PATIENCE,
                2 => {
                    let cut_off = world.processes.get_mut(&id).into_iter();
                    cut_off.for_each(|process| process.disconnect(world.lifetime, false));
                }
                3..=5 => {
                    if random.random_ratio(1, 4) {
                        world.crash();
                    }
                    let promotions = random.random_range(0..2);
                    let lost = promotions * random.random_range(0..3) * random.random_range(0..6);
                    // The case that `mod.rs` excludes.
                    let is_unseen = |it: &Process| it.saw_end_of.is_some();
                    let lost = if world.processes.values().any(is_unseen) { 0 } else { lost };
                    let kept = world.log.len().saturating_sub(lost);
                    world.change(kept, world.lifetime.timeline + promotions as u64);
                    lifetimes.push(world.lifetime);
                }
                6..=11 => world.append(id).unwrap_or(()),
                _ => world.beat(id).map(drop).unwrap_or(()),
            }

            let (called, has_loss) = world.check(id, &lifetimes, seed);
            lossless += called;
            losses += usize::from(has_loss);
        }
    }
    assert!(lossless > 1000 && losses > 100, "{lossless} lossless, {losses} with a loss");
}

/// Up to three standbys, of which any are synchronous, lose their primary and are promoted after
/// its crash. A fifth of the servers hide their timeline.
#[test]
fn no_random_failover_among_standbys_is_called_lossless_that_has_lost_an_entry() {
    let mut lossless = 0;
    let mut losses = 0;
    for seed in 0..1500 {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut world = World::new();
        world.lifetime.timeline = random.random_ratio(4, 5).into();
        for _ in 0..random.random_range(1..=3) {
            let is_synchronous = random.random_ratio(2, 3);
            world.standbys.push(Standby { is_synchronous, is_connected: true, commits: Some(0) });
        }

        let mut running = [1, 2, 3];
        let mut lifetimes = vec![world.lifetime];
        for _ in 0..120 {
            let which = random.random_range(0..running.len());
            let id = ProcessId(running[which]);
            let standby = random.random_range(0..world.standbys.len());
            match random.random_range(0..30) {
                0..=1 => {
                    world.kill(id);
                    running[which] += 3;
                }
                2..=5 => {
                    world.now += PATIENCE;
                    running
                        .iter()
                        .for_each(|id| world.beat(ProcessId(*id)).map(drop).unwrap_or(()));
                }
                6..=7 => world.standbys[standby].is_connected = false,
                8..=10 if world.registry().verdicts.contains_key(&world.lifetime) => {
                    world.standbys[standby].is_connected = true;
                    world.processes.values_mut().for_each(|process| process.is_outdated = true);
                }
                11..=13 if let Some(commits) = world.standbys[standby].commits => {
                    // A case that `mod.rs` excludes.
                    let is_unseen = world.processes.values().any(|it| it.is_outdated);
                    if !is_unseen || commits == world.log.len() {
                        world.crash();
                        world.promote(standby);
                        lifetimes.push(world.lifetime);
                    }
                }
                14..=22 if world.can_commit() => world.append(id).unwrap_or(()),
                _ => world.beat(id).map(drop).unwrap_or(()),
            }
            world.replicate();

            let (called, has_loss) = world.check(id, &lifetimes, seed);
            lossless += called;
            losses += usize::from(has_loss);
        }
    }
    assert!(lossless > 1000 && losses > 100, "{lossless} lossless, {losses} with a loss");
}
