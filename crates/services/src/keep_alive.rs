//! A stream of lease renewals.
//!
//! A client sends the renewals of all its leases on one stream. In a cluster each takes a round
//! trip, so one after the other, a member 200 ms from the leader would renew five leases a second
//! and let the rest expire. The renewals of a stream therefore overlap. The responses keep the
//! order of the requests, by which the audit log and some clients pair them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use futures::future::BoxFuture;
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
    credentials: StreamCredentials,
    requests: Fuse<Requests>,
    pending: FuturesOrdered<BoxFuture<'static, Result<Bytes, Status>>>,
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
        credentials: authorize::credentials(server, context),
        requests: requests.fuse(),
        pending: FuturesOrdered::new(),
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
        loop {
            let has_room = self.pending.len() < MAX_PENDING;
            let request = tokio::select! {
                biased;
                Some(response) = self.pending.next() => return Some(response),
                Some(request) = self.requests.next(), if has_room => request,
                else => return None,
            };

            match admit(&self.server, &self.credentials, request).await {
                // A single server has the lease's deadline in its own memory.
                Ok(renewal) if self.server.shared_journal.is_none() => {
                    return Some(renew(&self.server, renewal).await);
                }
                Ok(renewal) => self.begin(renewal),
                // The error ends the stream, after the responses to the earlier requests.
                Err(status) => {
                    let none: Requests = Box::pin(stream::empty());
                    self.requests = none.fuse();
                    self.pending.push_back(future::ready(Err(status)).boxed());
                }
            }
        }
    }

    /// Runs a renewal as a task, which ends with the stream. The stream itself is not polled while
    /// its client does not read, and a renewal that stood still in the queue of the read barrier
    /// would hold up every linearizable read of the member.
    fn begin(&mut self, renewal: Renewal) {
        let server = Arc::clone(&self.server);
        let (task, response) = async move { renew(&server, renewal).await }.remote_handle();
        tokio::spawn(task);
        self.pending.push_back(response.boxed());
    }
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
