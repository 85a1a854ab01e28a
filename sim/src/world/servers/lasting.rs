//! A run of three members with one fault that does not heal, in which progress is judged.

use super::faults::nemesis;
use super::schedule::Repair;
use super::tick::run_for;
use super::world::World;
use crate::clients::prober::{Experiences, Prober};
use crate::member::machine::Member;
use crate::oracle::progress::{self, BEGIN, END, LEASE_TTL, Promise, SETTLED, STRIKE};
use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::time::{Nanos, SECOND};

/// The machines of the probers follow this one.
const PROBERS: u8 = 40;
/// A fault that repeats strikes only at the start of a round.
const ROUND: Nanos = 3 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The leader and one follower cannot reach each other.
    CutOneLink,
    CutFollowerFromPeers,
    CutAllLinks,
    FreezeLeader,
    CutLeaderFromJournal,
    /// The lead is handed on in every round.
    KeepTransferring,
    /// Whoever leads is killed in every round, and starts again.
    KeepKilling,
    /// The lead is handed on twice, and a lease could run out in between.
    TransferSeldom,
}

/// Seeds take these in turn.
const FAULTS: [Fault; 8] = [
    Fault::CutOneLink,
    Fault::CutFollowerFromPeers,
    Fault::CutAllLinks,
    Fault::FreezeLeader,
    Fault::CutLeaderFromJournal,
    Fault::KeepTransferring,
    Fault::KeepKilling,
    Fault::TransferSeldom,
];

impl Fault {
    /// The time between its blows, if it repeats.
    const fn period(self) -> Option<Nanos> {
        match self {
            Self::KeepTransferring | Self::KeepKilling => Some(ROUND),
            Self::TransferSeldom => Some(LEASE_TTL + ROUND),
            _ => None,
        }
    }

    fn promise(self, endpoint: Node, leader: Node) -> Option<Promise> {
        match self {
            Self::FreezeLeader | Self::CutLeaderFromJournal if endpoint == leader => None,
            Self::KeepKilling => Some(Promise::Served(3 * SECOND)),
            Self::KeepTransferring | Self::TransferSeldom => Some(Promise::Unnoticed(SECOND)),
            _ => Some(Promise::Unnoticed(3 * SECOND)),
        }
    }
}

pub(super) fn run(world: &mut World) {
    let fault = FAULTS[world.plan.seed as usize % FAULTS.len()];
    run_for(world, BEGIN);
    let experiences = Experiences::default();
    for member in &world.members {
        let node = Node(PROBERS + member.node.0);
        world.net.0.lock().boot(node);
        let workload = world.workload.clone();
        let experiences = Experiences::clone(&experiences);
        Prober { workload, node, endpoint: member.node, until: END, experiences }
            .start(&world.clients);
    }
    run_for(world, STRIKE - BEGIN);

    let first_leader = world.members[leader(world)].node;
    let mut settled = None;
    for moment in (STRIKE..END).step_by(ROUND as usize) {
        if (moment - STRIKE).is_multiple_of(fault.period().unwrap_or(Nanos::MAX)) {
            strike(world, fault);
        }
        if moment <= SETTLED {
            settled = epoch(world);
        }
        run_for(world, ROUND);
    }

    let mut findings = progress::check(&experiences.lock(), |at| fault.promise(at, first_leader));
    if fault.period().is_none() {
        findings.extend(progress::check_rest(settled, epoch(world)));
    }
    world.findings.extend(findings.iter().map(|finding| format!("{fault:?}: {finding}")));
}

fn leader(world: &World) -> usize {
    world.members.iter().position(Member::leads).unwrap_or(0)
}

fn epoch(world: &World) -> Option<u64> {
    world.members.iter().filter_map(Member::engine).map(|engine| engine.status().epoch.0).max()
}

fn strike(world: &mut World, fault: Fault) {
    let at = leader(world);
    let [leader, one, other] = [0, 1, 2].map(|nth| world.members[(at + nth) % 3].node);
    world.record(leader, format_args!("lasting fault: {fault:?}"));
    match fault {
        Fault::CutOneLink => cut(world, &[(leader, one)]),
        Fault::CutFollowerFromPeers => cut(world, &[(leader, one), (other, one)]),
        Fault::CutAllLinks => cut(world, &[(leader, one), (other, one), (leader, other)]),
        Fault::CutLeaderFromJournal => cut(world, &[(leader, JOURNAL)]),
        Fault::FreezeLeader => world.members[at].paused_until = Some(Nanos::MAX),
        Fault::KeepTransferring | Fault::TransferSeldom => nemesis::transfer_leadership(world, at),
        Fault::KeepKilling => {
            world.members[at].crash(false);
            world.members[at].restart_at = Some(world.now() + SECOND);
        }
    }
}

fn cut(world: &mut World, pairs: &[(Node, Node)]) {
    let links = Vec::from_iter(pairs.iter().flat_map(|&(one, other)| [(one, other), (other, one)]));
    world.net.0.lock().links.cut.extend(&links);
    world.nemesis.repairs.push((Nanos::MAX, Repair::RestoreLinks(links)));
}
