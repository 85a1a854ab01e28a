//! The life of one audit record, from the arrival of a request to its result or cancellation.

use std::sync::Arc;
use std::time::SystemTime;

use audit::{AuditLog, Record};
use bytes::Bytes;
use grpc::{Code, Context, PREFIX, Peer, Status};
use tokio::sync::watch;

use super::{request, response, revocation};
use crate::authorize::{self, StreamCredentials};
use crate::{Method, ServerState};

const CANCELED: Status =
    Status::fixed(Code::Canceled, "canceled or timed out; the request may have taken effect");

/// The origin of a gRPC call, shared by all requests of a stream.
pub(super) struct Call {
    pub(super) method: Method,
    server: Arc<ServerState>,
    log: Arc<AuditLog>,
    credentials: StreamCredentials,
    peer: Peer,
    gateway: bool,
    /// Shutdown waits until these receivers are dropped.
    _active: watch::Receiver<()>,
}

/// The record of a request in progress. Dropping it unfinished logs the request as canceled.
pub(super) struct Pending {
    call: Arc<Call>,
    record: Option<Record>,
    message: Bytes,
    admitted: bool,
}

impl Call {
    pub(super) fn new(auditor: &super::Auditor, method: Method, context: &Context) -> Arc<Self> {
        Arc::new(Self {
            method,
            server: Arc::clone(&auditor.server),
            log: Arc::clone(&auditor.log),
            credentials: authorize::credentials(&auditor.server, context),
            peer: context.peer.clone(),
            gateway: context.gateway,
            _active: auditor.active.subscribe(),
        })
    }

    /// Starts a record. Waits or fails if the policy selects the request and the log is blocked.
    pub(super) async fn begin(self: Arc<Self>, message: Bytes) -> Result<Pending, Status> {
        let record = self.record(Some(&message));
        let admitted = self.log.selects(&record);
        if admitted {
            self.log.admit(&record).await?;
        }
        Ok(Pending { call: self, record: Some(record), message, admitted })
    }

    /// Logs a call that failed without a usable request message.
    pub(super) fn reject(self: Arc<Self>, status: &Status) {
        let record = Some(self.record(None));
        Pending { call: self, record, message: Bytes::new(), admitted: false }.log(Err(status));
    }

    fn record(&self, message: Option<&Bytes>) -> Record {
        Record {
            received: SystemTime::now(),
            member: self.server.identity.member_id,
            user: self.user(),
            peer: self.peer.clone(),
            gateway: self.gateway,
            request: request::describe(self.method, message),
            revision: self.server.engine.view().revision().0,
            status: Status::OK,
        }
    }

    fn user(&self) -> Option<Arc<str>> {
        authorize::user_name(&self.server, &self.credentials)
    }
}

impl Pending {
    /// Logs the result: an error, or the framed response, of which the start is enough for a range.
    pub(super) async fn finish(mut self, result: Result<&Bytes, &Status>) {
        if self.call.method == Method::LeaseRevoke {
            self.add_revoked_keys(result).await;
        }
        if let Some(sequence) = self.log(result) {
            self.call.log.confirm(sequence).await;
        }
    }

    /// After any failure but a missing lease, the keys stay unknown: the revocation may still take
    /// effect, or was an attempt on keys that the caller may not write.
    async fn add_revoked_keys(&mut self, result: Result<&Bytes, &Status>) {
        let call = &self.call;
        let Some(record) = &mut self.record else { return };
        record.user = record.user.take().or_else(|| call.user());
        match result {
            Ok(framed) if call.log.selects(record) => {
                let Some(revision) = framed.get(PREFIX..).and_then(response::revision) else {
                    return;
                };
                let view = call.server.engine.view();
                revocation::add_keys(record, &self.message, revision, view, &call.log).await;
            }
            Err(status) if status.code == Code::NotFound => {
                record.request.may_delete_any_key = false;
            }
            _ => {}
        }
    }

    fn log(&mut self, result: Result<&Bytes, &Status>) -> Option<u64> {
        let mut record = self.record.take()?;
        let call = &self.call;
        if call.method == Method::Authenticate && result.is_ok() {
            record.user = record.login_name().map(Arc::from);
        }
        // A member may learn of a new token only while it serves a linearizable request.
        record.user = record.user.or_else(|| call.user());
        if !call.log.selects(&record) {
            return None;
        }
        let mut revision = None;
        match result {
            Ok(framed) => {
                let message = framed.slice(PREFIX.min(framed.len())..);
                revision = response::revision(&message);
                response::add_results(&mut record, call.method, &self.message, &message);
            }
            Err(status) => record.status = status.clone(),
        }
        record.revision = revision.unwrap_or_else(|| call.server.engine.view().revision().0);
        call.log.push(&record, self.admitted)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.log(Err(&CANCELED));
    }
}
