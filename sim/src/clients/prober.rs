//! The clients by which progress is judged. Each stays with one endpoint, whatever happens there.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use wire::etcdserverpb as pb;

use super::client::Client;
use super::workload::{Worker, Workload};
use crate::machine::stream::NodeNetwork;
use crate::oracle::history::{KeyRange, LeaseId, Op, Outcome, Put, Range, Reply};
use crate::oracle::progress::{Experience, LEASE_TTL};
use crate::runtime::host::Host;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};

const PAUSE: Duration = Duration::from_millis(50);
/// One lease is renewed often, so that short faults meet a renewal. Another is renewed as seldom as
/// etcd's client does, so that the grace after an election cannot hide an early deadline.
const RENEWAL_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_nanos(LEASE_TTL / 3)];
/// Other clients share only leases with lower ids.
const FIRST_LEASE: i64 = 1_500_000_000;
/// The probers' keys are from here up to [`END_OF_KEYS`], where no other client writes.
const KEYS: &str = "p";
const END_OF_KEYS: &str = "q";

/// What the prober of each endpoint has seen so far.
pub(crate) type Experiences = Arc<Mutex<BTreeMap<Node, Experience>>>;

/// Writes, reads, watches and renews leases at one endpoint, and abandons another lease there.
pub(crate) struct Prober {
    pub(crate) workload: Workload,
    pub(crate) node: Node,
    pub(crate) endpoint: Node,
    pub(crate) until: Nanos,
    pub(crate) experiences: Experiences,
}

impl Prober {
    pub(crate) fn start(self, clients: &Host) {
        self.note(|_| {});
        clients.spawn(async move {
            let [often, seldom] = RENEWAL_PAUSES.map(|pause| self.renew(pause));
            tokio::select! {
                biased;
                _ = async { tokio::join!(self.write(), self.read(), often, seldom) } => {}
                () = self.watch() => {}
            }
        });
    }

    fn note(&self, edit: impl FnOnce(&mut Experience)) {
        edit(self.experiences.lock().entry(self.endpoint).or_default());
    }

    fn worker(&self) -> Worker {
        Worker::new(&self.workload, self.node, Rng::new(0, 0))
    }

    /// Returns false once the time is over.
    async fn pause(&self, time: Duration) -> bool {
        sleep(time).await;
        self.workload.now() < self.until
    }

    /// The revision and the reply, unless the call has failed.
    async fn call(&self, worker: &mut Worker, op: Op) -> Option<(i64, Reply)> {
        if let Some(Outcome::Done { revision, reply }) = worker.call(self.endpoint, op).await {
            return Some((revision.0, reply));
        }
        self.note(|seen| seen.failures.push(self.workload.now()));
        None
    }

    fn key(&self, name: &str) -> Vec<u8> {
        format!("{KEYS}/{name}/{}", self.endpoint).into_bytes()
    }

    fn put(&self, name: &str, lease: LeaseId) -> Op {
        let value = format!("probe-{}", self.workload.next_id()).into_bytes();
        Op::Put(Put { key: self.key(name), value, lease, prev_kv: false })
    }

    async fn grant(&self, worker: &mut Worker) -> LeaseId {
        let id = LeaseId(FIRST_LEASE + self.workload.next_id() as i64);
        self.call(worker, Op::Grant { id, ttl: (LEASE_TTL / SECOND) as i64 }).await;
        id
    }

    async fn write(&self) {
        let mut worker = self.worker();
        while self.pause(PAUSE).await {
            if let Some((revision, _)) = self.call(&mut worker, self.put("put", LeaseId(0))).await {
                self.note(|seen| seen.writes.push((self.workload.now(), revision)));
            }
        }
    }

    /// Reads the key of a lease that is renewed once, and then never again.
    async fn read(&self) {
        let mut worker = self.worker();
        let id = self.grant(&mut worker).await;
        self.call(&mut worker, self.put("abandoned", id)).await;
        self.call(&mut worker, Op::KeepAlive { id }).await;

        let range = KeyRange { key: self.key("abandoned"), end: Vec::new() };
        while self.pause(PAUSE).await {
            let read = Op::Range(Range { range: range.clone(), ..Range::default() });
            if let Some((_, Reply::Range { count, .. })) = self.call(&mut worker, read).await {
                self.note(|seen| seen.reads.push(self.workload.now()));
                if count > 0 {
                    self.note(|seen| seen.abandoned_seen = Some(self.workload.now()));
                }
            }
        }
    }

    async fn renew(&self, pause: Duration) {
        let mut worker = self.worker();
        let id = self.grant(&mut worker).await;
        while self.pause(pause).await {
            let renewed = self.call(&mut worker, Op::KeepAlive { id }).await;
            if matches!(renewed, Some((_, Reply::KeepAlive { ttl: ..=0 }))) {
                return self.note(|seen| seen.has_lost_lease = true);
            }
        }
    }

    /// Watches the keys of all probers for ever, and resumes a watch that ends.
    async fn watch(&self) {
        let network = NodeNetwork { net: self.workload.net.clone(), node: self.node };
        let mut client = Client::new(&network, self.endpoint);
        let mut next = 1;
        loop {
            self.watch_from(&mut client, &mut next).await;
            self.note(|seen| seen.failures.push(self.workload.now()));
            sleep(PAUSE).await;
        }
    }

    async fn watch_from(&self, client: &mut Client, next: &mut i64) -> Option<()> {
        let timeout = self.workload.config.timeout;
        let opened = client.open_stream("/etcdserverpb.Watch/Watch", timeout).await;
        let (requests, mut responses) = opened.ok()?;
        let create = pb::watch_request::RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: KEYS.into(),
            range_end: END_OF_KEYS.into(),
            start_revision: *next,
            ..Default::default()
        });
        requests.send(pb::WatchRequest { request_union: Some(create) }).await.ok()?;

        loop {
            let response: pb::WatchResponse = responses.message().await.ok()??;
            if let Some(kv) = response.events.last().and_then(|event| event.kv.as_ref()) {
                *next = kv.mod_revision + 1;
                self.note(|seen| seen.events.push((self.workload.now(), kv.mod_revision)));
            }
        }
    }
}
