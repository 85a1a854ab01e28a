//! Nested transactions, on the stacks of the real program.

use bytes::Bytes;
use pb::request_op::Request;
use pb::response_op::Response;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::{Code, Status};
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use crate::support::{everything, refused, soon};

const TOO_MANY: &str = "etcdserver: too many operations in txn request";

/// A `TxnRequest` whose one operation is already encoded, so that the test itself needs no deep
/// stack.
#[derive(Clone, PartialEq, prost::Message)]
struct Outermost {
    #[prost(bytes = "bytes", tag = "2")]
    success: Bytes,
}

/// A put of `deep` inside `levels` transactions.
fn nested_put(levels: usize) -> Outermost {
    let put = pb::PutRequest {
        key: "deep".into(),
        value: levels.to_string().into(),
        prev_kv: true,
        ..Default::default()
    };
    let op = pb::RequestOp { request: Some(Request::RequestPut(put)) };

    // Built backwards, because each length precedes its message.
    let mut bytes = prost::Message::encode_to_vec(&op);
    bytes.reverse();
    for key in [0x12, 0x22].repeat(levels - 1) {
        let mut prefix = vec![key];
        prost::encoding::encode_varint(bytes.len() as u64, &mut prefix);
        bytes.extend(prefix.iter().rev());
    }
    bytes.reverse();
    Outermost { success: bytes.into() }
}

/// Returns the levels of the response.
async fn over_grpc(process: &Process, levels: usize) -> Result<usize, Status> {
    let mut response: pb::TxnResponse =
        process.client().await.call("/etcdserverpb.KV/Txn", nested_put(levels)).await?;
    let mut found = 1;
    loop {
        match response.responses.remove(0).response.unwrap() {
            Response::ResponseTxn(inner) => response = inner,
            Response::ResponsePut(_) => return Ok(found),
            other => panic!("{other:?}"),
        }
        found += 1;
    }
}

async fn over_the_gateway(process: &Process, levels: usize) -> String {
    let open = r#"{"success":[{"request_txn":"#.repeat(levels - 1);
    let innermost = r#"{"success":[{"request_range":{"key":"ZGVlcA=="}}]}"#;
    let body = format!("{open}{innermost}{}", "}]}".repeat(levels - 1));
    let head = "POST /v3/kv/txn HTTP/1.1\r\nhost: x\r\nconnection: close";
    let request = format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());

    let mut socket = TcpStream::connect(process.address).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    soon(socket.read_to_string(&mut response)).await.unwrap();
    response
}

#[tokio::test]
async fn default_flags_allow_the_128_levels_of_etcd() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path());
    assert_eq!(over_grpc(&process, 128).await.unwrap(), 128);
    refused(over_grpc(&process, 129).await, Code::InvalidArgument, TOO_MANY);
    assert!(over_the_gateway(&process, 128).await.starts_with("HTTP/1.1 200"));
    assert!(over_the_gateway(&process, 129).await.contains(TOO_MANY));
}

#[tokio::test]
async fn transactions_of_256_levels_are_served_and_replayed_and_deeper_ones_refused() {
    let dir = tempfile::tempdir().unwrap();
    let start = || {
        let address = free_address();
        let mut command = meridian(dir.path(), address);
        // The log of slow requests walks the transaction too.
        command.args(["--max-txn-ops=1000000", "--warning-unary-request-duration=1ns"]);
        Process::run(command, address)
    };
    let process = start();
    assert_eq!(over_grpc(&process, 256).await.unwrap(), 256);
    let response = over_the_gateway(&process, 256).await;
    assert_eq!(response.matches("response_txn").count(), 255, "{response}");
    assert!(response.contains(r#""value":"MjU2""#), "{response}");

    for levels in [257, 50_000] {
        refused(over_grpc(&process, levels).await, Code::InvalidArgument, TOO_MANY);
        assert!(over_the_gateway(&process, levels.min(3_000)).await.starts_with("HTTP/1.1 400"));
    }

    drop(process);
    let process = start();
    assert_eq!(process.client().await.range(everything()).await.unwrap().kvs[0].value, "256");
}
