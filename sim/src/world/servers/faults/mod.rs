//! All that is done to the main world while its clients work: faults, upgrades and moves.

pub(super) mod bit_flips;
pub(super) mod levels;
pub(super) mod moves;
pub(super) mod nemesis;
pub(super) mod region_faults;
mod single_faults;

use self::levels::Levels;
use self::moves::Operator;
use self::region_faults::RegionFaults;
use super::world::World;

/// The schedules that some runs have beside that of the nemesis. Each has a generator of its own.
pub(super) struct Faults {
    pub(super) levels: Levels,
    /// Present if the run has both regions and faults.
    pub(super) region_faults: Option<RegionFaults>,
    /// Present if the store moves.
    pub(super) operator: Option<Operator>,
}

impl Faults {
    /// Heals the faults that have expired, and injects a new one if it is due.
    pub(super) fn step(&mut self, world: &mut World) {
        let now = world.now();
        nemesis::repair_expired(world, now);
        levels::step(world, &mut self.levels, now);
        if let Some(faults) = &mut self.region_faults {
            region_faults::step(world, faults, now);
        }
        if let Some(operator) = &mut self.operator {
            moves::step(world, operator, now);
        }

        if !world.nemesis.take_due(now) {
            return;
        }
        if world.kind.is_single() {
            single_faults::inject(world, now);
        } else {
            nemesis::inject(world, self.operator.as_mut(), now);
        }
    }
}
