//! The Auth service: responses, sort order and exact errors.

use prost::Message;
use tonic::{Code, Status};
use wire::{authpb, etcdserverpb as pb};

use crate::auth::support::{
    AuthServer, BAD_TOKEN, CallResult, Client, DENIED, NO_USER, READ, READ_WRITE, Server, USER_ADD,
    add_role, add_user, assert_error, call, disable, enable, grant, grant_role, login, put, range,
    refused, revoke_role, token,
};

async fn users(client: &mut Client) -> Result<Vec<String>, Status> {
    let path = "/etcdserverpb.Auth/UserList";
    let reply: Result<pb::AuthUserListResponse, _> =
        client.call(path, pb::AuthUserListRequest {}).await;
    reply.map(|reply| reply.users)
}

async fn roles(client: &mut Client) -> Result<Vec<String>, Status> {
    let path = "/etcdserverpb.Auth/RoleList";
    let reply: Result<pb::AuthRoleListResponse, _> =
        client.call(path, pb::AuthRoleListRequest {}).await;
    reply.map(|reply| reply.roles)
}

async fn user(client: &mut Client, name: &str) -> Result<Vec<String>, Status> {
    let request = pb::AuthUserGetRequest { name: name.to_owned() };
    let reply: Result<pb::AuthUserGetResponse, _> =
        client.call("/etcdserverpb.Auth/UserGet", request).await;
    reply.map(|reply| reply.roles)
}

async fn role(client: &mut Client, role: &str) -> Result<Vec<authpb::Permission>, Status> {
    let request = pb::AuthRoleGetRequest { role: role.to_owned() };
    let reply: Result<pb::AuthRoleGetResponse, _> =
        client.call("/etcdserverpb.Auth/RoleGet", request).await;
    reply.map(|reply| reply.perm)
}

async fn status(client: &mut Client) -> Result<(bool, u64), Status> {
    let path = "/etcdserverpb.Auth/AuthStatus";
    let reply: Result<pb::AuthStatusResponse, _> =
        client.call(path, pb::AuthStatusRequest {}).await;
    reply.map(|reply| (reply.enabled, reply.auth_revision))
}

async fn delete_user(client: &mut Client, name: &str) -> CallResult {
    let request = pb::AuthUserDeleteRequest { name: name.to_owned() };
    let path = "/etcdserverpb.Auth/UserDelete";
    call::<_, pb::AuthUserDeleteResponse>(client, path, request).await
}

async fn change_password(
    client: &mut Client,
    name: &str,
    password: &str,
    hash: &str,
) -> CallResult {
    let request = pb::AuthUserChangePasswordRequest {
        name: name.to_owned(),
        password: password.to_owned(),
        hashed_password: hash.to_owned(),
    };
    let path = "/etcdserverpb.Auth/UserChangePassword";
    call::<_, pb::AuthUserChangePasswordResponse>(client, path, request).await
}

async fn add_role_named(client: &mut Client, name: &str) -> CallResult {
    let request = pb::AuthRoleAddRequest { name: name.to_owned() };
    call::<_, pb::AuthRoleAddResponse>(client, "/etcdserverpb.Auth/RoleAdd", request).await
}

async fn add(client: &mut Client, request: pb::AuthUserAddRequest) -> CallResult {
    call::<_, pb::AuthUserAddResponse>(client, USER_ADD, request).await
}

const PRECONDITION: Code = Code::FailedPrecondition;

#[tokio::test]
async fn auth_can_be_enabled_and_disabled() {
    let server = Server::start().await;
    let mut client = server.client().await;
    assert_eq!(status(&mut client).await.unwrap(), (false, 1));
    let on = |client: &Client| {
        let mut client = client.clone();
        async move {
            let path = "/etcdserverpb.Auth/AuthEnable";
            call::<_, pb::AuthEnableResponse>(&mut client, path, pb::AuthEnableRequest {}).await
        }
    };
    refused(on(&client).await, PRECONDITION, "etcdserver: root user does not exist");
    let not_on = "etcdserver: authentication is not enabled";
    refused(token(&client, "root", "root").await, PRECONDITION, not_on);
    // This server hashes at the default bcrypt cost.
    add_user(&mut client, "root", &[]).await;
    refused(on(&client).await, PRECONDITION, "etcdserver: root user does not have root role");
    grant_role(&mut client, "root", "root").await.unwrap();
    // Tokens are ignored while authentication is disabled.
    put(&mut client.with_token("nonsense"), "a").await.unwrap();
    enable(&mut client).await;
    assert_eq!(status(&mut client).await.unwrap(), (true, 3));
    assert_error(put(&mut client, "a").await, NO_USER);
    assert_error(disable(&mut client).await, NO_USER);
    assert_error(status(&mut client.with_token("nonsense")).await, BAD_TOKEN);
    let mut root = login(&client, "root").await;
    assert_eq!(range(&mut root, "a", "").await.unwrap(), 1);
    disable(&mut root).await.unwrap();
    assert_eq!(status(&mut client).await.unwrap(), (false, 4));
    put(&mut client, "a").await.unwrap();
    enable(&mut client).await;
    assert_error(put(&mut root, "a").await, BAD_TOKEN);
}

#[tokio::test]
async fn user_and_role_management_matches_etcd() {
    let mut fixture = AuthServer::start().await;
    let root = &mut fixture.root;
    for name in ["zoe", "adam"] {
        add_user(root, name, &[]).await;
        add_role(root, name, &[]).await;
    }
    assert_eq!(users(root).await.unwrap(), ["adam", "root", "zoe"]);
    assert_eq!(roles(root).await.unwrap(), ["adam", "zoe"]);
    for role in ["zoe", "root", "adam"] {
        grant_role(root, "zoe", role).await.unwrap();
    }
    assert_eq!(user(root, "zoe").await.unwrap(), ["adam", "root", "zoe"]);
    let again = pb::AuthUserAddRequest { name: "zoe".to_owned(), ..Default::default() };
    refused(add(root, again).await, PRECONDITION, "etcdserver: user name already exists");
    let empty = pb::AuthUserAddRequest::default();
    assert_error(add(root, empty).await, NO_USER);
    refused(
        add_role_named(root, "zoe").await,
        PRECONDITION,
        "etcdserver: role name already exists",
    );
    refused(
        add_role_named(root, "").await,
        Code::InvalidArgument,
        "etcdserver: role name is empty",
    );
    let no_user = "etcdserver: user name not found";
    refused(user(root, "eve").await, PRECONDITION, no_user);
    refused(delete_user(root, "eve").await, PRECONDITION, no_user);
    refused(change_password(root, "eve", "x", "").await, PRECONDITION, no_user);
    refused(grant_role(root, "eve", "zoe").await, PRECONDITION, no_user);
    let no_role = "etcdserver: role name not found";
    refused(grant_role(root, "adam", "eve").await, PRECONDITION, no_role);
    refused(role(root, "eve").await, PRECONDITION, no_role);
    refused(role(root, "root").await, PRECONDITION, no_role);
    refused(grant(root, "eve", READ, "a", "").await, PRECONDITION, no_role);
    refused(
        revoke_role(root, "adam", "zoe").await,
        PRECONDITION,
        "etcdserver: role is not granted to the user",
    );
    let locked = "etcdserver: invalid auth management";
    refused(delete_user(root, "root").await, Code::InvalidArgument, locked);
    refused(revoke_role(root, "root", "root").await, Code::InvalidArgument, locked);
    refused(grant(root, "zoe", READ, "", "").await, Code::InvalidArgument, locked);
    refused(grant(root, "zoe", READ, "b", "a").await, Code::InvalidArgument, locked);
}

#[tokio::test]
async fn permissions_come_back_as_they_were_given() {
    let mut fixture = AuthServer::start().await;
    let root = &mut fixture.root;
    add_role(root, "r", &[(READ_WRITE, "m", ""), (READ, "a", "\0"), (READ, "m", "z")]).await;
    let shown = |perms: &[authpb::Permission]| -> Vec<(i32, String, String)> {
        let text = |bytes: &bytes::Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        perms.iter().map(|p| (p.perm_type, text(&p.key), text(&p.range_end))).collect()
    };
    let owned = |kind, key: &str, end: &str| (kind, key.to_owned(), end.to_owned());
    let expected = [owned(READ, "a", "\0"), owned(READ_WRITE, "m", ""), owned(READ, "m", "z")];
    assert_eq!(shown(&role(root, "r").await.unwrap()), expected);
    add_role_named(root, "root").await.unwrap();
    assert_eq!(shown(&role(root, "root").await.unwrap()), [owned(READ_WRITE, "", "\0")]);
    let path = "/etcdserverpb.Auth/RoleGrantPermission";
    let without = pb::AuthRoleGrantPermissionRequest { name: "r".to_owned(), perm: None };
    refused(
        call::<_, pb::AuthRoleGrantPermissionResponse>(root, path, without).await,
        Code::InvalidArgument,
        "etcdserver: permission not given",
    );
    let path = "/etcdserverpb.Auth/RoleRevokePermission";
    let revoke = |end: &'static str| pb::AuthRoleRevokePermissionRequest {
        role: "r".to_owned(),
        key: "m".into(),
        range_end: end.into(),
    };
    call::<_, pb::AuthRoleRevokePermissionResponse>(root, path, revoke("")).await.unwrap();
    refused(
        call::<_, pb::AuthRoleRevokePermissionResponse>(root, path, revoke("")).await,
        PRECONDITION,
        "etcdserver: permission is not granted to the role",
    );
    assert_eq!(role(root, "r").await.unwrap().len(), 2);
}

#[tokio::test]
async fn only_root_can_access_other_users() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[]).await;
    fixture.user("bob", &[]).await;
    assert_eq!(user(&mut alice, "alice").await.unwrap(), ["alice"]);
    assert!(role(&mut alice, "alice").await.unwrap().is_empty());
    assert_error(user(&mut alice, "bob").await, DENIED);
    assert_error(role(&mut alice, "bob").await, DENIED);
    assert_error(users(&mut alice).await, DENIED);
    assert_error(roles(&mut alice).await, DENIED);
    assert_error(delete_user(&mut alice, "bob").await, DENIED);
    assert_error(change_password(&mut alice, "alice", "x", "").await, DENIED);
    assert_error(grant_role(&mut alice, "alice", "root").await, DENIED);
    assert_error(disable(&mut alice).await, DENIED);
    assert_error(user(&mut fixture.anonymous, "alice").await, NO_USER);
    assert_error(users(&mut fixture.anonymous).await, NO_USER);
    let add_eve = pb::AuthUserAddRequest { name: "eve".to_owned(), ..Default::default() };
    assert_error(add(&mut fixture.anonymous, add_eve).await, NO_USER);
}

#[tokio::test]
async fn passwords() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(READ_WRITE, "a", "")]).await;
    let failed = "etcdserver: authentication failed, invalid user ID or password";
    for (name, password) in [("alice", "wrong"), ("alice", ""), ("eve", "x"), ("", "")] {
        let result = token(&fixture.anonymous, name, password).await;
        refused(result, Code::InvalidArgument, failed);
    }
    put(&mut alice, "a").await.unwrap();
    change_password(&mut fixture.root, "alice", "new", "").await.unwrap();
    assert_error(put(&mut alice, "a").await, BAD_TOKEN);
    refused(token(&fixture.anonymous, "alice", "alice").await, Code::InvalidArgument, failed);
    assert!(token(&fixture.anonymous, "alice", "new").await.is_ok());
    // A migration has only the hash, not the password.
    let hash = "JDJiJDA0JDlPdkFZZzlPYUFFM1R2WWFndm5TSHVqR3pTaFZXc2ZRYW9PQmVQNmVTRVMyRFZ3ZU9jTVo2";
    change_password(&mut fixture.root, "alice", "", hash).await.unwrap();
    refused(token(&fixture.anonymous, "alice", "new").await, Code::InvalidArgument, failed);
    let unknown = "auth: authentication failed, password was given for no password user";
    let nonsense = change_password(&mut fixture.root, "alice", "", "%%%").await;
    refused(nonsense, Code::Unknown, unknown);
    for caller in [&mut fixture.root, &mut fixture.anonymous, &mut alice] {
        let password = "x".repeat(73);
        let too_long = "bcrypt: password length exceeds 72 bytes";
        refused(change_password(caller, "alice", &password, "").await, Code::Unknown, too_long);
        let bob = pb::AuthUserAddRequest { name: "bob".to_owned(), password, ..Default::default() };
        refused(add(caller, bob).await, Code::Unknown, too_long);
    }
    let options = Some(authpb::UserAddOptions { no_password: true });
    let name = "carl".to_owned();
    let carl = pb::AuthUserAddRequest { name, options, ..Default::default() };
    add(&mut fixture.root, carl).await.unwrap();
    refused(token(&fixture.anonymous, "carl", "x").await, Code::Unknown, unknown);
}

#[tokio::test]
async fn auth_responses_have_complete_headers() {
    let mut fixture = AuthServer::start().await;
    put(&mut fixture.root, "a").await.unwrap();
    let path = "/etcdserverpb.Auth/UserList";
    let request = pb::AuthUserListRequest {};
    let reply: pb::AuthUserListResponse = fixture.root.call(path, request).await.unwrap();
    let header = reply.header.unwrap();
    assert_eq!((header.revision, header.raft_term), (2, 1));
    assert!(header.cluster_id != 0 && header.member_id != 0);
    assert!(header.encoded_len() > 0);
}
