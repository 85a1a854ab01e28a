//! The rules for flipped bits: a member of a cluster heals, and the background check finds what
//! nobody reads.
//!
//! That nothing wrong is served is checked by the oracle, and that the member still starts by the
//! checks of every start.

use state::StoredValues;

use crate::runtime::time::{Nanos, SECOND};
use crate::world::servers::faults::bit_flips::{flip, read_byte, retained_value, write_byte};
use crate::world::servers::faults::nemesis;
use crate::world::servers::tick::run_until;
use crate::world::servers::world::{Flip, World};

/// The time within which a member with a copy must have healed a value that somebody tried to read.
const HEALING: Nanos = 60 * SECOND;
/// The pause between two passes of the background check, and the most that it takes for a file in
/// the simulation.
const PASS_PAUSE: Nanos = 60 * SECOND;
const PER_FILE: Nanos = 2 * SECOND;

/// Ends the damage, so that states can be compared. Members of a cluster must do that by
/// themselves.
pub(super) fn heal(world: &mut World) {
    // A value file whose pack was deleted before it was fetched needs healing too.
    if world.flips.is_empty() && world.net.0.lock().counts.fetches == 0 {
        return;
    }
    if world.kind.is_single() {
        return put_back(world);
    }

    if !run_until(world, HEALING, |world| first_damage(world).is_none()) {
        let damage = first_damage(world).unwrap_or_default();
        world.findings.push(format!("a member of a shared journal does not heal: {damage}"));
    }
}

/// A last check of a cluster: damages a value of each member, and waits until all can be read
/// again.
pub(super) fn check_healing(world: &mut World) {
    let before = world.flips.len();
    for at in 0..world.members.len() {
        if let Some(target) = retained_value(&world.members[at], &mut world.nemesis.rng) {
            flip(world, at, &target);
        }
    }

    heal(world);
    if world.findings.is_empty() {
        world.net.0.lock().counts.flips_healed += (world.flips.len() - before) as u64;
    }
}

/// Reads every value of every member, as a client could.
fn first_damage(world: &World) -> Option<String> {
    world.members.iter().find_map(|member| {
        let view = member.engine()?.view();
        let damaged = StoredValues::of(&view).damaged().last()?;
        Some(format!(
            "{} has key {} at {}",
            member.node,
            damaged.key.escape_ascii(),
            damaged.at.main
        ))
    })
}

/// Undoes the flips on a single server, as an operator does who puts a file back.
fn put_back(world: &mut World) {
    for Flip { path, offset, before, after } in &world.flips {
        if read_byte(path, *offset) == Some(*after) {
            write_byte(&world.members[0], path, *offset, *before);
        }
    }

    // A replay that has stopped at a damaged value goes on only after a restart.
    let engine = world.members[0].engine();
    if engine.is_some_and(|engine| engine.status().damage.halted.is_some()) {
        nemesis::terminate(world, 0);
    }
}

/// A last check of a single server: damages a value while no client reads, and waits for the server
/// to notice.
pub(super) fn check_background(world: &mut World) {
    let member = &world.members[0];
    let Some(engine) = member.engine() else { return };
    let Some(target) = retained_value(member, &mut world.nemesis.rng) else { return };
    let Some(at) = target.value else { return };
    flip(world, 0, &target);
    let Some(flipped) = world.flips.last().map(|flip| flip.after) else { return };

    let files = StoredValues::of(&engine.view()).files().count() as u64;
    let is_named = || engine.status().damage.named.iter().any(|value| value.at == at);
    // A server whose journal still begins at the first slot heals the value from that.
    let is_gone = || read_byte(&target.path, target.offset) != Some(flipped);
    if run_until(world, PASS_PAUSE + 2 * (files + 1) * PER_FILE, |_| is_named() || is_gone()) {
        world.net.0.lock().counts.flips_scrubbed += 1;
        return;
    }

    // Only now, because a read that fails would have told the server.
    let is_served = engine.view().record(at).is_some_and(|kv| kv.read_value().is_ok());
    let what = if is_served { "a read returns" } else { "the background check misses" };
    world.findings.push(format!("{what} the damaged value of revision {}", at.main));
}
