//! The client workload: random calls to random members, each recorded with the outcome that the
//! client saw.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::calls::{execute, refusal};
use super::client::Client;
use crate::machine::net::Net;
use crate::machine::stream::NodeNetwork;
use crate::oracle::history::Time;
use crate::oracle::history::{
    Call, Compare, History, KeyRange, LeaseId, Op, Outcome, Put, Range, Relation, Reply, Revision,
    Target,
};
use crate::plan::scenario::{Mix, WorkloadConfig};
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::Nanos;

/// The maximum number of leases that clients share.
const MAX_LEASES: usize = 12;

/// The state shared by all clients.
#[derive(Clone)]
pub(crate) struct Workload {
    pub(crate) net: Net,
    pub(crate) history: Arc<Mutex<History>>,
    /// The members that clients call.
    pub(crate) endpoints: Arc<Mutex<Vec<Node>>>,
    pub(crate) leases: Arc<Mutex<Vec<LeaseId>>>,
    /// The newest revision that any client has seen.
    pub(crate) newest: Arc<Mutex<i64>>,
    /// The last revision that is known to have deleted something; 0 is none.
    pub(crate) deleted: Arc<AtomicI64>,
    /// The revision of the last compaction request; 0 is none.
    pub(crate) compacted: Arc<AtomicI64>,
    pub(crate) numbers: Arc<AtomicU64>,
    /// All faults are healed, so clients spread their calls over all members.
    pub(crate) healed: Arc<AtomicBool>,
    /// Clients start no more calls.
    pub(crate) closed: Arc<AtomicBool>,
    /// The final revision, set once the cluster is idle.
    pub(crate) last: Arc<AtomicI64>,
    /// The number of running workers.
    pub(crate) working: Arc<AtomicU64>,
    /// The number of running watchers.
    pub(crate) watching: Arc<AtomicU64>,
    /// Calls that were answered.
    pub(crate) answered: Arc<AtomicU64>,
    pub(crate) config: WorkloadConfig,
    pub(crate) activity: Arc<Mutex<Activity>>,
}

/// What the clients do at present. Only those of an account are ever anything but busy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Activity {
    #[default]
    Busy,
    /// They make no calls, and keep their connections and watches.
    Quiet,
    /// They close their connections.
    Away,
}

/// Calls per thousand that start holding a private lease.
const HOLD_RATE: u64 = 3;
/// The lowest id of a lease that only one client uses.
const PRIVATE_LEASES: i64 = 1_000_000_000;

impl Workload {
    pub(crate) fn now(&self) -> Nanos {
        self.net.0.lock().now
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    pub(crate) fn activity(&self) -> Activity {
        *self.activity.lock()
    }

    /// The final revision, once it is known.
    pub(crate) fn last(&self) -> Option<Revision> {
        Some(self.last.load(Ordering::Relaxed)).filter(|last| *last > 0).map(Revision)
    }

    pub(crate) fn seen(&self, revision: Revision) {
        let mut newest = self.newest.lock();
        *newest = (*newest).max(revision.0);
    }

    pub(crate) fn record(&self, node: Node, what: std::fmt::Arguments<'_>) {
        self.net.0.lock().trace.record(node, what);
    }
}

/// One client, with a machine of its own.
pub(crate) struct Worker {
    pub(crate) workload: Workload,
    pub(crate) node: Node,
    pub(crate) rng: Rng,
    clients: BTreeMap<Node, Client>,
    /// The last mod revision seen for each key.
    known: BTreeMap<Vec<u8>, i64>,
    /// The last value seen for each key.
    known_values: BTreeMap<Vec<u8>, Vec<u8>>,
    values: u64,
    /// The client keeps calling one member for as long as it responds.
    sticky: bool,
    current: Option<Node>,
}

impl Worker {
    pub(crate) fn new(workload: &Workload, node: Node, mut rng: Rng) -> Self {
        Self {
            workload: workload.clone(),
            node,
            sticky: rng.chance(400),
            rng,
            clients: BTreeMap::new(),
            known: BTreeMap::new(),
            known_values: BTreeMap::new(),
            values: 0,
            current: None,
        }
    }

    /// Makes calls until the workload is closed.
    pub(crate) async fn run(mut self) {
        self.workload.working.fetch_add(1, Ordering::Relaxed);
        while !self.workload.is_closed() {
            let most = self.workload.config.pause.as_micros() as u64;
            let pause = Duration::from_micros(self.rng.below(most));
            tokio::time::sleep(pause).await;
            match self.workload.activity() {
                Activity::Busy => {}
                Activity::Quiet => continue,
                Activity::Away => {
                    self.clients.clear();
                    continue;
                }
            }

            let member = self.pick_member();
            if self.workload.config.mix.leases > 0 && self.rng.chance(HOLD_RATE) {
                self.hold(member).await;
                continue;
            }
            let op = self.random_op();
            self.call(member, op).await;
        }
        self.workload.working.fetch_sub(1, Ordering::Relaxed);
    }

    /// Holds one lease after another until the workload is closed.
    pub(crate) async fn hold_leases(mut self) {
        self.workload.working.fetch_add(1, Ordering::Relaxed);
        while !self.workload.is_closed() {
            let pause = Duration::from_millis(self.rng.below(200));
            tokio::time::sleep(pause).await;
            let member = self.pick_member();
            self.hold(member).await;
        }
        self.workload.working.fetch_sub(1, Ordering::Relaxed);
    }

    /// Picks a random member, or for a sticky client the one that responded last.
    fn pick_member(&mut self) -> Node {
        let endpoints = self.workload.endpoints.lock();
        let sticky = self.sticky && !self.workload.healed.load(Ordering::Relaxed);
        let current = self.current.filter(|current| sticky && endpoints.contains(current));
        let chosen = current.unwrap_or_else(|| self.rng.pick_or(&endpoints, Node(1)));
        self.current = Some(chosen);
        chosen
    }

    /// Attaches a key to a private lease and renews it at the last moment or too late.
    async fn hold(&mut self, at: Node) {
        let id = LeaseId(PRIVATE_LEASES + self.workload.next_id() as i64);
        let ttl = self.rng.between(1, 3);
        let granted = self.call(at, Op::Grant { id, ttl: ttl as i64 }).await;
        let Some(Outcome::Done { reply: Reply::Grant { ttl, .. }, .. }) = granted else { return };
        let duration = Duration::from_secs(ttl.unsigned_abs());
        let key = format!("kh{}", self.node).into_bytes();
        let value = self.value();
        self.call(at, Op::Put(Put { key, value, lease: id, prev_kv: false })).await;
        while !self.workload.is_closed() && self.workload.activity() != Activity::Away {
            let most = *self.rng.pick(&[300, 500, 1000]);
            let before = Duration::from_millis(self.rng.below(most));
            let pause = (duration + Duration::from_millis(200)).saturating_sub(before);
            tokio::time::sleep(pause).await;
            let renewed = loop {
                let member = self.pick_member();
                let renewed = self.call(member, Op::KeepAlive { id }).await;
                if renewed.is_some() || self.workload.is_closed() {
                    break renewed;
                }
                // Like etcd's client, retry at another member.
                tokio::time::sleep(Duration::from_millis(20)).await;
            };
            match renewed {
                Some(Outcome::Done { reply: Reply::KeepAlive { ttl }, .. }) if ttl > 0 => {}
                _ => return,
            }
        }
    }

    /// Executes a call and records it.
    pub(crate) async fn call(&mut self, member: Node, op: Op) -> Option<Outcome> {
        let network = NodeNetwork { net: self.workload.net.clone(), node: self.node };
        let client = self.clients.entry(member).or_insert_with(|| Client::new(&network, member));
        let id = self.workload.next_id();
        let begin = to_time(self.workload.now());
        self.workload.record(self.node, format_args!("#{id} calls {member} {op}"));
        let answered = execute(client, &op, self.workload.config.timeout).await;
        let end = Some(to_time(self.workload.now()));
        let outcome = match answered {
            Ok(outcome) => Some(outcome),
            Err(status) => {
                let refused = refusal(&status);
                let code = status.code();
                let text = status.message();
                self.workload.record(self.node, format_args!("#{id} failed: {code:?} {text}"));
                refused.map(Outcome::Refused)
            }
        };
        if outcome.is_none() {
            self.current = None;
        }
        if let Some(outcome) = &outcome {
            self.workload.answered.fetch_add(1, Ordering::Relaxed);
            self.workload.record(self.node, format_args!("#{id} returned {outcome}"));
            self.learn(outcome);
        }
        let client = u32::from(self.node.0);
        let endpoint = u32::from(member.0);
        let call = Call { client, id, begin, end, endpoint, op, outcome: outcome.clone() };
        self.workload.history.lock().calls.push(call);
        outcome
    }

    fn learn(&mut self, outcome: &Outcome) {
        let Outcome::Done { revision, reply } = outcome else { return };
        self.workload.seen(*revision);
        match reply {
            Reply::Delete { deleted: 1.., .. } => {
                self.workload.deleted.store(revision.0, Ordering::Relaxed);
            }
            Reply::Range { kvs, .. } => {
                for kv in kvs {
                    self.known.insert(kv.key.clone(), kv.mod_revision.0);
                    self.known_values.insert(kv.key.clone(), kv.value.clone());
                }
            }
            Reply::Grant { id, .. } if !(PRIVATE_LEASES..2 * PRIVATE_LEASES).contains(&id.0) => {
                let mut leases = self.workload.leases.lock();
                leases.push(*id);
                if leases.len() > MAX_LEASES {
                    leases.remove(0);
                }
            }
            _ => {}
        }
    }

    fn key(&mut self) -> Vec<u8> {
        format!("k{:02}", self.rng.below(self.workload.config.keys)).into_bytes()
    }

    fn range(&mut self) -> KeyRange {
        match self.rng.below(4) {
            0 => KeyRange { key: b"k".to_vec(), end: b"l".to_vec() },
            1 => {
                let one = self.key();
                let other = self.key();
                let (key, end) = if one <= other { (one, other) } else { (other, one) };
                if key == end { KeyRange { key, end: Vec::new() } } else { KeyRange { key, end } }
            }
            _ => KeyRange { key: self.key(), end: Vec::new() },
        }
    }

    /// Returns a value that is unique within the run.
    fn value(&mut self) -> Vec<u8> {
        self.values += 1;
        let mut value = format!("{}-{}", self.node, self.values).into_bytes();
        let padding = self.rng.below(self.workload.config.padding + 1) as usize;
        value.resize(value.len() + padding, b'.');
        value
    }

    fn put(&mut self) -> Put {
        let value = self.value();
        let lease = self.lease().filter(|_| self.rng.chance(150)).unwrap_or_default();
        Put { key: self.key(), value, lease, prev_kv: self.rng.chance(300) }
    }

    fn lease(&mut self) -> Option<LeaseId> {
        let leases = self.workload.leases.lock();
        (!leases.is_empty()).then(|| *self.rng.pick(&leases))
    }

    fn read(&mut self) -> Range {
        let newest = *self.workload.newest.lock();
        let past = self.rng.chance(150) && newest > 2;
        let revision =
            if past { newest - self.rng.below(20.min(newest as u64 - 1)) as i64 } else { 0 };
        Range {
            range: self.range(),
            revision: Revision(revision),
            limit: if self.rng.chance(200) { self.rng.between(1, 3) as i64 } else { 0 },
            count_only: self.rng.chance(50),
            keys_only: self.rng.chance(50),
            serializable: self.rng.chance(250),
        }
    }

    /// A conditional write, as used for locks and counters.
    fn compare_and_swap(&mut self) -> Op {
        let mut put = self.put();
        let known = self.known.get(&put.key).copied().unwrap_or(0);
        let compare = |target| Compare { key: put.key.clone(), relation: Relation::Equal, target };
        let known_value = self.known_values.get(&put.key).cloned().unwrap_or_default();
        let compares = match self.rng.below(7) {
            0 | 1 => vec![compare(Target::Version(0))],
            2 => vec![compare(Target::Value(known_value))],
            // Just beside the revision that is likely to hold.
            3 => vec![compare(Target::Mod(Revision((known - 1).max(0))))],
            _ => vec![compare(Target::Mod(Revision(known)))],
        };
        put.prev_kv = false;
        let range = KeyRange { key: put.key.clone(), end: Vec::new() };
        let read = Range { range: range.clone(), ..Range::default() };
        let mut success = vec![Op::Put(put)];
        if self.rng.chance(200) {
            let mut other = self.put();
            if success.iter().all(|op| !matches!(op, Op::Put(put) if put.key == other.key)) {
                other.prev_kv = false;
                success.push(Op::Put(other));
            }
        }
        if self.rng.chance(100) {
            success = vec![Op::Delete { range, prev_kv: false }];
        }
        Op::Txn { compares, success, failure: vec![Op::Range(read)] }
    }

    fn random_op(&mut self) -> Op {
        let Mix { puts, deletes, swaps, compactions, leases, reads } = self.workload.config.mix;
        let kinds = [puts, deletes, swaps, compactions, leases, reads];
        let kinds: Vec<_> = (0..6).zip(kinds).collect();
        match self.rng.weighted(&kinds) {
            0 => Op::Put(self.put()),
            1 => Op::Delete { range: self.range(), prev_kv: self.rng.chance(300) },
            2 => self.compare_and_swap(),
            3 => self.compact(),
            4 => self.lease_op(),
            _ => Op::Range(self.read()),
        }
    }

    /// Compacts at a recent revision, often that of a deletion, whose event must survive.
    fn compact(&mut self) -> Op {
        let newest = (*self.workload.newest.lock()).max(2) as u64;
        let back = self.rng.below(newest.min(40));
        let deleted = self.workload.deleted.load(Ordering::Relaxed);
        let at_deletion = deleted > 0 && self.rng.chance(500);
        let revision = if at_deletion { deleted } else { (newest - back) as i64 };
        self.workload.compacted.store(revision, Ordering::Relaxed);
        Op::Compact { revision: Revision(revision) }
    }

    fn lease_op(&mut self) -> Op {
        let Some(id) = self.lease().filter(|_| !self.rng.chance(250)) else {
            let id = if self.rng.chance(500) { 1000 + self.workload.next_id() as i64 } else { 0 };
            return Op::Grant { id: LeaseId(id), ttl: self.rng.between(1, 12) as i64 };
        };
        match self.rng.below(10) {
            0 => Op::Revoke { id },
            1..3 => Op::TimeToLive { id },
            _ => Op::KeepAlive { id },
        }
    }
}

impl Workload {
    pub(crate) fn new(net: &Net, endpoints: Vec<Node>, config: WorkloadConfig) -> Self {
        Self {
            net: net.clone(),
            history: Arc::default(),
            endpoints: Arc::new(Mutex::new(endpoints)),
            leases: Arc::default(),
            newest: Arc::new(Mutex::new(1)),
            deleted: Arc::default(),
            compacted: Arc::default(),
            numbers: Arc::new(AtomicU64::new(1)),
            healed: Arc::default(),
            closed: Arc::default(),
            last: Arc::default(),
            working: Arc::default(),
            watching: Arc::default(),
            answered: Arc::default(),
            config,
            activity: Arc::default(),
        }
    }
}

/// Converts simulated time to the oracle's type.
pub(crate) fn to_time(now: Nanos) -> Time {
    Time(now)
}
