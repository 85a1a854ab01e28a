//! The permissions that each method requires.

use tonic::Status;
use wire::etcdserverpb as pb;

use crate::auth::support::{
    AuthServer, BAD_TOKEN, CallResult, Client, DENIED, NO_USER, READ, READ_WRITE, WRITE,
    assert_error, call, put, put_of, range, range_of, revoke_role,
};

async fn members(client: &mut Client) -> CallResult {
    let path = "/etcdserverpb.Cluster/MemberList";
    call::<_, pb::MemberListResponse>(client, path, pb::MemberListRequest::default()).await
}

async fn status(client: &mut Client) -> CallResult {
    let path = "/etcdserverpb.Maintenance/Status";
    call::<_, pb::StatusResponse>(client, path, pb::StatusRequest::default()).await
}

async fn alarm(client: &mut Client, action: i32) -> CallResult {
    let request = pb::AlarmRequest { action, member_id: 0, alarm: 1 };
    call::<_, pb::AlarmResponse>(client, "/etcdserverpb.Maintenance/Alarm", request).await
}

async fn call_root_methods(client: &mut Client) -> Vec<CallResult> {
    let compact = pb::CompactionRequest { revision: 1, physical: false };
    vec![
        call::<_, pb::CompactionResponse>(client, "/etcdserverpb.KV/Compact", compact).await,
        call::<_, pb::DefragmentResponse>(
            client,
            "/etcdserverpb.Maintenance/Defragment",
            pb::DefragmentRequest::default(),
        )
        .await,
        call::<_, pb::HashResponse>(
            client,
            "/etcdserverpb.Maintenance/Hash",
            pb::HashRequest::default(),
        )
        .await,
        call::<_, pb::HashKvResponse>(
            client,
            "/etcdserverpb.Maintenance/HashKV",
            pb::HashKvRequest::default(),
        )
        .await,
        alarm(client, 1).await,
        alarm(client, 2).await,
    ]
}

/// These methods check for the root role before they decode the request.
const ROOT_METHODS: [&str; 6] = [
    "/etcdserverpb.Cluster/MemberAdd",
    "/etcdserverpb.Cluster/MemberRemove",
    "/etcdserverpb.Cluster/MemberUpdate",
    "/etcdserverpb.Cluster/MemberPromote",
    "/etcdserverpb.Maintenance/MoveLeader",
    "/etcdserverpb.Maintenance/Downgrade",
];

#[tokio::test]
async fn methods_require_a_user_or_the_root_role() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[]).await;
    for result in call_root_methods(&mut fixture.anonymous).await {
        assert_error(result, NO_USER);
    }
    for result in call_root_methods(&mut alice).await {
        assert_error(result, DENIED);
    }
    put(&mut fixture.root, "a").await.unwrap();
    for result in call_root_methods(&mut fixture.root).await {
        result.unwrap();
    }
    for path in ROOT_METHODS {
        let request = pb::StatusRequest::default;
        assert_error(
            call::<_, pb::StatusResponse>(&mut fixture.anonymous, path, request()).await,
            NO_USER,
        );
        assert_error(call::<_, pb::StatusResponse>(&mut alice, path, request()).await, DENIED);
    }
    let snapshot = "/etcdserverpb.Maintenance/Snapshot";
    let mut stream =
        alice.stream::<_, pb::StatusResponse>(snapshot, pb::StatusRequest::default()).await;
    if let Ok(stream) = &mut stream {
        assert_error(stream.message().await, DENIED);
    } else {
        assert_error(stream.map(drop), DENIED);
    }
    assert_error(members(&mut fixture.anonymous).await, NO_USER);
    assert_error(status(&mut fixture.anonymous).await, NO_USER);
    assert_error(alarm(&mut fixture.anonymous, 0).await, NO_USER);
    members(&mut alice).await.unwrap();
    status(&mut alice).await.unwrap();
    alarm(&mut alice, 0).await.unwrap();
    assert_error(members(&mut alice.with_token("nonsense")).await, BAD_TOKEN);
}

#[tokio::test]
async fn permissions_must_cover_the_requested_range() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture
        .user("alice", &[(READ, "a", "c"), (READ, "c", ""), (READ, "x", "\0"), (WRITE, "w", "")])
        .await;
    for key in ["a", "b", "c", "d", "x", "y"] {
        put(&mut fixture.root, key).await.unwrap();
    }
    assert_eq!(range(&mut alice, "a", "c\0").await.unwrap(), 3);
    assert_eq!(range(&mut alice, "x", "\0").await.unwrap(), 2);
    assert_eq!(range(&mut alice, "y", "").await.unwrap(), 1);
    for (key, end) in [("a", "d"), ("d", ""), ("w", ""), ("a", "\0"), ("\0", "\0"), ("b", "\0")] {
        assert_error(range(&mut alice, key, end).await, DENIED);
        assert_error(range(&mut fixture.anonymous, key, end).await, NO_USER);
    }
    let path = "/etcdserverpb.KV/RangeStream";
    let streamed = async |client: &mut Client, end: &str| -> Result<usize, Status> {
        let request = range_of("a", end);
        let mut stream = client.stream::<_, pb::RangeStreamResponse>(path, request).await?;
        let mut keys = 0;
        while let Some(chunk) = stream.message().await? {
            keys += chunk.range_response.unwrap().kvs.len();
        }
        Ok(keys)
    };
    assert_eq!(streamed(&mut alice, "c").await.unwrap(), 2);
    assert_error(streamed(&mut alice, "d").await, DENIED);
    assert_error(streamed(&mut fixture.anonymous, "c").await, NO_USER);
    put(&mut alice, "w").await.unwrap();
    assert_error(put(&mut alice, "a").await, DENIED);
    // A serializable read needs the same permissions.
    let serializable = pb::RangeRequest { serializable: true, ..range_of("a", "d") };
    assert_error(alice.range(serializable).await, DENIED);
}

#[tokio::test]
async fn revoked_permission_takes_effect_at_once() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(READ_WRITE, "a", "")]).await;
    put(&mut alice, "a").await.unwrap();
    revoke_role(&mut fixture.root, "alice", "alice").await.unwrap();
    assert_error(put(&mut alice, "a").await, DENIED);
    assert_error(range(&mut alice, "a", "").await, DENIED);
}

#[tokio::test]
async fn health_and_metrics_need_no_authentication() {
    let fixture = AuthServer::start().await;
    let page = fixture.server.http("GET /health").await;
    assert!(page.contains("{\"health\":\"true\""), "{page}");
    let page = fixture.server.http("GET /readyz").await;
    assert!(page.ends_with("ok\n"), "{page}");
    let metrics = fixture.server.http("GET /metrics").await;
    assert!(metrics.contains("\netcd_debugging_auth_revision 3\n"), "users and roles so far");
}

#[tokio::test]
async fn arguments_are_validated_before_authorization() {
    let mut fixture = AuthServer::start().await;
    let empty = pb::PutRequest::default();
    let path = "/etcdserverpb.KV/Put";
    let anonymous = &mut fixture.anonymous;
    let result = call::<_, pb::PutResponse>(anonymous, path, empty).await;
    assert_eq!(result.unwrap_err().message(), "etcdserver: key is not provided");
    let lease = pb::PutRequest { lease: 77, ..put_of("a") };
    assert_error(call::<_, pb::PutResponse>(anonymous, path, lease.clone()).await, NO_USER);
    let result = call::<_, pb::PutResponse>(&mut fixture.root, path, lease).await;
    assert_eq!(result.unwrap_err().message(), "etcdserver: requested lease not found");
}

#[tokio::test]
async fn a_transaction_that_names_no_key_needs_no_user_and_writes_no_entry() {
    use pb::request_op::Request;

    let op = |request| pb::RequestOp { request: Some(request) };
    let nest =
        |txn| pb::TxnRequest { success: vec![op(Request::RequestTxn(txn))], ..Default::default() };
    let txn = async |client: &mut Client, request| {
        client.call::<_, pb::TxnResponse>("/etcdserverpb.KV/Txn", request).await
    };
    let entries = async |root: &mut Client| {
        let path = "/etcdserverpb.Maintenance/Status";
        let status = root.call::<_, pb::StatusResponse>(path, pb::StatusRequest::default());
        status.await.unwrap().raft_index
    };

    let mut fixture = AuthServer::start().await;
    put(&mut fixture.root, "a").await.unwrap();
    let empty = nest(nest(pb::TxnRequest::default()));
    let committed = txn(&mut fixture.root, empty.clone()).await.unwrap();
    let before = entries(&mut fixture.root).await;
    assert_eq!(txn(&mut fixture.anonymous, empty.clone()).await.unwrap(), committed);
    assert_eq!(entries(&mut fixture.root).await, before);
    assert_error(txn(&mut fixture.anonymous.with_token("nonsense"), empty).await, BAD_TOKEN);

    let compare = vec![pb::Compare { key: "a".into(), ..Default::default() }];
    let read = vec![op(Request::RequestRange(range_of("a", "")))];
    let write = vec![op(Request::RequestPut(put_of("a")))];
    for with_key in [
        pb::TxnRequest { compare, ..Default::default() },
        pb::TxnRequest { success: read, ..Default::default() },
        pb::TxnRequest { failure: write, ..Default::default() },
    ] {
        assert_error(txn(&mut fixture.anonymous, nest(with_key)).await, NO_USER);
    }
}
