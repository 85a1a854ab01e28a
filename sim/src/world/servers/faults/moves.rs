//! An operator who moves the journal of a cluster from one database to the next, again and again,
//! and whatever the nemesis is doing. The members run the server's own code for it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use services::MoveSteps;
use wire::moves::move_response::Step;

use crate::machine::database::Database;
use crate::machine::databases::address;
use crate::runtime::node::JOURNAL;
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};
use crate::world::servers::world::World;

/// The number of databases in a run with moves.
pub(crate) const DATABASES: usize = 32;

/// The schedule of moves.
pub(crate) struct Operator {
    rng: Rng,
    next: Nanos,
    /// The maximum interval between two attempts, which may overlap.
    max_interval: Nanos,
    /// The highest number of a database that has been a target.
    newest: usize,
}

impl Operator {
    pub(crate) fn new(mut rng: Rng) -> Self {
        let max_interval = *rng.pick(&[3 * SECOND, 6 * SECOND, 12 * SECOND]);
        let next = rng.between(SECOND, 6 * SECOND);
        Self { rng, next, max_interval, newest: 0 }
    }

    /// An empty database, or the last target once more if the store has not got there. Now and then
    /// it is any earlier one, which the leader must refuse if the store has been in it.
    fn pick_target(&mut self, present: usize) -> usize {
        if self.rng.chance(100) {
            return self.rng.below(self.newest as u64 + 1) as usize;
        }
        if self.newest == present || self.rng.chance(400) {
            self.newest = (self.newest + 1).min(DATABASES - 1);
        }
        self.newest
    }
}

/// Asks a member that takes itself for the leader to move the journal, if that is due.
pub(crate) fn step(world: &mut World, operator: &mut Operator, now: Nanos) {
    if now < operator.next {
        return;
    }
    let leaders: Vec<_> =
        (0..world.members.len()).filter(|at| world.members[*at].leads()).collect();
    if leaders.is_empty() {
        operator.next = now + 100 * MILLISECOND;
        return;
    }
    operator.next = now + operator.rng.below(operator.max_interval);

    // Most members keep their old flag.
    for member in &mut world.members {
        if operator.rng.chance(50) {
            member.spec.database = Arc::clone(&world.database);
        }
    }

    let leader = &world.members[*operator.rng.pick(&leaders)];
    let Some(running) = &leader.running else { return };
    let Some(mover) = running.process.state.lock().mover.clone() else { return };
    let target = operator.pick_target(world.database.lock().number);
    let patience =
        if operator.rng.chance(150) { operator.rng.below(2 * SECOND) } else { 600 * SECOND };

    let node = leader.node;
    let net = world.net.clone();
    net.0.lock().counts.moves_begun += 1;
    world.record(node, format_args!("is to move the journal to database {target}"));
    running.host.spawn(async move {
        let steps = mover.begin(address(target));
        let outcome = tokio::time::timeout(Duration::from_nanos(patience), outcome_of(steps)).await;
        let mut net = net.0.lock();
        net.counts.moves_finished += u64::from(matches!(outcome, Ok(Ok(()))));
        net.counts.moves_cancelled += u64::from(outcome.is_err());
        net.trace.record(node, format_args!("the move to database {target} ends: {outcome:?}"));
    });
}

async fn outcome_of(mut steps: MoveSteps) -> Result<(), String> {
    while let Some(step) = steps.recv().await {
        if let Step::Moved(_) = step.map_err(|status| format!("{status:?}"))? {
            return Ok(());
        }
    }
    Err("no outcome".to_owned())
}

/// The databases that a fault strikes: all, only the present one, or all others.
pub(crate) fn struck(world: &World, operator: Option<&mut Operator>) -> Vec<Arc<Mutex<Database>>> {
    let mut struck: Vec<_> = world.databases.iter().cloned().collect();
    let Some(operator) = operator else { return struck };
    if operator.rng.chance(500) {
        let strikes_present = operator.rng.chance(500);
        struck.retain(|database| Arc::ptr_eq(database, &world.database) == strikes_present);
        let which = if strikes_present { "strikes only" } else { "spares" };
        world.record(JOURNAL, format_args!("that {which} the present database"));
    }
    struck
}
