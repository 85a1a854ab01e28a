//! The end of a run: the service must recover, put each account where it belongs, let it rest and
//! unload it. The history of each account is checked against its replayed journal.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use account::{Presence, placement};
use engine::Engine;
use parking_lot::Mutex;
use server::hosted::StoreName;
use state::{Digest, Slot};

use super::machine::{Machine, UNLOAD_AFTER};
use super::service::Service;
use super::tenancy::Tenancy;
use crate::clients::workload::{Activity, to_time};
use crate::machine::database;
use crate::oracle;
use crate::oracle::history::{GroundTruth, LeaseTolerance};
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};
use crate::truth::{Replayed, replay};
use crate::world::deadlines::{LEASES_LATE, RECOVERY};

/// An account that is suspected of several crashes waits for less than this.
const LONGEST_HOLD: Nanos = 15 * 60 * SECOND;

/// Marks a check that has failed, and has added its finding.
struct Failed;

pub(super) fn run(service: &mut Service) {
    if recover(service).is_ok() {
        let (Ok(()) | Err(Failed)) = judge(service);
    }
}

/// Heals all faults, and waits until the clients have done their last calls.
fn recover(service: &mut Service) -> Result<(), Failed> {
    service.nemesis.heal(&mut service.machines);
    service.is_healed = true;
    for account in &service.accounts {
        account.set_activity(Activity::Busy);
        account.workload.healed.store(true, Relaxed);
    }

    let healed = service.now();
    wait_until(service, "each account answers at each host", |service, account| {
        let history = account.workload.history.lock();
        service.machines.iter().all(|machine| {
            let mut calls = history.calls.iter().rev().take_while(|call| call.begin.0 >= healed);
            calls.any(|call| call.endpoint == u32::from(machine.node.0) && call.outcome.is_some())
        })
    })?;
    wait_until(service, "each account is where it belongs", is_placed)?;

    let recovered_at = to_time(service.now());
    for account in &service.accounts {
        let limits = LeaseTolerance { late: Some(LEASES_LATE), recovered_at, early: 0 };
        account.workload.history.lock().limits = limits;
        account.workload.closed.store(true, Relaxed);
    }
    wait_until(service, "clients finish", |_, account| account.workload.working.load(Relaxed) == 0)
}

fn judge(service: &mut Service) -> Result<(), Failed> {
    wait_until(service, "leases end, and lone members rest", |service, account| {
        let engines = engines(service, account);
        let is_idle = |engine: &Engine| {
            !engine.has_leases() && (engines.len() > 1 || *engine.resting().borrow())
        };
        is_placed(service, account) && engines.iter().all(is_idle)
    })?;

    // Nothing has asked the journals yet. So a member that rests on an old state shows, because its
    // watchers do not reach this revision.
    for account in &service.accounts {
        let last = replayed(service, account, Slot(u64::MAX)).map_or(1, |all| all.log.to.0);
        account.workload.last.store(last, Relaxed);
    }
    let states = collect_states(service);
    wait_until(service, "watches finish", |_, account| {
        account.workload.watching.load(Relaxed) == 0
    })?;

    for (account, states) in service.accounts.iter().zip(states) {
        let findings = compare(service, account, &states.lock()).unwrap_or_else(|why| vec![why]);
        let name = &account.document.name;
        service.findings.extend(findings.iter().map(|finding| format!("{name}: {finding}")));
    }

    run_for(service, UNLOAD_AFTER.as_nanos() as Nanos);
    wait_until(service, "accounts without clients are unloaded", |service, account| {
        let mut hosts = service.machines.iter().filter_map(Machine::host);
        hosts.all(|host| host.residents().iter().all(|resident| resident.id != account.id))
    })
}

/// The states of the members of one account, each with its slot.
type States = Arc<Mutex<Vec<(Slot, Digest)>>>;

/// Has every member add its state to the list of its account.
fn collect_states(service: &Service) -> Vec<States> {
    let collect = |account: &Tenancy| {
        let states = States::default();
        for machine in &service.machines {
            let Some(engine) = machine.engine(account.id) else { continue };
            let states = Arc::clone(&states);
            machine.spawn(|_| async move {
                let state = engine.inspect(|state| (state.slot(), state.digest())).await;
                states.lock().extend(state);
            });
        }
        states
    };
    service.accounts.iter().map(collect).collect()
}

/// The violations in the history and the members of one account.
fn compare(
    service: &Service,
    account: &Tenancy,
    states: &[(Slot, Digest)],
) -> Result<Vec<String>, String> {
    let mut findings = Vec::new();
    for (slot, digest) in states {
        if replayed(service, account, *slot)?.digest != *digest {
            findings.push(format!("a member's state at slot {slot} is not that of the journal"));
        }
    }

    let all = replayed(service, account, Slot(u64::MAX))?;
    if let Some(keys) = all.attached() {
        findings.push(format!("all leases have ended, but there are keys on them: {keys}"));
    }
    let truth =
        GroundTruth { read_at: to_time(service.now()), logs: vec![all.log], hashes: Vec::new() };
    let found = oracle::check(&account.workload.history.lock(), &truth);
    findings.extend(found.iter().map(ToString::to_string));
    Ok(findings)
}

/// Replays the account's journal up to `last`.
fn replayed(service: &Service, account: &Tenancy, last: Slot) -> Result<Replayed, String> {
    let mut bodies = database::bodies(service.stores.database(StoreName::Account(account.id.0)));
    bodies.retain(|(slot, _)| *slot <= last);
    replay(&bodies)
}

fn engines(service: &Service, account: &Tenancy) -> Vec<Engine> {
    service.machines.iter().filter_map(|machine| machine.engine(account.id)).collect()
}

/// True if all hosts are up, and each runs the account exactly if its catalogue says so, apart from
/// warm followers.
fn is_placed(service: &Service, account: &Tenancy) -> bool {
    service.machines.iter().all(|machine| {
        let Some(host) = machine.host() else { return false };
        let contents = host.catalogue().contents();
        let Some(record) = contents.account_by_id(account.id) else { return false };

        let up = contents.hosts.values().filter(|host| host.presence == Presence::Up);
        let belongs_here =
            placement::hosts(&contents, record).iter().any(|it| it.name == host.name());
        let is_spare = host.residents().iter().any(|it| it.id == account.id && it.is_spare);
        machine.stays()
            && up.count() == service.machines.len()
            && record.document == account.document
            && belongs_here == (machine.engine(account.id).is_some() && !is_spare)
    })
}

/// Runs until `holds` is true of all accounts at once.
fn wait_until(
    service: &mut Service,
    expected: &str,
    holds: impl Fn(&Service, &Tenancy) -> bool,
) -> Result<(), Failed> {
    let began = service.now();
    let mut until = began + RECOVERY;
    while service.findings.is_empty() {
        let Some(late) = service.accounts.iter().find(|account| !holds(service, account)) else {
            return Ok(());
        };
        if is_on_trial(service) && service.now() < began + LONGEST_HOLD {
            until = service.now() + RECOVERY;
        }
        if service.now() >= until {
            let finding = format!("not in time: {expected}; {}", describe(service, late));
            service.findings.push(finding);
        }
        run_for(service, 50 * MILLISECOND);
    }
    Err(Failed)
}

/// True if an account may have to wait, because a host has crashed while it was loading it.
fn is_on_trial(service: &Service) -> bool {
    let mut hosts = service.machines.iter().filter_map(Machine::host);
    hosts.any(|host| host.catalogue().contents().footprints.values().any(|it| it.trial.is_some()))
}

pub(super) fn run_for(service: &mut Service, duration: Nanos) {
    let until = service.now() + duration;
    while service.now() < until && service.findings.is_empty() {
        service.tick();
    }
}

fn describe(service: &Service, account: &Tenancy) -> String {
    let on = |machine: &Machine| {
        let member = machine.engine(account.id).map(|engine| {
            let status = engine.status();
            let members = status.cluster.members().len();
            format!("{:?} of {members} at slot {}", status.role, status.applied)
        });
        format!("{}: {}", machine.node, member.as_deref().unwrap_or("no member"))
    };
    let members: Vec<_> = service.machines.iter().map(on).collect();
    format!("{} has {}", account.document.name, members.join(", "))
}
