//! When the next fault comes, and when each of the present ones ends.

use crate::machine::geography::Region;
use crate::plan::scenario::Fault;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};

/// The action that ends a fault.
pub(crate) enum Repair {
    RestoreLinks(Vec<(Node, Node)>),
    RestoreLatency(Node, Node),
    ReconnectRegion(Region),
    EndJournalOutage,
    EndJournalFaults,
    ResetClock(usize),
}

/// The schedule of faults and of their repairs.
pub(crate) struct Nemesis {
    pub(crate) rng: Rng,
    pub(crate) faults: Vec<(Fault, u64)>,
    pub(crate) next: Nanos,
    /// The maximum interval between two faults.
    max_interval: Nanos,
    pub(crate) repairs: Vec<(Nanos, Repair)>,
    pub(crate) healed: Nanos,
}

impl Nemesis {
    pub(crate) fn new(mut rng: Rng, faults: Vec<(Fault, u64)>, active: bool) -> Self {
        let max_interval = *rng.pick(&[SECOND, 4 * SECOND, 4 * SECOND, 15 * SECOND]);
        let next = if active { rng.between(SECOND, 5 * SECOND) } else { Nanos::MAX };
        Self { rng, faults, next, max_interval, repairs: Vec::new(), healed: 0 }
    }

    /// Returns true if a fault is due, and then schedules the next one.
    pub(crate) fn take_due(&mut self, now: Nanos) -> bool {
        let is_due = now >= self.next;
        if is_due {
            self.next = now + self.rng.below(self.max_interval);
        }
        is_due
    }

    pub(crate) fn healed_at(&self) -> Nanos {
        self.healed
    }
}
