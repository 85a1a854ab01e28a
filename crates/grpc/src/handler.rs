//! The interface for HTTP requests that share a connection with gRPC.

use std::sync::Arc;

use futures::future::BoxFuture;
use http::{Request, Response};
use parking_lot::Mutex;

use super::body::{ReplyBody, RequestBody};

/// Handles requests that are not gRPC.
pub trait HttpHandler: Clone + Send + Sync + 'static {
    /// Handles one request. The future or response body is dropped when the client disconnects.
    fn handle(
        &self,
        request: Request<RequestBody>,
    ) -> impl Future<Output = Response<ReplyBody>> + Send;

    /// Returns true if an HTTP/1 half-close cancels this request. Otherwise the response is still
    /// sent.
    fn cancels_on_half_close(&self, request: &Request<RequestBody>) -> bool;
}

/// A response extension with the task that serves an upgraded HTTP/1 connection. The task is
/// dropped with the connection.
#[derive(Clone, Default)]
pub struct UpgradeTask(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl UpgradeTask {
    /// Wraps the task that serves the new protocol.
    #[must_use]
    pub fn new(other: BoxFuture<'static, ()>) -> Self {
        Self(Arc::new(Mutex::new(Some(other))))
    }

    pub(super) fn put(&self, other: Self) {
        *self.0.lock() = other.take();
    }

    pub(super) fn take(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.lock().take()
    }
}
