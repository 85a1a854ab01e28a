//! The interface for HTTP requests that share a connection with gRPC.

use std::sync::Arc;

use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use parking_lot::Mutex;

use super::body::ReplyBody;

/// Handles requests that are not gRPC.
pub trait Web: Clone + Send + Sync + 'static {
    /// Handles one request. The future or response body is dropped when the client disconnects.
    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<ReplyBody>> + Send;

    /// Returns true if an HTTP/1 half-close cancels this request. Otherwise the response is still
    /// sent.
    fn gone_when_silent(&self, request: &Request<Incoming>) -> bool;
}

/// A response extension with the task that serves an upgraded HTTP/1 connection. The task is
/// dropped with the connection.
#[derive(Clone, Default)]
pub struct Afterwards(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl Afterwards {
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
