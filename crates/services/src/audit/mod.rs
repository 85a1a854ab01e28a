//! Wraps request handlers to produce audit records. It reads only the encoded requests and
//! responses, so handlers know nothing of it and nothing runs without `--audit-policy`.

mod pending;
mod request;
mod response;
mod revocation;
mod stream;

use std::sync::Arc;

use audit::AuditLog;
use bytes::Bytes;
use grpc::{Context, Messages, Payload, Requests, Status};
use pending::Call;
use stream::StreamAudit;
use tokio::sync::watch;

use super::{Method, ServerState};

/// Connects the services of one member to its audit log.
pub(super) struct Auditor {
    server: Arc<ServerState>,
    pub(super) log: Arc<AuditLog>,
    /// Has one receiver per call in progress.
    active: watch::Sender<()>,
}

impl Auditor {
    pub(super) fn new(server: Arc<ServerState>, log: AuditLog) -> Self {
        Self { server, log: Arc::new(log), active: watch::Sender::new(()) }
    }

    /// Runs `handler` if the log admits the request, and records its result.
    pub(super) async fn unary(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
        handler: impl Future<Output = Result<Payload, Status>>,
    ) -> Result<Payload, Status> {
        let pending = Call::new(self, method, context).begin(message).await?;
        let (start, result) = match handler.await {
            Ok(Payload::Whole(message)) => (Ok(message.clone()), Ok(Payload::Whole(message))),
            Ok(Payload::Pieces(pieces)) => {
                (Ok(pieces.outline.clone()), Ok(Payload::Pieces(pieces)))
            }
            Err(status) => (Err(status.clone()), Err(status)),
        };
        pending.finish(start.as_ref()).await;
        result
    }

    /// Records a server stream when it opens, before any data is sent.
    pub(super) async fn server_stream(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
        handler: impl Future<Output = Result<Messages, Status>>,
    ) -> Result<Messages, Status> {
        let pending = Call::new(self, method, context).begin(message).await?;
        let result = handler.await;
        let start = result.as_ref().map(|_| Bytes::new()).map_err(Status::clone);
        pending.finish(start.as_ref()).await;
        result
    }

    /// Records the requests of a bidirectional stream, or the failure to open it.
    pub(super) fn bidirectional(
        &self,
        method: Method,
        context: &Context,
        requests: Requests,
        handler: impl FnOnce(Requests) -> Result<Messages, Status>,
    ) -> Result<Messages, Status> {
        let audit = StreamAudit::new(Call::new(self, method, context));
        let responses = handler(Arc::clone(&audit).wrap_requests(requests));
        let responses = responses.inspect_err(|status| self.rejected(method, context, status))?;
        Ok(audit.wrap_responses(responses))
    }

    /// Records a call that was rejected before its message was decoded.
    pub(super) fn rejected(&self, method: Method, context: &Context, status: &Status) {
        Call::new(self, method, context).reject(status);
    }

    /// Writes the remaining records, including those of calls that the shutdown cancels.
    pub(super) async fn flush(&self) {
        self.log.flush(self.active.closed()).await;
    }
}
