//! Known authorization bugs of other implementations, lettered as in `tidy/pitfalls.txt`.

use std::time::Duration;

use pb::request_op::Request;
use services::Limits;
use tonic::{Code, Status};
use wire::etcdserverpb as pb;

use crate::auth::support::{
    AuthServer, BAD_TOKEN, CallResult, Client, DENIED, NO_USER, READ, READ_WRITE, WRITE,
    assert_error, call, eventually, put, put_of, range_of,
};

fn op(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

async fn txn(client: &mut Client, request: pb::TxnRequest) -> CallResult {
    call::<_, pb::TxnResponse>(client, "/etcdserverpb.KV/Txn", request).await
}

fn within(request: pb::RequestOp, depth: usize, success: bool) -> pb::TxnRequest {
    let mut txn = pb::TxnRequest::default();
    if success {
        txn.success.push(request);
    } else {
        txn.failure.push(request);
    }
    for _ in 0..depth {
        txn = pb::TxnRequest { success: vec![op(Request::RequestTxn(txn))], ..Default::default() };
    }
    txn
}

async fn grant(client: &mut Client, id: i64) -> CallResult {
    let request = pb::LeaseGrantRequest { ttl: 60, id };
    call::<_, pb::LeaseGrantResponse>(client, "/etcdserverpb.Lease/LeaseGrant", request).await
}

async fn put_on(client: &mut Client, key: &str, lease: i64) -> CallResult {
    let request = pb::PutRequest { lease, ..put_of(key) };
    call::<_, pb::PutResponse>(client, "/etcdserverpb.KV/Put", request).await
}

async fn time_to_live(client: &mut Client, id: i64, keys: bool) -> Result<usize, Status> {
    let request = pb::LeaseTimeToLiveRequest { id, keys };
    let path = "/etcdserverpb.Lease/LeaseTimeToLive";
    let reply: Result<pb::LeaseTimeToLiveResponse, _> = client.call(path, request).await;
    reply.map(|reply| reply.keys.len())
}

async fn leases(client: &mut Client) -> Result<usize, Status> {
    let path = "/etcdserverpb.Lease/LeaseLeases";
    let reply: Result<pb::LeaseLeasesResponse, _> =
        client.call(path, pb::LeaseLeasesRequest {}).await;
    reply.map(|reply| reply.leases.len())
}

async fn keep_alive(client: &mut Client, id: i64) -> Result<i64, Status> {
    let (requests, mut responses) =
        client.talk::<_, pb::LeaseKeepAliveResponse>("/etcdserverpb.Lease/LeaseKeepAlive").await;
    requests.send(pb::LeaseKeepAliveRequest { id }).await.unwrap();
    responses.message().await.map(|reply| reply.expect("an answer").ttl)
}

async fn revoke(client: &mut Client, id: i64) -> CallResult {
    let request = pb::LeaseRevokeRequest { id };
    call::<_, pb::LeaseRevokeResponse>(client, "/etcdserverpb.Lease/LeaseRevoke", request).await
}

/// Pitfall u.
#[tokio::test]
async fn every_operation_of_a_transaction_is_authorized() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(WRITE, "w", ""), (READ, "r", "")]).await;
    put(&mut fixture.root, "secret").await.unwrap();
    let with_prev = pb::PutRequest { prev_kv: true, ..put_of("w") };
    let delete = pb::DeleteRangeRequest { key: "w".into(), prev_kv: true, ..Default::default() };
    let compare = pb::Compare { key: "a".into(), range_end: "z".into(), ..Default::default() };
    let reads = pb::TxnRequest { compare: vec![compare], ..Default::default() };
    let forbidden = [
        Request::RequestRange(range_of("secret", "")),
        Request::RequestPut(put_of("secret")),
        Request::RequestPut(with_prev),
        Request::RequestDeleteRange(delete),
        Request::RequestTxn(reads),
    ];
    for request in forbidden {
        for (depth, success) in [(0, true), (0, false), (1, false), (3, true)] {
            let txn_of = || within(op(request.clone()), depth, success);
            assert_error(txn(&mut alice, txn_of()).await, DENIED);
            assert_error(txn(&mut fixture.anonymous, txn_of()).await, NO_USER);
        }
    }
    let allowed = Request::RequestPut(put_of("w"));
    txn(&mut alice, within(op(allowed), 3, true)).await.unwrap();
    let allowed = Request::RequestRange(range_of("r", ""));
    txn(&mut alice, within(op(allowed), 0, false)).await.unwrap();
}

/// Pitfall u.
#[tokio::test]
async fn prev_kv_is_a_read() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(WRITE, "w", "x"), (READ_WRITE, "b", "c")]).await;
    let put = "/etcdserverpb.KV/Put";
    let delete = "/etcdserverpb.KV/DeleteRange";
    for (key, end, allowed) in [("w", "x", false), ("b", "c", true)] {
        let request = pb::PutRequest { prev_kv: true, ..put_of(key) };
        let wrote = call::<_, pb::PutResponse>(&mut alice, put, request).await;
        let request =
            pb::DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: true };
        let deleted = call::<_, pb::DeleteRangeResponse>(&mut alice, delete, request.clone()).await;
        if allowed {
            wrote.and(deleted).unwrap();
        } else {
            assert_error(wrote, DENIED);
            assert_error(deleted, DENIED);
            let request = pb::DeleteRangeRequest { prev_kv: false, ..request };
            call::<_, pb::DeleteRangeResponse>(&mut alice, delete, request).await.unwrap();
        }
    }
}

/// Pitfall u.
#[tokio::test]
async fn lease_access_requires_permission_on_its_keys() {
    let mut fixture = AuthServer::start().await;
    let mut alice = fixture.user("alice", &[(READ_WRITE, "a", "b")]).await;
    for id in [1, 2] {
        grant(&mut alice, id).await.unwrap();
    }
    assert_error(grant(&mut fixture.anonymous, 3).await, NO_USER);
    put_on(&mut fixture.root, "secret", 1).await.unwrap();
    put_on(&mut alice, "a2", 2).await.unwrap();
    assert_error(put_on(&mut alice, "a1", 1).await, DENIED);
    let nested = Request::RequestPut(pb::PutRequest { lease: 1, ..put_of("a1") });
    assert_error(txn(&mut alice, within(op(nested), 1, false)).await, DENIED);
    assert_error(revoke(&mut alice, 1).await, DENIED);
    assert_error(keep_alive(&mut alice, 1).await, DENIED);
    assert_error(time_to_live(&mut alice, 1, true).await, DENIED);
    assert_error(leases(&mut alice).await, DENIED);
    assert_eq!(time_to_live(&mut alice, 1, false).await.unwrap(), 0);
    assert_eq!(keep_alive(&mut alice, 2).await.unwrap(), 60);
    assert_eq!(time_to_live(&mut alice, 2, true).await.unwrap(), 1);
    let anonymous = &mut fixture.anonymous;
    assert_error(revoke(anonymous, 2).await, NO_USER);
    assert_error(keep_alive(anonymous, 2).await, NO_USER);
    assert_error(keep_alive(anonymous, 99).await, NO_USER);
    assert_error(time_to_live(anonymous, 2, false).await, NO_USER);
    assert_error(leases(anonymous).await, NO_USER);
    revoke(&mut alice, 2).await.unwrap();
    assert_eq!(keep_alive(&mut fixture.root, 1).await.unwrap(), 60);
    assert_eq!(leases(&mut fixture.root).await.unwrap(), 1);
    revoke(&mut fixture.root, 1).await.unwrap();
    assert_eq!(leases(&mut alice).await.unwrap(), 0, "nothing is on any of them");
}

/// Lease expiry needs no permissions.
#[tokio::test]
async fn a_lease_ends_in_time_with_auth_on() {
    let mut fixture = AuthServer::start().await;
    let path = "/etcdserverpb.Lease/LeaseGrant";
    let request = pb::LeaseGrantRequest { ttl: 2, id: 5 };
    call::<_, pb::LeaseGrantResponse>(&mut fixture.root, path, request).await.unwrap();
    put_on(&mut fixture.root, "a", 5).await.unwrap();
    let engine = &fixture.server.engine;
    eventually("the lease ends", || engine.leases().by_expiry().is_empty()).await;
    assert_eq!(engine.view().revision().0, 3, "the key was deleted");
    tokio::time::sleep(Duration::from_millis(1)).await;
}

/// etcd reports an invalid token first, then the size, then a missing user.
#[tokio::test]
async fn size_is_checked_before_a_missing_user() {
    let mut fixture = AuthServer::start().await;
    let too_large = (Code::InvalidArgument, "etcdserver: request is too large");
    let put = |size| pb::PutRequest { value: vec![b'v'; size].into(), ..put_of("a") };
    let path = "/etcdserverpb.KV/Put";
    let largest = Limits::default().max_request_bytes;
    let anonymous = &mut fixture.anonymous;
    assert_error(call::<_, pb::PutResponse>(anonymous, path, put(largest)).await, too_large);
    assert_error(call::<_, pb::PutResponse>(anonymous, path, put(largest - 100)).await, NO_USER);
    assert_error(
        call::<_, pb::PutResponse>(&mut fixture.root, path, put(largest)).await,
        too_large,
    );
    let mut invalid = fixture.anonymous.with_token("nonsense");
    assert_error(call::<_, pb::PutResponse>(&mut invalid, path, put(largest)).await, BAD_TOKEN);
}
