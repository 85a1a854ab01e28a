//! Advances the world through simulated time.

use super::processes;
use super::world::World;
use crate::machine::net::Event;
use crate::member::single::SingleServer;
use crate::oracle::history::{Positions, Time};
use crate::runtime::node::{CLIENTS, JOURNAL};
use crate::runtime::time::{MILLISECOND, Nanos};
use crate::runtime::{capture, entropy};

/// The interval at which the members' positions are sampled.
const SAMPLE: Nanos = 100 * MILLISECOND;
/// The interval at which the other program on a full disk takes what has become free.
const NEIGHBOUR_TURN: Nanos = 20 * MILLISECOND;

pub(crate) fn run_for(world: &mut World, duration: Nanos) {
    let until = world.now() + duration;
    while world.now() < until && world.findings.is_empty() {
        tick(world);
    }
}

/// Runs until `check` holds or the run has failed. Returns false on timeout.
pub(crate) fn run_until(
    world: &mut World,
    most: Nanos,
    mut check: impl FnMut(&mut World) -> bool,
) -> bool {
    let until = world.now() + most;
    while world.now() < until {
        if !world.findings.is_empty() || world.is_refused() {
            return true;
        }
        if check(world) {
            return true;
        }
        run_for(world, 50 * MILLISECOND);
    }
    false
}

/// Advances the simulation by one tick.
pub(crate) fn tick(world: &mut World) {
    let now = world.net.advance();
    entropy::set_time(now, 0);
    deliver(world);
    world.database = world.databases.present();
    let mut order: Vec<usize> = (0..=world.members.len()).collect();
    world.rng.shuffle(&mut order);
    for at in order {
        if at == world.members.len() {
            capture::set_node(CLIENTS);
            world.clients.step(now, 0);
        } else {
            processes::step(world, at, now);
        }
    }
    capture::set_node(JOURNAL);
    world.findings.extend(capture::take_failures());
    world.findings.extend(world.single().map(SingleServer::findings).unwrap_or_default());
    if now.is_multiple_of(SAMPLE) {
        sample(world, now);
        if world.has_regions {
            check_observers(world);
        }
    }
    if now.is_multiple_of(NEIGHBOUR_TURN)
        && let Some(volume) = world.volume()
    {
        volume.step();
    }
}

/// Records the journal positions of every member.
fn sample(world: &World, now: Nanos) {
    for member in &world.members {
        let Some(engine) = member.engine() else { continue };
        let status = engine.status();
        let sample = Positions {
            member: u32::from(member.node.0),
            time: Time(now),
            applied: status.applied.0,
            durable: status.durable.0,
            tail: world.databases.tail().0.saturating_sub(1),
        };
        world.workload.history.lock().positions.push(sample);
    }
}

/// Delivers the network events that are due.
fn deliver(world: &mut World) {
    let mut wakers = Vec::new();
    {
        let mut net = world.net.0.lock();
        while let Some(event) = net.due() {
            match event {
                Event::Packet(packet) => net.arrive(packet, &mut wakers),
                Event::Journal(message) => world.databases.arrive(message, &mut net),
            }
        }
    }
    wakers.into_iter().for_each(std::task::Waker::wake);
}

/// Reports an observer that leads.
fn check_observers(world: &mut World) {
    for member in &world.members {
        if member.is_observer() && member.leads() {
            world.findings.push(format!("{} leads, though it is an observer", member.node));
        }
    }
}
