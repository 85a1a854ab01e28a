//! Checks who leads a cluster in several regions once the faults are over: a member beside the
//! journal, for good.

use state::Epoch;

use crate::member::machine::Member;
use crate::runtime::time::{Nanos, SECOND};
use crate::world::servers::world::World;

/// The time within which the leadership must return to the journal, once all members serve.
pub(super) const RETURN_WITHIN: Nanos = 10 * SECOND;

/// Checks that the leader is in the journal's region, if a member there may lead.
pub(super) fn check_leader(world: &mut World) {
    let geography = world.net.0.lock().links.geography.clone();
    let members = || world.members.iter().filter(|member| !member.is_removed());
    // A removal that has timed out counts as done, but may have had no effect.
    let Some(leader) = members().chain(&world.members).find(|member| member.leads()) else {
        return world.findings.push("no member leads, though all faults are over".to_owned());
    };
    if geography.is_beside_journal(leader.node) {
        world.net.0.lock().counts.leaders_placed += 1;
        return;
    }

    let is_better =
        |member: &&Member| geography.is_beside_journal(member.node) && !member.is_observer();
    if let Some(better) = members().find(is_better) {
        world.findings.push(format!(
            "{} still leads from afar, though {} is beside the journal",
            leader.node, better.node
        ));
    }
}

/// The newest epoch that a member knows.
pub(super) fn epoch(world: &World) -> Option<Epoch> {
    world.members.iter().filter_map(Member::engine).map(|engine| engine.status().epoch).max()
}

/// Checks that the leader has stayed since `settled`.
pub(super) fn check_stayed(world: &mut World, settled: Option<Epoch>) {
    let present = epoch(world);
    if present != settled {
        world
            .findings
            .push(format!("the leadership moves without a fault: from {settled:?} to {present:?}"));
    }
}
