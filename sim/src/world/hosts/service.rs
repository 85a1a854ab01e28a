//! The hosts, the journals and the clients of one run, and the tick that advances them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use account::AccountId;
use parking_lot::Mutex;

use super::machine::Machine;
use super::memory::Memory;
use super::nemesis::{Nemesis, drain};
use super::site::Stores;
use super::tenancy::{Tenancy, change};
use crate::clients::workload::Workload;
use crate::machine::net::{self, Net};
use crate::member::server::ServerConfig;
use crate::plan::scenario::random_links;
use crate::plan::{Deployment, Plan};
use crate::runtime::host::Host as Runtime;
use crate::runtime::node::{CLIENTS, JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};
use crate::runtime::trace::Trace;
use crate::runtime::{capture, entropy};
use crate::world::report::Report;

const HOSTS: [Node; 3] = [Node(1), Node(2), Node(3)];
const ACCOUNTS: usize = 4;

/// The complete state of a run.
pub(super) struct Service {
    pub(super) net: Net,
    pub(super) stores: Stores,
    /// Decides the scheduling order.
    pub(super) rng: Rng,
    pub(super) machines: Vec<Machine>,
    pub(super) clients: Runtime,
    pub(super) accounts: Vec<Tenancy>,
    pub(super) nemesis: Nemesis,
    pub(super) is_healed: bool,
    pub(super) findings: Vec<String>,
}

impl Service {
    pub(super) fn new(plan: Plan, trace: &Trace, folder: &Path) -> Self {
        let mut rng = Rng::new(plan.seed, 1);
        let mut scenario = plan.scenario();
        // Four accounts together are as busy as one cluster of the main world.
        scenario.workload.pause = scenario.workload.pause.max(Duration::from_millis(100));

        let links = random_links(&mut rng, &scenario);
        let state = net::State::new(Rng::new(plan.seed, 2), links, trace.clone());
        let net = Net(Arc::new(Mutex::new(state)));
        let config = ServerConfig::of(&mut rng, Deployment::Hosts, &scenario);
        let ids = Vec::from_iter((0..ACCOUNTS).map(|_| AccountId(rng.number())));
        let memory = match plan.is_lasting {
            true => Memory::default(),
            false => Memory::new(&ids, &mut Rng::new(plan.seed, 5)),
        };
        let stores = Stores::new(ids, memory);
        let machines =
            HOSTS.map(|node| Machine::new(node, &net, &stores, folder, &config, &mut rng));

        net.0.lock().boot(CLIENTS);
        let clients = Runtime::new(0, &mut rng);
        let accounts = stores.accounts().iter().enumerate().map(|(number, id)| {
            let rng = Rng::new(plan.seed, 100 + number as u64);
            let workload = Workload::new(&net, HOSTS.into(), scenario.workload);
            Tenancy::start(number, *id, &clients, workload, rng)
        });
        let nemesis = Nemesis::new(Rng::new(plan.seed, 3), &net, &stores);
        let mut accounts: Vec<_> = accounts.collect();
        if !nemesis.allows_copies() {
            accounts.iter_mut().for_each(|account| account.document.copies = 1);
        }
        Self {
            accounts,
            nemesis,
            machines: machines.into(),
            is_healed: false,
            findings: Vec::new(),
            net,
            stores,
            rng,
            clients,
        }
    }

    pub(super) fn now(&self) -> Nanos {
        self.net.0.lock().now
    }

    /// Advances the simulation by one tick.
    pub(super) fn tick(&mut self) {
        let now = self.net.advance();
        entropy::set_time(now, 0);
        self.stores.deliver(&self.net);

        let mut order: Vec<usize> = (0..=self.machines.len()).collect();
        self.rng.shuffle(&mut order);
        for at in order {
            match self.machines.get_mut(at) {
                Some(machine) => machine.step(now, &mut self.rng),
                None => {
                    capture::set_node(CLIENTS);
                    self.clients.step(now, 0);
                }
            }
        }
        capture::set_node(JOURNAL);
        self.findings.extend(capture::take_failures());

        if now.is_multiple_of(SECOND / 2) {
            let through = self.rng.pick(&self.machines);
            self.accounts.iter().for_each(|account| account.declare(through));

            // Scarce memory is enough only on all hosts together.
            if self.is_healed && self.stores.memory.limit().is_some() {
                for node in HOSTS {
                    change(through, move |contents| drain(contents, node, false));
                }
            }
        }
    }

    pub(super) fn report(mut self, seed: u64) -> Report {
        self.machines.iter_mut().for_each(Machine::count_accounts);

        let net = self.net.0.lock();
        let mut report = Report {
            seed,
            digest: net.trace.digest(),
            counts: net.counts,
            findings: self.findings.clone(),
            simulated: Duration::from_nanos(net.now),
            calls: (0, 0),
            watched: 0,
            trace: net.trace.lines(),
        };
        for account in &self.accounts {
            let history = account.workload.history.lock();
            let answered = history.calls.iter().filter(|call| call.outcome.is_some());
            let responses = history.watches.iter().flat_map(|watch| &watch.responses);
            report.calls.0 += history.calls.len() as u64;
            report.calls.1 += answered.count() as u64;
            report.watched += responses.map(|response| response.events.len() as u64).sum::<u64>();
        }
        report
    }
}
