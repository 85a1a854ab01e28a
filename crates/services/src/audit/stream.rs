//! Audits bidirectional streams: one record per watch creation and per lease renewal. Both are
//! answered in request order, so a FIFO pairs requests with responses.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use grpc::{Boundaries, Messages, PREFIX, Requests, Status};
use parking_lot::Mutex;
use wire::etcdserverpb as pb;

use super::pending::{Call, Pending};
use super::request::{parse, watch_create};
use crate::Method;

/// The requests of one stream that await a response. Their number is bounded because handlers stop
/// reading requests while their responses are not read.
pub(super) struct StreamAudit {
    call: Arc<Call>,
    pending: Mutex<VecDeque<Pending>>,
}

impl StreamAudit {
    pub(super) fn new(call: Arc<Call>) -> Arc<Self> {
        Arc::new(Self { call, pending: Mutex::default() })
    }

    pub(super) fn wrap_requests(self: Arc<Self>, requests: Requests) -> Requests {
        Box::pin(requests.then(move |request| Arc::clone(&self).on_request(request)))
    }

    pub(super) fn wrap_responses(self: Arc<Self>, responses: Messages) -> Messages {
        let mut boundaries = Boundaries::default();
        Box::pin(responses.then(move |response| {
            // Only events come in pieces, and they answer no request.
            let is_piece =
                response.as_ref().is_ok_and(|bytes| !boundaries.place_of(bytes).is_whole());
            let audit = Arc::clone(&self);
            async move { if is_piece { response } else { audit.on_response(response).await } }
        }))
    }

    async fn on_request(self: Arc<Self>, request: Result<Bytes, Status>) -> Result<Bytes, Status> {
        let message = request?;
        if self.call.method != Method::Watch || watch_create(&message).is_some() {
            let pending = Arc::clone(&self.call).begin(message.clone()).await?;
            self.pending.lock().push_back(pending);
        }
        Ok(message)
    }

    async fn on_response(
        self: Arc<Self>,
        response: Result<Bytes, Status>,
    ) -> Result<Bytes, Status> {
        for pending in self.answered_by(response.as_ref()) {
            pending.finish(response.as_ref()).await;
        }
        response
    }

    /// An error ends the stream and answers all pending requests. Watch events answer none.
    fn answered_by(&self, response: Result<&Bytes, &Status>) -> Vec<Pending> {
        let mut pending = self.pending.lock();
        let count = match response {
            _ if pending.is_empty() => 0,
            Err(_) => pending.len(),
            Ok(framed) if self.call.method == Method::Watch => {
                let response = parse::<pb::WatchResponse>(&framed.slice(PREFIX..));
                usize::from(response.is_some_and(|response| response.created))
            }
            Ok(_) => 1,
        };
        pending.drain(..count).collect()
    }
}
