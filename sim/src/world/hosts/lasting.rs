//! A run with one fault that does not heal, in which the progress of one account is judged. The
//! fault strikes the host that leads the account.

use std::sync::atomic::Ordering::Relaxed;

use account::place::DEFAULT;
use engine::replication::Role;

use super::addresses::CLIENTS_EACH;
use super::checks::run_for;
use super::machine::{Loss, Machine};
use super::service::Service;
use super::site::{SECOND_BACKEND, backend_of};
use crate::clients::prober::{Experiences, Prober};
use crate::clients::workload::Activity;
use crate::oracle::progress::{self, BEGIN, END, Promise, SETTLED, STRIKE};
use crate::runtime::node::{CLIENTS, Node};
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};

/// The pause of the clients of a host with a follower, and of one without.
const WARM: Nanos = 600 * MILLISECOND;
const COLD: Nanos = 5 * SECOND;
/// The length of an outage for all hosts.
const HICCUP: Nanos = 2 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill,
    Freeze,
    BadDisk,
    CutFromHosts,
    CutFromDefaultBackend,
    CutFromNamedBackend,
    /// The backend is away for all, and one host does not get it back.
    CutAfterHiccup,
    /// The account's backend works, and that of the catalogue does not.
    KillWithoutCatalogue,
}

/// Seeds take these in turn, first with spare memory and then without.
const FAULTS: [Fault; 8] = [
    Fault::Kill,
    Fault::Freeze,
    Fault::BadDisk,
    Fault::CutFromHosts,
    Fault::CutFromDefaultBackend,
    Fault::CutFromNamedBackend,
    Fault::CutAfterHiccup,
    Fault::KillWithoutCatalogue,
];

/// What a seed tries.
#[derive(Clone, Copy, Debug)]
struct Case {
    fault: Fault,
    has_spare_memory: bool,
}

impl Case {
    fn of(seed: u64) -> Self {
        let number = seed as usize % (2 * FAULTS.len());
        Self { fault: FAULTS[number % FAULTS.len()], has_spare_memory: number < FAULTS.len() }
    }

    const fn backend(self) -> &'static str {
        match self.fault {
            Fault::CutFromNamedBackend | Fault::KillWithoutCatalogue => SECOND_BACKEND,
            _ => DEFAULT,
        }
    }

    fn promise(self, endpoint: Node, struck: Node) -> Option<Promise> {
        let has_ended =
            matches!(self.fault, Fault::Kill | Fault::Freeze | Fault::KillWithoutCatalogue);
        if endpoint == struck && has_ended {
            return None;
        }

        let pause = match (self.fault, self.has_spare_memory) {
            // After an outage for all, every host gets 3 s to connect again.
            (Fault::CutAfterHiccup, true) => return Some(Promise::Served(HICCUP + COLD)),
            (Fault::CutAfterHiccup, false) => HICCUP + SECOND + COLD,
            // The two sides compete for slots.
            (Fault::CutFromHosts, true) => 2 * SECOND,
            (Fault::Kill, false) => 2 * SECOND,
            (_, false) => COLD,
            (_, true) if endpoint == struck => return Some(Promise::Served(SECOND)),
            (_, true) => WARM,
        };
        Some(if self.has_spare_memory { Promise::Unnoticed(pause) } else { Promise::Served(pause) })
    }
}

pub(super) fn run(service: &mut Service, seed: u64) {
    let case = Case::of(seed);
    let number = (0..service.accounts.len()).position(|it| backend_of(it) == case.backend());
    let number = number.expect("each backend has an account");
    let id = service.accounts[number].id;
    if !case.has_spare_memory {
        service.stores.memory.leave_none_spare(id);
    }
    for account in &mut service.accounts {
        account.document.copies = 1;
        account.set_activity(Activity::Away);
    }
    run_for(service, BEGIN);

    let experiences = Experiences::default();
    for machine in &service.machines {
        let node = Node(CLIENTS.0 + number as u8 * CLIENTS_EACH + machine.node.0);
        let workload = service.accounts[number].workload.clone();
        let experiences = Experiences::clone(&experiences);
        Prober { workload, node, endpoint: machine.node, until: END, experiences }
            .start(&service.clients);
    }
    run_for(service, STRIKE - BEGIN);

    let leads = |it: &Machine| it.engine(id).is_some_and(|it| it.status().role == Role::Leader);
    let Some(at) = service.machines.iter().position(leads) else {
        return service.findings.push(format!("{case:?}: no host leads before the fault"));
    };
    strike(service, case, at);

    let epoch = |service: &Service| {
        let engines = service.machines.iter().filter_map(|machine| machine.engine(id));
        engines.map(|engine| engine.status().epoch.0).max()
    };
    run_for(service, SETTLED - service.now());
    let settled = epoch(service);
    run_for(service, END - SETTLED);

    let struck = service.machines[at].node;
    let mut findings = progress::check(&experiences.lock(), |at| case.promise(at, struck));
    findings.extend(progress::check_rest(settled, epoch(service)));
    service.findings.extend(findings.iter().map(|it| format!("{case:?} at {struck}: {it}")));

    service.net.0.lock().links.cut.clear();
    for backend in [DEFAULT, SECOND_BACKEND] {
        service.stores.cut_off(backend, &[]);
    }
}

fn strike(service: &mut Service, case: Case, at: usize) {
    let all = Vec::from_iter(service.machines.iter().map(|machine| machine.node));
    let machine = &mut service.machines[at];
    let node = machine.node;
    service.net.0.lock().trace.record(node, format_args!("lasting fault: {case:?}"));

    match case.fault {
        Fault::Kill | Fault::KillWithoutCatalogue => {
            machine.crash(Loss::Process, &mut service.rng);
            machine.start_at = Nanos::MAX;
            if case.fault == Fault::KillWithoutCatalogue {
                service.stores.cut_off(DEFAULT, &all);
            }
        }
        Fault::Freeze => machine.paused_until = Nanos::MAX,
        Fault::BadDisk => machine.bad_disk_until.store(Nanos::MAX, Relaxed),
        Fault::CutFromHosts => {
            let links = all.iter().flat_map(|other| [(node, *other), (*other, node)]);
            service.net.0.lock().links.cut.extend(links);
        }
        Fault::CutFromDefaultBackend | Fault::CutFromNamedBackend => {
            service.stores.cut_off(case.backend(), &[node]);
        }
        Fault::CutAfterHiccup => {
            service.stores.cut_off(DEFAULT, &all);
            run_for(service, HICCUP);
            service.stores.cut_off(DEFAULT, &[node]);
        }
    }
}
