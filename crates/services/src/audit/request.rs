//! Extracts the loggable parts of each request. Fields are copied one by one, never whole messages,
//! so that a password cannot reach the log.

use audit::{KeyAccess, Request, RequestKind, insert_bytes};
use bytes::Bytes;
use pb::request_op::Request as Op;
use serde_json::{Value, json};
use state::KeyRange;
use wire::{etcdserverpb as pb, v3electionpb as election, v3lockpb as lock};

use crate::{Method as M, claim};

/// Describes a request. A missing or malformed message leaves only the method.
pub(super) fn describe(method: M, message: Option<&Bytes>) -> Request {
    let keys = message.and_then(|message| keys(method, message)).unwrap_or_default();
    let details = message.and_then(|message| details(method, message)).unwrap_or_default();
    Request {
        method: method.audit_name(),
        kind: kind(method),
        keys,
        keys_omitted: 0,
        may_delete_any_key: method == M::LeaseRevoke && message.is_some(),
        details,
    }
}

/// The match is exhaustive so that a new method cannot be left unclassified.
const fn kind(method: M) -> RequestKind {
    match method {
        M::Range | M::RangeStream | M::Leader => RequestKind::Read,
        M::Put | M::DeleteRange | M::Txn => RequestKind::Write,
        M::Lock | M::Unlock | M::Campaign | M::Proclaim | M::Resign => RequestKind::Write,
        M::Watch | M::Observe => RequestKind::Watch,
        M::LeaseGrant | M::LeaseRevoke | M::LeaseKeepAlive => RequestKind::Lease,
        M::LeaseTimeToLive | M::LeaseLeases => RequestKind::Lease,
        M::AuthEnable | M::AuthDisable | M::AuthStatus | M::Authenticate => RequestKind::Auth,
        M::UserAdd | M::UserGet | M::UserList | M::UserDelete => RequestKind::Auth,
        M::UserChangePassword | M::UserGrantRole | M::UserRevokeRole => RequestKind::Auth,
        M::RoleAdd | M::RoleGet | M::RoleList | M::RoleDelete => RequestKind::Auth,
        M::RoleGrantPermission | M::RoleRevokePermission => RequestKind::Auth,
        M::MemberAdd | M::MemberRemove | M::MemberUpdate | M::MemberPromote => RequestKind::Admin,
        M::Compact | M::Alarm | M::Defragment | M::Hash | M::HashKv => RequestKind::Admin,
        M::Move | M::ImportPosition | M::ImportStep => RequestKind::Admin,
        M::Snapshot | M::MoveLeader | M::Downgrade | M::Diagnose => RequestKind::Admin,
        M::Rollback | M::RollbackKeys => RequestKind::Admin,
        M::Status | M::MemberList | M::HealthCheck | M::HealthList | M::HealthWatch => {
            RequestKind::Status
        }
        // What a call reads has records of its own, such as a Range.
        M::DashboardPage | M::DashboardCall => RequestKind::Status,
    }
}

pub(super) fn parse<T: prost::Message + Default>(message: &Bytes) -> Option<T> {
    T::decode(message.clone()).ok()
}

/// The create request in a message of a watch stream, if it is one.
pub(super) fn watch_create(message: &Bytes) -> Option<pb::WatchCreateRequest> {
    match parse::<pb::WatchRequest>(message)?.request_union? {
        pb::watch_request::RequestUnion::CreateRequest(create) => Some(create),
        _ => None,
    }
}

/// Lease and member ids are logged in hexadecimal, as etcdctl prints them.
pub(super) fn hex(id: impl std::fmt::LowerHex) -> Value {
    format!("{id:x}").into()
}

fn keys(method: M, message: &Bytes) -> Option<Vec<KeyAccess>> {
    let claims = |op, name: Bytes| {
        let prefix = claim::prefix(&name);
        access(op, kind(method), prefix.clone(), claim::prefix_end(&prefix))
    };
    Some(vec![match method {
        M::Range | M::RangeStream => parse(message).map(range)?,
        M::Put => parse(message).map(|it: pb::PutRequest| put(it.key, it.value))?,
        M::DeleteRange => {
            parse(message).map(|it: pb::DeleteRangeRequest| delete(it.key, it.range_end))?
        }
        M::Txn => return Some(txn_keys(parse(message)?, None)),
        M::Watch => watch_create(message)
            .map(|it| access("watch", RequestKind::Watch, it.key, it.range_end))?,
        // A snapshot reads every key, so a rule for any prefix selects it.
        M::Snapshot => access("range", RequestKind::Admin, "\0".into(), "\0".into()),
        M::Lock => claims("put", parse::<lock::LockRequest>(message)?.name),
        M::Unlock => delete(parse::<lock::UnlockRequest>(message)?.key, Bytes::new()),
        M::Campaign => claims("put", parse::<election::CampaignRequest>(message)?.name),
        M::Proclaim => {
            let request: election::ProclaimRequest = parse(message)?;
            put(request.leader?.key, request.value)
        }
        M::Resign => delete(parse::<election::ResignRequest>(message)?.leader?.key, Bytes::new()),
        M::Leader => claims("range", parse::<election::LeaderRequest>(message)?.name),
        M::Observe => claims("watch", parse::<election::LeaderRequest>(message)?.name),
        _ => return None,
    }])
}

/// The keys of a transaction and of those nested in it. With a response, the operations of the
/// branches that were not taken are marked as skipped.
pub(super) fn txn_keys(txn: pb::TxnRequest, response: Option<&pb::TxnResponse>) -> Vec<KeyAccess> {
    let mut keys: Vec<_> = txn.compare.into_iter().map(compare).collect();
    for (branch, ops) in [(true, txn.success), (false, txn.failure)] {
        let taken = response.filter(|response| response.succeeded == branch);
        let first = keys.len();
        for (index, op) in ops.into_iter().enumerate() {
            match op.request {
                Some(Op::RequestRange(request)) => keys.push(range(request)),
                Some(Op::RequestPut(it)) => keys.push(put(it.key, it.value)),
                Some(Op::RequestDeleteRange(it)) => keys.push(delete(it.key, it.range_end)),
                Some(Op::RequestTxn(txn)) => keys.extend(txn_keys(txn, nested(taken, index))),
                None => {}
            }
        }
        if response.is_some() && taken.is_none() {
            keys[first..].iter_mut().for_each(|key| key.skipped = true);
        }
    }
    keys
}

fn nested(response: Option<&pb::TxnResponse>, index: usize) -> Option<&pb::TxnResponse> {
    match response?.responses.get(index)?.response.as_ref()? {
        pb::response_op::Response::ResponseTxn(nested) => Some(nested),
        _ => None,
    }
}

fn access(op: &'static str, kind: RequestKind, key: Bytes, range_end: Bytes) -> KeyAccess {
    KeyAccess { op, kind, range: KeyRange { key, range_end }, value: None, skipped: false }
}

fn range(request: pb::RangeRequest) -> KeyAccess {
    access("range", RequestKind::Read, request.key, request.range_end)
}

fn put(key: Bytes, value: Bytes) -> KeyAccess {
    KeyAccess { value: Some(value), ..access("put", RequestKind::Write, key, Bytes::new()) }
}

fn delete(key: Bytes, range_end: Bytes) -> KeyAccess {
    access("delete", RequestKind::Write, key, range_end)
}

fn compare(compare: pb::Compare) -> KeyAccess {
    let value = match compare.target_union {
        Some(pb::compare::TargetUnion::Value(value)) => Some(value),
        _ => None,
    };
    KeyAccess { value, ..access("compare", RequestKind::Read, compare.key, compare.range_end) }
}

fn details(method: M, message: &Bytes) -> Option<Value> {
    let lease = |id: i64| (id != 0).then(|| json!({ "lease": hex(id) }));
    let at = |revision: i64| (revision != 0).then(|| json!({ "at_revision": revision }));
    match method {
        M::Range | M::RangeStream => at(parse::<pb::RangeRequest>(message)?.revision),
        M::Watch => at(watch_create(message)?.start_revision),
        M::Compact => at(parse::<pb::CompactionRequest>(message)?.revision),
        M::Put => lease(parse::<pb::PutRequest>(message)?.lease),
        M::LeaseRevoke => lease(parse::<pb::LeaseRevokeRequest>(message)?.id),
        M::LeaseKeepAlive => lease(parse::<pb::LeaseKeepAliveRequest>(message)?.id),
        M::LeaseTimeToLive => lease(parse::<pb::LeaseTimeToLiveRequest>(message)?.id),
        _ => admin_details(method, message).or_else(|| auth_details(method, message)),
    }
}

fn admin_details(method: M, message: &Bytes) -> Option<Value> {
    let member = |id: u64| json!({ "member": hex(id) });
    Some(match method {
        M::MemberRemove => member(parse::<pb::MemberRemoveRequest>(message)?.id),
        M::MemberPromote => member(parse::<pb::MemberPromoteRequest>(message)?.id),
        M::MoveLeader => member(parse::<pb::MoveLeaderRequest>(message)?.target_id),
        M::MemberAdd => {
            let request: pb::MemberAddRequest = parse(message)?;
            json!({ "peer_urls": request.peer_ur_ls, "learner": request.is_learner })
        }
        M::MemberUpdate => {
            let request: pb::MemberUpdateRequest = parse(message)?;
            json!({ "member": hex(request.id), "peer_urls": request.peer_ur_ls })
        }
        M::Alarm => {
            let request: pb::AlarmRequest = parse(message)?;
            let action = request.action().as_str_name();
            let alarm = request.alarm().as_str_name();
            json!({ "action": action, "alarm": alarm, "member": hex(request.member_id) })
        }
        M::Downgrade => {
            let request: pb::DowngradeRequest = parse(message)?;
            json!({ "action": request.action().as_str_name(), "version": request.version })
        }
        _ => return None,
    })
}

fn auth_details(method: M, message: &Bytes) -> Option<Value> {
    let user = |name: String| json!({ "user": name });
    let role = |name: String| json!({ "role": name });
    let both = |user: String, role: String| json!({ "user": user, "role": role });
    Some(match method {
        M::Authenticate => user(parse::<pb::AuthenticateRequest>(message)?.name),
        M::UserAdd => user(parse::<pb::AuthUserAddRequest>(message)?.name),
        M::UserGet => user(parse::<pb::AuthUserGetRequest>(message)?.name),
        M::UserDelete => user(parse::<pb::AuthUserDeleteRequest>(message)?.name),
        M::UserChangePassword => user(parse::<pb::AuthUserChangePasswordRequest>(message)?.name),
        M::UserGrantRole => {
            parse(message).map(|it: pb::AuthUserGrantRoleRequest| both(it.user, it.role))?
        }
        M::UserRevokeRole => {
            parse(message).map(|it: pb::AuthUserRevokeRoleRequest| both(it.name, it.role))?
        }
        M::RoleAdd => role(parse::<pb::AuthRoleAddRequest>(message)?.name),
        M::RoleGet => role(parse::<pb::AuthRoleGetRequest>(message)?.role),
        M::RoleDelete => role(parse::<pb::AuthRoleDeleteRequest>(message)?.role),
        M::RoleGrantPermission => {
            let request: pb::AuthRoleGrantPermissionRequest = parse(message)?;
            let permission = request.perm.unwrap_or_default();
            let access = permission.perm_type().as_str_name();
            let details = json!({ "role": request.name, "permission": access });
            with_range(details, &permission.key, &permission.range_end)
        }
        M::RoleRevokePermission => {
            let request: pb::AuthRoleRevokePermissionRequest = parse(message)?;
            with_range(role(request.role), &request.key, &request.range_end)
        }
        _ => return None,
    })
}

fn with_range(mut details: Value, key: &[u8], range_end: &[u8]) -> Value {
    insert_bytes(&mut details, "key", key);
    insert_bytes(&mut details, "range_end", range_end);
    details
}
