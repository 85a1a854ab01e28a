//! A process that calls the members' peer ports without belonging to their cluster. None may
//! welcome it.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::{Hello, Peers};
use journal::Nonce;
use peers::{Dialer, PeerClient};
use state::{Epoch, MemberId, Slot};
use tokio::runtime::Handle;

use super::workload::Workload;
use crate::machine::addresses::{CLUSTER, peer_url};
use crate::machine::stream::NodeNetwork;
use crate::runtime::capture;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;

/// An id that no member has.
const UNLISTED: MemberId = MemberId(0x5717);
const MAX_PAUSE_MILLIS: u64 = 4_000;

/// The reason why a caller does not belong.
#[derive(Clone, Copy, Debug)]
enum Flaw {
    /// It has the id of a member, but of another cluster.
    OtherCluster,
    /// It is not listed, and does not claim to read the journal.
    NoProof,
    /// It is not listed, and has an entry that this journal does not have.
    WrongProof,
}

/// Calls random members until the workload is closed.
pub(crate) async fn run(workload: Workload, node: Node, mut rng: Rng) {
    let network = Arc::new(NodeNetwork { net: workload.net.clone(), node });
    while !workload.is_closed() {
        tokio::time::sleep(Duration::from_millis(rng.below(MAX_PAUSE_MILLIS))).await;
        let member = rng.pick_or(&workload.endpoints.lock(), Node(1));
        let flaw = *rng.pick(&[Flaw::OtherCluster, Flaw::NoProof, Flaw::WrongProof]);

        let cluster = if matches!(flaw, Flaw::OtherCluster) { CLUSTER + 1 } else { CLUSTER };
        let client = PeerClient::new(cluster, Dialer::on(network.clone()), Handle::current());
        let hello = hello(flaw, &workload, &mut rng);
        workload.record(node, format_args!("calls the peer port of {member}: {flaw:?}"));
        match client.connect(MemberId(member.0.into()), vec![peer_url(member)], hello).await {
            Ok(_) => capture::fail(format!("{member} welcomes a peer that is no member: {flaw:?}")),
            Err(reason) if reason.cause.contains("not a member") => {
                workload.net.0.lock().counts.strangers_refused += 1;
            }
            // The member is down or out of reach.
            Err(_) => {}
        }
    }
}

fn hello(flaw: Flaw, workload: &Workload, rng: &mut Rng) -> Hello {
    // A recent entry, which the journal has probably not trimmed.
    let applied = workload.history.lock().positions.last().map_or(0, |sample| sample.applied);
    let unlisted = Hello {
        member: UNLISTED,
        session: rng.number(),
        epoch: Epoch(1),
        applied: Slot(applied),
        proof: None,
        reach: None,
        processes: None,
    };
    match flaw {
        Flaw::OtherCluster => Hello { member: MemberId(1), ..unlisted },
        Flaw::NoProof => unlisted,
        Flaw::WrongProof => Hello { proof: Some(Nonce(rng.number().into())), ..unlisted },
    }
}
