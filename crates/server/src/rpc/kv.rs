//! The KV service's writes: put, delete, transaction, compaction. Reads are in `range.rs`.

use std::time::Instant;

use bytes::Bytes;
use state::{Command, KeyValue, Op, Outcome, Reply, Revision, Txn, TxnReply};

use super::{ServerState, authorize, decode, range, reply, translate, unexpected_reply};
use crate::grpc::{Context, Payload, Status};
use crate::observe::request;
use crate::wire::etcdserverpb as pb;
use pb::request_op::Request;

/// Bytes that etcd's quota charges per key, in addition to key and value.
const KEY_OVERHEAD: usize = 256;

pub(super) async fn put(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let size = message.len();
    let request: pb::PutRequest = decode(message)?;
    server.check_quota(put_cost(&request)).await?;
    let command = authorize::as_caller_within_size(
        server,
        context,
        Command::Put(translate::put(request)?),
        size,
    )?;
    let outcome = server.commit(command).await?;
    let Reply::Put { prev_kv } = outcome.result? else { return Err(unexpected_reply()) };
    reply(&translate::put_response(server.header(outcome.revision), prev_kv))
}

pub(super) async fn delete_range(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let size = message.len();
    let (revision, deleted, prev_kvs) = delete(server, context, decode(message)?, size).await?;
    reply(&translate::delete_response(server.header(revision), deleted, prev_kvs))
}

/// Commits a delete request of `size` bytes. Returns the revision, the number of deleted keys and,
/// if requested, their previous values.
pub(super) async fn delete(
    server: &ServerState,
    context: &Context,
    request: pb::DeleteRangeRequest,
    size: usize,
) -> Result<(Revision, i64, Vec<KeyValue>), Status> {
    let command = Command::DeleteRange(translate::delete_range(request)?);
    let command = authorize::as_caller_within_size(server, context, command, size)?;
    let outcome = server.commit(command).await?;
    let Reply::DeleteRange { deleted, prev_kvs } = outcome.result? else {
        return Err(unexpected_reply());
    };
    Ok((outcome.revision, deleted, prev_kvs))
}

pub(super) async fn txn(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let size = message.len();
    let (revision, response) = transact(server, context, decode(message)?, size).await?;
    reply(&translate::txn_response(server.header(revision), response))
}

/// Executes a transaction request of `size` bytes.
pub(super) async fn transact(
    server: &ServerState,
    context: &Context,
    request: pb::TxnRequest,
    size: usize,
) -> Result<(Revision, TxnReply), Status> {
    server.check_quota(txn_cost(&request)).await?;
    let (txn, serializable) = translate::txn(request, server.limits.max_txn_ops)?;
    if txn.is_read_only() {
        return read_only_txn(server, context, &txn, serializable).await;
    }
    let command = authorize::as_caller_within_size(server, context, Command::Txn(txn), size)?;
    let Outcome { revision, result } = server.commit(command).await?;
    let Reply::Txn(response) = result? else { return Err(unexpected_reply()) };
    Ok((revision, response))
}

/// Executes a read-only transaction on a view, without a journal entry.
async fn read_only_txn(
    server: &ServerState,
    context: &Context,
    txn: &Txn,
    serializable: bool,
) -> Result<(Revision, TxnReply), Status> {
    let started = Instant::now();
    let view = server.read_view(serializable).await?;
    authorize::may_read_txn(server, context, txn)?;
    let ranges = txn.success.iter().chain(&txn.failure);
    let expensive = ranges.into_iter().any(|op| match op {
        Op::Range(query) => range::is_expensive(&view, query),
        _ => false,
    });
    let revision = view.revision();
    let response = if expensive {
        let txn = txn.clone();
        range::run_blocking(move || state::txn_read_only(&view, &txn)).await?
    } else {
        state::txn_read_only(&view, txn)
    };
    let describe = || request::of_txn(txn);
    range::record_read(server, "read-only txn ", started, response.is_ok(), describe, String::new);
    let response = response?;
    server.metrics.store.operations.txn(txn, &response);
    Ok((revision, response))
}

pub(super) async fn compact(
    server: &ServerState,
    context: &Context,
    request: pb::CompactionRequest,
) -> Result<pb::CompactionResponse, Status> {
    let revision = Revision(request.revision);
    let command = authorize::as_caller(server, context, Command::Compact { revision })?;
    let outcome = server.commit(command).await?;
    if request.physical {
        server.engine.wait_for_compaction().await?;
    }
    let Reply::Compact = outcome.result? else { return Err(unexpected_reply()) };
    Ok(pb::CompactionResponse { header: Some(server.header(outcome.revision)) })
}

fn put_cost(put: &pb::PutRequest) -> usize {
    KEY_OVERHEAD + put.key.len() + put.value.len()
}

/// The cost of the more expensive branch.
fn txn_cost(txn: &pb::TxnRequest) -> usize {
    let cost = |ops: &[pb::RequestOp]| -> usize {
        ops.iter()
            .map(|op| match &op.request {
                Some(Request::RequestPut(put)) => put_cost(put),
                Some(Request::RequestTxn(txn)) => txn_cost(txn),
                _ => 0,
            })
            .sum()
    };
    cost(&txn.success).max(cost(&txn.failure))
}
