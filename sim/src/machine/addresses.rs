//! The id of a simulated cluster, and the addresses of its members.

use crate::runtime::node::Node;

/// The id of every simulated cluster.
pub(crate) const CLUSTER: u64 = 0xc1;
pub(crate) const CLIENT_PORT: u16 = 2379;
pub(crate) const PEER_PORT: u16 = 2380;

pub(crate) fn peer_url(node: Node) -> String {
    format!("http://{node}:{PEER_PORT}")
}

pub(crate) fn client_url(node: Node) -> String {
    format!("http://{node}:{CLIENT_PORT}")
}
