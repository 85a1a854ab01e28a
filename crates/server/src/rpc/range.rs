//! Reads of the KV service. A read pins a view and blocks no write. Large responses are encoded
//! while they are sent, and long scans run on the blocking thread pool.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use futures::stream;
use state::{RangePage, RangeQuery, Refusal, Revision, Sort, SortOrder, SortTarget, View};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::encode::{PageSlice, range_response};
use super::throttle::yielding;
use super::{ServerState, authorize, decode, status, translate};
use crate::grpc::{Code, Context, Messages, Payload, Status};
use crate::observe::request;
use crate::wire::etcdserverpb as pb;
use pb::ResponseHeader as Header;

/// A scan of more keys than this would stall other tasks on its runtime worker.
const MAX_INLINE_KEYS: i64 = 10_000;
/// Keys in the first chunk of a stream. Later chunks adapt to the size in bytes.
const FIRST_CHUNK: usize = 10;

pub(super) async fn range(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    let (query, serializable) = translate::range(decode(message)?)?;
    let started = Instant::now();
    let view = server.read_view(serializable).await?;
    authorize::may_read(server, context, &query.range)?;
    server.metrics.store.operations.ranges.fetch_add(1, Relaxed);
    let header = server.header(view.revision());
    let found = if is_expensive(&view, &query) {
        let query = query.clone();
        Box::pin(run_blocking(move || find(&view, &query, header))).await?
    } else {
        find(&view, &query, header)
    };
    let response = || match &found {
        Ok((page, _, length)) => {
            format!("range_response_count:{} size:{length}", page.len())
        }
        Err(_) => String::new(),
    };
    let describe = || request::of_range(&query);
    record_read(server, "read-only range ", started, found.is_ok(), describe, response);
    let (page, part, length) = found?;
    Ok(match range_response(page, part, length)? {
        Payload::Pieces(pieces) => {
            Payload::Pieces(Box::new(yielding(Arc::clone(&server.metrics), pieces)))
        }
        whole @ Payload::Whole(_) => whole,
    })
}

/// Executes a range request. Returns the view's revision and the result.
pub(super) async fn read_page(
    server: &ServerState,
    context: &Context,
    request: pb::RangeRequest,
) -> Result<(Revision, RangePage), Status> {
    let (query, serializable) = translate::range(request)?;
    let view = server.read_view(serializable).await?;
    authorize::may_read(server, context, &query.range)?;
    let revision = view.revision();
    Ok((revision, run_query(server, view, query).await?))
}

/// Runs a query, on the blocking pool if it is expensive.
async fn run_query(
    server: &ServerState,
    view: Arc<View>,
    query: RangeQuery,
) -> Result<RangePage, Status> {
    server.metrics.store.operations.ranges.fetch_add(1, Relaxed);
    Ok(if is_expensive(&view, &query) {
        run_blocking(move || view.range(&query)).await??
    } else {
        view.range(&query)?
    })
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
    if let Some(span) = crate::observe::spans::current() {
        span.steps_around("decode", started, "read");
    }
    let store = &server.metrics.store;
    store.range[usize::from(success)].observe(took);
    if took > store.warn_after {
        store.slow_applies.fetch_add(1, Relaxed);
        request::log_slow_read(took, store.warn_after, prefix, &request(), &response());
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
    if has_filters(&query) {
        return Err(status::STREAM_FILTER_UNSUPPORTED);
    }
    let view = server.read_view(serializable).await?;
    authorize::may_read(server, context, &query.range)?;
    let header = server.header(view.revision());
    let page = run_query(server, view, query).await?;
    let rest = PageSlice::whole(header, &page);
    let target = server.limits.max_request_bytes;
    let chunks = Chunks { page, rest, keys: FIRST_CHUNK, target, done: false };
    Ok(Box::pin(stream::iter(yielding(Arc::clone(&server.metrics), chunks))))
}

/// Runs a query and computes the length of its response.
fn find(
    view: &View,
    query: &RangeQuery,
    header: Header,
) -> Result<(RangePage, PageSlice, usize), Refusal> {
    let page = view.range(query)?;
    let part = PageSlice::whole(header, &page);
    let length = part.length(&page);
    Ok((page, part, length))
}

/// A page cut into messages of about the same size.
struct Chunks {
    page: RangePage,
    rest: PageSlice,
    keys: usize,
    target: usize,
    done: bool,
}

impl Iterator for Chunks {
    type Item = Result<Bytes, Status>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let mut chunk = self.rest;
        if chunk.to - chunk.from > self.keys {
            // Only the last chunk has the header and the count.
            chunk = PageSlice {
                header: None,
                to: chunk.from + self.keys,
                more: false,
                count: 0,
                ..chunk
            };
        } else {
            self.done = true;
        }
        self.rest.from = chunk.to;
        let length = chunk.length(&self.page);
        if length < self.target / 2 {
            self.keys *= 2;
        } else if length > self.target * 2 {
            self.keys = (self.keys / 2).max(1);
        }
        Some(chunk.chunk(&self.page, length))
    }
}

/// Returns true if the query may scan more than [`MAX_INLINE_KEYS`].
pub(super) fn is_expensive(view: &View, query: &RangeQuery) -> bool {
    if query.range.is_point() {
        return false;
    }
    let newest = query.revision.0 <= 0 || query.revision >= view.revision();
    let first_page = (1..=MAX_INLINE_KEYS).contains(&query.limit)
        && query.sort.order != SortOrder::Descend
        && query.sort.target == SortTarget::Key
        && !has_filters(query);
    if newest && (query.count_only || first_page) {
        return false;
    }
    view.count(&query.range, Revision(0)).is_ok_and(|count| count > MAX_INLINE_KEYS)
}

fn has_filters(query: &RangeQuery) -> bool {
    let bounds = [
        query.min_mod_revision,
        query.max_mod_revision,
        query.min_create_revision,
        query.max_create_revision,
    ];
    bounds.iter().any(|bound| bound.0 != 0)
}

/// Runs `work` on the blocking pool, or inline on a single-threaded runtime such as the
/// simulator's.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await.map_err(|_| {
        Status::fixed(Code::Internal, "meridian: internal error: the read task failed")
    })
}
