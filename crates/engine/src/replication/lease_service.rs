//! What the lease clock of a cluster's member tells clients and followers.

use super::message::{LeaderMessage, LeaseRequest, LeaseResponse};
use super::protocol::Renewals;
use crate::commit::{Node, Renewal};

/// The leases in one message, which is then about 300 KB long.
const DEADLINES_PER_MESSAGE: usize = 16 << 10;

/// The local lease clock's response. It is unknown while the lease's revocation is in flight.
pub(super) fn respond(node: &Node, request: LeaseRequest, renewals: Renewals) -> LeaseResponse {
    let leases = &node.shared.leases;
    let now = node.shared.clock.monotonic();
    let may_go_unseen = |id| {
        (renewals == Renewals::InMemory && leases.is_recorded(id))
            || basics::planted("renewal-unrecorded")
    };
    match request {
        // The deadline moves in any case, so that no revocation overtakes the renewal's entry.
        LeaseRequest::Renew(id) => match leases.renew(id, now) {
            Renewal::Renewed(ttl) if may_go_unseen(id) => LeaseResponse::Seconds(Some(ttl)),
            Renewal::Renewed(_) | Renewal::Absent => LeaseResponse::Seconds(None),
            Renewal::Expiring => LeaseResponse::Unknown,
        },
        LeaseRequest::Remaining(id) => LeaseResponse::Seconds(node.lease_remaining(id, now)),
        LeaseRequest::Leases => LeaseResponse::Leases(leases.by_expiry()),
    }
}

/// The messages from which a follower that has just started learns how far leases have run down.
pub(super) fn deadlines(node: &Node) -> Vec<LeaderMessage> {
    let as_of = node.state().slot();
    let all = node.shared.leases.untouched(node.shared.clock.monotonic());
    let chunks = all.chunks(DEADLINES_PER_MESSAGE);
    chunks.map(|leases| LeaderMessage::Deadlines { as_of, leases: leases.to_vec() }).collect()
}
