//! A server with users, and their clients.

use std::sync::Arc;
use std::time::Duration;

use config::AuthToken;
use engine::Options;
use journal::{Journal, MemoryJournal};
use prost::Message;
use security::{Passwords, Tokens};
use services::Authentication;
use tonic::{Code, Status};
use wire::{authpb, etcdserverpb as pb};

pub(crate) use crate::support::{Client, Server, eventually, refused};

pub(crate) const DENIED: (Code, &str) = (Code::PermissionDenied, "etcdserver: permission denied");
pub(crate) const NO_USER: (Code, &str) = (Code::InvalidArgument, "etcdserver: user name is empty");
pub(crate) const BAD_TOKEN: (Code, &str) =
    (Code::Unauthenticated, "etcdserver: invalid auth token");
pub(crate) const OLD_REVISION: (Code, &str) =
    (Code::InvalidArgument, "etcdserver: revision of auth store is old");

pub(crate) const READ: i32 = 0;
pub(crate) const WRITE: i32 = 1;
pub(crate) const READ_WRITE: i32 = 2;

/// Simple tokens with this TTL.
pub(crate) fn simple(ttl: Duration) -> Authentication {
    with_auth(&AuthToken::Simple { ttl })
}

pub(crate) fn with_auth(settings: &AuthToken) -> Authentication {
    let tokens = Tokens::open(settings).unwrap();
    Authentication { tokens, passwords: Passwords::new(4), certificates: false }
}

/// A server with authentication enabled, and clients with and without root's token.
pub(crate) struct AuthServer {
    pub(crate) server: Server,
    pub(crate) anonymous: Client,
    pub(crate) root: Client,
}

impl AuthServer {
    /// Root is the only user.
    pub(crate) async fn start() -> Self {
        let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
        Self::of(journal, simple(Duration::from_secs(300))).await
    }

    pub(crate) async fn of(journal: Arc<dyn Journal>, authentication: Authentication) -> Self {
        // Install a global subscriber before anything logs. Otherwise tracing may cache a call site
        // as disabled, and a test's own subscriber misses it.
        static LOG: std::sync::Once = std::sync::Once::new();
        LOG.call_once(|| {
            drop(tracing::subscriber::set_global_default(tracing_subscriber::registry()))
        });
        let server = Server::with_auth(journal, authentication, Options::default()).await;
        let mut anonymous = server.client().await;
        add_user(&mut anonymous, "root", &["root"]).await;
        enable(&mut anonymous).await;
        let root = login(&anonymous, "root").await;
        Self { server, anonymous, root }
    }

    /// Creates a user and a role of the same name with these permissions, and logs in.
    pub(crate) async fn user(&mut self, name: &str, permissions: &[(i32, &str, &str)]) -> Client {
        add_role(&mut self.root, name, permissions).await;
        add_user(&mut self.root, name, &[name]).await;
        login(&self.anonymous, name).await
    }
}

/// A user whose password is its name.
pub(crate) async fn add_user(client: &mut Client, name: &str, roles: &[&str]) {
    let request = pb::AuthUserAddRequest {
        name: name.to_owned(),
        password: name.to_owned(),
        ..Default::default()
    };
    client.call::<_, pb::AuthUserAddResponse>(USER_ADD, request).await.unwrap();
    for role in roles {
        grant_role(client, name, role).await.unwrap();
    }
}

pub(crate) async fn grant_role(client: &mut Client, user: &str, role: &str) -> CallResult {
    let user = user.to_owned();
    let role = role.to_owned();
    call::<_, pb::AuthUserGrantRoleResponse>(
        client,
        "/etcdserverpb.Auth/UserGrantRole",
        pb::AuthUserGrantRoleRequest { user, role },
    )
    .await
}

pub(crate) async fn revoke_role(client: &mut Client, name: &str, role: &str) -> CallResult {
    let name = name.to_owned();
    let role = role.to_owned();
    call::<_, pb::AuthUserRevokeRoleResponse>(
        client,
        "/etcdserverpb.Auth/UserRevokeRole",
        pb::AuthUserRevokeRoleRequest { name, role },
    )
    .await
}

pub(crate) async fn add_role(client: &mut Client, name: &str, permissions: &[(i32, &str, &str)]) {
    let request = pb::AuthRoleAddRequest { name: name.to_owned() };
    let path = "/etcdserverpb.Auth/RoleAdd";
    client.call::<_, pb::AuthRoleAddResponse>(path, request).await.unwrap();
    for (kind, key, end) in permissions {
        grant(client, name, *kind, key, end).await.unwrap();
    }
}

pub(crate) async fn grant(
    client: &mut Client,
    role: &str,
    perm_type: i32,
    key: &str,
    end: &str,
) -> CallResult {
    let key = key.to_owned().into();
    let range_end = end.to_owned().into();
    let perm = Some(authpb::Permission { perm_type, key, range_end });
    call::<_, pb::AuthRoleGrantPermissionResponse>(
        client,
        "/etcdserverpb.Auth/RoleGrantPermission",
        pb::AuthRoleGrantPermissionRequest { name: role.to_owned(), perm },
    )
    .await
}

pub(crate) async fn enable(client: &mut Client) {
    let path = "/etcdserverpb.Auth/AuthEnable";
    let request = pb::AuthEnableRequest {};
    client.call::<_, pb::AuthEnableResponse>(path, request).await.unwrap();
}

pub(crate) async fn disable(client: &mut Client) -> CallResult {
    call::<_, pb::AuthDisableResponse>(
        client,
        "/etcdserverpb.Auth/AuthDisable",
        pb::AuthDisableRequest {},
    )
    .await
}

pub(crate) async fn token(client: &Client, name: &str, password: &str) -> Result<String, Status> {
    let name = name.to_owned();
    let password = password.to_owned();
    let request = pb::AuthenticateRequest { name, password };
    let path = "/etcdserverpb.Auth/Authenticate";
    let result: Result<pb::AuthenticateResponse, _> = client.clone().call(path, request).await;
    result.map(|reply| reply.token)
}

/// The client of a user whose password is its name.
pub(crate) async fn login(client: &Client, name: &str) -> Client {
    client.with_token(&token(client, name, name).await.unwrap())
}

pub(crate) type CallResult = Result<(), Status>;

pub(crate) async fn call<Q, R>(client: &mut Client, path: &'static str, request: Q) -> CallResult
where
    Q: Message + Default + Send + 'static,
    R: Message + Default + Send + 'static,
{
    client.call::<Q, R>(path, request).await.map(drop)
}

pub(crate) async fn put(client: &mut Client, key: &str) -> CallResult {
    let request = put_of(key);
    call::<_, pb::PutResponse>(client, "/etcdserverpb.KV/Put", request).await
}

pub(crate) fn put_of(key: &str) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: "v".into(), ..Default::default() }
}

pub(crate) fn range_of(key: &str, end: &str) -> pb::RangeRequest {
    let key = key.to_owned().into();
    let range_end = end.to_owned().into();
    pb::RangeRequest { key, range_end, ..Default::default() }
}

/// Counts the keys in a range.
pub(crate) async fn range(client: &mut Client, key: &str, end: &str) -> Result<i64, Status> {
    client.range(range_of(key, end)).await.map(|reply| reply.count)
}

/// Asserts that a call failed with this code and message.
pub(crate) fn assert_error<T: std::fmt::Debug>(result: Result<T, Status>, what: (Code, &str)) {
    refused(result, what.0, what.1);
}

pub(crate) const USER_ADD: &str = "/etcdserverpb.Auth/UserAdd";
