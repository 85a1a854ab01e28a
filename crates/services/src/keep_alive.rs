//! A stream of lease renewals.
//!
//! A client sends the renewals of all its leases on one stream. In a cluster each takes a round
//! trip, so one after the other, a member 200 ms from the leader would renew five leases a second
//! and let the rest expire. The renewals of a stream therefore overlap. The responses keep the
//! order of the requests, by which the audit log and some clients pair them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::{self, Fuse, FuturesOrdered};
use futures::{FutureExt, StreamExt, future};
use grpc::{Context, Messages, Requests, Status, frame};
use state::LeaseId;
use wire::etcdserverpb as pb;

use super::authorize::{self, StreamCredentials};
use super::pacing::{Lane, cost};
use super::{ServerState, decode};

/// The renewals of one stream whose responses have not been sent. Further requests stay unread.
const MAX_PENDING: usize = 128;

/// One client's keep-alive stream.
struct KeepAliveCall {
    server: Arc<ServerState>,
    credentials: Arc<StreamCredentials>,
    /// Nothing is read from it while a request is `admitting` or `held`.
    requests: Fuse<Requests>,
    admitting: Option<BoxFuture<'static, Result<Renewal, Status>>>,
    /// Waits for an earlier renewal of its lease. If the two overlapped, the earlier could find the
    /// lease expired and the later alive.
    held: Option<Renewal>,
    pending: FuturesOrdered<BoxFuture<'static, Result<Bytes, Status>>>,
    /// The leases of `pending`, in its order.
    leases: VecDeque<LeaseId>,
}

/// A request that the caller is permitted to make.
struct Renewal {
    id: LeaseId,
    /// From before the renewal: the client must not conclude that the lease was alive at a later
    /// revision.
    header: pb::ResponseHeader,
}

pub(super) fn keep_alive(
    server: &Arc<ServerState>,
    context: &Context,
    requests: Requests,
) -> Messages {
    let call = KeepAliveCall {
        server: Arc::clone(server),
        credentials: Arc::new(authorize::credentials(server, context)),
        requests: requests.fuse(),
        admitting: None,
        held: None,
        pending: FuturesOrdered::new(),
        leases: VecDeque::new(),
    };
    Box::pin(stream::unfold(Some(call), |call| async move {
        let mut call = call?;
        match call.next().await? {
            Ok(message) => Some((Ok(message), Some(call))),
            Err(status) => Some((Err(status), None)),
        }
    }))
}

impl KeepAliveCall {
    /// The next response; `None` once the client has half-closed and has all its responses.
    async fn next(&mut self) -> Option<Result<Bytes, Status>> {
        // A single server has the deadlines in its own memory, so there is nothing to overlap.
        if self.server.engine.is_standalone() {
            let request = self.requests.next().await?;
            return Some(match admit(&self.server, &self.credentials, request).await {
                Ok(renewal) => renew(&self.server, renewal).await,
                Err(status) => Err(status),
            });
        }

        loop {
            if let Some(renewal) = self.held.take_if(|held| !self.leases.contains(&held.id)) {
                self.begin_renewal(renewal);
            }

            let is_free = self.admitting.is_none() && self.held.is_none();
            let may_read = is_free && self.pending.len() < MAX_PENDING;
            tokio::select! {
                biased;
                Some(response) = self.pending.next() => {
                    self.leases.pop_front();
                    return Some(response);
                }
                Some(admitted) = OptionFuture::from(self.admitting.as_mut()) => {
                    self.end_admission(admitted);
                }
                Some(request) = self.requests.next(), if may_read => self.begin_admission(request),
                else => return None,
            }
        }
    }

    fn begin_admission(&mut self, request: Result<Bytes, Status>) {
        let server = Arc::clone(&self.server);
        let credentials = Arc::clone(&self.credentials);
        let mut admission = async move { admit(&server, &credentials, request).await }.boxed();

        // Most requests have nothing to wait for, and need no task.
        match admission.as_mut().now_or_never() {
            Some(admitted) => self.end_admission(admitted),
            None => self.admitting = Some(as_task(admission)),
        }
    }

    fn end_admission(&mut self, admitted: Result<Renewal, Status>) {
        self.admitting = None;
        match admitted {
            Ok(renewal) => self.held = Some(renewal),
            // The error ends the stream, after the responses to the earlier requests.
            Err(status) => {
                let none: Requests = Box::pin(stream::empty());
                self.requests = none.fuse();
                self.pending.push_back(future::ready(Err(status)).boxed());
            }
        }
    }

    fn begin_renewal(&mut self, renewal: Renewal) {
        let server = Arc::clone(&self.server);
        self.leases.push_back(renewal.id);
        self.pending.push_back(as_task(async move { renew(&server, renewal).await }));
    }
}

/// Runs `work` as a task, which ends when the result is dropped. The stream itself is not polled
/// while its client does not read, and a renewal that stood still in the queue of the read barrier
/// would hold up every linearizable read of the member.
fn as_task<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> BoxFuture<'static, T> {
    let (task, result) = work.remote_handle();
    tokio::spawn(task);
    result.boxed()
}

async fn admit(
    server: &ServerState,
    credentials: &StreamCredentials,
    request: Result<Bytes, Status>,
) -> Result<Renewal, Status> {
    let request = request?;
    server.pacing().wait(Lane::Heartbeat, cost::of_receiving(request.len())).await;
    let request: pb::LeaseKeepAliveRequest = decode(request)?;

    let renewal = Renewal { id: LeaseId(request.id), header: server.current_header() };
    authorize::may_renew(server, credentials, renewal.id).await?;
    Ok(renewal)
}

async fn renew(server: &ServerState, Renewal { id, header }: Renewal) -> Result<Bytes, Status> {
    let ttl = server.engine.leases().keep_alive(id).await?;
    server.metrics.leases.renewed.fetch_add(u64::from(ttl != 0), Relaxed);
    Ok(frame(&pb::LeaseKeepAliveResponse { header: Some(header), id: id.0, ttl }))
}
