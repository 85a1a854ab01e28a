//! Unusual but valid client behaviour.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use prost::Message;
use wire::etcdserverpb as pb;

use super::raw_client::{Call, DATA, RANGE, RawClient};
use super::support::Server;
use super::watch::create;

fn range_of_all() -> pb::RangeRequest {
    pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() }
}

/// The Go client 3.5.0 and gRPC for Python send their dial target as the authority.
#[tokio::test]
async fn invalid_authority_is_accepted() {
    let server = Server::start().await;
    server.client().await.put("a", "1").await;
    let request = grpc::frame(&range_of_all());
    let invalid = ["#initially=[127.0.0.1:2379]", "127.0.0.1:1,127.0.0.1:2", "%2Frun%2Fetcd.sock"];
    for authority in invalid {
        let mut raw = RawClient::open(&server).await;
        for stream in [1, 3, 5] {
            raw.call(stream, Call { authority, ..RANGE }, &request).await;
            let (_, response) = raw.read_frame_of(DATA).await;
            let response = pb::RangeResponse::decode(&response[5..]).unwrap();
            assert_eq!(response.count, 1, "{authority}");
        }
    }
}

/// A message with its prefix, compressed.
fn compressed(message: &impl Message) -> Vec<u8> {
    let mut bytes = vec![1, 0, 0, 0, 0];
    let mut encoder = GzEncoder::new(&mut bytes, Compression::default());
    encoder.write_all(&message.encode_to_vec()).unwrap();
    encoder.finish().unwrap();
    bytes[4] = u8::try_from(bytes.len() - 5).unwrap();
    bytes
}

fn decompressed<M: Message + Default>(response: &[u8]) -> M {
    assert_eq!(response[0], 1, "it is compressed");
    let mut bytes = Vec::new();
    GzDecoder::new(&response[5..]).read_to_end(&mut bytes).unwrap();
    M::decode(&bytes[..]).unwrap()
}

#[tokio::test]
async fn compressed_request_gets_a_compressed_response() {
    let server = Server::start().await;
    server.client().await.put("a", "1").await;
    let gzip = Call { encoding: "gzip", ..RANGE };
    let mut raw = RawClient::open(&server).await;
    raw.call(1, gzip, &compressed(&range_of_all())).await;
    let (_, response) = raw.read_frame_of(DATA).await;
    assert_eq!(decompressed::<pb::RangeResponse>(&response).count, 1);
    let watch = Call { path: "/etcdserverpb.Watch/Watch", ..gzip };
    let request = create(pb::WatchCreateRequest { key: "a".into(), ..Default::default() });
    raw.call(3, watch, &compressed(&request)).await;
    let (_, response) = raw.read_frame_of(DATA).await;
    assert!(decompressed::<pb::WatchResponse>(&response).created);
}
