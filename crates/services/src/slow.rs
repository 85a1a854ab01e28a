//! etcd's `request stats` log line for slow requests. Values are never logged.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use config::go_duration;
use grpc::{PREFIX, Payload, Status};
use observe::logs::timestamp;
use observe::request;
use prost::Message;
use wire::etcdserverpb as pb;

use super::{Method, translate};

/// The fields that etcd logs for methods without statistics.
const NO_STATS: RequestStats = RequestStats { count: -1, size: -1, content: String::new() };

struct RequestStats {
    count: i64,
    size: i64,
    content: String,
}

/// Logs a request that took longer than `--warning-unary-request-duration`.
pub(super) fn log_slow_request(
    method: Method,
    peer: Option<SocketAddr>,
    took: Duration,
    message: &Bytes,
    result: &Result<Payload, Status>,
) {
    let response = match result {
        Ok(Payload::Whole(bytes)) => bytes.slice(PREFIX.min(bytes.len())..),
        Ok(Payload::Pieces(pieces)) => pieces.outline.slice(PREFIX..),
        Err(_) => Bytes::new(),
    };
    let started = SystemTime::now().checked_sub(took).unwrap_or(SystemTime::UNIX_EPOCH);
    let stats = request_stats(method, message, &response).unwrap_or(NO_STATS);
    let (count, size) = match (result, stats.count) {
        (Ok(Payload::Pieces(_)), _) | (_, -1) => (-1, -1),
        _ => (count(method, &response), response.len() as i64),
    };
    let remote = peer.map_or_else(|| "No remote client info.".to_owned(), |peer| peer.to_string());
    let name = method.name();
    tracing::warn!(
        "start time" = timestamp(started),
        "time spent" = go_duration(took),
        remote,
        "response type" = format!("/{}/{}", name.service, name.method),
        "request count" = stats.count,
        "request size" = stats.size,
        "response count" = count,
        "response size" = size,
        "request content" = stats.content,
        "request stats"
    );
}

/// Returns `None` for other methods and for invalid requests.
fn request_stats(method: Method, message: &Bytes, response: &Bytes) -> Option<RequestStats> {
    let size = message.len() as i64;
    let message = message.clone();
    let stats = |count, content| Some(RequestStats { count, size, content });
    match method {
        Method::Range => {
            let (query, _) = translate::range(pb::RangeRequest::decode(message).ok()?).ok()?;
            stats(0, request::of_range(&query))
        }
        Method::Put => {
            let put = translate::put(pb::PutRequest::decode(message).ok()?).ok()?;
            stats(1, request::of_put(&put))
        }
        Method::DeleteRange => {
            let delete = pb::DeleteRangeRequest::decode(message).ok()?;
            stats(0, request::of_delete(&translate::delete_range(delete).ok()?))
        }
        Method::Txn => {
            let request = pb::TxnRequest::decode(message).ok()?;
            let succeeded = pb::TxnResponse::decode(response.clone()).ok()?.succeeded;
            let branch = if succeeded { &request.success } else { &request.failure };
            let size = branch.iter().map(|op| op.encoded_len() as i64).sum();
            let count = branch.len() as i64;
            let (txn, _) = translate::txn(request, usize::MAX).ok()?;
            Some(RequestStats { count, size, content: request::of_txn(&txn) })
        }
        _ => None,
    }
}

/// The number of keys matched or deleted.
fn count(method: Method, response: &Bytes) -> i64 {
    let response = response.clone();
    match method {
        Method::Range => pb::RangeResponse::decode(response).map_or(0, |response| response.count),
        Method::DeleteRange => pb::DeleteRangeResponse::decode(response).map_or(0, |r| r.deleted),
        _ => 0,
    }
}
