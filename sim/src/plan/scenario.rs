//! The scenario of a seed: enabled faults, workload, journal latency and server limits. Each is
//! chosen independently (swarm testing), because a run with few features finds bugs that a run with
//! all of them masks.

use std::time::Duration;

use crate::machine::geography::Geography;
use crate::machine::net::Links;
use crate::runtime::rng::Rng;
use crate::runtime::time::{MILLISECOND, Nanos};

#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    /// The enabled faults and their weights.
    pub(crate) faults: Vec<(Fault, u64)>,
    /// The minimum and maximum extra latency to or from the journal.
    pub(crate) journal_latency: (Nanos, Nanos),
    pub(crate) limits: ServerLimits,
    pub(crate) workload: WorkloadConfig,
    /// The number of clients that only hold leases.
    pub(crate) lease_holders: u8,
    /// Bits flip often, so values must be in files.
    pub(crate) flips_bits: bool,
    /// Some packets take up to 400 ms longer.
    delays_packets: bool,
}

/// The server limits that change its behaviour.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerLimits {
    pub(crate) eager_bytes: usize,
    pub(crate) batch_bytes: usize,
    pub(crate) in_flight: usize,
    pub(crate) response_bytes: usize,
    pub(crate) queued_responses: usize,
    pub(crate) queued_bytes: usize,
}

/// The request rate and mix of the clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkloadConfig {
    pub(crate) keys: u64,
    /// The longest pause between two calls of a client.
    pub(crate) pause: Duration,
    pub(crate) timeout: Duration,
    /// The maximum padding of a value, in bytes.
    pub(crate) padding: u64,
    pub(crate) mix: Mix,
    /// Watch queues are so large that no watcher becomes unsynced.
    pub(crate) unlimited_queues: bool,
}

/// The weights of the request types.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mix {
    pub(crate) puts: u64,
    pub(crate) deletes: u64,
    pub(crate) swaps: u64,
    pub(crate) compactions: u64,
    pub(crate) leases: u64,
    pub(crate) reads: u64,
}

/// A queue limit that is never reached.
const UNLIMITED: usize = 1 << 30;

impl Scenario {
    pub(crate) fn of(rng: &mut Rng) -> Self {
        let journal_latency = *rng.pick(&[(0, 0), (0, 0), (1, 10), (20, 150)]);
        let unlimited_queues = rng.chance(600);
        let workload = WorkloadConfig::of(rng, unlimited_queues);
        let leases = workload.mix.leases > 0;
        let drawn = Self {
            faults: faults(rng),
            journal_latency: (journal_latency.0 * MILLISECOND, journal_latency.1 * MILLISECOND),
            limits: ServerLimits::of(rng, unlimited_queues),
            lease_holders: if leases { *rng.pick(&[0, 0, 2, 6]) } else { 0 },
            workload,
            flips_bits: false,
            delays_packets: true,
        };
        match rng.below(10) {
            0 => drawn.with_detached_members(rng),
            1 => drawn.with_many_in_flight(rng),
            2 => drawn.with_flipping_bits(),
            _ => drawn,
        }
    }

    /// Leaves the processor to a client that moves megabytes.
    pub(crate) fn with_few_calls(mut self) -> Self {
        self.workload.pause = Duration::from_millis(400);
        self.lease_holders = self.lease_holders.min(2);
        self
    }

    /// Lets nothing but the fault delay a call, so that bounds on the time can be tight.
    pub(crate) fn with_steady_network(mut self) -> Self {
        self.journal_latency = (0, self.journal_latency.1.min(2 * MILLISECOND));
        self.delays_packets = false;
        self.workload.timeout = Duration::from_secs(5);
        self.with_few_calls()
    }

    /// Keeps the journal's own latency small beside the distances, which it would otherwise hide.
    pub(crate) fn with_regions(mut self) -> Self {
        let (least, most) = self.journal_latency;
        self.journal_latency = (least.min(MILLISECOND), most.min(5 * MILLISECOND));
        self
    }

    /// Members heal while they serve, and start on damaged files.
    fn with_flipping_bits(mut self) -> Self {
        let stops = [(Fault::Crash, 4), (Fault::Terminate, 1), (Fault::Panic, 1)];
        self.faults = [&[(Fault::FlipBit, 20), (Fault::JournalOutage, 1)], &stops[..]].concat();
        self.flips_bits = true;
        self
    }

    /// Members reach the journal but not each other, and leases are renewed at the last moment.
    fn with_detached_members(mut self, rng: &mut Rng) -> Self {
        let faults =
            [(Fault::PartitionMembers, 10), (Fault::IsolateWithClients, 3), (Fault::CutLinks, 3)];
        self.faults = [&faults[..], &[(Fault::Pause, 2), (Fault::TransferLeadership, 1)]].concat();
        self.journal_latency =
            (rng.between(2, 30) * MILLISECOND, rng.between(50, 150) * MILLISECOND);
        self.lease_holders = 10;
        self.workload.pause = self.workload.pause.max(Duration::from_millis(30));
        self.workload.mix = Mix { leases: 18, ..self.workload.mix };
        self
    }

    /// Many small entries are in flight during journal faults and leader changes.
    fn with_many_in_flight(mut self, rng: &mut Rng) -> Self {
        let faults = [(Fault::UnreliableJournal, 10), (Fault::Crash, 5), (Fault::Pause, 5)];
        let between =
            [(Fault::PartitionMembers, 8), (Fault::IsolateWithClients, 3), (Fault::CutLinks, 8)];
        self.faults = [&faults[..], &between[..]].concat();
        self.journal_latency = (0, rng.between(20, 100) * MILLISECOND);
        self.limits =
            ServerLimits { eager_bytes: 1, batch_bytes: 300, in_flight: 16, ..self.limits };
        self.workload.pause = self.workload.pause.min(Duration::from_millis(30));
        self
    }
}

/// Enables all faults, or about half of them.
fn faults(rng: &mut Rng) -> Vec<(Fault, u64)> {
    let mut drawn = Fault::ALL.to_vec();
    if rng.chance(600) {
        drawn.retain(|_| rng.chance(500));
    }
    if drawn.is_empty() { Fault::ALL.to_vec() } else { drawn }
}

impl ServerLimits {
    fn of(rng: &mut Rng, unlimited_queues: bool) -> Self {
        let (responses, bytes) = if unlimited_queues {
            (UNLIMITED, UNLIMITED)
        } else {
            (*rng.pick(&[1, 4, 32, 1024]), *rng.pick(&[2 << 10, 4 << 20]))
        };
        Self {
            eager_bytes: *rng.pick(&[256 << 10, 256 << 10, 1, 200]),
            batch_bytes: *rng.pick(&[1 << 20, 1 << 20, 300, 4 << 10]),
            in_flight: *rng.pick(&[4, 4, 2, 16]),
            response_bytes: *rng.pick(&[2 << 20, 2 << 20, 200, 2_000]),
            queued_responses: responses,
            queued_bytes: bytes,
        }
    }
}

impl WorkloadConfig {
    fn of(rng: &mut Rng, unlimited_queues: bool) -> Self {
        let pause = *rng.pick(&[5, 30, 30, 200]);
        let padding = *rng.pick(&[0, 0, 20, 150]) * pause.min(30);
        Self {
            keys: rng.between(2, 12),
            pause: Duration::from_millis(pause),
            timeout: Duration::from_millis(rng.between(300, 8_000)),
            padding,
            mix: Mix::of(rng),
            unlimited_queues,
        }
    }
}

impl Mix {
    fn of(rng: &mut Rng) -> Self {
        let usual = rng.chance(500);
        let mut some = |weight: u64| {
            if usual { weight } else { weight * *rng.pick(&[0, 1, 1, 4]) }
        };
        let deletes = some(8);
        let swaps = some(17);
        let leases = some(18);
        let reads = some(25);
        let compactions = rng.chance(700);
        Self {
            puts: 30,
            deletes,
            swaps,
            compactions: if compactions { *rng.pick(&[2, 2, 10]) } else { 0 },
            leases: if rng.chance(800) { leases } else { 0 },
            reads,
        }
    }
}

/// The faults that the nemesis can inject into a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Crash,
    Pause,
    CutLinks,
    /// A long partition between members that all still reach the journal.
    PartitionMembers,
    /// One member is partitioned from its peers and the journal, but not from clients.
    IsolateWithClients,
    SlowLink,
    UnreliableJournal,
    JournalOutage,
    ClockJump,
    Terminate,
    TransferLeadership,
    ChangeMembers,
    /// A bit flips in a value file or a checkpoint.
    FlipBit,
    /// A background task panics.
    Panic,
}

impl Fault {
    /// Every fault with its default weight.
    pub(crate) const ALL: [(Self, u64); 14] = [
        (Self::Crash, 22),
        (Self::Pause, 16),
        (Self::CutLinks, 18),
        (Self::PartitionMembers, 6),
        (Self::IsolateWithClients, 6),
        (Self::SlowLink, 6),
        (Self::UnreliableJournal, 10),
        (Self::JournalOutage, 4),
        (Self::ClockJump, 6),
        (Self::Terminate, 5),
        (Self::TransferLeadership, 4),
        (Self::ChangeMembers, 3),
        (Self::FlipBit, 14),
        (Self::Panic, 3),
    ];
}

/// Draws the latencies of a network without regions.
pub(crate) fn random_links(rng: &mut Rng, scenario: &Scenario) -> Links {
    let quick = rng.between(50, 1000) * 1_000;
    Links {
        usual: (quick, quick + rng.between(100, 3000) * 1_000),
        journal_latency: scenario.journal_latency,
        delayed: (
            rng.below(20) * u64::from(scenario.delays_packets),
            rng.between(5, 400) * MILLISECOND,
        ),
        cut: Default::default(),
        slow: Default::default(),
        geography: Geography::default(),
    }
}
