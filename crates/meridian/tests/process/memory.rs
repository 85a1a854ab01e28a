//! Pitfalls q and aa: memory use follows the data size, not the number of readers or the size of
//! receive buffers.

use http_body_util::BodyExt;
use prost::Message;
use wire::etcdserverpb as pb;

use super::memory_limit::Caller;
use super::running::Process;
use crate::support::{Client, everything};

const MIB: u64 = 1 << 20;
const GRPC_PREFIX: usize = 5;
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
    let mut lists = Vec::new();
    for _ in 0..32 {
        // The first bytes show that the server has begun the response. The client reads no more.
        let mut caller = Caller::of(&process).await;
        let mut list = caller.call(RANGE, &everything()).await;
        let first = list.frame().await.unwrap().unwrap().into_data().unwrap();
        lists.push((first, list));
    }

    // A server that copied without waiting for its clients would get as far with all the others.
    let (first, rest) = lists.pop().unwrap();
    let whole = [first, rest.collect().await.unwrap().to_bytes()].concat();
    let grown = process.resident().saturating_sub(before);
    assert!(grown < 64 * MIB, "32 lists took {} MiB", grown / MIB);
    let whole = pb::RangeResponse::decode(&whole[GRPC_PREFIX..]).unwrap();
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
    assert!(before > MIB, "the resident size cannot be {before} bytes");
    assert!(grown < 48 * MIB, "10,000 values of 300 bytes took {} MiB", grown / MIB);
}
