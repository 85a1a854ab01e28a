//! Identifies the caller and checks permissions.
//!
//! A command carries the caller's identity, and the state machine checks it when it is applied.
//! A check here could not replace that: a revocation may enter the journal between the check and
//! the command.
//!
//! A read never enters the journal, so it is checked here, **after** its view was taken. Apply
//! publishes permissions before the view, so they are then at least as new as the data. The other
//! way round, a user could read what was written after the permission was revoked.

use std::sync::Arc;
use std::task::{Poll, ready};

use engine::EngineError;
use futures::{StreamExt, stream};
use grpc::{Context, Messages, Peer, Status};
use http::HeaderValue;
use http2::Fields;
use security::tokens::fingerprint;
use state::{
    Auth, Command, Identity, KeyRange, LeaseId, Records, Refusal, Selection, Turn, Txn, Values,
    View,
};

use super::response::{Halt, Job, Reader};
use super::{Method, ServerState};

/// Metadata keys of the token: that of gRPC clients, then that of the gateway.
const TOKEN_KEYS: [&str; 2] = ["token", "authorization"];
/// Marks a request relayed by grpc-gateway, whose certificate does not identify the user.
const GATEWAY_MARKER: &str = "grpcgateway-accept";
/// Leased keys checked in one access to the state machine, so that commits are not delayed.
const KEYS_PER_BATCH: usize = 1000;

/// The answer to a client with only a password, in an account whose authentication is off.
pub(super) const NEEDS_CERTIFICATE: Status = Status::fixed(
    grpc::Code::PermissionDenied,
    "meridian: authentication is off in this account, so its clients need a certificate",
);

/// The token and certificate name of a request, kept to identify the caller later in a stream.
pub(super) struct StreamCredentials {
    token: Option<HeaderValue>,
    common_name: Option<Arc<str>>,
}

/// The access that a method requires regardless of its arguments.
enum Access {
    Root,
    Authenticated,
    /// The handler checks the arguments, or the method is open to all.
    PerRequest,
}

/// The match is exhaustive so that a new method cannot be left unprotected.
const fn required_access(method: Method) -> Access {
    match method {
        Method::Compact
        | Method::MemberAdd
        | Method::MemberRemove
        | Method::MemberUpdate
        | Method::MemberPromote
        | Method::Defragment
        | Method::Diagnose
        | Method::Rollback
        | Method::RollbackKeys
        | Method::Move
        | Method::ImportStep
        | Method::Hash
        | Method::HashKv
        | Method::Snapshot
        | Method::MoveLeader
        | Method::Downgrade => Access::Root,
        Method::Status
        | Method::MemberList
        | Method::Alarm
        | Method::LeaseGrant
        | Method::LeaseRevoke
        | Method::LeaseTimeToLive
        | Method::LeaseLeases
        | Method::DashboardPage
        | Method::DashboardCall => Access::Authenticated,
        Method::Range
        | Method::RangeStream
        | Method::Put
        | Method::DeleteRange
        | Method::Txn
        | Method::Watch
        | Method::LeaseKeepAlive
        | Method::Lock
        | Method::Unlock
        | Method::Campaign
        | Method::Proclaim
        | Method::Leader
        | Method::Observe
        | Method::Resign
        // An importer must be able to learn that its last step has enabled authentication.
        | Method::ImportPosition
        | Method::HealthCheck
        | Method::HealthList
        | Method::HealthWatch => Access::PerRequest,
        Method::AuthEnable
        | Method::AuthDisable
        | Method::AuthStatus
        | Method::Authenticate
        | Method::UserAdd
        | Method::UserGet
        | Method::UserList
        | Method::UserDelete
        | Method::UserChangePassword
        | Method::UserGrantRole
        | Method::UserRevokeRole
        | Method::RoleAdd
        | Method::RoleGet
        | Method::RoleList
        | Method::RoleDelete
        | Method::RoleGrantPermission
        | Method::RoleRevokePermission => Access::PerRequest,
    }
}

/// Checks the access that the method requires regardless of its arguments.
pub(super) fn check_method(
    server: &ServerState,
    method: Method,
    context: &Context,
) -> Result<(), Status> {
    match required_access(method) {
        Access::PerRequest => Ok(()),
        Access::Authenticated => check(server, context, Auth::is_authenticated),
        Access::Root => may_administer(server, context),
    }
}

/// Refuses the caller of a connection that no certificate has vouched for, unless it has logged in.
///
/// etcd answers everybody while authentication is off, and some methods even while it is on. Here
/// the password is all that keeps a stranger out of an account, so neither holds.
pub(super) fn require_login(server: &ServerState, context: &Context) -> Result<(), Status> {
    let auth = server.engine.auth();
    if !auth.is_enabled() {
        return Err(NEEDS_CERTIFICATE);
    }
    let caller = identity(server, &auth, context)?;
    Ok(auth.is_authenticated(caller.as_ref())?)
}

/// The caller's identity; `None` if the request is anonymous or authentication is disabled.
pub fn identity(
    server: &ServerState,
    auth: &Auth,
    context: &Context,
) -> Result<Option<Identity>, Status> {
    if !auth.is_enabled() {
        return Ok(None);
    }
    let common_name = certificate_user(server, context);
    Ok(identify(server, auth, token(&context.metadata), common_name)?)
}

/// True if this member would refuse the caller's token, which a later entry may have stored.
pub(super) fn lacks_token(server: &ServerState, context: &Context) -> bool {
    let Some(token) = token(&context.metadata) else { return false };
    let (tokens, auth) = (&server.authentication.tokens, server.engine.auth());
    auth.is_enabled() && tokens.are_stored() && tokens.identify(token_text(token), &auth).is_none()
}

pub(super) fn credentials(server: &ServerState, context: &Context) -> StreamCredentials {
    let token = token(&context.metadata).cloned();
    StreamCredentials { token, common_name: certificate_user(server, context).cloned() }
}

/// Like [`identity`], from the saved credentials of a stream.
pub(super) fn stream_identity(
    server: &ServerState,
    auth: &Auth,
    credentials: &StreamCredentials,
) -> Result<Option<Identity>, Refusal> {
    if !auth.is_enabled() {
        return Ok(None);
    }
    identify(server, auth, credentials.token.as_ref(), credentials.common_name.as_ref())
}

/// The authenticated user, for the audit log. An invalid token is left to the handler to report.
pub(super) fn user_name(server: &ServerState, credentials: &StreamCredentials) -> Option<Arc<str>> {
    let auth = server.engine.auth();
    if !auth.is_enabled() {
        return None;
    }
    let Some(token) = &credentials.token else { return credentials.common_name.clone() };
    server.authentication.tokens.identify(token_text(token), &auth)?.name().cloned()
}

/// Ends `responses` once the user of the call's token gets another password. etcd only refuses
/// the token from then on, and lets its watchers run.
pub(super) fn while_password_stays(
    server: &ServerState,
    context: &Context,
    responses: Messages,
) -> Messages {
    let changes = server.engine.auth_changes();
    let auth = Arc::clone(&changes.borrow());
    let identify = |token| server.authentication.tokens.identify(token_text(token), &auth);
    let name = token(&context.metadata).and_then(identify).and_then(|it| it.name().cloned());
    let Some((user, name)) = name.and_then(|name| Some((auth.user(&name)?, name))) else {
        return responses;
    };

    // The watchers of a user who is deleted are cancelled one by one, as in etcd.
    let password = user.password().clone();
    let is_changed =
        move |auth: &Arc<Auth>| auth.user(&name).is_some_and(|it| *it.password() != password);
    let changed = {
        let (mut changes, is_changed) = (changes.clone(), is_changed.clone());
        Box::pin(async move {
            if changes.wait_for(is_changed).await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    };

    // The password is looked at after a response was taken, as permissions are by a watch.
    let mut responses = Some(responses.take_until(changed));
    Box::pin(stream::poll_fn(move |cx| {
        let Some(open) = &mut responses else { return Poll::Ready(None) };
        let response = ready!(open.poll_next_unpin(cx));
        if !is_changed(&changes.borrow()) {
            return Poll::Ready(response);
        }
        responses = None;
        Poll::Ready(Some(Err(Refusal::InvalidAuthToken.into())))
    }))
}

/// Returns true if the peer's certificate would authenticate a user in a gRPC request.
pub(super) fn authenticates_by_certificate(server: &ServerState, peer: &Peer) -> bool {
    let named = peer.common_name().is_some_and(|name| !name.is_empty());
    named && server.authentication.certificates && server.engine.auth().is_enabled()
}

fn certificate_user<'a>(server: &ServerState, context: &'a Context) -> Option<&'a Arc<str>> {
    if !server.authentication.certificates {
        return None;
    }
    // In etcd the gateway is a gRPC client itself, so the HTTP client's certificate never counts.
    if context.gateway || context.metadata.get(GATEWAY_MARKER).is_some() {
        return None;
    }
    context.peer.common_name()
}

/// A token takes precedence over the certificate, even if it is invalid.
fn identify(
    server: &ServerState,
    auth: &Auth,
    token: Option<&HeaderValue>,
    common_name: Option<&Arc<str>>,
) -> Result<Option<Identity>, Refusal> {
    let Some(token) = token else {
        let auth_revision = auth.revision();
        return Ok(common_name.cloned().map(|name| Identity::User { name, auth_revision }));
    };

    let text = token_text(token);
    let found = server.authentication.tokens.identify(text, auth);
    if found.is_none() {
        tracing::warn!("token-fingerprint" = fingerprint(text), "invalid auth token");
        return Err(Refusal::InvalidAuthToken);
    }
    Ok(found)
}

/// Runs a permission check against the current auth state. Passes if authentication is disabled.
fn check(
    server: &ServerState,
    context: &Context,
    permits: impl FnOnce(&Auth, Option<&Identity>) -> Result<(), Refusal>,
) -> Result<(), Status> {
    let auth = server.engine.auth();
    if !auth.is_enabled() {
        return Ok(());
    }
    let caller = identity(server, &auth, context)?;
    Ok(permits(&auth, caller.as_ref())?)
}

/// Returns true if authentication is enabled, and the request names no user.
pub(super) fn lacks_user(server: &ServerState, context: &Context) -> Result<bool, Status> {
    let auth = server.engine.auth();
    Ok(auth.is_enabled() && identity(server, &auth, context)?.is_none())
}

/// Checks that the caller has the root role.
pub(super) fn may_administer(server: &ServerState, context: &Context) -> Result<(), Status> {
    check(server, context, Auth::may_administer)
}

/// Checks read permission. Call it after taking the view, so that permissions are at least as new.
pub(super) fn may_read(
    server: &ServerState,
    context: &Context,
    range: &KeyRange,
) -> Result<(), Status> {
    check(server, context, |auth, caller| {
        require_current_revision(auth, caller, auth.may_read(caller, range))
    })
}

/// Like [`may_read`], for a read-only transaction.
pub(super) fn may_read_txn(
    server: &ServerState,
    context: &Context,
    txn: &Txn,
) -> Result<(), Status> {
    check(server, context, |auth, caller| {
        require_current_revision(auth, caller, auth.may_read_txn(caller, txn))
    })
}

/// Checks read permission for the keys attached to a lease.
pub(super) fn may_read_keys(
    server: &ServerState,
    context: &Context,
    keys: &[bytes::Bytes],
) -> Result<(), Status> {
    check(server, context, |auth, caller| auth.may_read_keys(caller, keys.iter().map(|key| &**key)))
}

/// As [`may_read_keys`], for keys that are too many to copy.
pub(super) async fn may_read_selected(
    server: &ServerState,
    context: &Context,
    reader: &mut Reader,
    keys: Selection,
) -> Result<(), Status> {
    struct Check {
        auth: Arc<Auth>,
        caller: Option<Identity>,
        keys: Records,
        result: Result<(), Refusal>,
    }

    impl Job for Check {
        fn held_bytes(&self) -> usize {
            self.keys.unreserved_bytes()
        }
    }

    fn step(check: &mut Check, view: &View, turn: &mut Turn) -> Result<(), Halt> {
        let Check { auth, caller, keys, result } = check;
        keys.visit(view, Values::Skipped, turn, |kv, _| {
            *result =
                result.and_then(|()| auth.may_read_keys(caller.as_ref(), [kv.key].into_iter()));
            Ok(())
        })
    }

    let auth = server.engine.auth();
    if !auth.is_enabled() {
        return Ok(());
    }
    let caller = identity(server, &auth, context)?;
    let keys = Records::new(keys, server.engine.readers().allowance.clone());
    let (check, ()) = reader.run(Check { auth, caller, keys, result: Ok(()) }, step).await?;
    Ok(check.result?)
}

/// Attaches the caller's identity to a command. An anonymous command is rejected here, because the
/// state machine would reject it anyway.
pub(super) fn as_caller(
    server: &ServerState,
    context: &Context,
    command: Command,
) -> Result<Command, Status> {
    as_caller_within_size(server, context, command, 0)
}

/// Like [`as_caller`], and checks the request size. etcd reports an invalid token first, then the
/// size, then a missing user.
pub(super) fn as_caller_within_size(
    server: &ServerState,
    context: &Context,
    command: Command,
    size: usize,
) -> Result<Command, Status> {
    let auth = server.engine.auth();
    if !auth.is_enabled() {
        return server.check_size(size).map(|()| command);
    }
    let caller = identity(server, &auth, context)?;
    server.check_size(size)?;

    // The state machine would report an alarm before the missing user, so this does too.
    let Some(caller) = caller else {
        state::check_alarms(server.engine.status().alarms.iter(), &command)?;
        return Err(Refusal::UserEmpty.into());
    };
    Ok(command.by(caller))
}

/// Renewing a lease requires the same permissions as revoking it.
pub(super) async fn may_renew(
    server: &ServerState,
    credentials: &StreamCredentials,
    id: LeaseId,
) -> Result<(), Status> {
    let auth = server.engine.auth();
    if !auth.is_enabled() {
        return Ok(());
    }
    let caller = stream_identity(server, &auth, credentials)?.ok_or(Refusal::UserEmpty)?;

    // The keys of a lease are known only to the state machine. Root needs none of them, and so does
    // not have to wait for it.
    if auth.may_administer(Some(&caller)).is_err() {
        server.engine.inspect(move |state| state.may_revoke_lease(Some(&caller), id)).await??;
    }
    Ok(())
}

/// Checks the caller's permissions on the keys of all leases, in batches.
pub(super) async fn may_list_leases(server: &ServerState, context: &Context) -> Result<(), Status> {
    let auth = server.engine.auth();
    let caller = identity(server, &auth, context)?;
    if auth.may_administer(caller.as_ref()).is_ok() {
        return Ok(());
    }

    let mut after = None;
    loop {
        let caller = caller.clone();
        let batch = move |state: &state::State| {
            state.may_list_leases(caller.as_ref(), after, KEYS_PER_BATCH)
        };
        after = server.engine.inspect(batch).await??;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Removes expired tokens from the state machine every second, until the engine stops. A store
/// without tokens has no timer for this.
pub(super) async fn sweep_tokens(server: &ServerState) {
    /// The member forgets a removed token only in the second round without it.
    const EMPTY_ROUNDS: u32 = 2;

    let has_tokens = |auth: &std::sync::Arc<state::Auth>| auth.tokens().next().is_some();
    let mut changes = server.engine.auth_changes();
    let mut empty_rounds = EMPTY_ROUNDS;
    loop {
        if empty_rounds < EMPTY_ROUNDS {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        } else if changes.wait_for(has_tokens).await.is_err() {
            return;
        }

        let auth = server.engine.auth();
        empty_rounds = if has_tokens(&auth) { 0 } else { empty_rounds + 1 };
        let expired = server.authentication.tokens.expired(&auth);
        if expired.is_empty() {
            continue;
        }

        // Tokens expire by this member's clock, which the state machine must not read. So the
        // result goes through the journal.
        let command = Command::Auth(state::AuthChange::TokenExpire { digests: expired });
        match server.engine.commit_internal(command).await {
            Ok(_) => {}
            Err(EngineError::Stopped) => return,
            Err(error) => tracing::warn!(%error, "cannot remove expired tokens"),
        }
    }
}

/// Rejects an otherwise permitted read if the token has an outdated auth revision.
fn require_current_revision(
    auth: &Auth,
    caller: Option<&Identity>,
    result: Result<(), Refusal>,
) -> Result<(), Refusal> {
    result?;
    match caller {
        Some(Identity::User { auth_revision, .. }) if *auth_revision != auth.revision() => {
            Err(Refusal::AuthOldRevision)
        }
        _ => Ok(()),
    }
}

fn token(metadata: &Fields) -> Option<&HeaderValue> {
    TOKEN_KEYS.iter().find_map(|name| metadata.get(name))
}

fn token_text(token: &HeaderValue) -> &str {
    let text = token.to_str().unwrap_or_default();
    text.strip_prefix("Bearer ").unwrap_or(text)
}
