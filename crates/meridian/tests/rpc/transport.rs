//! Errors, deadlines and shutdown in the gRPC layer, with grpc-go's messages.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::{Code, Request};
use wire::etcdserverpb as pb;
use wire::health::{HealthCheckRequest, HealthCheckResponse};

use super::support::{Server, refused, soon};

#[tokio::test]
async fn unknown_names() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let request = pb::StatusRequest {};
    let result = client.call::<_, pb::StatusResponse>("/a.B/C", request).await;
    refused(result, Code::Unimplemented, "unknown service a.B");
    let result = client.call::<_, pb::StatusResponse>("/etcdserverpb.KV/Get", request).await;
    refused(result, Code::Unimplemented, "unknown method Get for service etcdserverpb.KV");
}

#[tokio::test]
async fn a_message_over_the_limit_is_refused_unread() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let request =
        pb::PutRequest { key: "a".into(), value: vec![0; 2 << 20].into(), ..Default::default() };
    let result = client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", request).await;
    // Three bytes of key, and a tag and four bytes of length before the value.
    let message = "grpc: received message larger than max (2097160 vs. 2097152)";
    refused(result, Code::ResourceExhausted, message);
    client.put("a", "the connection lives on").await;
}

#[tokio::test]
async fn a_deadline_ends_a_stream() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let path = "/grpc.health.v1.Health/Watch";

    // On a slow machine the client's own timer can end the call before the stream has begun.
    let mut millis = 100;
    let mut stream = loop {
        let mut request = Request::new(HealthCheckRequest::default());
        request.metadata_mut().insert("grpc-timeout", format!("{millis}m").parse().unwrap());
        match client.stream::<HealthCheckRequest, HealthCheckResponse>(path, request).await {
            Err(status) if status.code() == Code::Cancelled && millis < 10_000 => millis *= 2,
            opened => break opened.unwrap(),
        }
    };
    assert_eq!(stream.message().await.unwrap().unwrap().status, 1);
    refused(stream.message().await, Code::DeadlineExceeded, "context deadline exceeded");
}

#[tokio::test]
async fn malformed_timeout_is_rejected() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let mut request = Request::new(pb::StatusRequest {});
    request.metadata_mut().insert("grpc-timeout", "soon".parse().unwrap());
    let path = "/etcdserverpb.Maintenance/Status";
    let result = client.call_with::<_, pb::StatusResponse>(path, request).await;
    refused(result, Code::Internal, "malformed grpc-timeout: \"soon\"");
}

#[tokio::test]
async fn metadata_is_read() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let mut request = Request::new(pb::StatusRequest {});
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    request.metadata_mut().insert("client-api-version", "3.7".parse().unwrap());
    let path = "/etcdserverpb.Maintenance/Status";
    client.call_with::<_, pb::StatusResponse>(path, request).await.unwrap();
    let metrics = server.http("GET /metrics").await;
    let line = "etcd_server_client_requests_total{client_api_version=\"3.7\",type=\"unary\"} 1";
    assert!(metrics.contains(line));
}

#[tokio::test]
async fn disconnect_removes_watchers() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let path = "/etcdserverpb.Watch/Watch";
    let (requests, mut responses) = client.talk::<pb::WatchRequest, pb::WatchResponse>(path).await;
    requests.send(super::watch::create(pb::WatchCreateRequest::default())).await.unwrap();
    assert!(responses.message().await.unwrap().unwrap().created);
    assert_eq!(server.engine.hub().counts().watchers, 1);
    drop((requests, responses, client));
    let engine = server.engine.clone();
    super::support::eventually("no watcher is left", || {
        let counts = engine.hub().counts();
        counts.watchers == 0 && counts.streams == 0
    })
    .await;
}

#[tokio::test]
async fn shutdown_lets_connections_end() {
    let server = Server::start().await;
    let mut idle = TcpStream::connect(server.address).await.unwrap();
    let mut half = TcpStream::connect(server.address).await.unwrap();
    half.write_all(b"PRI * HTTP").await.unwrap();
    // Connections are accepted in order, so the server has read from both when it answers a third.
    server.client().await.put("a", "1").await;
    server.shut_down();
    let mut rest = Vec::new();
    for socket in [&mut idle, &mut half] {
        assert_eq!(soon(socket.read_to_end(&mut rest)).await.unwrap(), 0);
    }
}
