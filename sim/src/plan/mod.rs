//! What a run will do: the parameters that the caller gives, and what the seed adds to them.

pub(crate) mod scenario;

use std::time::Duration;

use self::scenario::Scenario;
use crate::runtime::rng::Rng;
use crate::runtime::time::Nanos;

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The source of all randomness.
    pub seed: u64,
    /// The simulated duration of the workload and the faults.
    pub length: Duration,
    /// Keep the lines of the trace.
    pub readable: bool,
    /// Inject faults.
    pub faults: bool,
    /// The kind of deployment; `None` derives it from the seed.
    pub kind: Option<Deployment>,
    /// Whether the members of a cluster are in several regions; `None` derives it from the seed.
    pub regions: Option<bool>,
    /// Whether a cluster of one version moves its journal; `None` derives it from the seed.
    pub moves: Option<bool>,
    /// A cluster or a service gets one fault that does not heal, and is judged by its progress.
    pub is_lasting: bool,
}

/// The kinds of simulated deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deployment {
    /// Members of one version on a shared journal.
    Cluster,
    /// Members that are upgraded and rolled back between levels.
    Mixed,
    /// One server on the file journal, with a disk that honours syncs.
    Disk,
    /// The same on a disk that lies about syncs.
    Lies,
    /// One server on a disk that another program fills and keeps full.
    FullDisk,
    /// One server with a memory limit, a larger store and clients that do not read.
    MemoryCap,
    /// Clusters with an archive, whose operator restores, repairs and rolls back, and makes
    /// mistakes.
    Timelines,
    /// Three hosts that run the members of several accounts.
    Hosts,
    /// A service with an archive, through years. No seed draws it, because it needs a process of
    /// its own.
    Years,
}

impl Deployment {
    pub(crate) fn of(plan: &Plan) -> Self {
        // Not at random, so that any 25 seeds in a row have every kind. The factor mixes their
        // order.
        let drawn = match (plan.seed - plan.seed / 5) % 20 * 7 % 20 {
            _ if plan.seed.is_multiple_of(5) => Self::Timelines,
            0..4 => Self::Disk,
            4 => Self::Lies,
            5..10 => Self::Mixed,
            10 => Self::FullDisk,
            11 => Self::MemoryCap,
            17.. => Self::Hosts,
            _ => Self::Cluster,
        };
        plan.kind.unwrap_or(drawn)
    }

    pub(crate) const fn is_single(self) -> bool {
        !matches!(self, Self::Cluster | Self::Mixed | Self::Timelines | Self::Hosts | Self::Years)
    }

    /// True if a client uses up the disk or the memory.
    pub(crate) const fn is_filled(self) -> bool {
        matches!(self, Self::FullDisk | Self::MemoryCap)
    }
}

impl Plan {
    /// A run of one minute with faults.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let length = Duration::from_secs(60);
        Self {
            seed,
            length,
            readable: false,
            faults: true,
            kind: None,
            regions: None,
            moves: None,
            is_lasting: false,
        }
    }

    pub(crate) fn scenario(&self) -> Scenario {
        let scenario = Scenario::of(&mut Rng::new(self.seed, 4));
        if self.is_lasting { scenario.with_steady_network() } else { scenario }
    }

    pub(crate) const fn end_of_random_faults(&self) -> Nanos {
        if self.is_lasting { 0 } else { self.length.as_nanos() as Nanos }
    }

    /// True for a third of the seeds, unless the plan says otherwise.
    pub(crate) fn has_regions(&self) -> bool {
        !self.is_lasting && self.regions.unwrap_or(self.seed % 3 == 2)
    }

    /// True for half of the seeds of a cluster, unless the plan says otherwise.
    pub(crate) fn has_moves(&self) -> bool {
        let is_drawn = !self.is_lasting && Rng::new(self.seed, 12).chance(500);
        Deployment::of(self) == Deployment::Cluster && self.moves.unwrap_or(is_drawn)
    }
}
