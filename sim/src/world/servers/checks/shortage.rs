//! The last check of a run that uses up the disk or the memory.

use crate::clients::filler::{Stage, is_no_space};
use crate::oracle::history::Op;
use crate::runtime::time::{Nanos, SECOND};
use crate::world::servers::tick::run_until;
use crate::world::servers::world::World;

/// The time that the client gets to finish, once all other faults are healed.
const FINISH: Nanos = 90 * SECOND;

/// Waits for the client, and checks that nothing which frees space was refused for lack of it.
pub(super) fn finish(world: &mut World) {
    let Some(stage) = world.filler.clone() else { return };
    let has_finished = run_until(world, FINISH, |_| *stage.lock() == Stage::Done);

    let history = world.workload.history.lock();
    let frees = |op: &Op| matches!(op, Op::Delete { .. } | Op::Revoke { .. } | Op::Compact { .. });
    let mut refused = history.calls.iter().filter(|call| is_no_space(call.outcome.as_ref()));
    if let Some(call) = refused.find(|call| frees(&call.op)) {
        world.findings.push(format!("refused for lack of space, although it frees some: {call}"));
    }
    if !has_finished {
        world.findings.extend(stage.lock().failure().map(str::to_owned));
    }
}
