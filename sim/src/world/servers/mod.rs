//! The main world: the members of one cluster or a single server, with their clients, advanced one
//! millisecond at a time.
//!
//! `world` is the state of a run, and `tick` advances it. `faults/` does the damage, and `checks/`
//! judges the outcome. In `lasting`, one fault that does not heal takes the place of `faults/`.

mod assembly;
mod checks;
mod faults;
mod lasting;
mod processes;
mod schedule;
mod tick;
mod world;

use std::time::Duration;

use self::world::World;
use super::report::Report;
use crate::plan::Plan;
use crate::runtime::node::CLIENTS;
use crate::runtime::time::SECOND;
use crate::runtime::trace::Trace;

/// Runs one seed on this thread.
pub(super) fn run(plan: Plan, trace: &Trace) -> Report {
    let (mut world, mut faults) = assembly::assemble(plan, trace.clone());

    world.net.0.lock().boot(CLIENTS);
    for member in 0..world.members.len() {
        let delay = world.rng.below(2 * SECOND);
        world.members[member].restart_at = Some(delay);
    }
    if plan.is_lasting {
        lasting::run(&mut world);
    }
    assembly::start_clients(&mut world);
    assembly::start_clients_of_kind(&world);

    let until = plan.end_of_random_faults();
    while world.now() < until && world.findings.is_empty() && !world.is_refused() {
        faults.step(&mut world);
        tick::tick(&mut world);
    }
    if world.findings.is_empty() && !world.is_refused() {
        checks::run(&mut world, &mut faults.levels);
    }
    report(world)
}

fn report(world: World) -> Report {
    let net = world.net.0.lock();
    let history = world.workload.history.lock();
    let answered = history.calls.iter().filter(|call| call.outcome.is_some()).count();
    let responses = history.watches.iter().flat_map(|watch| &watch.responses);
    Report {
        seed: world.plan.seed,
        digest: net.trace.digest(),
        counts: net.counts,
        findings: world.findings.clone(),
        simulated: Duration::from_nanos(net.now),
        calls: (history.calls.len() as u64, answered as u64),
        watched: responses.map(|response| response.events.len() as u64).sum(),
        trace: net.trace.lines(),
    }
}
