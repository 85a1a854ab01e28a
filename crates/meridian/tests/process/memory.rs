//! Pitfalls q and aa: memory use follows the data size, not the number of readers or the size of
//! receive buffers.

use std::time::Duration;

use tonic::Streaming;
use wire::etcdserverpb as pb;

use super::running::Process;
use crate::support::{Client, everything};

const MIB: u64 = 1 << 20;
const RANGE: &str = "/etcdserverpb.KV/Range";

/// Writes `keys` values of 64 KiB.
async fn load(client: &mut Client, keys: usize) {
    let value = bytes::Bytes::from(vec![b'v'; 64 << 10]);
    let keys: Vec<_> = (0..keys).map(|n| format!("key{n:04}")).collect();
    for some in keys.chunks(16) {
        let put = |key: &String| {
            let key = key.clone().into();
            let value = value.clone();
            let put = pb::PutRequest { key, value, ..Default::default() };
            pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
        };
        let txn = pb::TxnRequest { success: some.iter().map(put).collect(), ..Default::default() };
        client.call::<_, pb::TxnResponse>("/etcdserverpb.KV/Txn", txn).await.unwrap();
    }
}

/// Pitfall q: 32 clients each receive a 64 MiB range. A copy per client would take 2 GiB.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_of_everything_do_not_multiply_memory() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path());
    let mut client = process.client().await;
    load(&mut client, 1024).await;
    let before = process.resident();
    assert!(before > 64 * MIB, "the store holds its data: {before}");
    let mut lists: Vec<Streaming<pb::RangeResponse>> = Vec::new();
    for _ in 0..32 {
        // The client has the headers and reads no more than its window.
        let mut caller = process.client().await;
        let list = caller.stream::<pb::RangeRequest, _>(RANGE, everything()).await;
        lists.push(list.unwrap());
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
    let grown = process.resident().saturating_sub(before);
    assert!(grown < 64 * MIB, "32 lists took {} MiB", grown / MIB);
    let whole = lists.pop().unwrap().message().await.unwrap().unwrap();
    assert_eq!((whole.kvs.len(), whole.count), (1024, 1024));
    assert!(whole.kvs.iter().all(|kv| kv.value.len() == 64 << 10));
    drop(client);
}

/// Pitfall aa: each small value arrives next to 12 KiB of transient data. Retaining the receive
/// buffers would take 90 MiB.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_values_do_not_retain_receive_buffers() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path());
    let client = process.client().await;
    let before = process.resident();
    let absent = bytes::Bytes::from(vec![b'x'; 12 << 10]);
    for round in 0..100 {
        let pairs = (0..100).map(|n| {
            let mut puts = client.clone();
            let mut asks = client.clone();
            let absent = absent.clone();
            async move {
                let ask = pb::RangeRequest { key: absent, ..Default::default() };
                let key = format!("key{round:03}-{n:03}");
                let value = "v".repeat(300);
                let (put, asked) = futures::join!(puts.put(&key, &value), asks.range(ask));
                assert_eq!((put.header.is_some(), asked.unwrap().count), (true, 0));
            }
        });
        futures::future::join_all(pairs).await;
    }
    let grown = process.resident().saturating_sub(before);
    assert!(grown > 3 * MIB, "10,000 values of 300 bytes are kept: {grown}");
    assert!(grown < 48 * MIB, "10,000 values of 300 bytes took {} MiB", grown / MIB);
}
