//! Counts requests, leases and watches by client.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use state::LeaseId;

/// Further clients are counted together as `other`.
pub(super) const MAX_CLIENTS: usize = 256;
/// Further leases are not attributed to a client.
const MAX_LEASES: usize = 100_000;
const MAX_NAME_CHARS: usize = 80;
/// The sizes of the cache of connections, which are powers of two. A slot takes 48 bytes.
const CONNECTION_SLOTS: usize = 4096;
const FEW_CONNECTION_SLOTS: usize = 256;

/// Identifies a client across its connections. The client chooses some of this text.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId {
    /// An IP address, `unix` or `other`.
    pub address: String,
    /// The authenticated user, else the certificate's common name, else empty.
    pub user: String,
    /// The `user-agent` header.
    pub agent: String,
}

impl ClientId {
    /// Shortens the names and removes control characters.
    #[must_use]
    pub fn new(peer: Option<SocketAddr>, user: &str, agent: &str) -> Self {
        let clean =
            |name: &str| name.chars().take(MAX_NAME_CHARS).filter(|c| !c.is_control()).collect();
        let address = peer.map_or("unix".into(), |peer| peer.ip().to_canonical().to_string());
        Self { address, user: clean(user), agent: clean(agent) }
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = if self.user.is_empty() { "" } else { "@" };
        write!(f, "{}{at}{}", self.user, self.address)?;
        if self.agent.is_empty() { Ok(()) } else { write!(f, " ({})", self.agent) }
    }
}

/// The load that one client puts on this member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Calls so far. A stream counts once.
    pub requests: u64,
    /// Puts, deletions and transactions among them.
    pub writes: u64,
    /// The size of those calls' requests.
    pub received_bytes: u64,
    /// Existing leases that were granted through this member since its start.
    pub leases: u64,
    /// Open watchers.
    pub watches: u64,
}

/// The counters behind one client's [`Load`].
#[derive(Debug, Default)]
pub struct Client {
    reads: AtomicU64,
    writes: AtomicU64,
    received_bytes: AtomicU64,
    leases: AtomicU64,
    watches: AtomicU64,
    /// The requests at the last collection.
    collected: AtomicU64,
}

impl Client {
    /// Counts a request.
    pub fn count(&self, write: bool, bytes: usize) {
        if write { &self.writes } else { &self.reads }.fetch_add(1, Relaxed);
        self.received_bytes.fetch_add(bytes as u64, Relaxed);
    }

    fn load(&self) -> Load {
        let writes = self.writes.load(Relaxed);
        Load {
            requests: self.reads.load(Relaxed) + writes,
            writes,
            received_bytes: self.received_bytes.load(Relaxed),
            leases: self.leases.load(Relaxed),
            watches: self.watches.load(Relaxed),
        }
    }
}

/// The clients of a member. A direct-mapped cache by socket address spares most requests the work
/// of identifying their client; it is emptied at each collection, because ports are reused.
#[derive(Debug)]
pub struct Clients {
    /// Allocated by the first request, because the metrics of the peer service never count one.
    connections: OnceLock<Box<[Mutex<Option<Connection>>]>>,
    slots: usize,
    known: Mutex<BTreeMap<ClientId, Arc<Client>>>,
    lease_owners: Mutex<BTreeMap<LeaseId, Arc<Client>>>,
}

#[derive(Debug)]
struct Connection {
    peer: Option<SocketAddr>,
    client: Arc<Client>,
}

impl Default for Clients {
    fn default() -> Self {
        Self::with_slots(CONNECTION_SLOTS)
    }
}

impl Clients {
    /// With a small cache, for one of the many members of a host.
    #[must_use]
    pub fn of_account() -> Self {
        Self::with_slots(FEW_CONNECTION_SLOTS)
    }

    fn with_slots(slots: usize) -> Self {
        Self {
            connections: OnceLock::new(),
            slots,
            known: Mutex::default(),
            lease_owners: Mutex::default(),
        }
    }

    /// Counts a request from `peer`. Calls `identify` only if the connection is not cached.
    pub fn count(
        &self,
        peer: Option<SocketAddr>,
        write: bool,
        bytes: usize,
        identify: impl FnOnce() -> ClientId,
    ) {
        let empty = || (0..self.slots).map(|_| Mutex::default()).collect();
        let connections = self.connections.get_or_init(empty);
        let mut slot = connections[peer.map_or(0, slot_of) & (self.slots - 1)].lock();
        slot.take_if(|cached| cached.peer != peer);
        let cached = slot.get_or_insert_with(|| Connection { peer, client: self.get(identify()) });
        cached.client.count(write, bytes);
    }

    /// The counters of a client, or those of `other` if the table is full.
    pub fn get(&self, mut id: ClientId) -> Arc<Client> {
        let mut known = self.known.lock();
        if known.len() >= MAX_CLIENTS && !known.contains_key(&id) {
            id = ClientId { address: "other".into(), ..ClientId::default() };
        }
        Arc::clone(known.entry(id).or_default())
    }

    /// Records the owner of a new lease.
    pub fn lease_granted(&self, lease: LeaseId, owner: ClientId) {
        let client = self.get(owner);
        let mut owners = self.lease_owners.lock();
        if owners.len() < MAX_LEASES {
            client.leases.fetch_add(1, Relaxed);
            if let Some(previous) = owners.insert(lease, client) {
                previous.leases.fetch_sub(1, Relaxed);
            }
        }
    }

    /// The leases with a known owner, including those that ended since the last report.
    pub(super) fn leases(&self) -> Vec<LeaseId> {
        self.lease_owners.lock().keys().copied().collect()
    }

    pub(super) fn forget_leases(&self, ended: &[LeaseId]) {
        let mut owners = self.lease_owners.lock();
        for client in ended.iter().filter_map(|lease| owners.remove(lease)) {
            client.leases.fetch_sub(1, Relaxed);
        }
    }

    /// The clients that have an open watch.
    #[must_use]
    pub fn watching(&self) -> Vec<ClientId> {
        let known = self.known.lock();
        let watching = known.iter().filter(|(_, client)| client.load().watches > 0);
        watching.map(|(id, _)| id.clone()).collect()
    }

    /// Reads all counters. If the table is more than half full, drops the clients that hold nothing
    /// and sent nothing since the last call.
    pub(super) fn collect(&self) -> Vec<(ClientId, Load)> {
        self.connections.get().into_iter().flatten().for_each(|slot| *slot.lock() = None);
        let mut known = self.known.lock();
        let has_room = known.len() <= MAX_CLIENTS / 2;
        known.retain(|_, client| {
            let requests = client.load().requests;
            let active = client.collected.swap(requests, Relaxed) != requests;
            has_room || active || Arc::strong_count(client) > 1
        });
        known.iter().map(|(id, client)| (id.clone(), client.load())).collect()
    }
}

fn slot_of(peer: SocketAddr) -> usize {
    let host = match peer.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().segments()[7],
        IpAddr::V6(ip) => ip.segments()[7],
    };
    // Linux prefers even source ports.
    (usize::from(host) * 769 + usize::from(peer.port())) % (CONNECTION_SLOTS - 1) + 1
}

/// The watchers of one stream. They count for the client until this is dropped.
#[derive(Debug)]
pub struct WatchCount {
    client: Arc<Client>,
    open: u64,
}

impl WatchCount {
    /// Starts at zero.
    #[must_use]
    pub const fn new(client: Arc<Client>) -> Self {
        Self { client, open: 0 }
    }

    /// Counts the watcher that a response creates or removes. A compacted watcher keeps its id, and
    /// counts, until the client cancels it.
    pub fn observe(&mut self, response: &engine::watch::Response) {
        match (response.created, response.canceled) {
            (true, false) => {
                self.open += 1;
                self.client.watches.fetch_add(1, Relaxed);
            }
            (false, true) if response.compact_revision.0 == 0 && self.open > 0 => {
                self.open -= 1;
                self.client.watches.fetch_sub(1, Relaxed);
            }
            _ => {}
        }
    }
}

impl Drop for WatchCount {
    fn drop(&mut self) {
        self.client.watches.fetch_sub(self.open, Relaxed);
    }
}
