//! Injects faults into hosts, their network and the database, and acts as their operator.

use std::sync::atomic::Ordering::Relaxed;

use account::{AccountId, Change, Contents};

use super::machine::{Loss, Machine};
use super::site::Stores;
use super::tenancy::{Tenancy, change};
use crate::machine::database::FaultRates;
use crate::machine::net::Net;
use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash(Loss),
    /// The process dies at one of its next effects.
    CrashInside,
    Terminate,
    Pause,
    /// Two hosts cannot reach each other.
    CutPair,
    /// A host reaches the database and its clients, and no other host.
    CutFromHosts,
    CutFromJournal,
    /// A host reaches only its clients.
    Isolate,
    JournalOutage,
    UnreliableJournal,
    /// A host is drained, or gets its accounts back.
    Drain,
    ChangeCopies,
    /// The disk of a host fails its checks.
    BadDisk,
    /// An account is larger or smaller at its next load.
    Resize,
    /// An account ends its host, and from then on every host that loads it.
    FatalAccount,
}

const FAULTS: [(Fault, u64); 16] = [
    (Fault::Crash(Loss::Process), 8),
    (Fault::Crash(Loss::Power), 6),
    (Fault::Crash(Loss::Disk), 3),
    (Fault::CrashInside, 6),
    (Fault::Terminate, 12),
    (Fault::Pause, 12),
    (Fault::CutPair, 6),
    (Fault::CutFromHosts, 4),
    (Fault::CutFromJournal, 4),
    (Fault::Isolate, 4),
    (Fault::JournalOutage, 4),
    (Fault::UnreliableJournal, 6),
    (Fault::Drain, 15),
    (Fault::ChangeCopies, 5),
    (Fault::BadDisk, 5),
    (Fault::Resize, 8),
];

/// The action that ends a fault.
enum Repair {
    RestoreLinks(Vec<(Node, Node)>),
    RestoreJournal,
}

/// The schedule of faults and of their repairs.
pub(super) struct Nemesis {
    rng: Rng,
    net: Net,
    stores: Stores,
    /// The faults of this run, with their weights.
    faults: Vec<(Fault, u64)>,
    next: Nanos,
    max_interval: Nanos,
    repairs: Vec<(Nanos, Repair)>,
}

impl Nemesis {
    pub(super) fn new(mut rng: Rng, net: &Net, stores: &Stores) -> Self {
        // A run with few kinds of faults finds what one with all of them masks.
        let share = *rng.pick(&[1000, 500, 250]);
        let mut faults = FAULTS.to_vec();
        faults.retain(|(fault, _)| matches!(fault, Fault::Drain) || rng.chance(share));
        // It comes alone, because other faults can keep a trial from being noted.
        if rng.chance(100) {
            faults = vec![(Fault::FatalAccount, 1)];
        }
        Self {
            net: net.clone(),
            stores: stores.clone(),
            faults,
            next: rng.between(SECOND, 5 * SECOND),
            max_interval: *rng.pick(&[2 * SECOND, 5 * SECOND, 15 * SECOND]),
            repairs: Vec::new(),
            rng,
        }
    }

    /// False if several copies of an account might not fit, or would each end a host.
    pub(super) fn allows_copies(&self) -> bool {
        self.stores.memory.limit().is_none()
            && !matches!(self.faults[..], [(Fault::FatalAccount, _)])
    }

    /// Heals the faults that have expired, and injects a new one if it is due.
    pub(super) fn step(&mut self, machines: &mut [Machine], accounts: &mut [Tenancy]) {
        let now = self.net.0.lock().now;
        self.repair_until(now);
        if now < self.next {
            return;
        }
        self.next = now + self.rng.below(self.max_interval);

        let at = self.rng.below(machines.len() as u64) as usize;
        let fault = self.rng.weighted(&self.faults);
        self.net.0.lock().trace.record(machines[at].node, format_args!("fault: {fault:?}"));
        self.inject(fault, at, machines, accounts);
    }

    fn inject(
        &mut self,
        fault: Fault,
        at: usize,
        machines: &mut [Machine],
        accounts: &mut [Tenancy],
    ) {
        let node = machines[at].node;
        let mut others: Vec<_> = machines.iter().map(|machine| machine.node).collect();
        others.remove(at);

        match fault {
            Fault::Crash(_) | Fault::CrashInside | Fault::Terminate | Fault::Pause => {
                self.strike(fault, &mut machines[at]);
            }
            Fault::CutPair => {
                self.net.0.lock().counts.cuts_between += 1;
                let other = *self.rng.pick(&others);
                self.cut(node, &[other]);
            }
            Fault::CutFromHosts => {
                self.net.0.lock().counts.partitions += 1;
                self.cut(node, &others);
            }
            Fault::CutFromJournal => {
                self.net.0.lock().counts.cuts_journal += 1;
                self.cut(node, &[JOURNAL]);
            }
            Fault::Isolate => {
                self.net.0.lock().counts.isolations_with_clients += 1;
                others.push(JOURNAL);
                self.cut(node, &others);
            }
            Fault::JournalOutage => {
                self.net.0.lock().counts.journal_outages += 1;
                self.stores.databases().iter().for_each(|database| database.lock().is_down = true);
                self.schedule(Repair::RestoreJournal);
            }
            Fault::UnreliableJournal => {
                let rates = FaultRates::random(&mut self.rng);
                self.stores.databases().iter().for_each(|database| database.lock().rates = rates);
                self.schedule(Repair::RestoreJournal);
            }
            Fault::Drain => {
                self.net.0.lock().counts.drains += 1;
                let is_drained = self.rng.chance(600);
                change(self.rng.pick(machines), move |contents| drain(contents, node, is_drained));
            }
            Fault::BadDisk => {
                let mut net = self.net.0.lock();
                net.counts.bad_disks += 1;
                let until = net.now + self.rng.between(SECOND, 25 * SECOND);
                machines[at].bad_disk_until.store(until, Relaxed);
            }
            Fault::Resize => {
                let id = self.rng.pick(accounts).id;
                self.stores.memory.resize(id, &mut self.rng);
            }
            Fault::FatalAccount => self.make_fatal(&mut machines[at], accounts[0].id),
            Fault::ChangeCopies if !self.allows_copies() => {}
            Fault::ChangeCopies => {
                self.net.0.lock().counts.copies_changed += 1;
                let account = self.rng.below(accounts.len() as u64) as usize;
                accounts[account].document.copies = *self.rng.pick(&[1, 1, 2, 3]);
            }
        }
    }

    /// Has an account end every host that loads it, beginning with this one if it serves there.
    fn make_fatal(&mut self, machine: &mut Machine, id: AccountId) {
        let now = self.net.0.lock().now;
        if machine.engine(id).is_some() && self.stores.memory.make_fatal(id, now) {
            machine.crash(Loss::Process, &mut self.rng);
        }
    }

    /// Ends or suspends the process of a machine, if it has one.
    fn strike(&mut self, fault: Fault, machine: &mut Machine) {
        if machine.host().is_none() {
            return;
        }
        if let Fault::Crash(loss) = fault {
            machine.crash(loss, &mut self.rng);
        }

        let mut net = self.net.0.lock();
        match fault {
            Fault::Crash(Loss::Process) => net.counts.crashes += 1,
            Fault::Crash(Loss::Power) => net.counts.machine_crashes += 1,
            Fault::Crash(Loss::Disk) => net.counts.directories_lost += 1,
            Fault::CrashInside => {
                net.counts.crashes_inside += 1;
                net.machine(machine.node).dies_after = Some(self.rng.between(1, 60));
            }
            Fault::Terminate => {
                net.counts.terminations += 1;
                machine.terminate();
            }
            _ if self.rng.chance(400) => {
                net.counts.long_pauses += 1;
                machine.paused_until = net.now + self.rng.between(3 * SECOND, 30 * SECOND);
            }
            _ => {
                net.counts.short_pauses += 1;
                machine.paused_until = net.now + self.rng.between(20 * MILLISECOND, 3 * SECOND);
            }
        }
    }

    fn cut(&mut self, one: Node, others: &[Node]) {
        let links: Vec<_> =
            others.iter().flat_map(|other| [(one, *other), (*other, one)]).collect();
        self.net.0.lock().links.cut.extend(&links);
        self.schedule(Repair::RestoreLinks(links));
    }

    fn schedule(&mut self, repair: Repair) {
        let now = self.net.0.lock().now;
        self.repairs.push((now + self.rng.between(200 * MILLISECOND, 25 * SECOND), repair));
    }

    fn repair_until(&mut self, moment: Nanos) {
        for (_, repair) in self.repairs.extract_if(.., |(at, _)| *at <= moment) {
            let mut net = self.net.0.lock();
            match repair {
                Repair::RestoreLinks(links) => {
                    net.trace.record(JOURNAL, format_args!("links restored: {links:?}"));
                    net.links.cut.retain(|link| !links.contains(link));
                }
                Repair::RestoreJournal => {
                    net.trace.record(JOURNAL, format_args!("works again"));
                    for database in self.stores.databases() {
                        let mut database = database.lock();
                        database.is_down = false;
                        database.rates = FaultRates::default();
                    }
                }
            }
        }
    }

    /// Ends all faults. Drained hosts stay so.
    pub(super) fn heal(&mut self, machines: &mut [Machine]) {
        self.repair_until(Nanos::MAX);
        self.stores.memory.heal();
        let mut net = self.net.0.lock();
        net.trace.record(JOURNAL, format_args!("all faults healed"));
        for machine in machines {
            net.machine(machine.node).dies_after = None;
            machine.paused_until = 0;
            machine.start_at = 0;
            machine.bad_disk_until.store(0, Relaxed);
        }
    }
}

pub(super) fn drain(contents: &Contents, node: Node, is_drained: bool) -> Vec<Change> {
    match contents.hosts.get(&node.to_string()) {
        Some(host) if host.is_drained != is_drained => {
            vec![Change::Host(account::Host { is_drained, ..account::Host::clone(host) })]
        }
        _ => Vec::new(),
    }
}
