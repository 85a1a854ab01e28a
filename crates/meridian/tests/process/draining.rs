//! What becomes of the calls in progress at SIGTERM.

use std::time::Duration;

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tonic::Code;
use tonic::transport::Endpoint;
use wire::{etcdserverpb as pb, v3lockpb};

use super::running::Process;
use crate::support::{Client, everything, refused, soon};

const STOPPED: &str = "etcdserver: server stopped";
const VALUES: usize = 8;
const VALUE_BYTES: usize = 1 << 20;

async fn filled(data: &std::path::Path) -> Process {
    let process = Process::start(data);
    let mut client = process.client().await;
    for number in 0..VALUES {
        client.put(&format!("key{number}"), &"v".repeat(VALUE_BYTES)).await;
    }
    process
}

/// A client whose small stream windows keep the server from sending ahead.
async fn slow_client(process: &Process) -> Client {
    let endpoint = Endpoint::from_shared(format!("http://{}", process.address)).unwrap();
    Client::over(endpoint.initial_stream_window_size(256 << 10).connect().await.unwrap())
}

async fn grant(client: &mut Client, ttl: i64) -> i64 {
    let request = pb::LeaseGrantRequest { ttl, id: 0 };
    let lease: pb::LeaseGrantResponse =
        client.call("/etcdserverpb.Lease/LeaseGrant", request).await.unwrap();
    lease.id
}

async fn ended(process: Process) {
    let ended = tokio::task::spawn_blocking(move || process.ended()).await.unwrap();
    ended.said(0, &["\"stopped\"", "SIGTERM"]);
}

/// Starts a call that waits for a lock.
async fn wait_for_a_lock(
    client: &mut Client,
) -> impl Future<Output = Result<v3lockpb::LockResponse, tonic::Status>> + use<> {
    let lock = |mut client: Client, lease| async move {
        let request = v3lockpb::LockRequest { name: "lock".into(), lease };
        client.call("/v3lockpb.Lock/Lock", request).await
    };
    lock(client.clone(), grant(client, 600).await).await.unwrap();
    let waiting = tokio::spawn(lock(client.clone(), grant(client, 600).await));

    let claims =
        pb::RangeRequest { key: "lock/".into(), range_end: "lock0".into(), ..Default::default() };
    soon(async { while client.range(claims.clone()).await.unwrap().count < 2 {} }).await;
    async { waiting.await.unwrap() }
}

#[tokio::test]
async fn sigterm_ends_endless_calls_and_lets_a_list_and_a_snapshot_finish() {
    let dir = tempfile::tempdir().unwrap();
    let process = filled(dir.path()).await;
    let mut client = slow_client(&process).await;
    let (_create, mut events) =
        client.talk::<pb::WatchRequest, pb::WatchResponse>("/etcdserverpb.Watch/Watch").await;
    let (_renew, mut renewals) = client
        .talk::<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse>(
            "/etcdserverpb.Lease/LeaseKeepAlive",
        )
        .await;
    let lock = wait_for_a_lock(&mut client).await;
    let list = client.stream::<_, pb::RangeResponse>("/etcdserverpb.KV/Range", everything());
    let mut list = list.await.unwrap();
    let request = pb::SnapshotRequest::default();
    let snapshot =
        client.stream::<_, pb::SnapshotResponse>("/etcdserverpb.Maintenance/Snapshot", request);
    let mut snapshot = snapshot.await.unwrap();

    process.signal("TERM");
    refused(soon(events.message()).await, Code::Unavailable, STOPPED);
    refused(soon(renewals.message()).await, Code::Unavailable, STOPPED);
    refused(soon(lock).await, Code::Unavailable, STOPPED);

    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(list.message().await.unwrap().unwrap().encoded_len() > VALUES * VALUE_BYTES);
    let mut bytes = 0;
    while let Some(piece) = snapshot.message().await.unwrap() {
        bytes += piece.blob.len();
    }
    assert!(bytes > VALUES * VALUE_BYTES);
    ended(process).await;
}

#[tokio::test]
async fn a_client_that_never_reads_delays_the_end_within_a_limit_and_costs_no_lease() {
    let dir = tempfile::tempdir().unwrap();
    let process = filled(dir.path()).await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    let mut socket = socket.connect(process.address).await.unwrap();
    let body = r#"{"key":"AA==","range_end":"AA=="}"#;
    let head = format!("POST /v3/kv/range HTTP/1.1\r\nhost: x\r\ncontent-length: {}", body.len());
    socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
    soon(socket.read_u8()).await.unwrap();

    let id = grant(&mut process.client().await, 5).await;
    let began = std::time::Instant::now();
    process.signal("TERM");
    ended(process).await;
    assert!(began.elapsed() >= Duration::from_secs(7), "{:?}", began.elapsed());

    let process = Process::start(dir.path());
    let request = pb::LeaseTimeToLiveRequest { id, keys: false };
    let lease: pb::LeaseTimeToLiveResponse =
        process.client().await.call("/etcdserverpb.Lease/LeaseTimeToLive", request).await.unwrap();
    assert_eq!(lease.granted_ttl, 5);
}
