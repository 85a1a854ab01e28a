//! The Lease service. Grants and revocations are committed; renewals (`keep_alive.rs`) only move a
//! deadline in memory.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use engine::provenance::Source;
use engine::{LeaseKeys, LeaseStatus};
use grpc::{Context, Payload, Status};
use state::{Command, LeaseId, Reply, Selection};
use wire::etcdserverpb as pb;

use super::response::{self, Shape, UnaryResponse};
use super::{ServerState, authorize, decode, reply, unexpected_reply, usage};

/// Bytes that etcd's quota charges per lease.
const LEASE_COST: usize = 64;

pub(super) async fn grant_message(
    server: &ServerState,
    context: &Context,
    message: Bytes,
) -> Result<pb::LeaseGrantResponse, Status> {
    let size = message.len();
    grant(server, context, decode(message)?, size).await
}

/// Commits a grant request of `size` bytes.
pub(super) async fn grant(
    server: &ServerState,
    context: &Context,
    request: pb::LeaseGrantRequest,
    size: usize,
) -> Result<pb::LeaseGrantResponse, Status> {
    server.check_quota(LEASE_COST).await?;
    let id = match LeaseId(request.id) {
        LeaseId::NONE => server.engine.leases().random_id(),
        chosen => chosen,
    };
    let ttl = request.ttl.max(server.limits.min_lease_ttl);
    let command =
        authorize::as_caller_within_size(server, context, Command::LeaseGrant { id, ttl }, size)?;
    let outcome = server.commit(command).await?;
    let Reply::LeaseGrant { id, ttl } = outcome.result? else { return Err(unexpected_reply()) };
    server.metrics.leases.granted.fetch_add(1, Relaxed);
    usage::lease_granted(server, context, id);
    let header = Some(server.header(outcome.revision));
    Ok(pb::LeaseGrantResponse { header, id: id.0, ttl, error: String::new() })
}

pub(super) async fn revoke(
    server: &ServerState,
    context: &Context,
    request: pb::LeaseRevokeRequest,
) -> Result<pb::LeaseRevokeResponse, Status> {
    let id = LeaseId(request.id);
    let command = authorize::as_caller(server, context, Command::LeaseRevoke { id })?;
    let outcome = server.commit(command).await?;
    let Reply::LeaseRevoke = outcome.result? else { return Err(unexpected_reply()) };
    server.metrics.leases.revoked.fetch_add(1, Relaxed);

    let address = context.peer.address.map(|address| address.ip());
    let client = Source::Client { address, certificate: context.peer.common_name().cloned() };
    server.engine.provenance().note_revocation(outcome.revision, id, &client);
    Ok(pb::LeaseRevokeResponse { header: Some(server.header(outcome.revision)) })
}

pub(super) async fn time_to_live(
    server: &ServerState,
    context: &Context,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<Payload, Status> {
    let id = request.id;
    let found = server.engine.leases().time_to_live(LeaseId(id), request.keys).await?;
    let header = Some(server.current_header());
    let Some(LeaseStatus { ttl, granted_ttl, keys }) = found else {
        return reply(&pb::LeaseTimeToLiveResponse { header, id, ttl: -1, ..Default::default() });
    };

    let view = match keys {
        LeaseKeys::Copied(keys) => {
            authorize::may_read_keys(server, context, &keys)?;
            return reply(&pb::LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys });
        }
        LeaseKeys::InView(view) => view,
    };

    let readers = server.engine.readers();
    let revision = view.revision();
    let keys = Selection::Leased { lease: LeaseId(id), revision };
    let mut reader = server.reader(view, revision);
    authorize::may_read_selected(server, context, &mut reader, keys.clone()).await?;

    let shape = Shape::LeaseKeys { id, ttl, granted_ttl };
    let response =
        UnaryResponse::of_lease(server.header(revision), shape, keys, &readers.allowance);
    let (response, _) = reader.run(response, UnaryResponse::measure).await?;
    response::deliver(reader, response, &server.metrics, Status::from).await
}

pub(super) async fn list(
    server: &ServerState,
    context: &Context,
) -> Result<pb::LeaseLeasesResponse, Status> {
    let leases = server.engine.leases().list().await;
    authorize::may_list_leases(server, context).await?;
    let leases = leases.into_iter().map(|id| pb::LeaseStatus { id: id.0 }).collect();
    Ok(pb::LeaseLeasesResponse { header: Some(server.current_header()), leases })
}
