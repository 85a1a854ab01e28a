//! Peer connection metrics per remote member, under etcd's `etcd_network_*` names.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use basics::histogram::Histogram;
use parking_lot::Mutex;

use super::exposition::Exposition;
use super::series::Type;

/// Limit on tracked members. Traffic of further members is not counted while all of these are
/// connected.
const MAX_PEERS: usize = 256;

/// The counters of all remote members. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct PeerMetrics(Arc<Mutex<BTreeMap<u64, Arc<Peer>>>>);

/// The counters of one remote member.
#[derive(Debug)]
pub struct Peer {
    sent: AtomicU64,
    received: AtomicU64,
    failures: AtomicU64,
    connections: AtomicU64,
    disconnects: AtomicU64,
    round_trip: Histogram,
}

impl Default for Peer {
    fn default() -> Self {
        let [sent, received, failures, connections, disconnects] =
            [(); 5].map(|()| AtomicU64::new(0));
        let round_trip = Histogram::seconds(0.0001, 16);
        Self { sent, received, failures, connections, disconnects, round_trip }
    }
}

impl Peer {
    /// Counts bytes sent to the member.
    pub fn sent(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts bytes received from the member.
    pub fn received(&self, bytes: usize) {
        self.received.fetch_add(bytes as u64, Relaxed);
    }

    /// Counts a failed connection attempt.
    pub fn failed(&self) {
        self.failures.fetch_add(1, Relaxed);
    }

    /// Records the round-trip time of a connection's first message.
    pub fn answered(&self, took: Duration) {
        self.round_trip.observe(took);
    }
}

/// Counts a peer connection as active until dropped.
#[derive(Debug)]
pub struct ActiveConnection(pub Arc<Peer>);

impl ActiveConnection {
    /// Marks a connection to `peer` as active.
    #[must_use]
    pub fn with(peer: Arc<Peer>) -> Self {
        peer.connections.fetch_add(1, Relaxed);
        Self(peer)
    }
}

impl Drop for ActiveConnection {
    fn drop(&mut self) {
        self.0.disconnects.fetch_add(1, Relaxed);
        self.0.connections.fetch_sub(1, Relaxed);
    }
}

impl PeerMetrics {
    /// The counters of a member.
    #[must_use]
    pub fn of(&self, member: u64) -> Arc<Peer> {
        let mut peers = self.0.lock();
        if !peers.contains_key(&member) && peers.len() >= MAX_PEERS {
            // Pods come and go for years, so a member without a connection makes room.
            let idle = peers.iter().find(|(_, peer)| Arc::strong_count(peer) == 1);
            let Some(idle) = idle.map(|(id, _)| *id) else { return Arc::default() };
            peers.remove(&idle);
        }
        Arc::clone(peers.entry(member).or_default())
    }

    /// True while a connection to any member is open.
    #[must_use]
    pub fn has_connections(&self) -> bool {
        self.0.lock().values().any(|peer| peer.connections.load(Relaxed) > 0)
    }

    /// Writes the peer metrics. `local` is this member's id.
    pub fn expose(&self, out: &mut Exposition, local: &str) {
        let peers: Vec<_> =
            self.0.lock().iter().map(|(id, peer)| (format!("{id:x}"), Arc::clone(peer))).collect();
        if peers.is_empty() {
            return;
        }
        let name = "etcd_network_active_peers";
        out.head(name, Type::Gauge, "The current number of active peer connections.");
        for (remote, peer) in &peers {
            let active = u8::from(peer.connections.load(Relaxed) > 0);
            out.value(name, &[("Local", local), ("Remote", remote)], active);
        }
        let name = "etcd_network_disconnected_peers_total";
        out.head(name, Type::Counter, "The total number of disconnected peers.");
        for (remote, peer) in &peers {
            out.value(
                name,
                &[("Local", local), ("Remote", remote)],
                peer.disconnects.load(Relaxed),
            );
        }
        type Count = fn(&Peer) -> &AtomicU64;
        let counters: [(&str, &str, &str, Count); 3] = [
            (
                "etcd_network_peer_sent_bytes_total",
                "The total number of bytes sent to peers.",
                "To",
                |peer| &peer.sent,
            ),
            (
                "etcd_network_peer_received_bytes_total",
                "The total number of bytes received from peers.",
                "From",
                |peer| &peer.received,
            ),
            (
                "etcd_network_peer_sent_failures_total",
                "The total number of send failures from peers.",
                "To",
                |peer| &peer.failures,
            ),
        ];
        for (name, help, label, count) in counters {
            out.head(name, Type::Counter, help);
            for (remote, peer) in &peers {
                out.value(name, &[(label, remote)], count(peer).load(Relaxed));
            }
        }
        let name = "etcd_network_peer_round_trip_time_seconds";
        out.head(name, Type::Histogram, "Round-Trip-Time histogram between peers");
        for (remote, peer) in &peers {
            out.histogram(name, &[("To", remote)], &peer.round_trip);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_member_is_counted_in_place_of_one_that_is_gone() {
        let metrics = PeerMetrics::default();
        let _connected = ActiveConnection::with(metrics.of(0));
        (1..=MAX_PEERS as u64).for_each(|member| metrics.of(member).failed());

        let peers = metrics.0.lock();
        assert_eq!(peers.len(), MAX_PEERS);
        assert!(peers.contains_key(&0) && peers.contains_key(&(MAX_PEERS as u64)));
    }
}
