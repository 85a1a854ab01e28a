//! Known bugs of other etcd implementations, tested through gRPC. See `tidy/pitfalls.txt`.

use bytes::Bytes;
use tonic::Code;
use wire::etcdserverpb as pb;

use super::support::{Client, Server, everything, refused};
use super::watch::create;

const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
const PAGE: usize = 7;

async fn compact(client: &mut Client, revision: i64) {
    let request = pb::CompactionRequest { revision, physical: true };
    let path = "/etcdserverpb.KV/Compact";
    client.call::<_, pb::CompactionResponse>(path, request).await.unwrap();
}

/// The page of a list at `revision` that begins at `from`.
fn page(from: Vec<u8>, revision: i64) -> pb::RangeRequest {
    pb::RangeRequest { key: from.into(), revision, limit: PAGE as i64, ..everything() }
}

/// Pitfall f: the pages of a list add up to the store as it was at the first page, whatever is
/// written, deleted and compacted below meanwhile.
#[tokio::test]
async fn a_paged_list_stays_at_its_revision_until_that_is_compacted() {
    let server = Server::start().await;
    let mut client = server.client().await;
    for n in 0..60 {
        client.put(&format!("key{n:02}"), "old").await;
    }
    let whole = client.range(everything()).await.unwrap();
    let at = whole.header.unwrap().revision;
    let mut listed = Vec::new();
    let mut from = vec![0];
    for round in 0.. {
        let part = client.range(page(from, at)).await.unwrap();
        assert_eq!(part.count as usize, 60 - listed.len(), "keys that came and went do not count");
        listed.extend(part.kvs);
        if !part.more {
            break;
        }
        from = listed.last().unwrap().key.to_vec();
        from.push(0);
        for n in 0..60 {
            client.put(&format!("key{n:02}"), "new").await;
            client.put(&format!("key{n:02}-{round}"), "more").await;
        }
        let request = pb::DeleteRangeRequest { key: "key59".into(), ..Default::default() };
        client.call::<_, pb::DeleteRangeResponse>(DELETE, request).await.unwrap();
        if round == 3 {
            compact(&mut client, at).await;
        }
    }
    assert_eq!(listed, whole.kvs);

    // After compaction above the list's revision, the remaining pages fail with etcd's error.
    compact(&mut client, at + 1).await;
    refused(client.range(page(b"key30".to_vec(), at)).await, Code::OutOfRange, COMPACTED);
}

/// Pitfalls h and ad: the range from `\0` to `\0` means all keys in every request, and keys are
/// bytes.
#[tokio::test]
async fn from_zero_to_zero_is_everything() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let keys: [&[u8]; 6] = [b"\0", b"\0\0", b"a", b"\x80\xfe", b"\xff", b"\xff\xff\xff"];
    let (requests, mut responses) = client.talk("/etcdserverpb.Watch/Watch").await;
    let all = Bytes::from_static(b"\0");
    requests.send(create(everything_watched())).await.unwrap();
    let created: pb::WatchResponse = responses.message().await.unwrap().unwrap();
    assert!(created.created);
    for key in keys {
        let request = pb::PutRequest {
            key: Bytes::from_static(key),
            value: "v".into(),
            ..Default::default()
        };
        client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", request).await.unwrap();
    }
    let listed = client.range(everything()).await.unwrap();
    assert_eq!(listed.kvs.iter().map(|kv| &kv.key[..]).collect::<Vec<_>>(), keys);
    let counted = client.range(pb::RangeRequest { count_only: true, ..everything() }).await;
    assert_eq!(counted.unwrap().count, 6);
    let mut seen = Vec::new();
    while seen.len() < keys.len() {
        let events = responses.message().await.unwrap().unwrap().events;
        seen.extend(events.into_iter().map(|event| event.kv.unwrap().key));
    }
    assert_eq!(seen, keys);
    let request = pb::DeleteRangeRequest { key: all.clone(), range_end: all, prev_kv: false };
    let deleted: pb::DeleteRangeResponse = client.call(DELETE, request).await.unwrap();
    assert_eq!(deleted.deleted, 6);
    assert_eq!(client.range(everything()).await.unwrap().count, 0);
}

/// Pitfall i: a put overwrites an existing key.
#[tokio::test]
async fn a_put_on_an_existing_key_takes_effect_and_counts() {
    let server = Server::start().await;
    let mut client = server.client().await;
    for version in 1..=5 {
        let value = format!("v{version}");
        let revision = client.put("a", &value).await.header.unwrap().revision;
        assert_eq!(revision, 1 + version);
        let kv = client.range(everything()).await.unwrap().kvs.remove(0);
        assert_eq!(kv.value, value);
        assert_eq!((kv.create_revision, kv.mod_revision, kv.version), (2, revision, version));
    }
}

/// Kubernetes' transaction: if the key is at this version, put; else, read.
fn at_version(version: i64, value: &'static str) -> pb::TxnRequest {
    use pb::request_op::Request::{RequestPut, RequestRange};
    let key = Bytes::from_static(b"compact_rev_key");
    let put = pb::PutRequest { key: key.clone(), value: value.into(), ..Default::default() };
    let range = pb::RangeRequest { key: key.clone(), ..Default::default() };
    pb::TxnRequest {
        compare: vec![pb::Compare {
            key,
            target: pb::compare::CompareTarget::Version as i32,
            target_union: Some(pb::compare::TargetUnion::Version(version)),
            ..Default::default()
        }],
        success: vec![pb::RequestOp { request: Some(RequestPut(put)) }],
        failure: vec![pb::RequestOp { request: Some(RequestRange(range)) }],
    }
}

/// Pitfall k: Kubernetes API servers use this key's version to decide which of them compacts.
#[tokio::test]
async fn the_compact_rev_key_transaction_works() {
    let path = "/etcdserverpb.KV/Txn";
    let server = Server::start().await;
    let mut client = server.client().await;
    let first: pb::TxnResponse = client.call(path, at_version(0, "1")).await.unwrap();
    assert!(first.succeeded);
    let late: pb::TxnResponse = client.call(path, at_version(0, "2")).await.unwrap();
    assert!(!late.succeeded);
    let Some(pb::response_op::Response::ResponseRange(read)) = &late.responses[0].response else {
        panic!("{late:?}");
    };
    assert_eq!((read.kvs[0].version, &read.kvs[0].value[..]), (1, &b"1"[..]));
    let next: pb::TxnResponse = client.call(path, at_version(1, "3")).await.unwrap();
    assert!(next.succeeded);
    assert_eq!(next.header.unwrap().revision, 3);
    let kv = client.range(everything()).await.unwrap().kvs.remove(0);
    assert_eq!((kv.version, &kv.value[..]), (2, &b"3"[..]));
}

/// Sends a claim that is to fail. Returns the version and value that it reads, and the revision.
async fn lose_claim(client: &mut Client, known: i64) -> (i64, Bytes, i64) {
    let path = "/etcdserverpb.KV/Txn";
    let answer: pb::TxnResponse = client.call(path, at_version(known, "40")).await.unwrap();
    let [pb::ResponseOp { response: Some(pb::response_op::Response::ResponseRange(read)) }] =
        &answer.responses[..]
    else {
        panic!("{answer:?}");
    };
    let ([kv], false) = (&read.kvs[..], answer.succeeded) else { panic!("{answer:?}") };
    (kv.version, kv.value.clone(), answer.header.unwrap().revision)
}

/// An API server that has seen the key takes the first record of the read without a check.
#[tokio::test]
async fn an_api_server_finds_compact_rev_key_after_it_was_lost() {
    for known in [1, 5] {
        let server = Server::start().await;
        let mut client = server.client().await;
        assert_eq!(lose_claim(&mut client, known).await, (1, "0".into(), 2));
        assert_eq!(lose_claim(&mut client, 4).await, (1, "0".into(), 2));

        let path = "/etcdserverpb.KV/Txn";
        let next: pb::TxnResponse = client.call(path, at_version(1, "2")).await.unwrap();
        assert!(next.succeeded && next.responses.len() == 1, "{next:?}");
    }
}

#[tokio::test]
async fn no_deletion_of_compact_rev_key_comes_between_its_creation_and_the_read() {
    let server = Server::start().await;
    let mut api_server = server.client().await;
    let mut other = server.client().await;
    for _ in 0..200 {
        let delete = pb::DeleteRangeRequest { key: "compact_rev_key".into(), ..Default::default() };
        let deleted = other.call::<_, pb::DeleteRangeResponse>(DELETE, delete);
        let (_, deleted) = tokio::join!(lose_claim(&mut api_server, 5), deleted);
        deleted.unwrap();
    }
}

#[tokio::test]
async fn only_the_claim_of_an_api_server_creates_compact_rev_key() {
    use pb::request_op::Request::{RequestPut, RequestRange};
    let changes: [fn(&mut pb::Compare, &mut pb::PutRequest, &mut pb::RangeRequest); 8] = [
        |compare, _, _| compare.key = "other".into(),
        |compare, _, _| compare.target_union = Some(pb::compare::TargetUnion::Version(-1)),
        |compare, _, _| compare.result = pb::compare::CompareResult::Greater as i32,
        |_, put, _| put.key = "other".into(),
        |_, put, _| put.prev_kv = true,
        |_, put, _| put.value = "text".into(),
        |_, _, read| read.key = "other".into(),
        |_, _, read| read.count_only = true,
    ];

    let server = Server::start().await;
    let mut client = server.client().await;
    for change in changes {
        let mut txn = at_version(5, "40");
        let (Some(RequestPut(put)), Some(RequestRange(read))) =
            (&mut txn.success[0].request, &mut txn.failure[0].request)
        else {
            panic!("{txn:?}");
        };
        change(&mut txn.compare[0], put, read);
        let answer: pb::TxnResponse =
            client.call("/etcdserverpb.KV/Txn", txn.clone()).await.unwrap();
        assert_eq!(answer.header.unwrap().revision, 1, "{txn:?}");
    }
}

/// Pitfall ae: an empty store is at revision 1 and the first write is revision 2. Leases, alarms
/// and compactions use no revision and create no key.
#[tokio::test]
async fn empty_store_is_at_revision_1() {
    let server = Server::start().await;
    let mut client = server.client().await;
    let grant = pb::LeaseGrantRequest { ttl: 60, id: 7 };
    let path = "/etcdserverpb.Lease/LeaseGrant";
    client.call::<_, pb::LeaseGrantResponse>(path, grant).await.unwrap();
    for action in [1, 2] {
        let alarm = pb::AlarmRequest { action, member_id: 3, alarm: 2 };
        let path = "/etcdserverpb.Maintenance/Alarm";
        client.call::<_, pb::AlarmResponse>(path, alarm).await.unwrap();
    }
    compact(&mut client, 1).await;
    let empty = client.range(everything()).await.unwrap();
    assert_eq!((empty.header.unwrap().revision, empty.count), (1, 0));
    assert_eq!(client.put("a", "1").await.header.unwrap().revision, 2);
    assert_eq!(client.range(everything()).await.unwrap().count, 1, "nothing of our own is a key");
}

/// Pitfall af: compaction at the newest revision holds at once, for reads, pages and watches.
#[tokio::test]
async fn compaction_at_the_newest_revision_holds_at_once() {
    let server = Server::start().await;
    let mut client = server.client().await;
    for n in 0..20 {
        client.put(&format!("key{n:02}"), "v").await;
    }
    let request = pb::CompactionRequest { revision: 21, physical: false };
    let path = "/etcdserverpb.KV/Compact";
    client.call::<_, pb::CompactionResponse>(path, request).await.unwrap();
    let old = pb::RangeRequest { key: "key00".into(), revision: 20, ..Default::default() };
    refused(client.range(old).await, Code::OutOfRange, COMPACTED);
    refused(client.range(page(vec![0], 20)).await, Code::OutOfRange, COMPACTED);
    assert_eq!(client.range(page(vec![0], 21)).await.unwrap().kvs.len(), PAGE);
    let (requests, mut responses) = client.talk("/etcdserverpb.Watch/Watch").await;
    let watch = pb::WatchCreateRequest { start_revision: 20, ..everything_watched() };
    requests.send(create(watch)).await.unwrap();
    let created: pb::WatchResponse = responses.message().await.unwrap().unwrap();
    assert!(created.created);
    let canceled = responses.message().await.unwrap().unwrap();
    assert!(canceled.canceled && canceled.events.is_empty());
    assert_eq!(canceled.compact_revision, 21);
}

fn everything_watched() -> pb::WatchCreateRequest {
    let all = Bytes::from_static(b"\0");
    pb::WatchCreateRequest { key: all.clone(), range_end: all, ..Default::default() }
}
