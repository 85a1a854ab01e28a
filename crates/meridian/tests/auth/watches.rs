//! Watches are authorized at creation, on the requested range, and again when permissions change.

use std::time::Duration;

use pb::watch_request::RequestUnion;
use tokio::sync::mpsc::Sender;
use tonic::Streaming;
use wire::etcdserverpb as pb;

use crate::auth::support::{
    AuthServer, Client, READ, READ_WRITE, Server, WRITE, add_user, enable, grant_role, put,
    revoke_role,
};

const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
const NO_USER: &str = "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
const BAD_TOKEN: &str = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";

struct Watch {
    requests: Sender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
}

impl Watch {
    async fn open(client: &mut Client) -> Self {
        let (requests, responses) = client.talk("/etcdserverpb.Watch/Watch").await;
        Self { requests, responses }
    }

    async fn create(&mut self, key: &str, end: &str) -> pb::WatchResponse {
        self.create_from(key, end, 0).await
    }

    async fn create_from(&mut self, key: &str, end: &str, from: i64) -> pb::WatchResponse {
        let key = key.to_owned().into();
        let range_end = end.to_owned().into();
        let create =
            pb::WatchCreateRequest { key, range_end, start_revision: from, ..Default::default() };
        let request_union = Some(RequestUnion::CreateRequest(create));
        self.requests.send(pb::WatchRequest { request_union }).await.unwrap();
        self.next().await
    }

    async fn next(&mut self) -> pb::WatchResponse {
        let response =
            tokio::time::timeout(Duration::from_secs(10), self.responses.message()).await;
        response.expect("an answer in time").unwrap().expect("the stream goes on")
    }

    /// Asserts that no response arrives.
    async fn assert_idle(&mut self) {
        let response =
            tokio::time::timeout(Duration::from_millis(100), self.responses.message()).await;
        assert!(response.is_err(), "{response:?}");
    }
}

fn refused(response: &pb::WatchResponse, reason: &str) {
    assert!(response.created && response.canceled && response.events.is_empty());
    assert_eq!((response.watch_id, &*response.cancel_reason), (-1, reason));
}

fn revoked(response: &pb::WatchResponse, id: i64, reason: &str) {
    assert!(response.canceled && !response.created && response.events.is_empty());
    assert_eq!((response.watch_id, &*response.cancel_reason), (id, reason));
}

fn keys(response: &pb::WatchResponse) -> Vec<String> {
    let key = |event: &wire::mvccpb::Event| {
        String::from_utf8_lossy(&event.kv.as_ref().unwrap().key).into_owned()
    };
    response.events.iter().map(key).collect()
}

/// Pitfall v.
#[tokio::test]
async fn watch_permissions_must_cover_the_requested_range() {
    let mut fixture = AuthServer::start().await;
    let permissions = [(READ, "a", "c"), (READ, "c", "d"), (READ, "m", ""), (WRITE, "w", "")];
    let mut alice = fixture.user("alice", &permissions).await;
    let mut watch = Watch::open(&mut alice).await;
    for (key, end) in
        [("m", "\0"), ("a", "\0"), ("\0", "\0"), ("", "\0"), ("", ""), ("a", "e"), ("w", "")]
    {
        refused(&watch.create(key, end).await, DENIED);
    }
    let allowed = watch.create("a", "d").await;
    assert!(allowed.created && !allowed.canceled && allowed.watch_id == 0, "the stream goes on");
    put(&mut fixture.root, "b").await.unwrap();
    assert_eq!(keys(&watch.next().await), ["b"]);
    let from_the_past = watch.create_from("m", "n", 1).await;
    refused(&from_the_past, DENIED);
    // Permissions are checked before the range is validated.
    refused(&watch.create("b", "a").await, "mvcc: watcher range is empty");
    refused(&watch.create("x", "w").await, DENIED);
    let negative = watch.create_from("x", "", -1).await;
    refused(&negative, "etcdserver: mvcc: required revision has been compacted");
    let mut open = Watch::open(&mut fixture.anonymous).await;
    refused(&open.create("a", "").await, NO_USER);
    let mut other = Watch::open(&mut alice.with_token("nonsense")).await;
    refused(&other.create("a", "").await, BAD_TOKEN);
    let mut all = fixture.user("all", &[(READ, "\0", "\0")]).await;
    let mut watch = Watch::open(&mut all).await;
    assert!(!watch.create("", "\0").await.canceled);
}

#[tokio::test]
async fn revoking_a_permission_cancels_its_watchers() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(READ, "a", "c")]).await;
    fixture.user("more", &[(READ_WRITE, "m", "n")]).await;
    grant_role(&mut fixture.root, "alice", "more").await.unwrap();
    let mut watch = Watch::open(&mut alice).await;
    for (id, (key, end)) in [("a", ""), ("m", "n"), ("a", "b")].into_iter().enumerate() {
        let created = watch.create(key, end).await;
        assert_eq!((created.watch_id, created.canceled), (id as i64, false));
    }
    revoke_role(&mut fixture.root, "alice", "more").await.unwrap();
    revoked(&watch.next().await, 1, DENIED);
    put(&mut fixture.root, "m").await.unwrap();
    put(&mut fixture.root, "a").await.unwrap();
    let mut received = [watch.next().await, watch.next().await];
    received.sort_by_key(|response| response.watch_id);
    let received: Vec<_> = received.iter().map(|r| (r.watch_id, keys(r))).collect();
    assert_eq!(received, [0, 2].map(|id| (id, vec!["a".to_owned()])));
    // Unrelated changes cancel no watcher.
    add_user(&mut fixture.root, "bob", &[]).await;
    grant_role(&mut fixture.root, "alice", "more").await.unwrap();
    watch.assert_idle().await;
    assert_eq!(watch.create("m", "n").await.watch_id, 3);
    let path = "/etcdserverpb.Auth/UserDelete";
    let request = pb::AuthUserDeleteRequest { name: "alice".to_owned() };
    fixture.root.call::<_, pb::AuthUserDeleteResponse>(path, request).await.unwrap();
    for id in [0, 2, 3] {
        revoked(&watch.next().await, id, DENIED);
    }
}

#[tokio::test]
async fn no_event_follows_a_revocation() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(READ, "a", "c")]).await;
    for round in 0..10 {
        let mut watch = Watch::open(&mut alice).await;
        assert!(!watch.create("a", "").await.canceled);
        // The stream may see the revocation and the event at the same time.
        let mut writer = fixture.root.clone();
        revoke_role(&mut fixture.root, "alice", "alice").await.unwrap();
        put(&mut writer, "a").await.unwrap();
        let first = watch.next().await;
        assert!(first.canceled && first.events.is_empty(), "round {round}: {first:?}");
        watch.assert_idle().await;
        grant_role(&mut fixture.root, "alice", "alice").await.unwrap();
    }
}

#[tokio::test]
async fn enabling_auth_cancels_anonymous_watchers() {
    let server = Server::start().await;
    let mut client = server.client().await;
    add_user(&mut client, "root", &["root"]).await;
    let mut watch = Watch::open(&mut client).await;
    assert!(!watch.create("a", "").await.canceled);
    enable(&mut client).await;
    revoked(&watch.next().await, 0, NO_USER);
    refused(&watch.create("a", "").await, NO_USER);
}

#[tokio::test]
async fn a_watch_outlives_its_token() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(READ, "a", "")]).await;
    let mut watch = Watch::open(&mut alice).await;
    assert!(!watch.create("a", "").await.canceled);
    let path = "/etcdserverpb.Auth/UserChangePassword";
    let name = "alice".to_owned();
    let password = "new".to_owned();
    let request = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
    fixture.root.call::<_, pb::AuthUserChangePasswordResponse>(path, request).await.unwrap();
    put(&mut fixture.root, "a").await.unwrap();
    assert_eq!(keys(&watch.next().await), ["a"]);
    refused(&watch.create("a", "").await, BAD_TOKEN);
}
