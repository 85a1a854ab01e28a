//! The requests of an etcd's write-ahead log, as commands.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use prost::Message;
use services::translate;
use state::{
    AlarmAction, AuthChange, AuthRevision, Command, Identity, KeyRange, LeaseId, MemberId,
    PasswordHash, Permission, PermissionType, Refusal, Revision,
};
use wire::etcdserverpb as pb;
use wire::raftpb::{Grant, Header, NewPassword, NewUser, OldRequest, Request, Revocation};

/// etcd's minimum time to live with its default election timeout.
const MIN_TTL: i64 = 2;
/// The methods of the v2 API.
const V2_METHODS: [&str; 7] = ["GET", "PUT", "POST", "DELETE", "QGET", "SYNC", "HEAD"];

/// Why a request cannot be translated. The message goes on from the entry that has it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// It is no message of etcd's protocol.
    #[error("it cannot be read: {0}")]
    Undecodable(#[from] prost::DecodeError),
    /// etcd would have refused it before it wrote it.
    #[error("it is none that an etcd accepts: {0:?}")]
    Unacceptable(Refusal),
    /// A later etcd has written it.
    #[error("it is of a kind that no etcd up to 3.8 writes")]
    Unknown,
    /// It has the password of this user in clear text.
    #[error(
        "it gives user {0} a password that is not hashed yet, as etcd 3.4 does: start that etcd \
         once more and stop it in order, which brings its database up to date"
    )]
    Unhashed(String),
    /// The password hash of this user is not Base64.
    #[error("the hash of user {0}'s password cannot be read")]
    InvalidHash(String),
}

/// Translates a request; `None` if it does not change the state.
///
/// # Errors
/// The request is invalid or unknown.
pub fn command(request: &[u8]) -> Result<Option<Command>, RequestError> {
    if request.is_empty() {
        return Ok(None);
    }
    let bytes = Bytes::copy_from_slice(request);
    if OldRequest::decode(bytes.clone()).is_ok_and(|old| V2_METHODS.contains(&old.method.as_str()))
    {
        return Ok(None);
    }
    let request = Request::decode(bytes)?;
    if is_ignored(&request) {
        return Ok(None);
    }
    let sender = request.header.as_ref().and_then(sender);
    if let Some(command) = key_command(&request).map_err(RequestError::Unacceptable)? {
        return Ok(Some(with_sender(command, sender)));
    }
    if let Some(command) = server_command(&request) {
        // etcd does not authorize these when it applies them: it has done so before it wrote them.
        return Ok(command.map(|command| command.by(Identity::Server)));
    }
    match auth_change(request)? {
        Some(change) => Ok(Some(with_sender(Command::Auth(change), sender))),
        None => Err(RequestError::Unknown),
    }
}

fn with_sender(command: Command, sender: Option<Identity>) -> Command {
    match sender {
        Some(sender) => command.by(sender),
        None => command,
    }
}

fn sender(header: &Header) -> Option<Identity> {
    let auth_revision = AuthRevision(header.auth_revision);
    let name = Arc::from(header.username.as_str());
    (!header.username.is_empty()).then_some(Identity::User { name, auth_revision })
}

/// True for reads and for requests about members, versions and tokens.
fn is_ignored(request: &Request) -> bool {
    let Request { range, lease_checkpoint, authenticate, auth_status, .. } = request;
    let Request { auth_user_get, auth_user_list, auth_role_get, auth_role_list, .. } = request;
    let Request { cluster_version_set, cluster_member_attr_set, downgrade_info_set, .. } = request;
    let ignored = [
        range,
        lease_checkpoint,
        authenticate,
        auth_status,
        auth_user_get,
        auth_user_list,
        auth_role_get,
        auth_role_list,
        cluster_version_set,
        cluster_member_attr_set,
        downgrade_info_set,
        &request.downgrade_version_test,
    ];
    !request.v2.is_empty() || ignored.iter().any(|field| field.is_some())
}

/// The commands that are authorized when they are applied.
fn key_command(request: &Request) -> Result<Option<Command>, Refusal> {
    let request = request.clone();
    Ok(if let Some(put) = request.put {
        Some(Command::Put(translate::put(put)?))
    } else if let Some(delete) = request.delete_range {
        Some(Command::DeleteRange(translate::delete_range(delete)?))
    } else if let Some(txn) = request.txn {
        // etcd has already enforced its own --max-txn-ops.
        Some(Command::Txn(translate::txn(txn, usize::MAX)?.0))
    } else {
        request.lease_revoke.map(|revoke| Command::LeaseRevoke { id: LeaseId(revoke.id) })
    })
}

/// The commands that etcd authorizes before it logs them. An alarm of an unknown type is skipped.
fn server_command(request: &Request) -> Option<Option<Command>> {
    if let Some(compaction) = &request.compaction {
        return Some(Some(Command::Compact { revision: Revision(compaction.revision) }));
    }
    if let Some(grant) = &request.lease_grant {
        let id = LeaseId(grant.id);
        let ttl = grant.ttl.max(MIN_TTL);
        return Some(Some(Command::LeaseGrant { id, ttl }));
    }
    request.alarm.as_ref().map(alarm)
}

fn alarm(request: &pb::AlarmRequest) -> Option<Command> {
    let action = match request.action {
        1 => AlarmAction::Activate,
        2 => AlarmAction::Deactivate,
        _ => return None,
    };
    let member = MemberId(request.member_id);
    translate::alarm_type(request.alarm).map(|alarm| Command::Alarm { action, member, alarm })
}

fn auth_change(request: Request) -> Result<Option<AuthChange>, RequestError> {
    let named = |name: String| Arc::<str>::from(name);
    Ok(Some(if request.auth_enable.is_some() {
        AuthChange::Enable
    } else if request.auth_disable.is_some() {
        AuthChange::Disable
    } else if let Some(user) = request.auth_user_add {
        user_add(user)?
    } else if let Some(user) = request.auth_user_delete {
        AuthChange::UserDelete { name: named(user.name) }
    } else if let Some(change) = request.auth_user_change_password {
        user_change_password(change)?
    } else if let Some(grant) = request.auth_user_grant_role {
        AuthChange::UserGrantRole { user: named(grant.user), role: named(grant.role) }
    } else if let Some(grant) = request.auth_user_revoke_role {
        AuthChange::UserRevokeRole { user: named(grant.user), role: named(grant.role) }
    } else if let Some(role) = request.auth_role_add {
        AuthChange::RoleAdd { name: named(role.name) }
    } else if let Some(role) = request.auth_role_delete {
        AuthChange::RoleDelete { name: named(role.name) }
    } else if let Some(Grant { role, permission }) = request.auth_role_grant_permission {
        let granted = permission.unwrap_or_default();
        let range = KeyRange { key: granted.key, range_end: granted.range_end };
        let permission = Permission { kind: PermissionType::of_number(granted.kind), range };
        AuthChange::RoleGrantPermission { role: named(role), permission }
    } else if let Some(Revocation { role, key, range_end }) = request.auth_role_revoke_permission {
        let range = KeyRange { key, range_end };
        AuthChange::RoleRevokePermission { role: named(role), range }
    } else {
        return Ok(None);
    }))
}

fn user_add(user: NewUser) -> Result<AuthChange, RequestError> {
    let no_password = user.options.is_some_and(|options| options.no_password);
    let password = match no_password {
        true => PasswordHash::default(),
        false => hash(&user.name, &user.password, &user.hashed_password)?,
    };
    Ok(AuthChange::UserAdd { name: Arc::from(user.name), password, no_password })
}

fn user_change_password(change: NewPassword) -> Result<AuthChange, RequestError> {
    let password = hash(&change.name, &change.password, &change.hashed_password)?;
    Ok(AuthChange::UserChangePassword { name: Arc::from(change.name), password })
}

/// etcd 3.4 writes passwords themselves, and hashes them when they are applied.
fn hash(user: &str, password: &str, hashed: &str) -> Result<PasswordHash, RequestError> {
    if hashed.is_empty() && !password.is_empty() {
        return Err(RequestError::Unhashed(user.to_owned()));
    }
    BASE64
        .decode(hashed)
        .map(|bytes| PasswordHash(Bytes::from(bytes)))
        .map_err(|_| RequestError::InvalidHash(user.to_owned()))
}

#[cfg(test)]
mod tests;
