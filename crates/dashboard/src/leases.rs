//! Leases in the order of their deadlines, and the keys of one lease.

use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::try_join_all;
use grpc::{Code, PREFIX, Payload, Status};
use prost::Message;
use serde::Serialize;
use serde_json::Value;
use services::Method;
use state::{KeyRange, LeaseId, Revision, State};
use wire::etcdserverpb as pb;

use super::call::{encode_key, to_json};
use super::caller::{Caller, decode};

const PAGE: usize = 50;
const MAX_KEYS: usize = 500;

#[derive(Serialize)]
struct Page {
    /// The number of all leases.
    count: usize,
    leases: Vec<Lease>,
    /// How many to skip for the next page; null on the last.
    next: Option<usize>,
}

#[derive(Serialize)]
struct Lease {
    /// In hexadecimal.
    id: String,
    /// The seconds until it expires.
    left: i64,
    /// The seconds that a renewal gives it.
    granted: i64,
    /// The number of its keys.
    count: usize,
    /// The first of them.
    keys: Vec<String>,
}

pub(super) async fn list(caller: &Caller<'_>, skip: u64) -> Result<Value, Status> {
    let all: pb::LeaseLeasesResponse = caller.request(Method::LeaseLeases, ()).await?;
    let skip = all.leases.len().min(skip.try_into().unwrap_or(usize::MAX));
    let page = all.leases[skip..].iter().take(PAGE);
    let page: Vec<_> = page.map(|lease| summarize(caller, lease.id)).collect();
    let next = Some(skip + PAGE).filter(|next| *next < all.leases.len());
    let leases = try_join_all(page).await?;
    Ok(to_json(&Page { count: all.leases.len(), leases, next }))
}

/// A row of the list: a lease with the number of its keys and the first of them.
async fn summarize(caller: &Caller<'_>, id: i64) -> Result<Lease, Status> {
    // Asked for the keys of a large lease, LeaseTimeToLive would search the whole store for them.
    let mut lease = time_to_live(caller, id, false).await?;
    let count_and_first = move |state: &State| {
        let first = state.leases().keys(LeaseId(id)).next().map(Bytes::copy_from_slice);
        (state.leases().key_count(LeaseId(id)), first)
    };
    let (count, first) = caller.services.engine.inspect(count_and_first).await?;
    lease.count = count;

    // Listing the leases needed permission for all their keys, but this one may be newer.
    if let Some(key) = first {
        let range = KeyRange::point(key);
        caller.require_read(&range, Revision(0)).await?;
        lease.keys = vec![encode_key(&range.key)];
    }
    Ok(lease)
}

pub(super) async fn describe(caller: &Caller<'_>, id: &str) -> Result<Value, Status> {
    let invalid = |_| Status::fixed(Code::InvalidArgument, "a lease id is a hexadecimal number");
    let id = u64::from_str_radix(id, 16).map_err(invalid)?.cast_signed();
    Ok(to_json(&time_to_live(caller, id, true).await?))
}

async fn time_to_live(caller: &Caller<'_>, id: i64, keys: bool) -> Result<Lease, Status> {
    let request = pb::LeaseTimeToLiveRequest { id, keys };
    let mut keys = FirstKeys::default();
    let lease: pb::LeaseTimeToLiveResponse =
        match caller.send(Method::LeaseTimeToLive, request).await? {
            Payload::Whole(framed) => {
                keys.read(&framed);
                decode(&framed)?
            }
            Payload::Pieces(mut pieces) => {
                while let Some(piece) = pieces.stream.try_next().await? {
                    keys.read(&piece);
                    tokio::task::yield_now().await;
                }
                decode(&pieces.outline)?
            }
        };
    Ok(Lease {
        id: format!("{id:x}"),
        left: lease.ttl,
        granted: lease.granted_ttl,
        count: keys.count,
        keys: keys.first,
    })
}

/// Counts the keys of a `LeaseTimeToLiveResponse` and keeps the first ones.
#[derive(Default)]
struct FirstKeys {
    has_begun: bool,
    count: usize,
    first: Vec<String>,
}

impl FirstKeys {
    /// A piece of this response ends between two keys, so it can be decoded like a whole one.
    fn read(&mut self, piece: &Bytes) {
        let prefix = if std::mem::replace(&mut self.has_begun, true) { 0 } else { PREFIX };
        let part = pb::LeaseTimeToLiveResponse::decode(piece.slice(prefix..)).unwrap_or_default();
        self.count += part.keys.len();
        let wanted = part.keys.iter().take(MAX_KEYS - self.first.len());
        self.first.extend(wanted.map(|key| encode_key(key)));
    }
}
