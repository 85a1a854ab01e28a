//! Reads of the KV service. A read pins a view and blocks no write. Large responses are encoded
//! while they are sent, and long scans run on the blocking thread pool.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use futures::stream;
use state::{RangePage, RangeQuery, Refusal, Revision, Sort, SortOrder, SortTarget, View};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::encode::{Part, range_reply};
use super::{Services, decode, status, translate};
use crate::grpc::{Code, Context, Messages, Payload, Status};
use crate::observe::request;
use crate::wire::etcdserverpb as pb;
use pb::ResponseHeader as Header;

/// A scan of more keys than this would stall other tasks on its runtime worker.
const HEAVY: i64 = 10_000;
/// Keys in the first chunk of a stream. Later chunks adapt to the size in bytes.
const FIRST_CHUNK: usize = 10;

impl Services {
    pub(super) async fn range(&self, context: &Context, message: Bytes) -> Result<Payload, Status> {
        let (query, serializable) = translate::range(decode(message)?)?;
        let began = Instant::now();
        let view = self.read_view(serializable).await?;
        self.may_read(context, &query.range)?;
        self.metrics.store.operations.ranges.fetch_add(1, Relaxed);
        let header = self.header(view.revision());
        let found = if is_heavy(&view, &query) {
            let query = query.clone();
            Box::pin(aside(move || find(&view, &query, header))).await?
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
        self.was_read("read-only range ", began, found.is_ok(), describe, response);
        let (page, part, length) = found?;
        range_reply(page, part, length)
    }

    /// Executes a range request. Returns the view's revision and the result.
    pub(super) async fn page(
        &self,
        context: &Context,
        request: pb::RangeRequest,
    ) -> Result<(Revision, RangePage), Status> {
        let (query, serializable) = translate::range(request)?;
        let view = self.read_view(serializable).await?;
        self.may_read(context, &query.range)?;
        let revision = view.revision();
        Ok((revision, self.look(view, query).await?))
    }

    /// Runs a query, on the blocking pool if it is expensive.
    async fn look(&self, view: Arc<View>, query: RangeQuery) -> Result<RangePage, Status> {
        self.metrics.store.operations.ranges.fetch_add(1, Relaxed);
        Ok(if is_heavy(&view, &query) {
            aside(move || view.range(&query)).await??
        } else {
            view.range(&query)?
        })
    }

    /// The view for a serializable or linearizable read.
    pub(super) async fn read_view(&self, serializable: bool) -> Result<Arc<View>, Status> {
        if serializable {
            return Ok(self.engine.serializable_view()?);
        }
        let view = self.engine.linearizable_view().await;
        if view.is_err() {
            self.metrics.read_indexes_failed.fetch_add(1, Relaxed);
        }
        Ok(view?)
    }

    /// Records the latency of a read, and logs it if it was slow.
    pub(super) fn was_read(
        &self,
        prefix: &str,
        began: Instant,
        success: bool,
        request: impl FnOnce() -> String,
        response: impl FnOnce() -> String,
    ) {
        let took = began.elapsed();
        if let Some(span) = crate::observe::spans::current() {
            span.steps_around("decode", began, "read");
        }
        let store = &self.metrics.store;
        store.range[usize::from(success)].observe(took);
        if took > store.warn_after {
            store.slow_applies.fetch_add(1, Relaxed);
            request::warn_of_slow_read(took, store.warn_after, prefix, &request(), &response());
        }
    }

    pub(super) async fn range_stream(
        &self,
        context: &Context,
        request: pb::RangeRequest,
    ) -> Result<Messages, Status> {
        let (mut query, serializable) = translate::range(request)?;
        let ascending = query.sort == Sort { order: SortOrder::Ascend, target: SortTarget::Key };
        if query.sort.order != SortOrder::None && !ascending {
            return Err(status::STREAM_SORTS);
        }
        if ascending {
            query.sort = Sort::default();
        }
        if has_filters(&query) {
            return Err(status::STREAM_FILTERS);
        }
        let view = self.read_view(serializable).await?;
        self.may_read(context, &query.range)?;
        let header = self.header(view.revision());
        let page = self.look(view, query).await?;
        let rest = Part::whole(header, &page);
        let target = self.limits.max_request_bytes;
        let chunks = Chunks { page, rest, keys: FIRST_CHUNK, target, over: false };
        Ok(Box::pin(stream::iter(chunks)))
    }
}

/// Runs a query and computes the length of its response.
fn find(
    view: &View,
    query: &RangeQuery,
    header: Header,
) -> Result<(RangePage, Part, usize), Refusal> {
    let page = view.range(query)?;
    let part = Part::whole(header, &page);
    let length = part.length(&page);
    Ok((page, part, length))
}

/// A page cut into messages of about the same size.
struct Chunks {
    page: RangePage,
    rest: Part,
    keys: usize,
    target: usize,
    over: bool,
}

impl Iterator for Chunks {
    type Item = Result<Bytes, Status>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.over {
            return None;
        }
        let mut chunk = self.rest;
        if chunk.to - chunk.from > self.keys {
            // Only the last chunk has the header and the count.
            chunk =
                Part { header: None, to: chunk.from + self.keys, more: false, count: 0, ..chunk };
        } else {
            self.over = true;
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
pub(super) fn is_heavy(view: &View, query: &RangeQuery) -> bool {
    if query.range.is_point() {
        return false;
    }
    let newest = query.revision.0 <= 0 || query.revision >= view.revision();
    let first_page = (1..=HEAVY).contains(&query.limit)
        && query.sort.order != SortOrder::Descend
        && query.sort.target == SortTarget::Key
        && !has_filters(query);
    if newest && (query.count_only || first_page) {
        return false;
    }
    view.count(&query.range, Revision(0)).is_ok_and(|count| count > HEAVY)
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
pub(super) async fn aside<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| Status::fixed(Code::Internal, "meridian: a read broke off"))
}
