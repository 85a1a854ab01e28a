//! `--memory-limit` holds for seeded requests on a store of ten times the limit, under a hard cap.

use std::cell::Cell;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use grpc::{PREFIX, frame};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use pb::request_op::Request;
use prost::Message;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tonic::Code;
use wire::etcdserverpb as pb;
use wire::v3electionpb::CampaignRequest;

use super::running::{Process, free_address, meridian};
use crate::support::{Client, clears, everything, finds};

const MIB: u64 = 1 << 20;
const LIMIT: u64 = 64 * MIB;
/// What the code of an optimised build takes. That of a debug build is several times as large, and
/// is not counted.
const CODE: u64 = 12 * MIB;
/// The cap on writable memory, as a multiple of the limit. It also counts stacks and what the
/// allocator has mapped without using it.
const CAP: u64 = 5;
const VALUE: usize = 256 << 10;
const VALUES: usize = 10 * LIMIT as usize / VALUE;
const LEASE: i64 = 7;
const TXN: &str = "/etcdserverpb.KV/Txn";
const DELETE: &str = "/etcdserverpb.KV/DeleteRange";

fn start(data: &std::path::Path, limit: u64) -> Process {
    let address = free_address();
    let server = meridian(data, address);
    let mut capped = Command::new("sh");
    let cap_kib = (CAP * limit) >> 10;
    capped.args(["-c", &format!("ulimit -d {cap_kib} && exec \"$@\""), "sh"]);
    capped.arg(server.get_program()).args(server.get_args());
    capped.arg(format!("--memory-limit={}MiB", limit / MIB));
    capped.args(["--unsafe-no-fsync", "--max-txn-ops=10000"]);
    // Stacks and arenas grow with the number of cores, and count against the cap.
    capped.env("TOKIO_WORKER_THREADS", "2").env("_RJEM_MALLOC_CONF", "narenas:8");
    capped.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    Process::run(capped, address)
}

/// Measures the memory of a process, with [`CODE`] in place of its mapped files.
struct Memory {
    status: String,
    /// The most that its mapped files have taken. The kernel may drop their pages at any time, and
    /// the high-water mark goes on counting them.
    files: Cell<u64>,
}

impl Memory {
    fn of(process: &Process) -> Self {
        let memory = Self { status: format!("/proc/{}/status", process.id()), files: Cell::new(0) };
        memory.files.set(memory.bytes("RssFile:"));
        memory
    }

    /// The most that the process has had.
    fn peak(&self) -> u64 {
        self.files.set(self.files.get().max(self.bytes("RssFile:")));
        self.bytes("VmHWM:") + CODE - self.files.get()
    }

    fn bytes(&self, name: &str) -> u64 {
        let status = std::fs::read_to_string(&self.status).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() << 10
    }
}

fn op(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

fn key(number: usize) -> Bytes {
    format!("/big/{number:05}").into()
}

/// Puts the keys in one transaction. A server whose disk lags tells its writers to come back, which
/// depends on the machine, so only a refusal that lasts is a result.
async fn put_all(
    client: &mut Client,
    keys: impl Iterator<Item = Bytes>,
    like: pb::PutRequest,
) -> Result<pb::TxnResponse, tonic::Status> {
    let put = |key| op(Request::RequestPut(pb::PutRequest { key, ..like.clone() }));
    let txn = pb::TxnRequest { success: keys.map(put).collect(), ..Default::default() };
    let is_passing = |refusal: &tonic::Status| refusal.message() == "etcdserver: too many requests";

    let deadline = Instant::now() + Duration::from_secs(300);
    loop {
        match client.call(TXN, txn.clone()).await {
            Err(refusal) if is_passing(&refusal) && Instant::now() < deadline => {}
            result => return result,
        }
    }
}

/// Writes four large values from `first` on.
async fn put_large(client: &mut Client, first: usize) {
    let value = vec![first as u8; VALUE].into();
    let like = pb::PutRequest { value, ..Default::default() };
    put_all(client, (first..first + 4).map(key), like).await.unwrap();
}

/// A client that does not decode responses, and reads only as much of them as it likes.
pub(super) struct Caller(SendRequest<Full<Bytes>>);

impl Caller {
    pub(super) async fn of(process: &Process) -> Self {
        let socket = tokio::net::TcpStream::connect(process.address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let mut builder = Builder::new(TokioExecutor::new());
        builder.initial_connection_window_size(1 << 30).max_frame_size(1 << 20);
        let (sender, connection) = builder.handshake(TokioIo::new(socket)).await.unwrap();
        tokio::spawn(connection);
        Self(sender)
    }

    async fn send(&mut self, path: &str, kind: &str, body: Bytes) -> Incoming {
        let request =
            http::Request::post(format!("http://store{path}")).header("content-type", kind);
        let response = self.0.send_request(request.body(Full::new(body)).unwrap()).await;
        response.expect("the server lives").into_body()
    }

    pub(super) async fn call(&mut self, path: &str, request: &impl Message) -> Incoming {
        self.send(path, "application/grpc", frame(request)).await
    }

    /// Watches the large values from revision `from` on.
    async fn watch(&mut self, from: i64, fragment: bool) -> Incoming {
        let create = pb::WatchCreateRequest {
            key: key(0),
            range_end: key(VALUES),
            start_revision: from,
            prev_kv: true,
            fragment,
            ..Default::default()
        };
        let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
        self.call("/etcdserverpb.Watch/Watch", &pb::WatchRequest { request_union }).await
    }

    async fn call_at_random(&mut self, random: &mut StdRng) -> Incoming {
        let range = any_range(random);
        match random.random_range(0..6) {
            0 => self.call("/etcdserverpb.KV/Range", &range).await,
            1 => self.call("/etcdserverpb.KV/RangeStream", &everything()).await,
            2 => self.watch(random.random_range(2..200), random.random()).await,
            3 => {
                let request = pb::LeaseTimeToLiveRequest { id: LEASE, keys: true };
                self.call("/etcdserverpb.Lease/LeaseTimeToLive", &request).await
            }
            4 => {
                let [key, end] = [range.key, range.range_end].map(|key| STANDARD.encode(key));
                let range =
                    serde_json::json!({ "request_range": { "key": key, "range_end": end } });
                let txn = serde_json::json!({ "success": [range, range] });
                self.send("/v3/kv/txn", "application/json", txn.to_string().into()).await
            }
            _ => {
                let put = pb::PutRequest { key: "marker".into(), ..Default::default() };
                let mut success = vec![op(Request::RequestRange(range)); random.random_range(1..4)];
                success.extend(random.random_bool(0.5).then(|| op(Request::RequestPut(put))));
                self.call(TXN, &pb::TxnRequest { success, ..Default::default() }).await
            }
        }
    }
}

fn any_range(random: &mut StdRng) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key(random.random_range(0..VALUES / 2)),
        sort_order: random.random_range(0..3),
        sort_target: random.random_range(0..5),
        limit: [0, 0, 1, 500][random.random_range(0..4)],
        ..everything()
    }
}

/// Reads until there have been `bytes` or the response ends. Returns the number of bytes.
async fn read(response: &mut Incoming, bytes: u64) -> u64 {
    let mut read = 0;
    while read < bytes
        && let Some(frame) = response.frame().await
    {
        read += frame.expect("the server lives").data_ref().map_or(0, Bytes::len) as u64;
    }
    read
}

/// Writes the large values, and keys with a lease.
async fn load(client: &mut Client) {
    for first in (0..VALUES).step_by(4) {
        put_large(client, first).await;
    }
    let grant = pb::LeaseGrantRequest { id: LEASE, ttl: 3600 };
    client
        .call::<_, pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", grant)
        .await
        .unwrap();
    for batch in 0..8 {
        let keys = (0..1000).map(|key| format!("/leased/{batch}/{key:0100}").into());
        put_all(client, keys, pb::PutRequest { lease: LEASE, ..Default::default() }).await.unwrap();
    }
}

async fn assert_too_large_a_response_keeps_its_write(client: &mut Client) {
    let mut success = vec![
        op(Request::RequestRange(pb::RangeRequest {
            key: key(0),
            range_end: key(VALUES),
            ..Default::default()
        }));
        20
    ];
    success.push(op(Request::RequestPut(pb::PutRequest {
        key: "effect".into(),
        ..Default::default()
    })));
    let too_large = pb::TxnRequest { success, ..Default::default() };
    let refusal = client.call::<_, pb::TxnResponse>(TXN, too_large).await.unwrap_err();
    assert!(refusal.message().contains("the request has taken effect"), "{refusal}");
    let effect =
        client.range(pb::RangeRequest { key: "effect".into(), ..Default::default() }).await;
    assert_eq!(effect.unwrap().count, 1);
}

#[tokio::test]
async fn no_request_watcher_or_lease_takes_the_process_past_its_limit() {
    let seed = std::env::var("SEED").map_or(31, |seed| seed.parse().unwrap());
    let random = &mut StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let process = start(dir.path(), LIMIT);
    let memory = Memory::of(&process);
    let check = |after: &str| {
        let peak = memory.peak();
        assert!(peak <= LIMIT + LIMIT / 4, "seed {seed}: {} MiB after {after}", peak / MIB);
    };

    let mut client = process.client().await;
    load(&mut client).await;
    check("the load");

    // Half of the clients stop reading and stay, while the values that were in memory at their
    // start are replaced.
    let mut caller = Caller::of(&process).await;
    let mut stalled = Vec::new();
    for round in 0..24 {
        let mut response = caller.call_at_random(random).await;
        read(&mut response, random.random_range(1..8 * MIB)).await;
        stalled.extend(random.random_bool(0.5).then_some(response));
        for _ in 0..4 {
            put_large(&mut client, random.random_range(0..VALUES - 4)).await;
        }
        check(&format!("request {round}"));
    }

    assert_too_large_a_response_keeps_its_write(&mut client).await;

    let mut watch = caller.watch(0, false).await;
    read(&mut watch, 1).await;
    let delete = pb::DeleteRangeRequest { key: key(0), range_end: key(VALUES), prev_kv: true };
    let mut deleted = caller.call(DELETE, &delete).await;
    assert!(read(&mut watch, 2 * LIMIT).await >= 2 * LIMIT);
    assert!(read(&mut deleted, u64::MAX).await > 10 * LIMIT + PREFIX as u64);
    let revoke = pb::LeaseRevokeRequest { id: LEASE };
    client
        .call::<_, pb::LeaseRevokeResponse>("/etcdserverpb.Lease/LeaseRevoke", revoke)
        .await
        .unwrap();
    check("the deletes");

    // The replay meets all of those requests again, under the same cap.
    drop(process);
    let process = start(dir.path(), LIMIT);
    let left = process
        .client()
        .await
        .range(pb::RangeRequest { key: "/".into(), range_end: "0".into(), ..Default::default() })
        .await;
    assert_eq!(left.unwrap().count, 0);
}

/// Puts a mebibyte on a connection of its own, through gRPC or the gateway, until the server takes
/// it.
async fn put_until_taken(process: &Process, number: usize) {
    let value = Bytes::from(vec![b'v'; MIB as usize]);
    if !number.is_multiple_of(8) {
        let mut client = process.client().await;
        let like = pb::PutRequest { value, ..Default::default() };
        while let Err(refusal) = put_all(&mut client, [key(number)].into_iter(), like.clone()).await
        {
            let is_passing = matches!(refusal.code(), Code::ResourceExhausted | Code::Unavailable);
            assert!(is_passing, "{refusal}");
        }
        return;
    }

    let [key, value] = [key(number), value].map(|bytes| STANDARD.encode(bytes));
    let put = Bytes::from(format!(r#"{{"key":"{key}","value":"{value}"}}"#));
    let mut caller = Caller::of(process).await;
    loop {
        let response = caller.send("/v3/kv/put", "application/json", put.clone()).await;
        let body = response.collect().await.map(|body| body.to_bytes());
        if body.is_ok_and(|body| body.starts_with(br#"{"header""#)) {
            return;
        }
    }
}

#[tokio::test]
async fn large_writes_of_many_clients_take_turns_within_the_limit() {
    let dir = tempfile::tempdir().unwrap();
    let process = start(dir.path(), LIMIT);
    let memory = Memory::of(&process);
    futures::future::join_all((0..96).map(|number| put_until_taken(&process, number))).await;

    let peak = memory.peak();
    assert!(peak <= LIMIT + LIMIT / 4, "{} MiB", peak / MIB);
    let count = pb::RangeRequest { count_only: true, ..everything() };
    assert_eq!(process.client().await.range(count).await.unwrap().count, 96);
}

#[tokio::test]
async fn puts_that_keep_their_values_copy_them_within_the_limit() {
    const KEYS: usize = 400;
    let dir = tempfile::tempdir().unwrap();
    let process = start(dir.path(), LIMIT);
    let memory = Memory::of(&process);
    let mut client = process.client().await;
    for first in (0..KEYS).step_by(4) {
        put_large(&mut client, first).await;
    }

    let keep = pb::PutRequest { ignore_value: true, ..Default::default() };
    let refusal = put_all(&mut client, (0..KEYS).map(key), keep.clone()).await.unwrap_err();
    assert!(refusal.message().ends_with("may copy 4194304; split it"), "{refusal}");

    let parts = (0..KEYS).step_by(16).map(async |first| {
        let mut client = process.client().await;
        let keys = (first..first + 16).map(key);
        put_all(&mut client, keys, keep.clone()).await.unwrap();
    });
    futures::future::join_all(parts).await;
    let peak = memory.peak();
    assert!(peak <= LIMIT + LIMIT / 4, "{} MiB", peak / MIB);
}

#[tokio::test]
async fn large_campaigns_that_wait_leave_room_for_other_writes() {
    let dir = tempfile::tempdir().unwrap();
    let process = start(dir.path(), LIMIT);
    let mut client = process.client().await;

    // Together they are larger than the room, and only the first one is answered.
    let mut campaigns = Vec::new();
    for lease in 1..=6 {
        let grant = pb::LeaseGrantRequest { id: lease, ttl: 3600 };
        let granted = client.call("/etcdserverpb.Lease/LeaseGrant", grant).await;
        let _: pb::LeaseGrantResponse = granted.unwrap();
        let value = vec![0; MIB as usize].into();
        let request = CampaignRequest { name: "election".into(), lease, value };
        let mut caller = Caller::of(&process).await;
        let campaign =
            async move { caller.call("/v3electionpb.Election/Campaign", &request).await };
        campaigns.push(tokio::spawn(campaign));
    }

    let count = pb::RangeRequest { count_only: true, ..everything() };
    for _ in 0..3000 {
        if client.range(count.clone()).await.unwrap().count == 6 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("some campaigns never got their keys");
}

/// Writes a thousand keys of 1,000 bytes.
async fn put_keys(client: &mut Client, batch: usize) -> Result<pb::TxnResponse, tonic::Status> {
    let keys = (0..1000).map(|key| format!("{batch:04}/{key:0995}").into());
    put_all(client, keys, pb::PutRequest::default()).await
}

/// Writes keys until they fill the limit.
async fn fill_with_keys(client: &mut Client) {
    for batch in 0.. {
        if let Err(refusal) = put_keys(client, batch).await {
            return assert_eq!(refusal.message(), "etcdserver: mvcc: database space exceeded");
        }
    }
}

/// Deletes the keys before `end`, and compacts at the revision of that.
async fn delete_and_compact(client: &mut Client, end: &str) -> Result<(), tonic::Status> {
    let range_end = end.to_owned().into();
    let delete = pb::DeleteRangeRequest { key: "0".into(), range_end, prev_kv: false };
    let deleted: pb::DeleteRangeResponse = client.call(DELETE, delete).await?;
    let compact =
        pb::CompactionRequest { revision: deleted.header.unwrap().revision, physical: true };
    match client.call::<_, pb::CompactionResponse>("/etcdserverpb.KV/Compact", compact).await {
        // The leader may have come first, to free the deletions of the part before.
        Err(refusal) if refusal.message().ends_with("required revision has been compacted") => {
            Ok(())
        }
        result => result.map(drop),
    }
}

async fn until_a_put_succeeds(client: &mut Client) {
    for _ in 0..3000 {
        if put_all(client, [key(0)].into_iter(), pb::PutRequest::default()).await.is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("writes stay refused");
}

#[tokio::test]
async fn a_store_that_its_keys_filled_takes_writes_again_after_delete_and_compact() {
    let dir = tempfile::tempdir().unwrap();
    // Under this limit, the keys fit together with their deletions. Under the next, the deletions
    // alone do not.
    let process = start(dir.path(), 2 * LIMIT);
    let memory = Memory::of(&process);
    let mut client = process.client().await;
    for batch in 0..30 {
        put_keys(&mut client, batch).await.unwrap();
    }
    delete_and_compact(&mut client, "1").await.unwrap();
    let peak = memory.peak();
    assert!(peak <= 2 * (LIMIT + LIMIT / 4), "{} MiB", peak / MIB);

    drop(process);
    let process = start(dir.path(), LIMIT);
    until_a_put_succeeds(&mut process.client().await).await;
    process.says(&["deleted keys still fill the memory limit"]);
}

#[tokio::test]
async fn requests_that_cannot_fit_are_refused_and_their_parts_succeed() {
    let dir = tempfile::tempdir().unwrap();
    let limit = 100 * MIB;
    let process = start(dir.path(), limit);
    let memory = Memory::of(&process);
    let mut client = process.client().await;

    let nested =
        pb::TxnRequest { success: vec![pb::RequestOp::default(); 1000], ..Default::default() };
    let txn =
        pb::TxnRequest { success: vec![op(Request::RequestTxn(nested)); 20], ..Default::default() };
    let refusal = client.call::<_, pb::TxnResponse>(TXN, txn).await.unwrap_err();
    assert!(refusal.message().contains("--memory-limit allows 12800 operations"), "{refusal}");
    finds(process.address, "notice request-memory").await;

    fill_with_keys(&mut client).await;
    finds(process.address, "critical memory").await;
    let refusal = delete_and_compact(&mut client, "1").await.unwrap_err();
    assert_eq!(refusal.code(), Code::ResourceExhausted);
    assert!(refusal.message().contains("delete a part of the range and compact"), "{refusal}");
    for end in ["0015", "0030", "0045", "1"] {
        delete_and_compact(&mut client, end).await.unwrap();
    }
    until_a_put_succeeds(&mut client).await;
    clears(process.address, "memory").await;

    let peak = memory.peak();
    assert!(peak <= limit + limit / 4, "{} MiB", peak / MIB);
}
