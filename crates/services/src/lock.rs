//! The Lock service. The oldest claim to a name holds the lock.

use std::sync::Arc;

use bytes::Bytes;
use grpc::{Code, Context, Status};
use wire::etcdserverpb as pb;
use wire::v3lockpb as lockpb;

use super::ServerState;
use super::claim::{OwnerLookup, Session, prefix};

/// The lease expired while the caller was waiting.
const EXPIRED: Status = Status::fixed(Code::Unknown, "mutex: session is expired");

pub(super) async fn lock(
    server: &Arc<ServerState>,
    context: Context,
    request: lockpb::LockRequest,
) -> Result<lockpb::LockResponse, Status> {
    let session = Session::open(server, context, request.lease).await?;
    let mut claim = session.claim(prefix(&request.name), Bytes::new(), OwnerLookup::Read).await?;
    let mut revision = claim.revision;
    if !claim.is_owner {
        claim.wait().await?;

        // The wait looks only at older claims. This one's lease may have expired meanwhile, and
        // then a later claim already holds the lock.
        let key = claim.key.clone();
        let own_key = pb::RangeRequest { key, ..pb::RangeRequest::default() };
        let found;
        (revision, found) = claim.session().first(own_key).await?;
        if found.is_none() {
            return Err(EXPIRED);
        }
    }

    let key = claim.key.clone();
    claim.keep();
    Ok(lockpb::LockResponse { header: Some(server.header(revision)), key })
}

pub(super) async fn unlock(
    server: &Arc<ServerState>,
    context: Context,
    request: lockpb::UnlockRequest,
) -> Result<lockpb::UnlockResponse, Status> {
    let revision = Session::without_lease(server, context).delete(request.key).await?;
    Ok(lockpb::UnlockResponse { header: Some(server.header(revision)) })
}
