//! The Watch service: connects a gRPC stream to a stream of the engine's watch hub. It survives the
//! client's half-close, and ends when the client cancels or the engine stops.
//!
//! The engine decides which responses there are, and in which order. This module must keep two
//! things true:
//!
//! * **The order stays.** A large response is encoded piece by piece, and nothing else is taken
//!   from the engine until it is complete. A progress notification that overtook events would tell
//!   the client that it has seen them.
//! * **No event is sent from after a permission was revoked.** Apply publishes permissions before
//!   the view that has the events. So whoever holds events, and only then looks for a change of
//!   permissions, sees every change that came before them.

use std::sync::Arc;

use bytes::Bytes;
use engine::watch::{Create, Response, Stream};
use futures::{FutureExt, StreamExt, stream};
use grpc::{Code, Context, Messages, Requests, Status};
use observe::usage::WatchCount;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;
use state::{Auth, AuthRevision, Identity, KeyRange, Refusal, Revision};
use tokio::sync::watch::Receiver;
use wire::etcdserverpb as pb;
use wire::status;

use super::audience::Audience;
use super::authorize::StreamCredentials;
use super::pacing::{Debt, Lane, cost};
use super::response::{self, Encoder, EventMessages, Failure, Reader, Remainder};
use super::{ServerState, authorize, decode, scans, usage};

/// Queued responses that are sent in a row before the client's requests are checked again.
const MAX_BURST: u8 = 16;

/// One client's watch stream.
struct WatchCall {
    server: Arc<ServerState>,
    audience: Audience,
    stream: Stream,
    /// None once the client has half-closed.
    requests: Option<Requests>,
    permissions: Permissions,
    count: WatchCount,
    /// Responses taken since requests were last checked.
    burst: u8,
    /// No other response may be sent before the rest of this one.
    sending: Option<Box<Sending>>,
    /// What the stream has sent and not yet paid for.
    debt: Debt,
}

/// A response with events, of which some pieces are still to be made.
struct Sending {
    watch_id: i64,
    reader: Reader,
    messages: EventMessages,
    /// What follows the last piece that was sent.
    remainder: Remainder,
}

/// The authorization state of a watch stream.
struct Permissions {
    credentials: StreamCredentials,
    /// The user who last created a watcher. As in etcd, watchers outlive the token; the user's
    /// permissions are checked again whenever they change.
    user: Option<Arc<str>>,
    changes: Receiver<Arc<Auth>>,
    /// The permissions against which the watchers were last checked.
    checked: AuthVersion,
}

/// Changes whenever the result of a permission check may change.
#[derive(Clone, Copy, PartialEq, Eq)]
struct AuthVersion {
    is_enabled: bool,
    revision: AuthRevision,
}

impl AuthVersion {
    fn of(auth: &Auth) -> Self {
        Self { is_enabled: auth.is_enabled(), revision: auth.revision() }
    }
}

pub(super) fn watch(
    server: &Arc<ServerState>,
    audience: Audience,
    context: &Context,
    requests: Requests,
) -> Messages {
    let stream = server.engine.watch();
    let changes = server.engine.auth_changes();
    let checked = AuthVersion::of(&changes.borrow());
    let permissions = Permissions {
        credentials: authorize::credentials(server, context),
        user: None,
        changes,
        checked,
    };
    let call = WatchCall {
        server: Arc::clone(server),
        audience,
        stream,
        requests: Some(requests),
        permissions,
        count: usage::watch_count(server, context),
        burst: 0,
        sending: None,
        debt: Debt::default(),
    };
    Box::pin(stream::unfold(Some(Box::new(call)), |call| async move {
        let mut call = call?;
        match call.next().await {
            Ok(message) => Some((Ok(message), Some(call))),
            Err(status) => Some((Err(status), None)),
        }
    }))
}

impl WatchCall {
    /// The next response, or the next piece of a large one. An error ends the stream.
    async fn next(&mut self) -> Result<Bytes, Status> {
        loop {
            if let Some(sending) = self.sending.take() {
                match self.next_piece(*sending).await? {
                    Some(piece) => return Ok(self.paid(piece).await),
                    None => continue,
                }
            }

            let mut response = match self.queued_response() {
                Some(response) => response,
                None => self.wait_for_response().await?,
            };
            self.count.observe(&response);
            let header = self.server.header(response.revision);
            let Some(events) = response.events.take() else {
                // A progress notification does not wait for the debt of the events before it.
                self.server.pacing().wait(Lane::Heartbeat, cost::MESSAGE).await;
                return Ok(response::without_events(header, response));
            };

            // Permissions are looked at after the events were taken. The other way round, a
            // revocation and a write after it could both be published between the two steps.
            let watch_id = response.watch_id;
            if self.was_revoked(watch_id) {
                continue;
            }

            let allowance = &self.server.engine.readers().allowance;
            if let Some(message) =
                response::with_shared_events(&header, watch_id, &events, allowance)
            {
                return Ok(self.paid(message).await);
            }

            let reader = Reader::of_held(events.view().clone(), self.server.pacing());
            let messages = EventMessages::new(header, watch_id, events, allowance);
            let sending = Sending { watch_id, reader, messages, remainder: Remainder::Messages };
            if let Some(piece) = self.next_piece(sending).await? {
                return Ok(self.paid(piece).await);
            }
        }
    }

    /// On a host, holds events back until the account may send them. Meanwhile the engine treats
    /// the stream like one whose client reads slowly.
    async fn paid(&mut self, piece: Bytes) -> Bytes {
        let units = cost::MESSAGE + cost::of_sending(piece.len());
        self.debt.incur(units, self.server.pacing()).await;
        piece
    }

    /// Makes a piece and keeps what remains. Returns `None` if the response is dropped, which is
    /// possible only between two messages.
    async fn next_piece(&mut self, sending: Sending) -> Result<Option<Bytes>, Status> {
        let Sending { watch_id, mut reader, messages, remainder } = sending;

        // A message's prefix has announced its length. Once it is begun, the client would take
        // whatever comes next for its rest, so it is either finished or the whole stream fails.
        let is_between_messages = remainder == Remainder::Messages;
        if is_between_messages && self.was_revoked(watch_id) {
            return Ok(None);
        }

        match reader.run(messages, Encoder::next_piece).await {
            Ok((messages, piece)) => {
                let remainder = piece.remainder;
                if remainder != Remainder::Nothing {
                    self.sending =
                        Some(Box::new(Sending { watch_id, reader, messages, remainder }));
                }
                Ok(Some(piece.bytes))
            }
            // The client resumes after this status, perhaps at a member that has the value.
            Err(Failure::Unreadable(record)) if record.is_passing => {
                Err(Failure::Unreadable(record).into())
            }
            // These concern one watcher, and the others of the stream go on.
            Err(failure @ (Failure::Unreadable(_) | Failure::TooLarge(_)))
                if is_between_messages =>
            {
                self.stream.abandon(watch_id, self.audience.tell(failure.into()).to_string());
                Ok(None)
            }
            Err(failure) => Err(failure.into()),
        }
    }

    /// Applies a change of permissions, and returns true if that has ended this watcher. Call it
    /// before each message with events: a change is published before the events that follow it.
    fn was_revoked(&mut self, watch_id: i64) -> bool {
        self.permissions.changes.has_changed().unwrap_or(false)
            && self.reauthorize().contains(&watch_id)
    }

    /// Takes a response without registering for requests and permission changes, which takes locks
    /// that all streams share.
    fn queued_response(&mut self) -> Option<Response> {
        // Without this limit, a stream that always has events would never read a request, not even
        // the one that cancels its busiest watcher.
        if self.burst == MAX_BURST || !self.stream.has_queued() {
            return None;
        }
        self.burst += 1;
        self.stream.next().now_or_never()?
    }

    /// Handles requests and permission changes until there is a response.
    async fn wait_for_response(&mut self) -> Result<Response, Status> {
        self.burst = 0;
        loop {
            // Each request can queue a response. A client that sends without reading is therefore
            // not read from, and flow control stops it. The branches that lose are dropped, which
            // loses nothing, because all three are cancel-safe.
            let has_room = self.stream.has_room();
            tokio::select! {
                // A watcher without events must also learn that it was revoked.
                changed = self.permissions.changes.changed() => {
                    changed.map_err(|_| status::STOPPED)?;
                    self.reauthorize();
                }
                response = self.stream.next() => return response.ok_or(status::STOPPED),
                request = next_request(&mut self.requests), if has_room => {
                    self.handle_request(request).await?;
                }
            }
        }
    }

    async fn handle_request(
        &mut self,
        request: Option<Result<Bytes, Status>>,
    ) -> Result<(), Status> {
        let Some(request) = request else {
            self.requests = None;
            return Ok(());
        };
        let request = request.map_err(as_cancel)?;
        self.server.pacing().wait(Lane::Heartbeat, cost::of_receiving(request.len())).await;

        let request: pb::WatchRequest = decode(request)?;
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                scans::pay_for_watcher(&self.server, Revision(create.start_revision)).await;
                self.create(create);
            }
            Some(RequestUnion::CancelRequest(cancel)) => self.stream.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => self.stream.progress(),
            None => {}
        }
        Ok(())
    }

    fn create(&mut self, create: pb::WatchCreateRequest) {
        let range = KeyRange { key: create.key.clone(), range_end: create.range_end.clone() };

        // A negative revision is left to the engine, which refuses it whoever asks.
        if create.start_revision >= 0
            && let Err(refusal) = self.may_watch(range)
        {
            return self.stream.refuse(reason(refusal));
        }

        let filtered = |filter: FilterType| create.filters.contains(&(filter as i32));
        self.stream.create(Create {
            no_put: filtered(FilterType::Noput),
            no_delete: filtered(FilterType::Nodelete),
            range: KeyRange { key: create.key, range_end: create.range_end },
            start_revision: Revision(create.start_revision),
            watch_id: create.watch_id,
            prev_kv: create.prev_kv,
            progress_notify: create.progress_notify,
            fragment: create.fragment,
        });
    }

    /// Checks read permission on the range exactly as requested.
    fn may_watch(&mut self, mut range: KeyRange) -> Result<(), Refusal> {
        let auth = self.server.engine.auth();
        if !auth.is_enabled() {
            return Ok(());
        }
        if range.key.is_empty() {
            range.key = Bytes::from_static(b"\0");
        }

        let caller =
            authorize::stream_identity(&self.server, &auth, &self.permissions.credentials)?;
        auth.may_read(caller.as_ref(), &range)?;
        self.permissions.user = caller.and_then(|caller| caller.name().cloned());
        Ok(())
    }

    /// Cancels the watchers that are no longer permitted, and returns their ids.
    fn reauthorize(&mut self) -> Vec<i64> {
        let auth = Arc::clone(&self.permissions.changes.borrow_and_update());
        let now = AuthVersion::of(&auth);
        // Issuing and expiring tokens does not affect permissions.
        if now == std::mem::replace(&mut self.permissions.checked, now) || !auth.is_enabled() {
            return Vec::new();
        }

        // The user is taken at the present auth revision, not from the token. The token may have
        // expired or predate this change, and neither ends a watcher.
        let caller = match &self.permissions.user {
            Some(name) => {
                let name = name.clone();
                let auth_revision = auth.revision();
                Ok(Some(Identity::User { name, auth_revision }))
            }
            None => authorize::stream_identity(&self.server, &auth, &self.permissions.credentials),
        };

        let mut revoked = Vec::new();
        for (id, range) in self.stream.ranges() {
            let checked = caller.as_ref().map_err(|refusal| *refusal);
            if let Err(refusal) = checked.and_then(|caller| auth.may_read(caller.as_ref(), &range))
            {
                self.stream.revoke(id, reason(refusal));
                revoked.push(id);
            }
        }
        revoked
    }
}

/// etcd's `cancel_reason` is the error as grpc-go formats it.
fn reason(refusal: Refusal) -> String {
    Status::from(refusal).to_string()
}

/// The next request. Never completes after the client has half-closed.
async fn next_request(requests: &mut Option<Requests>) -> Option<Result<Bytes, Status>> {
    match requests {
        Some(requests) => requests.next().await,
        None => std::future::pending().await,
    }
}

fn as_cancel(status: Status) -> Status {
    if status.code == Code::Canceled { status::WATCH_CANCELED } else { status }
}
