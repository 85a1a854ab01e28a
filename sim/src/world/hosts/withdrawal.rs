//! The second part of a run with a lasting fault. An account is suspended while one host is cut
//! off, or else the catalogue's backend is away for all.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use account::place::DEFAULT;
use account::{Account, AccountId, Change, Contents};
use host::CatalogueError;
use parking_lot::Mutex;

use super::addresses::CLIENTS_EACH;
use super::checks::run_for;
use super::machine::ACCESS_TIMEOUT;
use super::service::Service;
use super::site::{SECOND_BACKEND, backend_of};
use super::tenancy::change;
use crate::clients::prober::{Experiences, Prober};
use crate::runtime::node::{CLIENTS, Node};
use crate::runtime::time::{Nanos, SECOND};

const TIMEOUT: Nanos = ACCESS_TIMEOUT.as_nanos() as Nanos;
/// The time in which the hosts are back from the first part's fault.
const RECOVERY: Nanos = 15 * SECOND;
/// A host holds a connection for this long before it closes it.
const HOLD: Nanos = 5 * SECOND;

/// What one host loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cut {
    Catalogue,
    Hosts,
    CatalogueAndHosts,
    Everything,
}

/// Seeds take these in turn. `None` is the outage for all.
const CUTS: [Option<Cut>; 5] = [
    None,
    Some(Cut::Catalogue),
    Some(Cut::Hosts),
    Some(Cut::CatalogueAndHosts),
    Some(Cut::Everything),
];

/// What the host that suspends the account has seen.
struct Outcome {
    made: Nanos,
    /// When it had asked all hosts.
    confirmed: Nanos,
    unconfirming: Vec<String>,
}

pub(super) fn run(service: &mut Service, seed: u64) {
    service.nemesis.heal(&mut service.machines);
    run_for(service, RECOVERY);

    let mut numbers = 0..service.accounts.len();
    let number = numbers.find(|it| backend_of(*it) == SECOND_BACKEND).expect("an account");
    let until = service.now() + 2 * TIMEOUT;
    let experiences = Experiences::default();
    for machine in &service.machines {
        let node = Node(CLIENTS.0 + number as u8 * CLIENTS_EACH + machine.node.0);
        let workload = service.accounts[number].workload.clone();
        let experiences = Experiences::clone(&experiences);
        Prober { workload, node, endpoint: machine.node, until, experiences }
            .start(&service.clients);
    }
    run_for(service, 4 * SECOND);

    match CUTS[seed as usize % CUTS.len()] {
        Some(cut) => suspend_beside(service, cut, number, until, &experiences),
        None => outlast_outage(service, until, &experiences),
    }
}

fn outlast_outage(service: &mut Service, until: Nanos, experiences: &Experiences) {
    let began = service.now();
    let all = Vec::from_iter(service.machines.iter().map(|machine| machine.node));
    service.stores.cut_off(DEFAULT, &all);
    run_for(service, until - began);

    for (endpoint, seen) in experiences.lock().iter() {
        let is_served = seen.writes.last().is_some_and(|(at, _)| *at + SECOND > until);
        if !is_served || seen.failures.iter().any(|at| *at > began) {
            let text = format!("the catalogue's outage has stopped another backend at {endpoint}");
            service.findings.push(format!("[74: an outage stops only its accounts] {text}"));
        }
    }
    service.stores.cut_off(DEFAULT, &[]);
}

fn suspend_beside(
    service: &mut Service,
    cut: Cut,
    number: usize,
    until: Nanos,
    experiences: &Experiences,
) {
    let id = service.accounts[number].id;
    let at = service.rng.below(service.machines.len() as u64) as usize;
    strike(service, cut, at);
    let pause = service.rng.below(3) * SECOND;
    run_for(service, pause);

    let outcome = Arc::new(Mutex::new(None));
    let noted = Arc::clone(&outcome);
    let workload = service.accounts[number].workload.clone();
    let through = (at + 1) % service.machines.len();
    service.machines[through].spawn(move |host| async move {
        let plan =
            |contents: &Contents| Ok::<_, CatalogueError>((suspension(contents, id, true), ()));
        while host.catalogue().change(plan).await.is_err() {}
        let made = workload.now();
        let unconfirming = host.unconfirming_hosts().await;
        *noted.lock() = Some(Outcome { made, confirmed: workload.now(), unconfirming });
    });
    run_for(service, until + HOLD + SECOND - service.now());

    let broken = match outcome.lock().take() {
        Some(Outcome { made, confirmed, unconfirming }) => {
            let deadline = |endpoint: Node| match unconfirming.contains(&endpoint.to_string()) {
                true => made + TIMEOUT,
                false => confirmed + SECOND / 2,
            };
            still_served(service, experiences, deadline)
        }
        None => BTreeSet::from([service.machines[through].node]),
    };
    for endpoint in broken {
        let text = format!("{cut:?} cut off, and a suspended account is served at {endpoint}");
        service.findings.push(format!("[73: access that is taken away is gone] {text}"));
    }

    service.net.0.lock().links.cut.clear();
    for backend in [DEFAULT, SECOND_BACKEND] {
        service.stores.cut_off(backend, &[]);
    }
    for _ in 0..10 {
        change(&service.machines[through], move |contents| suspension(contents, id, false));
        run_for(service, SECOND);
    }
}

fn strike(service: &mut Service, cut: Cut, at: usize) {
    let node = service.machines[at].node;
    service.net.0.lock().trace.record(node, format_args!("is cut off from: {cut:?}"));
    if cut != Cut::Hosts {
        service.stores.cut_off(DEFAULT, &[node]);
    }
    if cut != Cut::Catalogue {
        let all = service.machines.iter().map(|machine| machine.node);
        service.net.0.lock().links.cut.extend(all.flat_map(|it| [(node, it), (it, node)]));
    }
    if cut == Cut::Everything {
        service.stores.cut_off(SECOND_BACKEND, &[node]);
    }
}

fn suspension(contents: &Contents, id: AccountId, is_suspended: bool) -> Vec<Change> {
    let stored = contents.account_by_id(id).filter(|it| it.is_suspended != is_suspended);
    Vec::from_iter(stored.map(|it| Change::account(Account { is_suspended, ..Account::clone(it) })))
}

/// The hosts that have answered a call after their `deadline`, or still have a client's
/// connection. A link that was cut may stay open at one end, and leads to no client.
fn still_served(
    service: &Service,
    experiences: &Experiences,
    deadline: impl Fn(Node) -> Nanos,
) -> BTreeSet<Node> {
    let mut served = BTreeSet::new();
    for (endpoint, seen) in experiences.lock().iter() {
        let answers = seen.writes.iter().chain(&seen.events).map(|(at, _)| at).chain(&seen.reads);
        if answers.max().is_some_and(|last| *last > deadline(*endpoint)) {
            served.insert(*endpoint);
        }
    }
    for machine in &service.machines {
        let Some(host) = machine.host() else { continue };
        let connections: usize = host.residents().iter().map(|it| it.direct_connections).sum();
        if connections > 0 || host.counters().forwarded.load(Relaxed) > 0 {
            served.insert(machine.node);
        }
    }
    served
}
