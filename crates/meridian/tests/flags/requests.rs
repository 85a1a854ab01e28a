//! Flags that limit or change the answers to requests.

use std::time::Duration;

use tonic::Code;
use wire::etcdserverpb as pb;

use super::{Started, until};
use crate::auth::support::{add_user, call, enable, login, put, put_of, refused, token};
use crate::support::soon;

const PUT: &str = "/etcdserverpb.KV/Put";

fn put_of_size(bytes: usize) -> pb::PutRequest {
    pb::PutRequest { value: vec![0; bytes].into(), ..put_of("k") }
}

#[tokio::test]
async fn requests_above_the_limits_are_refused() {
    let server = Started::with(&["--max-txn-ops=2", "--max-request-bytes=1000"]);
    let mut client = server.client().await;

    call::<_, ()>(&mut client, PUT, put_of_size(900)).await.unwrap();
    let result = call::<_, ()>(&mut client, PUT, put_of_size(1100)).await;
    refused(result, Code::InvalidArgument, "etcdserver: request is too large");

    let mut txn = async |keys: &[&str]| {
        let put = |key: &&str| Some(pb::request_op::Request::RequestPut(put_of(key)));
        let success = keys.iter().map(|key| pb::RequestOp { request: put(key) }).collect();
        let txn = pb::TxnRequest { success, ..Default::default() };
        call::<_, ()>(&mut client, "/etcdserverpb.KV/Txn", txn).await
    };
    txn(&["a", "b"]).await.unwrap();
    let too_many = "etcdserver: too many operations in txn request";
    refused(txn(&["a", "b", "c"]).await, Code::InvalidArgument, too_many);
}

#[tokio::test]
async fn writes_beyond_the_quota_are_refused() {
    let server = Started::with(&["--quota-backend-bytes=1000000"]);
    let mut client = server.client().await;
    call::<_, ()>(&mut client, PUT, put_of_size(100)).await.unwrap();
    let result = call::<_, ()>(&mut client, PUT, put_of_size(1_100_000)).await;
    refused(result, Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
}

/// As in etcd: 1.5 elections, rounded down to whole heartbeats.
#[tokio::test]
async fn the_shortest_lease_is_counted_in_heartbeats_of_an_election() {
    for (heartbeat, seconds) in
        [("--heartbeat-interval=100", 15), ("--heartbeat-interval=2000", 14)]
    {
        let server = Started::with(&["--election-timeout=10000", heartbeat]);
        let grant = pb::LeaseGrantRequest { ttl: 1, id: 0 };
        let lease: pb::LeaseGrantResponse =
            server.client().await.call("/etcdserverpb.Lease/LeaseGrant", grant).await.unwrap();
        assert_eq!(lease.ttl, seconds);
    }
}

#[tokio::test]
async fn an_idle_watch_is_told_of_progress() {
    let server = Started::with(&["--watch-progress-notify-interval=100ms"]);
    let mut client = server.client().await;
    let (requests, mut responses) =
        client.talk::<_, pb::WatchResponse>("/etcdserverpb.Watch/Watch").await;
    let create =
        pb::WatchCreateRequest { key: "k".into(), progress_notify: true, ..Default::default() };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    requests.send(pb::WatchRequest { request_union }).await.unwrap();

    assert!(soon(responses.message()).await.unwrap().unwrap().created);
    let progress = soon(responses.message()).await.unwrap().unwrap();
    assert!(progress.events.is_empty() && !progress.canceled, "{progress:?}");
}

#[tokio::test]
async fn http_is_served_only_to_the_listed_hosts_and_origins() {
    let server = Started::with(&["--host-whitelist=listed", "--cors=http://listed.example:80"]);
    assert!(server.http("GET /version", "host: other\r\n").await.starts_with("HTTP/1.1 421"));

    for (origin, is_allowed) in
        [("http://listed.example:80", true), ("http://other.example", false)]
    {
        let page =
            server.http("GET /version", &format!("host: listed\r\norigin: {origin}\r\n")).await;
        assert!(page.starts_with("HTTP/1.1 200"), "{page}");
        assert_eq!(
            page.to_lowercase().contains("access-control-allow-origin"),
            is_allowed,
            "{page}"
        );
    }
}

#[tokio::test]
async fn the_gateway_and_extensive_metrics_follow_their_flags() {
    for (flags, are_served) in [
        (["--enable-grpc-gateway=true", "--metrics=extensive"], true),
        (["--enable-grpc-gateway=false", "--metrics=basic"], false),
    ] {
        let server = Started::with(&flags);
        let page = server.http("POST /v3/maintenance/status", "host: x\r\n").await;
        assert_eq!(page.starts_with("HTTP/1.1 200"), are_served, "{page}");

        server.client().await.put("k", "v").await;
        assert_eq!(server.metrics().await.contains("grpc_server_handling_seconds"), are_served);
    }
}

#[tokio::test]
async fn passwords_are_hashed_at_the_cost_and_an_unused_token_expires() {
    let server = Started::with(&["--bcrypt-cost=5", "--auth-token-ttl=1"]);
    let mut client = server.client().await;
    add_user(&mut client, "root", &["root"]).await;
    enable(&mut client).await;

    let mut grep = std::process::Command::new("grep");
    assert!(grep.args(["-rqF", "$2a$05$"]).arg(server.path("data")).status().unwrap().success());

    // Each use renews the token, so the pauses must be longer than its time to live.
    let mut root = login(&client, "root").await;
    until(async || {
        tokio::time::sleep(Duration::from_millis(2500)).await;
        put(&mut root, "k").await.is_err_and(|status| status.code() == Code::Unauthenticated)
    })
    .await;
}

#[tokio::test]
async fn tokens_are_signed_if_the_flag_names_a_key() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("key"), "a secret for this test only").unwrap();
    let flags = ["--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,priv-key=key"];
    let server = Started::in_dir(dir, &flags);
    let mut client = server.client().await;
    add_user(&mut client, "root", &["root"]).await;
    enable(&mut client).await;

    let token = token(&client, "root", "root").await.unwrap();
    assert_eq!(token.split('.').count(), 3, "{token}");
    put(&mut client.with_token(&token), "k").await.unwrap();
}
