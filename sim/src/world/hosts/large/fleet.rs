//! The machines and journals of a large service, on a network without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use account::{AccountId, Contents};
use parking_lot::Mutex;

use super::Size;
use crate::machine::geography::Geography;
use crate::machine::net::{self, Links, Net};
use crate::member::server::ServerConfig;
use crate::runtime::node::{MANY_HOSTS, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND, TICK};
use crate::runtime::trace::Trace;
use crate::runtime::{capture, entropy};
use crate::world::hosts::machine::{Loss, Machine};
use crate::world::hosts::memory::Memory;
use crate::world::hosts::site::Stores;

/// The interval at which a condition is checked, and the time after which it counts as a finding.
const LOOK: Nanos = 100 * MILLISECOND;
const PATIENCE: Nanos = 120 * SECOND;

pub(super) struct Fleet {
    net: Net,
    rng: Rng,
    pub(super) stores: Stores,
    pub(super) machines: Vec<Machine>,
    pub(super) findings: Vec<String>,
}

/// The run has a finding, and ends.
pub(super) struct Stuck;

/// What has been sent so far.
pub(super) struct Traffic {
    /// To other hosts, by machine.
    pub(super) messages: Vec<u64>,
    /// To the journals, in the order of [`Stores::databases`].
    pub(super) requests: Vec<u64>,
}

impl Traffic {
    pub(super) fn since(&self, before: &Self) -> Self {
        let minus = |now: &[u64], then: &[u64]| now.iter().zip(then).map(|(a, b)| a - b).collect();
        Self {
            messages: minus(&self.messages, &before.messages),
            requests: minus(&self.requests, &before.requests),
        }
    }
}

impl Fleet {
    pub(super) fn new(seed: u64, size: Size, trace: &Trace, folder: &Path) -> Self {
        let links = Links {
            usual: (MILLISECOND / 10, MILLISECOND),
            journal_latency: (0, MILLISECOND),
            delayed: (0, 0),
            cut: BTreeSet::new(),
            slow: BTreeMap::new(),
            geography: Geography::default(),
        };
        let state = net::State::new(Rng::new(seed, 2), links, trace.clone());
        let net = Net(Arc::new(Mutex::new(state)));

        let mut rng = Rng::new(seed, 1);
        let ids = (0..size.accounts).map(|_| AccountId(rng.number())).collect();
        let stores = Stores::new(ids, Memory::default());
        let config = ServerConfig::default();
        let nodes = (0..size.hosts).map(|nth| Node(MANY_HOSTS.0 + nth));
        let machines = nodes.map(|it| Machine::new(it, &net, &stores, folder, &config, &mut rng));
        Self { machines: machines.collect(), net, rng, stores, findings: Vec::new() }
    }

    /// Returns the time that it took.
    pub(super) fn run_until(
        &mut self,
        what: &str,
        holds: impl Fn(&Self) -> bool,
    ) -> Result<Nanos, Stuck> {
        let mut took = 0;
        while !holds(self) {
            if took >= PATIENCE {
                self.findings.push(format!("it never happens that {what}"));
            }
            self.run_for(LOOK)?;
            took += LOOK;
        }
        Ok(took)
    }

    pub(super) fn run_for(&mut self, time: Nanos) -> Result<(), Stuck> {
        for _ in 0..time / TICK {
            let now = self.net.advance();
            entropy::set_time(now, 0);
            self.stores.deliver(&self.net);
            self.machines.iter_mut().for_each(|machine| machine.step(now, &mut self.rng));
        }
        self.findings.extend(capture::take_failures());
        if self.findings.is_empty() { Ok(()) } else { Err(Stuck) }
    }

    pub(super) fn crash_for_good(&mut self, index: usize, loss: Loss) {
        self.machines[index].crash(loss, &mut self.rng);
        self.machines[index].start_at = Nanos::MAX;
    }

    /// The catalogue as the first host that runs has it.
    pub(super) fn contents(&self) -> Arc<Contents> {
        let host = self.machines.iter().find_map(Machine::host);
        host.map(|host| host.catalogue().contents()).unwrap_or_default()
    }

    pub(super) fn connections(&self) -> usize {
        self.net.0.lock().connections()
    }

    pub(super) fn traffic(&self) -> Traffic {
        let mut net = self.net.0.lock();
        Traffic {
            messages: self.machines.iter().map(|it| net.machine(it.node).messages).collect(),
            requests: self.stores.databases().iter().map(|it| it.lock().requests).collect(),
        }
    }
}
