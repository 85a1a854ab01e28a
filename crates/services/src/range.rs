//! Reads of the KV service. A read pins a view and blocks no write; `response/` makes its response.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use grpc::{Context, Messages, PREFIX, Payload, Status};
use observe::request;
use state::{
    KeyValue, OpReply, Pause, RangeQuery, Records, Revision, Selection, Sort, SortOrder,
    SortTarget, Turn, Values, View,
};
use wire::etcdserverpb as pb;
use wire::status;

use super::response::{self, Halt, RangeChunks, Size, UnaryResponse};
use super::{ServerState, authorize, decode, translate};

pub(super) async fn range(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let (query, serializable) = translate::range(decode(message)?)?;
    let started = Instant::now();
    let view = view_for(server, context, &query, serializable).await?;
    let mut header = server.header(view.revision());
    if basics::planted("serializable-claims-newer") && serializable {
        tokio::task::yield_now().await;
        header = server.header(server.engine.view().revision());
    }

    if is_plain_get(&query) {
        let kv = view.get(&query.range.key);
        if let Some(message) = response::single_key(&header, kv) {
            let found = Size { records: kv.iter().len(), bytes: message.len() - PREFIX };
            record_range(server, &query, started, Some(found));
            return Ok(Payload::Whole(message));
        }
    }
    // Boxed, because this future is part of that of every call.
    Box::pin(list(server, view, header, query, started)).await
}

/// True if the request is for the present value of one key.
fn is_plain_get(query: &RangeQuery) -> bool {
    let has_options = query.keys_only || query.count_only || query.has_filters();
    query.range.is_point() && query.revision.0 <= 0 && !has_options
}

async fn list(
    server: &ServerState,
    view: Arc<View>,
    header: pb::ResponseHeader,
    query: RangeQuery,
    started: Instant,
) -> Result<Payload, Status> {
    let readers = server.engine.readers();
    let measured = async {
        let revision = view.resolve(query.revision)?;
        let reply = OpReply::Range(Selection::range(query.clone(), revision));
        let response = UnaryResponse::of_op(header, reply, &readers.allowance);
        let mut reader = server.reader(view, revision);
        let (response, size) = reader.run(response, UnaryResponse::measure).await?;
        Ok::<_, Status>((reader, response, size))
    };
    let measured = measured.await;
    record_range(server, &query, started, measured.as_ref().ok().map(|(.., found)| *found));

    let (reader, response, _) = measured?;
    response::deliver(reader, response, &server.metrics, Status::from).await
}

/// `found` is `None` if the request has failed.
fn record_range(server: &ServerState, query: &RangeQuery, started: Instant, found: Option<Size>) {
    let describe = |Size { records, bytes }| format!("range_response_count:{records} size:{bytes}");
    let response = || found.map(describe).unwrap_or_default();
    let request = || request::of_range(query);
    record_read(server, "read-only range ", started, found.is_some(), request, response);
}

/// The view on which the caller may run `query`.
async fn view_for(
    server: &ServerState,
    context: &Context,
    query: &RangeQuery,
    serializable: bool,
) -> Result<Arc<View>, Status> {
    // The view comes first, so that the permissions are at least as new as its data.
    let view = server.read_view(serializable).await?;
    authorize::may_read(server, context, &query.range)?;
    server.metrics.store.operations.ranges.fetch_add(1, Relaxed);
    Ok(view)
}

/// Executes a range request. Returns the view's revision and the first key of the result.
pub(super) async fn read_first(
    server: &ServerState,
    context: &Context,
    request: pb::RangeRequest,
) -> Result<(Revision, Option<KeyValue>), Status> {
    let (query, serializable) = translate::range(request)?;
    let view = view_for(server, context, &query, serializable).await?;
    let revision = view.resolve(query.revision)?;
    Ok((view.revision(), first_of(server, view, Selection::range(query, revision)).await?))
}

/// A copy of the first record of a selection.
pub(super) async fn first_of(
    server: &ServerState,
    view: Arc<View>,
    selection: Selection,
) -> Result<Option<KeyValue>, Status> {
    fn first(
        records: &mut Records,
        view: &View,
        turn: &mut Turn,
    ) -> Result<Option<KeyValue>, Halt> {
        let mut first = None;
        let visited = records.visit(view, Values::Skipped, turn, |kv, turn| {
            first = Some(turn.copy(kv)?);
            // Any error ends the visit.
            Err(Pause::TurnOver)
        });
        if first.is_none() {
            visited?;
        }
        Ok(first)
    }

    let readers = server.engine.readers();
    let mut reader = server.reader(view, selection.oldest_revision());
    let (_, first) = reader.run(Records::new(selection, readers.allowance.clone()), first).await?;
    Ok(first)
}

/// Records the latency of a read, and logs it if it was slow.
pub(super) fn record_read(
    server: &ServerState,
    prefix: &str,
    started: Instant,
    success: bool,
    request: impl FnOnce() -> String,
    response: impl FnOnce() -> String,
) {
    let took = started.elapsed();
    if let Some(span) = observe::spans::current() {
        span.steps_around("decode", started, "read");
    }
    let store = &server.metrics.store;
    store.range[usize::from(success)].observe(took);
    if let Some(limit) = server.exceeded(store.warn_after, took) {
        store.slow_applies.fetch_add(1, Relaxed);
        request::log_slow_read(took, limit, prefix, &request(), &response());
    }
}

pub(super) async fn range_stream(
    server: &ServerState,
    context: &Context,
    request: pb::RangeRequest,
) -> Result<Messages, Status> {
    let (mut query, serializable) = translate::range(request)?;
    let ascending = query.sort == Sort { order: SortOrder::Ascend, target: SortTarget::Key };
    if query.sort.order != SortOrder::None && !ascending {
        return Err(status::STREAM_SORT_UNSUPPORTED);
    }
    if ascending {
        query.sort = Sort::default();
    }
    if query.has_filters() {
        return Err(status::STREAM_FILTER_UNSUPPORTED);
    }

    let view = view_for(server, context, &query, serializable).await?;
    let header = server.header(view.revision());
    let revision = view.resolve(query.revision)?;

    let readers = server.engine.readers();
    let selection = Selection::range(query, revision);
    let target = server.limits.max_request_bytes;
    let chunks = RangeChunks::new(header, selection, target, &readers.allowance);
    let reader = server.reader(view, revision);
    Ok(response::pieces(reader, chunks, &server.metrics, Status::from))
}
