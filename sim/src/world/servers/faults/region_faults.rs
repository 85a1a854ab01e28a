//! The faults of a cluster in several regions. They have a schedule of their own, and come on top
//! of all others.

use super::nemesis;
use crate::machine::geography::Region;
use crate::member::machine::Member;
use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};
use crate::world::servers::schedule::Repair;
use crate::world::servers::world::World;

#[derive(Clone, Copy)]
enum Fault {
    RegionCutOff,
    /// The database fails over to another region, and loses nothing.
    JournalMoves,
    /// The same after its region has lost all its machines.
    HomeVanishes,
    RelayFails,
    ObserverFails,
}

const FAULTS: [(Fault, u64); 5] = [
    (Fault::RegionCutOff, 3),
    (Fault::JournalMoves, 2),
    (Fault::HomeVanishes, 1),
    (Fault::RelayFails, 4),
    (Fault::ObserverFails, 2),
];

/// The schedule of these faults.
pub(crate) struct RegionFaults {
    rng: Rng,
    next: Nanos,
    /// The maximum interval between two faults.
    max_interval: Nanos,
}

impl RegionFaults {
    pub(crate) fn new(mut rng: Rng) -> Self {
        let max_interval = *rng.pick(&[4 * SECOND, 10 * SECOND, 20 * SECOND]);
        // Members take a few seconds to measure their distances and to find their relays.
        let next = rng.between(4 * SECOND, 10 * SECOND);
        Self { rng, next, max_interval }
    }
}

/// Injects a fault if one is due.
pub(crate) fn step(world: &mut World, faults: &mut RegionFaults, now: Nanos) {
    if now < faults.next {
        return;
    }
    faults.next = now + faults.rng.below(faults.max_interval);

    match faults.rng.weighted(&FAULTS) {
        Fault::RegionCutOff => cut_off_region(world),
        Fault::JournalMoves => move_journal(world),
        Fault::HomeVanishes => lose_home(world),
        Fault::RelayFails => fail_relay(world),
        Fault::ObserverFails => fail_observer(world),
    }
}

fn cut_off_region(world: &mut World) {
    let region = *world.nemesis.rng.pick(world.net.0.lock().links.geography.regions());
    let repair = Repair::ReconnectRegion(region);
    let duration = nemesis::schedule_repair(world, 200 * MILLISECOND, 12 * SECOND, repair);
    world.record(JOURNAL, format_args!("{region} is cut off for {} ms", duration / MILLISECOND));

    let mut net = world.net.0.lock();
    net.counts.regions_cut += 1;
    net.links.geography.cut_off.insert(region);
}

fn move_journal(world: &mut World) {
    let mut others: Vec<Region> = world.net.0.lock().links.geography.regions().to_vec();
    let present = world.net.0.lock().links.geography.region_of(JOURNAL);
    others.retain(|region| Some(*region) != present);
    let to = *world.nemesis.rng.pick(&others);

    let outage = nemesis::schedule_repair(world, MILLISECOND, 5 * SECOND, Repair::EndJournalOutage);
    world.database.lock().is_down = true;
    world.record(JOURNAL, format_args!("fails over to {to} in {} ms", outage / MILLISECOND));

    let mut net = world.net.0.lock();
    net.counts.journal_moves += 1;
    net.links.geography.move_journal(to);
}

fn lose_home(world: &mut World) {
    world.record(JOURNAL, format_args!("its region vanishes"));
    world.net.0.lock().counts.regions_lost += 1;

    let back = world.now() + world.nemesis.rng.between(3 * SECOND, 25 * SECOND);
    for member in &mut world.members {
        let is_at_home = world.net.0.lock().links.geography.is_beside_journal(member.node);
        if is_at_home && !member.is_removed() {
            member.crash(true);
            member.restart_at = Some(back + world.nemesis.rng.below(2 * SECOND));
        }
    }
    move_journal(world);
}

/// Kills or freezes a member that relays, or cuts it from the leader or from the member behind it.
fn fail_relay(world: &mut World) {
    let relayed: Vec<(Node, usize)> = world
        .members
        .iter()
        .filter_map(|member| Some((member.node, relay_of(world, member)?)))
        .collect();
    if relayed.is_empty() {
        return;
    }
    let (behind, at) = *world.nemesis.rng.pick(&relayed);
    let relay = world.members[at].node;
    world.net.0.lock().counts.relays_failed += 1;
    world.record(relay, format_args!("fails as the relay of {behind}"));

    let now = world.now();
    match world.nemesis.rng.below(4) {
        0 => nemesis::crash(world, at, now),
        1 => nemesis::pause(world, at, now),
        2 => cut(world, relay, behind),
        _ => {
            let leader = world.members.iter().find(|member| member.leads());
            cut(world, relay, leader.map_or(behind, |leader| leader.node));
        }
    }
}

/// The position of the member from which `member` takes its entries, if that is not the leader.
fn relay_of(world: &World, member: &Member) -> Option<usize> {
    let relay = member.standing()?.relay?;
    let is_relay = |other: &Member| other.engine().is_some_and(|it| it.status().member == relay);
    world.members.iter().position(is_relay)
}

fn cut(world: &mut World, one: Node, other: Node) {
    let links = vec![(one, other), (other, one)];
    let repair = Repair::RestoreLinks(links.clone());
    let duration = nemesis::schedule_repair(world, 200 * MILLISECOND, 12 * SECOND, repair);
    world.record(one, format_args!("cut from {other} for {} ms", duration / MILLISECOND));
    world.net.0.lock().links.cut.extend(links);
}

/// Kills or freezes an observer, or slows down all that is sent to it.
fn fail_observer(world: &mut World) {
    let mut observers: Vec<usize> = (0..world.members.len()).collect();
    observers.retain(|at| world.members[*at].is_observer());
    if observers.is_empty() {
        return;
    }
    let at = *world.nemesis.rng.pick(&observers);
    world.net.0.lock().counts.observers_failed += 1;

    let now = world.now();
    match world.nemesis.rng.below(3) {
        0 => nemesis::crash(world, at, now),
        1 => nemesis::pause(world, at, now),
        _ => slow_down(world, world.members[at].node),
    }
}

fn slow_down(world: &mut World, observer: Node) {
    let by = world.nemesis.rng.between(100 * MILLISECOND, 2 * SECOND);
    world.record(observer, format_args!("receives everything {} ms late", by / MILLISECOND));

    let senders: Vec<Node> = world.members.iter().map(|member| member.node).collect();
    for from in senders.into_iter().chain([JOURNAL]) {
        let repair = Repair::RestoreLatency(from, observer);
        nemesis::schedule_repair(world, 3 * SECOND, 15 * SECOND, repair);
        world.net.0.lock().links.slow.insert((from, observer), by);
    }
}
