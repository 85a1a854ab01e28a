//! The Election service. The oldest claim to a name is the leader, and its value is the leader's
//! proclamation.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use engine::watch::{Create, EventKind, EventsLost, Stream};
use futures::stream;
use grpc::{Code, Context, Messages, Status, frame};
use pb::request_op::Request;
use state::{KeyRange, KeyValue, Revision};
use wire::etcdserverpb as pb;
use wire::status;
use wire::v3electionpb as electionpb;

use super::claim::{
    OwnerLookup, Session, check_created, created_at, delete_if_unchanged, oldest, op, prefix,
    prefix_end,
};
use super::response::{self, Failure};
use super::{ServerState, translate};

const NO_LEADER: Status = Status::fixed(Code::Unknown, "election: no leader");
const NOT_LEADER: Status = Status::fixed(Code::Unknown, "election: not leader");
const NO_LEADER_KEY: Status = Status::fixed(Code::Unknown, "\"leader\" field must be provided");

pub(super) async fn campaign(
    server: &Arc<ServerState>,
    context: Context,
    request: electionpb::CampaignRequest,
) -> Result<electionpb::CampaignResponse, Status> {
    let session = Session::open(server, context, request.lease).await?;
    let lease = session.lease();
    let mut claim =
        session.claim(prefix(&request.name), request.value.clone(), OwnerLookup::Skip).await?;
    if claim.existing_value.as_ref().is_some_and(|found| *found != request.value) {
        let key = claim.key.clone();
        let create_revision = claim.create_revision;
        if let Err(status) =
            update_value(claim.session(), key, create_revision, request.value).await
        {
            claim.withdraw().await;
            return Err(status);
        }
    }
    claim.wait().await?;
    let header = Some(server.header(claim.revision));
    let name = request.name;
    let key = claim.key.clone();
    let rev = claim.create_revision.0;
    claim.keep();
    let leader = Some(electionpb::LeaderKey { name, key, rev, lease: lease.0 });
    Ok(electionpb::CampaignResponse { header, leader })
}

pub(super) async fn proclaim(
    server: &Arc<ServerState>,
    context: Context,
    request: electionpb::ProclaimRequest,
) -> Result<electionpb::ProclaimResponse, Status> {
    let leader = request.leader.ok_or(NO_LEADER_KEY)?;
    let session = Session::open(server, context, leader.lease).await?;
    let revision = update_value(&session, leader.key, Revision(leader.rev), request.value).await?;
    Ok(electionpb::ProclaimResponse { header: Some(server.header(revision)) })
}

pub(super) async fn leader(
    server: &Arc<ServerState>,
    context: Context,
    request: electionpb::LeaderRequest,
) -> Result<electionpb::LeaderResponse, Status> {
    let session = Session::without_lease(server, context);
    let (revision, found) = session.first(oldest(&prefix(&request.name))).await?;
    Ok(leader_response(server, revision, found.ok_or(NO_LEADER)?))
}

pub(super) async fn resign(
    server: &Arc<ServerState>,
    context: Context,
    request: electionpb::ResignRequest,
) -> Result<electionpb::ResignResponse, Status> {
    let leader = request.leader.ok_or(NO_LEADER_KEY)?;
    // With lease 0 this grants an unused lease, as etcd does.
    let session = Session::open(server, context, leader.lease).await?;
    let request = delete_if_unchanged(leader.key, Revision(leader.rev));
    let revision = session.transact(request).await?.revision;
    Ok(electionpb::ResignResponse { header: Some(server.header(revision)) })
}

/// Streams the proclamations of the current leader and of its successors.
pub(super) fn observe(
    server: &Arc<ServerState>,
    context: Context,
    request: &electionpb::LeaderRequest,
) -> Messages {
    let observer = Observer {
        server: Arc::clone(server),
        session: Session::without_lease(server, context),
        prefix: prefix(&request.name),
        watch: None,
        ready: VecDeque::new(),
    };
    Box::pin(stream::unfold(Some(observer), |observer| async move {
        let mut observer = observer?;
        match observer.next().await {
            Ok(Some(response)) => Some((Ok(frame(&response)), Some(observer))),
            Ok(None) => None,
            Err(status) => Some((Err(status), None)),
        }
    }))
}

fn leader_response(
    server: &ServerState,
    revision: Revision,
    kv: KeyValue,
) -> electionpb::LeaderResponse {
    let header = Some(server.header(revision));
    electionpb::LeaderResponse { header, kv: Some(translate::key_value(kv)) }
}

/// Updates a claim's value if it still has this create revision. Returns the new revision.
async fn update_value(
    session: &Session,
    key: Bytes,
    create_revision: Revision,
    value: Bytes,
) -> Result<Revision, Status> {
    let compare = vec![created_at(key.clone(), create_revision)];
    let success = vec![op(Request::RequestPut(session.put(key, value)))];
    let request = pb::TxnRequest { compare, success, failure: Vec::new() };
    let txn = session.transact(request).await?;
    if txn.reply.succeeded { Ok(txn.revision) } else { Err(NOT_LEADER) }
}

/// The state of one `Observe` stream.
struct Observer {
    server: Arc<ServerState>,
    session: Session,
    prefix: Bytes,
    /// `None` when the leader must be looked up again.
    watch: Option<(Stream, WatchTarget)>,
    ready: VecDeque<electionpb::LeaderResponse>,
}

#[derive(Clone, Copy, PartialEq)]
enum WatchTarget {
    /// The current leader's key.
    Leader,
    /// The whole prefix: there is no leader, so the next claim wins.
    Claims,
}

impl Observer {
    /// The next response, or `None` at the end of the stream.
    async fn next(&mut self) -> Result<Option<electionpb::LeaderResponse>, Status> {
        loop {
            if let Some(response) = self.ready.pop_front() {
                return Ok(Some(response));
            }
            match self.watch.take() {
                Some((watch, target)) => self.handle_events(watch, target).await?,
                // As in etcd, a failed read (permission denied, for example) ends the stream
                // without an error.
                None if self.find_leader().await.is_err() => return Ok(None),
                None => {}
            }
        }
    }

    /// Reads the current leader and watches its key, or watches the prefix if there is none.
    async fn find_leader(&mut self) -> Result<(), Status> {
        let (revision, found) = self.session.first(oldest(&self.prefix)).await?;
        match found {
            Some(leader) => {
                self.watch_leader(leader.key.clone(), revision);
                self.ready.push_back(leader_response(&self.server, revision, leader));
            }
            None => {
                let range =
                    KeyRange { key: self.prefix.clone(), range_end: prefix_end(&self.prefix) };
                self.watch_from(range, revision.next(), WatchTarget::Claims);
            }
        }
        Ok(())
    }

    /// Watches the leader's key for changes after `revision`.
    fn watch_leader(&mut self, key: Bytes, revision: Revision) {
        let range = KeyRange { key, range_end: Bytes::new() };
        self.watch_from(range, revision.next(), WatchTarget::Leader);
    }

    fn watch_from(&mut self, range: KeyRange, start_revision: Revision, target: WatchTarget) {
        let mut watch = self.server.engine.watch();
        // Without deletes, which may be any number, a response is small enough to be copied.
        let no_delete = target == WatchTarget::Claims;
        watch.create(Create { range, start_revision, no_delete, ..Create::default() });
        self.watch = Some((watch, target));
    }

    /// Handles the next watch response. Keeps the watch unless the leader must be looked up again.
    async fn handle_events(
        &mut self,
        mut watch: Stream,
        target: WatchTarget,
    ) -> Result<(), Status> {
        let response = watch.next().await.ok_or(status::STOPPED)?;
        check_created(&response)?;
        let response = match response::run_waiting(move || response.copied()).await? {
            Ok(response) if !response.canceled => response,
            // The watch was compacted: continue with the current leader.
            Ok(_) | Err(EventsLost::Compacted) => return Ok(()),
            Err(EventsLost::Unreadable(record)) => return Err(Failure::Unreadable(record).into()),
        };
        for event in response.events {
            match (event.kind, target) {
                (EventKind::Put, WatchTarget::Claims) => {
                    let key = event.kv.key.clone();
                    let revision = event.kv.mod_revision;
                    self.ready.push_back(leader_response(&self.server, revision, event.kv));
                    self.watch_leader(key, revision);
                    return Ok(());
                }
                (EventKind::Put, WatchTarget::Leader) => {
                    self.ready.push_back(leader_response(
                        &self.server,
                        response.revision,
                        event.kv,
                    ));
                }
                (EventKind::Delete, WatchTarget::Leader) => return Ok(()),
                (EventKind::Delete, WatchTarget::Claims) => {}
            }
        }
        self.watch = Some((watch, target));
        Ok(())
    }
}
