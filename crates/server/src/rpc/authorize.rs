//! Identifies the caller and checks permissions.
//!
//! Reads are checked here, against permissions at least as new as the data read. Commands carry the
//! caller's identity and are checked by the state machine when they are applied.

use std::sync::Arc;

use engine::EngineError;
use http::{HeaderMap, HeaderValue};
use state::{Auth, Command, Identity, KeyRange, LeaseId, Refusal, Txn};

use super::{Method, Services};
use crate::grpc::{Context, Status};
use crate::security::tokens::fingerprint;
use crate::security::{Caller, Passwords, Tokens};

/// Metadata keys of the token: that of gRPC clients, then that of the gateway.
const TOKEN: [&str; 2] = ["token", "authorization"];
/// Marks a request relayed by grpc-gateway, whose certificate does not identify the user.
const GATEWAY: &str = "grpcgateway-accept";
/// Leased keys checked in one access to the state machine, so that commits are not delayed.
const KEYS_A_TURN: usize = 1000;

/// The means by which this member authenticates clients.
#[derive(Debug)]
pub struct Authentication {
    /// Issues and validates tokens.
    pub tokens: Tokens,
    /// Hashes and verifies passwords.
    pub passwords: Passwords,
    /// The common name of a verified certificate is a user name (`--client-cert-auth`).
    pub certificates: bool,
}

/// etcd's defaults: simple tokens and no certificate authentication.
impl Default for Authentication {
    fn default() -> Self {
        let passwords = Passwords::new(10);
        Self { tokens: Tokens::default(), passwords, certificates: false }
    }
}

/// The token and certificate name of a request, kept to identify the caller later in a stream.
pub(super) struct Shown {
    token: Option<HeaderValue>,
    common_name: Option<Arc<str>>,
}

/// The access that a method requires regardless of its arguments.
enum For {
    Root,
    Known,
    /// The handler checks the arguments, or the method is open to all.
    Asked,
}

/// The match is exhaustive so that a new method cannot be left unprotected.
const fn whom(method: Method) -> For {
    match method {
        Method::Compact
        | Method::MemberAdd
        | Method::MemberRemove
        | Method::MemberUpdate
        | Method::MemberPromote
        | Method::Defragment
        | Method::Hash
        | Method::HashKv
        | Method::Snapshot
        | Method::MoveLeader
        | Method::Downgrade => For::Root,
        Method::Status
        | Method::MemberList
        | Method::Alarm
        | Method::LeaseGrant
        | Method::LeaseRevoke
        | Method::LeaseTimeToLive
        | Method::LeaseLeases => For::Known,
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
        | Method::HealthCheck
        | Method::HealthList
        | Method::HealthWatch => For::Asked,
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
        | Method::RoleRevokePermission => For::Asked,
    }
}

impl Services {
    /// Checks the access that the method requires regardless of its arguments.
    pub(super) fn admit_caller(&self, method: Method, context: &Context) -> Result<(), Status> {
        match whom(method) {
            For::Asked => Ok(()),
            For::Known => self.judge(context, Auth::is_authenticated),
            For::Root => self.may_administer(context),
        }
    }

    /// The caller's identity; `None` if the request is anonymous or authentication is disabled.
    pub(super) fn who(&self, auth: &Auth, context: &Context) -> Result<Option<Identity>, Status> {
        if !auth.is_enabled() {
            return Ok(None);
        }
        let common_name = self.common_name(context);
        Ok(self.identify(auth, token(&context.metadata), common_name)?)
    }

    pub(super) fn shown(&self, context: &Context) -> Shown {
        let token = token(&context.metadata).cloned();
        Shown { token, common_name: self.common_name(context).cloned() }
    }

    /// Like [`identity`], from the saved credentials of a stream.
    pub(super) fn who_showed(
        &self,
        auth: &Auth,
        shown: &Shown,
    ) -> Result<Option<Identity>, Refusal> {
        if !auth.is_enabled() {
            return Ok(None);
        }
        self.identify(auth, shown.token.as_ref(), shown.common_name.as_ref())
    }

    /// Returns true if the peer's certificate would authenticate a user in a gRPC request.
    pub(crate) fn counts_on_certificate(&self, caller: &Caller) -> bool {
        let named = caller.common_name.as_ref().is_some_and(|name| !name.is_empty());
        named && self.authentication.certificates && self.engine.auth().is_enabled()
    }

    fn common_name<'a>(&self, context: &'a Context) -> Option<&'a Arc<str>> {
        let counts = self.authentication.certificates && !context.metadata.contains_key(GATEWAY);
        context.peer.caller.common_name.as_ref().filter(|_| counts)
    }

    /// A token takes precedence over the certificate, even if it is invalid.
    fn identify(
        &self,
        auth: &Auth,
        token: Option<&HeaderValue>,
        common_name: Option<&Arc<str>>,
    ) -> Result<Option<Identity>, Refusal> {
        let Some(token) = token else {
            let auth_revision = auth.revision();
            return Ok(common_name.cloned().map(|name| Identity::User { name, auth_revision }));
        };
        let text = token.to_str().unwrap_or_default();
        let text = text.strip_prefix("Bearer ").unwrap_or(text);
        let found = self.authentication.tokens.identify(text, auth);
        if found.is_none() {
            tracing::warn!("token-fingerprint" = fingerprint(text), "invalid auth token");
            return Err(Refusal::InvalidAuthToken);
        }
        Ok(found)
    }

    /// Runs a permission check against the current auth state. Passes if authentication is
    /// disabled.
    fn judge(
        &self,
        context: &Context,
        judge: impl FnOnce(&Auth, Option<&Identity>) -> Result<(), Refusal>,
    ) -> Result<(), Status> {
        let auth = self.engine.auth();
        if !auth.is_enabled() {
            return Ok(());
        }
        let who = self.who(&auth, context)?;
        Ok(judge(&auth, who.as_ref())?)
    }

    /// Checks that the caller has the root role.
    pub(super) fn may_administer(&self, context: &Context) -> Result<(), Status> {
        self.judge(context, Auth::may_administer)
    }

    /// Checks read permission. Call it after taking the view, so that permissions are at least as
    /// new.
    pub(super) fn may_read(&self, context: &Context, range: &KeyRange) -> Result<(), Status> {
        self.judge(context, |auth, who| current(auth, who, auth.may_read(who, range)))
    }

    /// Like [`may_read`], for a read-only transaction.
    pub(super) fn may_read_txn(&self, context: &Context, txn: &Txn) -> Result<(), Status> {
        self.judge(context, |auth, who| current(auth, who, auth.may_read_txn(who, txn)))
    }

    /// Checks read permission for the keys attached to a lease.
    pub(super) fn may_read_keys(
        &self,
        context: &Context,
        keys: &[bytes::Bytes],
    ) -> Result<(), Status> {
        self.judge(context, |auth, who| auth.may_read_keys(who, keys.iter().map(|key| &**key)))
    }

    /// Attaches the caller's identity to a command. An anonymous command is rejected here, because
    /// the state machine would reject it anyway.
    pub(super) fn by(&self, context: &Context, command: Command) -> Result<Command, Status> {
        self.sized(context, command, 0)
    }

    /// Like [`as_caller`], and checks the request size. etcd reports an invalid token first, then
    /// the size, then a missing user.
    pub(super) fn sized(
        &self,
        context: &Context,
        command: Command,
        size: usize,
    ) -> Result<Command, Status> {
        let auth = self.engine.auth();
        if !auth.is_enabled() {
            return self.check_size(size).map(|()| command);
        }
        let who = self.who(&auth, context)?;
        self.check_size(size)?;
        let Some(who) = who else {
            state::check_alarms(self.engine.status().alarms.iter(), &command)?;
            return Err(Refusal::UserEmpty.into());
        };
        Ok(command.by(who))
    }

    /// Renewing a lease requires the same permissions as revoking it.
    pub(super) async fn may_renew(&self, shown: &Shown, id: LeaseId) -> Result<(), Status> {
        let auth = self.engine.auth();
        if !auth.is_enabled() {
            return Ok(());
        }
        let who = self.who_showed(&auth, shown)?.ok_or(Refusal::UserEmpty)?;
        if auth.may_administer(Some(&who)).is_err() {
            self.engine.inspect(move |state| state.may_revoke_lease(Some(&who), id)).await??;
        }
        Ok(())
    }

    /// Checks the caller's permissions on the keys of all leases, in batches.
    pub(super) async fn may_list_leases(&self, context: &Context) -> Result<(), Status> {
        let auth = self.engine.auth();
        let who = self.who(&auth, context)?;
        if auth.may_administer(who.as_ref()).is_ok() {
            return Ok(());
        }
        let mut after = None;
        loop {
            let who = who.clone();
            let looked =
                move |state: &state::State| state.may_list_leases(who.as_ref(), after, KEYS_A_TURN);
            after = self.engine.inspect(looked).await??;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Removes expired tokens from the state machine every second, until the engine stops.
    pub async fn sweep_tokens(self) {
        let mut every = tokio::time::interval(std::time::Duration::from_secs(1));
        every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            every.tick().await;
            let auth = self.engine.auth();
            let expired = self.authentication.tokens.expired(&auth);
            if expired.is_empty() {
                continue;
            }
            let command = Command::Auth(state::AuthChange::TokenExpire { digests: expired });
            match self.engine.commit_internal(command).await {
                Ok(_) => {}
                Err(EngineError::Stopped) => return,
                Err(error) => tracing::warn!(%error, "tokens that have expired are still kept"),
            }
        }
    }
}

/// Rejects an otherwise permitted read if the token has an outdated auth revision.
fn current(
    auth: &Auth,
    who: Option<&Identity>,
    judged: Result<(), Refusal>,
) -> Result<(), Refusal> {
    judged?;
    match who {
        Some(Identity::User { auth_revision, .. }) if *auth_revision != auth.revision() => {
            Err(Refusal::AuthOldRevision)
        }
        _ => Ok(()),
    }
}

fn token(metadata: &HeaderMap) -> Option<&HeaderValue> {
    TOKEN.iter().find_map(|name| metadata.get(*name))
}
