//! The KV service's writes: put, delete, transaction, compaction. Reads are in `range.rs`.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use engine::Committed;
use grpc::{Context, Payload, Status};
use observe::request;
use pb::request_op::Request;
use state::{Command, OpReply, ReadOnlyTxn, Reply, Revision, Txn, View};
use wire::etcdserverpb as pb;

use super::response::{self, Failure, UnaryResponse};
use super::{
    ServerState, admission, authorize, compaction_key, decode, range, scans, translate,
    unexpected_reply,
};

/// Bytes that etcd's quota charges per key, in addition to key and value.
const KEY_OVERHEAD: usize = 256;

/// A request that has been executed, and whose response is still to be made.
pub(super) struct Executed {
    /// The revision after it.
    pub(super) revision: Revision,
    pub(super) reply: OpReply,
    /// Has the records that the reply selects, if it selects any.
    pub(super) view: Option<Arc<View>>,
    /// True if it went through the journal.
    is_committed: bool,
}

impl Executed {
    /// Takes the result of a client's command, and notes the client as the author of its revision.
    fn of(server: &ServerState, context: &Context, committed: Committed) -> Result<Self, Status> {
        let Committed { outcome, view } = committed;
        let reply = match outcome.result? {
            Reply::Put { prev_kv } => OpReply::Put { prev_kv },
            Reply::DeleteRange { deleted, prev_kvs } => OpReply::DeleteRange { deleted, prev_kvs },
            Reply::Txn(txn) => OpReply::Txn(txn),
            _ => return Err(unexpected_reply()),
        };
        if has_changed_keys(&reply) {
            let address = context.peer.address.map(|address| address.ip());
            let certificate = context.peer.common_name();
            server.engine.provenance().note_client(outcome.revision, address, certificate);
        }
        Ok(Self { revision: outcome.revision, reply, view, is_committed: true })
    }

    async fn respond(self, server: &ServerState) -> Result<Payload, Status> {
        let Self { revision, reply, view, is_committed } = self;
        let readers = server.engine.readers();
        let header = server.header(revision);
        let Some(view) = view else {
            return Ok(Payload::Whole(response::without_records(header, reply)));
        };

        // Boxed, because this future is part of that of every write.
        Box::pin(async move {
            let explain = move |failure: Failure| {
                if is_committed { failure.after_write(revision) } else { failure.into() }
            };
            let response = UnaryResponse::of_op(header, reply, &readers.allowance);
            let mut reader = server.reader(view, response.oldest_revision());
            if is_committed {
                reader.mark_committed();
            }

            let measured = reader.run(response, UnaryResponse::measure).await;
            let (response, _) = measured.map_err(explain)?;
            response::deliver(reader, response, &server.metrics, explain).await
        })
        .await
    }
}

fn has_changed_keys(reply: &OpReply) -> bool {
    match reply {
        OpReply::Range(_) => false,
        OpReply::Put { .. } => true,
        OpReply::DeleteRange { deleted, .. } => *deleted > 0,
        OpReply::Txn(txn) => txn.responses.iter().any(|(_, reply)| has_changed_keys(reply)),
    }
}

pub(super) async fn put(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let size = message.len();
    let request: pb::PutRequest = decode(message)?;

    // The order of the checks decides which error a client sees. As in etcd, the quota comes before
    // the arguments.
    server.check_quota(put_cost(&request)).await?;
    let command = authorize::as_caller_within_size(
        server,
        context,
        Command::Put(translate::put(request)?),
        size,
    )?;

    let copies = admission::reserve_copies(server, &command).await?;
    let committed = server.commit_for_response(command).await?;
    drop(copies);
    Executed::of(server, context, committed)?.respond(server).await
}

pub(super) async fn delete_range(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let size = message.len();
    delete(server, context, decode(message)?, size).await?.respond(server).await
}

/// Commits a delete request of `size` bytes.
pub(super) async fn delete(
    server: &ServerState,
    context: &Context,
    request: pb::DeleteRangeRequest,
    size: usize,
) -> Result<Executed, Status> {
    let command = Command::DeleteRange(translate::delete_range(request)?);
    let command = authorize::as_caller_within_size(server, context, command, size)?;
    scans::pay_for_command(server, &command).await;
    let _tombstones = admission::check_deletions(server, &command).await?;
    Executed::of(server, context, server.commit_for_response(command).await?)
}

pub(super) async fn txn(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let started = Instant::now();
    let size = message.len();

    // Checked on the bytes, because it is the decoding that would use up the memory.
    let _operations = admission::check_operations(server, &message)?;
    let request = decode(message)?;
    let executed = transact(server, context, request, size).await?;

    let durations = &server.metrics.transactions;
    let durations = if executed.is_committed { &durations.writing } else { &durations.reading };
    durations.observe(started.elapsed());

    executed.respond(server).await
}

/// Executes a transaction request of `size` bytes.
pub(super) async fn transact(
    server: &ServerState,
    context: &Context,
    request: pb::TxnRequest,
    size: usize,
) -> Result<Executed, Status> {
    server.check_quota(txn_cost(&request)).await?;
    let (mut txn, serializable) = translate::txn(request, server.limits.max_txn_ops)?;
    if txn.is_read_only() {
        return Box::pin(read_only_txn(server, context, txn, serializable)).await;
    }

    // etcd checks permissions key by key, so it answers this without a user too. The journal stays
    // closed to such a caller.
    if let Some(reply) = txn.reply_without_keys()
        && authorize::lacks_user(server, context)?
    {
        let revision = server.read_view(false).await?.revision();
        let reply = OpReply::Txn(reply);
        return Ok(Executed { revision, reply, view: None, is_committed: false });
    }

    let has_creation = compaction_key::add_creation(&mut txn);
    let command = authorize::as_caller_within_size(server, context, Command::Txn(txn), size)?;
    scans::pay_for_command(server, &command).await;
    let _tombstones = admission::check_deletions(server, &command).await?;
    let _copies = admission::reserve_copies(server, &command).await?;

    let mut executed = Executed::of(server, context, server.commit_for_response(command).await?)?;
    if has_creation {
        compaction_key::hide_creation(&mut executed.reply);
    }
    Ok(executed)
}

/// Executes a read-only transaction on a view, without a journal entry.
async fn read_only_txn(
    server: &ServerState,
    context: &Context,
    txn: Txn,
    serializable: bool,
) -> Result<Executed, Status> {
    let started = Instant::now();

    // The view comes first, so that the permissions are at least as new as its data.
    let view = server.read_view(serializable).await?;
    authorize::may_read_txn(server, context, &txn)?;

    let readers = server.engine.readers();
    let revision = view.revision();
    let txn = ReadOnlyTxn::new(txn, &view, readers.allowance.clone());
    let mut reader = server.reader(view, txn.oldest_revision());
    let (txn, succeeded) = reader.run(txn, |txn, view, turn| Ok(txn.decide(view, turn)?)).await?;

    let reply = txn.reply(succeeded);
    let describe = || request::of_txn(txn.txn());
    range::record_read(server, "read-only txn ", started, reply.is_ok(), describe, String::new);
    let reply = reply?;
    server.metrics.store.operations.txn(txn.txn(), &reply);

    let view = Some(reader.into_view()?);
    Ok(Executed { revision, reply: OpReply::Txn(reply), view, is_committed: false })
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
