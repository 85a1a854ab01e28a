//! The limit on client pings (`--grpc-keepalive-min-time`).

use std::time::Duration;

use grpc::Settings;
use observe::metrics::Settings as MetricsSettings;
use server::http::Access;
use services::Services;
use tokio::time::timeout;
use tonic::transport::Endpoint;
use wire::etcdserverpb as pb;

use super::raw_client::{GOAWAY, PING, RANGE, RawClient};
use super::support::{Client, Server};

async fn serve(settings: Settings) -> Server {
    Server::set(settings, Services::metrics(MetricsSettings::default()), Access::default()).await
}

#[tokio::test]
async fn the_fourth_ping_without_a_call_is_one_too_many() {
    let server = serve(Settings::default()).await;
    let mut raw = RawClient::open(&server).await;
    for n in 0..3 {
        raw.write_frame(PING, 0, &[n; 8]).await.unwrap();
        assert_eq!(raw.read_frame_of(PING).await, (1, vec![n; 8]));
    }
    raw.write_frame(PING, 0, &[9; 8]).await.unwrap();
    let (_, last) = raw.read_frame_of(GOAWAY).await;
    // No stream was opened; ENHANCE_YOUR_CALM.
    assert_eq!(last, b"\0\0\0\0\0\0\0\x0btoo_many_pings");
    assert_eq!(raw.read_frame().await, None);
}

#[tokio::test]
async fn pings_are_unlimited_without_a_minimum_interval() {
    let server = serve(Settings { min_ping_interval: None, ..Settings::default() }).await;
    let mut raw = RawClient::open(&server).await;
    for n in 0..20 {
        raw.write_frame(PING, 0, &[n; 8]).await.unwrap();
        assert_eq!(raw.read_frame_of(PING).await, (1, vec![n; 8]));
    }
}

/// Returns true if a watch whose client pings every 50 ms is closed before `within` elapses.
async fn pinging_client_is_disconnected(min_ping_interval: Duration, within: Duration) -> bool {
    let server =
        serve(Settings { min_ping_interval: Some(min_ping_interval), ..Settings::default() }).await;
    let endpoint = Endpoint::from_shared(format!("http://{}", server.address)).unwrap();
    let endpoint = endpoint.http2_keep_alive_interval(Duration::from_millis(50));
    let mut client = Client::over(endpoint.connect().await.unwrap());
    let path = "/etcdserverpb.Watch/Watch";
    let (requests, mut responses) = client.talk::<pb::WatchRequest, pb::WatchResponse>(path).await;
    requests.send(super::watch::create(pb::WatchCreateRequest::default())).await.unwrap();
    assert!(responses.message().await.unwrap().unwrap().created);
    let ended = timeout(within, responses.message()).await;
    assert!(!matches!(ended, Ok(Ok(_))), "nothing was written");
    ended.is_ok()
}

#[tokio::test]
async fn minimum_ping_interval_applies_with_an_open_call() {
    let second = Duration::from_secs(1);
    assert!(!pinging_client_is_disconnected(Duration::from_millis(1), second).await);
    assert!(pinging_client_is_disconnected(60 * second, 60 * second).await);
}

#[tokio::test]
async fn responses_reset_ping_strikes() {
    let server = serve(Settings::default()).await;
    let mut raw = RawClient::open(&server).await;
    for n in 0..20 {
        raw.call(2 * n + 1, RANGE, &[0; 5]).await;
        raw.write_frame(PING, 0, &[n; 8]).await.unwrap();
        assert_eq!(raw.read_frame_of(PING).await, (1, vec![n; 8]));
    }
}
