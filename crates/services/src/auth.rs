//! The Auth service: users, roles and login. Passwords are hashed and checked outside the commit
//! path; hashing happens only after the caller is authorized.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use grpc::{Context, Payload, Status};
use observe::request;
use security::{Password, tokens};
use state::{
    Auth, AuthChange, AuthRevision, Command, KeyRange, PasswordHash, Permission, PermissionType,
    ROOT, Refusal, Reply, Revision,
};
use wire::{authpb, etcdserverpb as pb};

use super::{Method, ServerState, authorize, decode, reply, unexpected_reply};

/// Maximum number of password checks for one login while the auth revision keeps changing.
const MAX_LOGIN_ATTEMPTS: usize = 10;

/// Commits an auth change and returns a response that has only a header.
macro_rules! changed {
    ($reply:ident, $server:expr, $context:expr, $change:expr) => {{
        let header = Some(commit_change($server, $context, $change).await?);
        reply(&pb::$reply { header })
    }};
}

/// Dispatches a method of the Auth service.
pub(super) async fn handle(
    server: &ServerState,
    method: Method,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    match method {
        Method::AuthEnable => changed!(AuthEnableResponse, server, context, AuthChange::Enable),
        Method::AuthDisable => {
            changed!(AuthDisableResponse, server, context, AuthChange::Disable)
        }
        Method::AuthStatus => reply(&auth_status(server, context).await?),
        Method::Authenticate => reply(&authenticate(server, context, decode(message)?).await?),
        Method::RoleAdd
        | Method::RoleGet
        | Method::RoleList
        | Method::RoleDelete
        | Method::RoleGrantPermission
        | Method::RoleRevokePermission => handle_role(server, method, context, message).await,
        _ => handle_user(server, method, context, message).await,
    }
}

async fn handle_user(
    server: &ServerState,
    method: Method,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    match method {
        Method::UserAdd => reply(&user_add(server, context, decode(message)?).await?),
        Method::UserGet => reply(&user_get(server, context, decode(message)?).await?),
        Method::UserList => reply(&user_list(server, context).await?),
        Method::UserDelete => {
            let pb::AuthUserDeleteRequest { name } = decode(message)?;
            let change = AuthChange::UserDelete { name: name.into() };
            changed!(AuthUserDeleteResponse, server, context, change)
        }
        Method::UserChangePassword => {
            reply(&user_change_password(server, context, decode(message)?).await?)
        }
        Method::UserGrantRole => {
            let pb::AuthUserGrantRoleRequest { user, role } = decode(message)?;
            let change = AuthChange::UserGrantRole { user: user.into(), role: role.into() };
            changed!(AuthUserGrantRoleResponse, server, context, change)
        }
        Method::UserRevokeRole => {
            let pb::AuthUserRevokeRoleRequest { name, role } = decode(message)?;
            let change = AuthChange::UserRevokeRole { user: name.into(), role: role.into() };
            changed!(AuthUserRevokeRoleResponse, server, context, change)
        }
        other => Err(other.misrouted()),
    }
}

async fn handle_role(
    server: &ServerState,
    method: Method,
    context: &Context,
    message: Bytes,
) -> Result<Payload, Status> {
    match method {
        Method::RoleAdd => {
            let pb::AuthRoleAddRequest { name } = decode(message)?;
            let change = AuthChange::RoleAdd { name: name.into() };
            changed!(AuthRoleAddResponse, server, context, change)
        }
        Method::RoleGet => reply(&role_get(server, context, decode(message)?).await?),
        Method::RoleList => reply(&role_list(server, context).await?),
        Method::RoleDelete => {
            let pb::AuthRoleDeleteRequest { role } = decode(message)?;
            let change = AuthChange::RoleDelete { name: role.into() };
            changed!(AuthRoleDeleteResponse, server, context, change)
        }
        Method::RoleGrantPermission => {
            let pb::AuthRoleGrantPermissionRequest { name, perm } = decode(message)?;
            authorize::may_administer(server, context)?;
            let permission = permission(perm.ok_or(Refusal::PermissionNotGiven)?);
            let change = AuthChange::RoleGrantPermission { role: name.into(), permission };
            changed!(AuthRoleGrantPermissionResponse, server, context, change)
        }
        Method::RoleRevokePermission => {
            let request: pb::AuthRoleRevokePermissionRequest = decode(message)?;
            let range = KeyRange { key: request.key, range_end: request.range_end };
            let change = AuthChange::RoleRevokePermission { role: request.role.into(), range };
            changed!(AuthRoleRevokePermissionResponse, server, context, change)
        }
        other => Err(other.misrouted()),
    }
}

/// Commits a change on behalf of the caller, who needs the root role.
async fn commit_change(
    server: &ServerState,
    context: &Context,
    change: AuthChange,
) -> Result<pb::ResponseHeader, Status> {
    authorize::may_administer(server, context)?;
    let command = authorize::as_caller(server, context, Command::Auth(change))?;
    let description = request::of_command(&command);
    let outcome = server.commit(command).await?;
    let Reply::Auth = outcome.result? else { return Err(unexpected_reply()) };
    tracing::info!(change = description, "users or roles changed");
    Ok(server.header(outcome.revision))
}

async fn auth_status(
    server: &ServerState,
    context: &Context,
) -> Result<pb::AuthStatusResponse, Status> {
    server.engine.linearizable_view().await?;
    let auth = server.engine.auth();
    // An anonymous request is allowed, but an invalid token is rejected.
    authorize::identity(server, &auth, context)?;
    Ok(pb::AuthStatusResponse {
        header: Some(server.current_header()),
        enabled: auth.is_enabled(),
        auth_revision: auth.revision().0,
    })
}

async fn authenticate(
    server: &ServerState,
    context: &Context,
    request: pb::AuthenticateRequest,
) -> Result<pb::AuthenticateResponse, Status> {
    let pb::AuthenticateRequest { name, password } = request;
    let password = Password::from(password);

    // A stored token is committed only if users and roles are still those that the password was
    // checked against. So a login that succeeds needs no read before it, and takes one round trip.
    // Only a refusal must be confirmed, because the user may be newer than this member's state.
    let mut is_caught_up = false;
    if !server.authentication.tokens.are_stored() {
        server.engine.linearizable_view().await?;
        is_caught_up = true;
    }

    for _ in 0..MAX_LOGIN_ATTEMPTS {
        let auth = server.engine.auth();
        if let Err(status) = check_password(server, &auth, context, &name, &password).await {
            if !is_caught_up {
                server.engine.linearizable_view().await?;
                is_caught_up = true;
                let now = server.engine.auth();
                if now.is_enabled() != auth.is_enabled() || now.revision() != auth.revision() {
                    continue;
                }
            }

            // Many clients send a configured password on every connection, also where
            // authentication is off.
            if auth.is_enabled() {
                tracing::warn!("user-name" = name, error = %status, "authentication failed");
            }
            return Err(status);
        }

        if let Some((token, revision)) = issue_token(server, &name, auth.revision()).await? {
            let header = Some(server.header(revision));
            return Ok(pb::AuthenticateResponse { header, token });
        }
        tracing::info!("users or roles changed while a password was checked; checking again");
    }
    Err(Refusal::AuthOldRevision.into())
}

async fn check_password(
    server: &ServerState,
    auth: &Auth,
    context: &Context,
    name: &str,
    password: &Password,
) -> Result<(), Status> {
    if !auth.is_enabled() {
        return Err(Refusal::AuthNotEnabled.into());
    }
    let user = auth.user(name).ok_or(Refusal::AuthFailed)?;
    if user.has_no_password() {
        return Err(Refusal::NoPasswordUser.into());
    }
    let passwords = &server.authentication.passwords;
    let hash = user.password().0.clone();
    let caller = context.peer.address.map(|address| address.ip());
    if passwords.check(caller, password.clone(), hash).await? {
        return Ok(());
    }
    Err(Refusal::AuthFailed.into())
}

/// Issues a token for a user whose password was verified at `auth_revision`. Returns `None` if the
/// auth revision has changed since.
async fn issue_token(
    server: &ServerState,
    name: &str,
    auth_revision: AuthRevision,
) -> Result<Option<(String, Revision)>, Status> {
    let tokens = &server.authentication.tokens;
    let index = server.engine.status().durable.0 + 1;
    let token = tokens.issue(name, auth_revision, index)?;
    if !tokens.are_stored() {
        let is_current = server.engine.auth().revision() == auth_revision;
        return Ok(is_current.then(|| (token, server.engine.view().revision())));
    }
    let digest = tokens::digest(&token);
    let change = AuthChange::TokenIssue { user: name.into(), digest, auth_revision };
    let outcome = server.commit(Command::Auth(change)).await?;
    match outcome.result {
        Ok(Reply::Auth) => Ok(Some((token, outcome.revision))),
        Ok(_) => Err(unexpected_reply()),
        Err(Refusal::AuthOldRevision) => Ok(None),
        Err(refusal) => Err(refusal.into()),
    }
}

async fn user_add(
    server: &ServerState,
    context: &Context,
    request: pb::AuthUserAddRequest,
) -> Result<pb::AuthUserAddResponse, Status> {
    let pb::AuthUserAddRequest { name, password, options, .. } = request;
    let no_password = options.is_some_and(|options| options.no_password);
    let password = if no_password {
        PasswordHash::default()
    } else {
        hash_password(server, context, password).await?
    };
    let change = AuthChange::UserAdd { name: name.into(), password, no_password };
    let header = Some(commit_change(server, context, change).await?);
    Ok(pb::AuthUserAddResponse { header })
}

/// If the password is empty, the hash in the request is stored, as in etcd.
async fn user_change_password(
    server: &ServerState,
    context: &Context,
    request: pb::AuthUserChangePasswordRequest,
) -> Result<pb::AuthUserChangePasswordResponse, Status> {
    let pb::AuthUserChangePasswordRequest { name, password, hashed_password } = request;
    let password = if password.is_empty() {
        authorize::may_administer(server, context)?;
        let auth = server.engine.auth();
        let has_password = auth.user(&name).is_some_and(|user| !user.has_no_password());
        match BASE64.decode(hashed_password) {
            Err(_) if has_password => return Err(Refusal::NoPasswordUser.into()),
            decoded => PasswordHash(decoded.unwrap_or_default().into()),
        }
    } else {
        hash_password(server, context, password).await?
    };
    let change = AuthChange::UserChangePassword { name: name.into(), password };
    let header = Some(commit_change(server, context, change).await?);
    Ok(pb::AuthUserChangePasswordResponse { header })
}

/// etcd hashes before it asks who calls, so the length is the first thing that it refuses. The
/// order of the errors is the same here, but only an administrator gets the work done.
async fn hash_password(
    server: &ServerState,
    context: &Context,
    password: String,
) -> Result<PasswordHash, Status> {
    let password = Password::from(password);
    password.check_length()?;
    authorize::may_administer(server, context)?;

    let caller = context.peer.address.map(|address| address.ip());
    let hash = server.authentication.passwords.hash(caller, password).await?;
    Ok(PasswordHash(hash.into()))
}

/// Requires the root role, except for the caller's own user.
async fn user_get(
    server: &ServerState,
    context: &Context,
    request: pb::AuthUserGetRequest,
) -> Result<pb::AuthUserGetResponse, Status> {
    server.engine.linearizable_view().await?;
    let auth = server.engine.auth();
    let caller = authorize::identity(server, &auth, context)?;
    let own_name = caller.as_ref().and_then(|caller| caller.name()).map_or("", |name| &**name);
    if own_name != request.name {
        auth.may_administer(caller.as_ref())?;
    }
    let user = auth.user(&request.name).ok_or(Refusal::UserNotFound)?;
    let roles = user.roles().iter().map(|role| role.to_string()).collect();
    Ok(pb::AuthUserGetResponse { header: Some(server.current_header()), roles })
}

async fn user_list(
    server: &ServerState,
    context: &Context,
) -> Result<pb::AuthUserListResponse, Status> {
    let auth = read_as_root(server, context).await?;
    let users = auth.users().map(|(name, _)| name.to_string()).collect();
    Ok(pb::AuthUserListResponse { header: Some(server.current_header()), users })
}

async fn role_list(
    server: &ServerState,
    context: &Context,
) -> Result<pb::AuthRoleListResponse, Status> {
    let auth = read_as_root(server, context).await?;
    let roles = auth.roles().map(|(name, _)| name.to_string()).collect();
    Ok(pb::AuthRoleListResponse { header: Some(server.current_header()), roles })
}

/// Requires the root role, except for roles granted to the caller.
async fn role_get(
    server: &ServerState,
    context: &Context,
    request: pb::AuthRoleGetRequest,
) -> Result<pb::AuthRoleGetResponse, Status> {
    server.engine.linearizable_view().await?;
    let auth = server.engine.auth();
    let caller = authorize::identity(server, &auth, context)?;
    let user = caller.as_ref().and_then(|caller| caller.name()).and_then(|name| auth.user(name));
    if !user.is_some_and(|user| user.has_role(&request.role)) {
        auth.may_administer(caller.as_ref())?;
    }
    let role = auth.role(&request.role).ok_or(Refusal::RoleNotFound)?;
    let everything = KeyRange { key: Bytes::new(), range_end: Bytes::from_static(b"\0") };
    let all = [Permission { kind: PermissionType::ReadWrite, range: everything }];
    let role = if request.role == ROOT { &all } else { role };
    let perm = role.iter().map(wire_permission).collect();
    Ok(pb::AuthRoleGetResponse { header: Some(server.current_header()), perm })
}

/// Linearizable read of users and roles. Requires the root role.
async fn read_as_root(
    server: &ServerState,
    context: &Context,
) -> Result<std::sync::Arc<Auth>, Status> {
    server.engine.linearizable_view().await?;
    let auth = server.engine.auth();
    let caller = authorize::identity(server, &auth, context)?;
    auth.may_administer(caller.as_ref())?;
    Ok(auth)
}

fn permission(permission: authpb::Permission) -> Permission {
    Permission {
        kind: PermissionType::of_number(permission.perm_type),
        range: KeyRange { key: permission.key, range_end: permission.range_end },
    }
}

fn wire_permission(permission: &Permission) -> authpb::Permission {
    authpb::Permission {
        perm_type: permission.kind.number(),
        key: permission.range.key.clone(),
        range_end: permission.range.range_end.clone(),
    }
}
