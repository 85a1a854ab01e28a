//! A client that asks for the most expensive responses that it can, and does not read them.
//!
//! Its requests change nothing and it sees no result, so they are not part of the history.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request;
use prost::Message;
use tonic::Status;
use wire::etcdserverpb as pb;

use super::client::{Client, Unread};
use super::filler::{END_KEY, FIRST_KEY, SERVER, Stage};
use super::workload::Workload;
use crate::machine::stream::NodeNetwork;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;

/// The responses that it leaves unread at a time. It abandons the oldest for the next.
const MAX_UNREAD: usize = 48;
/// Its HTTP/2 window for each of them.
const WINDOW: u32 = 16 << 10;
/// The most ranges in a transaction.
const MAX_RANGES: u64 = 8;
const MAX_PAUSE_MILLIS: u64 = 600;
const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct StalledReader {
    workload: Workload,
    node: Node,
    rng: Rng,
}

impl StalledReader {
    pub(crate) fn new(workload: &Workload, node: Node, rng: Rng) -> Self {
        Self { workload: workload.clone(), node, rng }
    }

    /// Asks for the keys of the filler until that is done.
    pub(crate) async fn run(mut self, filler: Arc<Mutex<Stage>>) {
        let network = NodeNetwork { net: self.workload.net.clone(), node: self.node };
        let mut client = Client::with_window(&network, SERVER, Some(WINDOW));
        let mut unread = VecDeque::new();
        while *filler.lock() != Stage::Done {
            let pause = Duration::from_millis(self.rng.below(MAX_PAUSE_MILLIS));
            tokio::time::sleep(pause).await;

            let Ok(response) = self.ask(&mut client).await else { continue };
            self.workload.net.0.lock().counts.responses_unread += 1;
            unread.push_back(response);
            if unread.len() > MAX_UNREAD {
                unread.pop_front();
            }
        }
    }

    async fn ask(&mut self, client: &mut Client) -> Result<Unread, Status> {
        match self.rng.below(6) {
            0 => self.send(client, "/etcdserverpb.KV/Range", all_keys()).await,
            1 => self.send(client, "/etcdserverpb.KV/Range", sorted_by_value()).await,
            2 => self.send(client, "/etcdserverpb.KV/RangeStream", all_keys()).await,
            3 => {
                let txn = self.ranges(None);
                self.send(client, "/etcdserverpb.KV/Txn", txn).await
            }
            4 => {
                // The delete finds no key, but makes the transaction go through the journal and
                // apply.
                let key = Bytes::from_static(b"no such key");
                let delete = pb::DeleteRangeRequest { key, ..Default::default() };
                let txn = self.ranges(Some(Request::RequestDeleteRange(delete)));
                self.send(client, "/etcdserverpb.KV/Txn", txn).await
            }
            _ => {
                let watch = self.watch();
                self.send(client, "/etcdserverpb.Watch/Watch", watch).await
            }
        }
    }

    async fn send(
        &mut self,
        client: &mut Client,
        path: &'static str,
        request: impl Message + Default + 'static,
    ) -> Result<Unread, Status> {
        self.workload.record(self.node, format_args!("calls {path} and does not read"));
        client.call_without_reading(path, request, TIMEOUT).await
    }

    /// A transaction that lists all keys several times, after `first`.
    fn ranges(&mut self, first: Option<Request>) -> pb::TxnRequest {
        let ranges =
            (0..self.rng.between(2, MAX_RANGES)).map(|_| Request::RequestRange(all_keys()));
        let requests = first.into_iter().chain(ranges);
        let success = requests.map(|request| pb::RequestOp { request: Some(request) }).collect();
        pb::TxnRequest { success, ..Default::default() }
    }

    /// A watch of the history, or one from now on, whose first response may be the deletion of all
    /// keys.
    fn watch(&mut self) -> pb::WatchRequest {
        let newest = *self.workload.newest.lock();
        let past = self.rng.between(1, newest.unsigned_abs()) as i64;
        let create = pb::WatchCreateRequest {
            key: Bytes::from_static(FIRST_KEY),
            range_end: Bytes::from_static(END_KEY),
            start_revision: *self.rng.pick(&[past, 0]),
            prev_kv: true,
            ..Default::default()
        };
        let create = pb::watch_request::RequestUnion::CreateRequest(create);
        pb::WatchRequest { request_union: Some(create) }
    }
}

fn all_keys() -> pb::RangeRequest {
    let key = Bytes::from_static(FIRST_KEY);
    pb::RangeRequest { key, range_end: Bytes::from_static(END_KEY), ..Default::default() }
}

fn sorted_by_value() -> pb::RangeRequest {
    pb::RangeRequest {
        sort_order: SortOrder::Descend.into(),
        sort_target: SortTarget::Value.into(),
        ..all_keys()
    }
}
