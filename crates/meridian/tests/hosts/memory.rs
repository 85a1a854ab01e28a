//! The memory of a host is divided among its accounts, and an account goes where there is room.

use bytes::Bytes;
use futures::future::join_all;
use serde_json::{Value, json};
use tonic::{Code, Status};
use wire::authpb::Permission;
use wire::etcdserverpb as pb;

use super::commands::{refuses, says};
use super::isolation::watch_everything;
use super::support::{Host, REGION, get};
use crate::flags::bucket::Bucket;
use crate::support::{Client, everything, refused, soon};

const FULL: &str = "etcdserver: mvcc: database space exceeded";
/// It leaves 32 MiB for all accounts.
const LIMIT: &str = "--memory-limit=64MiB";

/// A key of 256 KiB, which stays in memory.
fn large_key(nth: usize) -> Bytes {
    format!("{nth:08}").repeat(32 << 10).into()
}

async fn put_large_key(client: &mut Client, nth: usize) -> Result<pb::PutResponse, Status> {
    let key = large_key(nth);
    client.call("/etcdserverpb.KV/Put", pb::PutRequest { key, ..Default::default() }).await
}

/// Returns the number of large keys that the account has taken after the first `known`.
async fn fill(client: &mut Client, known: usize) -> usize {
    for nth in 0..200 {
        if let Err(status) = put_large_key(client, known + nth).await {
            refused::<()>(Err(status), Code::ResourceExhausted, FULL);
            return nth;
        }
    }
    panic!("no key was refused");
}

/// Deletes the keys below `range_end`, and their history.
async fn delete_and_compact(client: &mut Client, range_end: Bytes) -> Result<(), Status> {
    let delete = pb::DeleteRangeRequest { key: everything().key, range_end, ..Default::default() };
    let deleted: pb::DeleteRangeResponse =
        client.call("/etcdserverpb.KV/DeleteRange", delete).await?;

    compact(client, deleted.header.unwrap().revision).await;
    Ok(())
}

async fn compact(client: &mut Client, revision: i64) {
    let request = pb::CompactionRequest { revision, physical: true };
    let answer =
        client.call::<_, pb::CompactionResponse>("/etcdserverpb.KV/Compact", request).await;

    // A full store goes one revision beyond its last compaction by itself, and may have been first.
    if let Err(status) = answer {
        assert!(status.message().contains("has been compacted"), "{status}");
    }
}

fn quick(name: &str) -> Value {
    json!({ "name": name, "throughput": { "floor": 1_000_000 } })
}

fn with_memory(name: &str, memory: &str) -> Value {
    let mut document = quick(name);
    document["memory"] = memory.into();
    document
}

/// Waits for a finding of this check, and returns it.
async fn finding(host: &Host, check: &str) -> Value {
    soon(async {
        loop {
            let diagnosis = host.call("GET", "/v1/diagnosis", Value::Null).await;
            let findings = diagnosis["findings"].as_array().unwrap();
            if let Some(finding) = findings.iter().find(|finding| finding["check"] == check) {
                return finding.clone();
            }
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    })
    .await
}

#[tokio::test]
async fn an_account_at_its_budget_stops_alone_and_can_be_emptied() {
    let host = Host::start(&[LIMIT]);
    let mut greedy = host.connect(&host.declare(with_memory("greedy", "4MiB")).await).await;
    let mut quiet = host.connect(&host.create("quiet").await).await;

    assert!((12..=18).contains(&fill(&mut greedy, 0).await));
    quiet.put("key", "value").await;
    assert_eq!(finding(&host, "memory").await["caused_by_tenant"], true);

    delete_and_compact(&mut greedy, everything().range_end).await.unwrap();
    soon(async { while put_large_key(&mut greedy, 0).await.is_err() {} }).await;
}

#[tokio::test]
async fn an_idle_account_is_no_longer_called_full_once_its_neighbour_has_made_room() {
    let host = Host::start(&[LIMIT]);
    let mut large = host.connect(&host.declare(with_memory("large", "32MiB")).await).await;
    let mut small = host.connect(&host.declare(quick("small")).await).await;
    let keys = fill(&mut large, 0).await;
    fill(&mut small, 0).await;

    let is_called_full = async || {
        let diagnosis = host.call("GET", "/v1/diagnosis", Value::Null).await;
        let mut findings = diagnosis["findings"].as_array().unwrap().iter();
        findings.any(|it| it["check"] == "memory" && it["accounts"].to_string().contains("small"))
    };
    // A large request takes memory of its own, so the host may still have room for smaller ones.
    soon(async {
        let mut nth = 0;
        while !is_called_full().await {
            nth += 1;
            let key = format!("{nth:08}").repeat(1 << 10).into();
            let put = pb::PutRequest { key, ..Default::default() };
            let answer = small.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put).await;
            if answer.is_err() {
                refused(answer, Code::ResourceExhausted, FULL);
            }
        }
    })
    .await;

    // Each step is small enough for a full host.
    let counted = pb::RangeRequest { count_only: true, ..everything() };
    compact(&mut large.clone(), large.range(counted).await.unwrap().header.unwrap().revision).await;
    for end in (2..keys + 2).step_by(2) {
        delete_and_compact(&mut large, format!("{end:08}").into()).await.unwrap();
    }
    soon(async { while is_called_full().await {} }).await;
}

#[tokio::test]
async fn a_deletion_that_would_take_the_host_past_its_limit_is_made_in_parts() {
    let host = Host::start(&[LIMIT]);
    let mut client = host.connect(&host.declare(with_memory("shop", "20MiB")).await).await;
    let keys = fill(&mut client, 0).await;

    let refusal = delete_and_compact(&mut client, everything().range_end).await.unwrap_err();
    assert!(refusal.message().contains("delete a part of the range"), "{refusal}");

    for end in (12..keys + 12).step_by(12) {
        delete_and_compact(&mut client, format!("{end:08}").into()).await.unwrap();
    }
    assert_eq!(client.range(everything()).await.unwrap().count, 0);
}

#[tokio::test]
async fn deletions_that_nobody_compacts_stop_before_they_fill_the_host() {
    let host = Host::start(&[LIMIT]);
    let mut quiet = host.connect(&host.create("quiet").await).await;
    let mut client = host.connect(&host.declare(with_memory("shop", "32MiB")).await).await;
    let keys = fill(&mut client, 0).await;

    let delete = async |client: &mut Client, nth| {
        let request = pb::DeleteRangeRequest { key: large_key(nth), ..Default::default() };
        client.call::<_, pb::DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange", request).await
    };
    let mut deleted = 0;
    let refusal = loop {
        assert!(deleted < keys / 2, "{deleted} of {keys} keys have tombstones");
        match delete(&mut client, deleted).await {
            Ok(_) => deleted += 1,
            Err(refusal) => break refusal,
        }
    };
    assert!(refusal.message().contains("current revision and delete fewer keys"), "{refusal}");
    quiet.put("key", "value").await;

    let counted = pb::RangeRequest { count_only: true, ..everything() };
    for nth in deleted..keys {
        let revision = client.range(counted.clone()).await.unwrap().header.unwrap().revision;
        compact(&mut client, revision).await;
        delete(&mut client, nth).await.unwrap();
    }
    assert_eq!(client.range(counted).await.unwrap().count, 0);
}

#[tokio::test]
async fn roles_may_take_a_sixteenth_of_the_budget_and_a_higher_one_takes_effect_at_once() {
    let host = Host::start(&[LIMIT]);
    let mut client = host.connect(&host.declare(with_memory("shop", "2MiB")).await).await;
    let add = pb::AuthRoleAddRequest { name: "role".to_owned() };
    let _: pb::AuthRoleAddResponse = client.call("/etcdserverpb.Auth/RoleAdd", add).await.unwrap();

    let mut grant = async |nth: u8| {
        let perm = Some(Permission { key: vec![nth; 36 << 10].into(), ..Default::default() });
        let request = pb::AuthRoleGrantPermissionRequest { name: "role".to_owned(), perm };
        let path = "/etcdserverpb.Auth/RoleGrantPermission";
        client.call::<_, pb::AuthRoleGrantPermissionResponse>(path, request).await
    };
    for nth in 1..=3 {
        grant(nth).await.unwrap();
    }
    refused(grant(4).await, Code::ResourceExhausted, FULL);

    host.declare(with_memory("shop", "3MiB")).await;
    soon(async { while grant(4).await.is_err() {} }).await;
}

#[tokio::test]
async fn leaked_streams_are_refused_and_leave_room_for_requests() {
    let host = Host::start(&[LIMIT]);
    let shop = host.declare(quick("shop")).await;
    let client = host.connect(&shop).await;

    let path = "/grpc.health.v1.Health/Watch";
    let open = |_| {
        let mut client = client.clone();
        async move { client.stream::<(), ()>(path, ()).await }
    };
    let mut streams = Vec::new();
    while streams.iter().all(Result::is_ok) {
        assert!(streams.len() < 5000, "no stream was refused");
        streams.extend(join_all((0..100).map(open)).await);
    }
    let refusal = streams.iter().find_map(|stream| stream.as_ref().err()).unwrap().clone();
    refused::<()>(Err(refusal), Code::ResourceExhausted, "etcdserver: too many requests");
    assert!(streams.len() > 2000, "{}", streams.len());
    assert_eq!(finding(&host, "client-memory").await["subject"], "account shop");

    host.connect(&shop).await.put("key", "value").await;
    watch_everything(&mut host.connect(&host.create("bank").await).await).await;
}

#[tokio::test]
async fn an_account_that_is_large_when_it_is_first_measured_may_double() {
    let archive = tempfile::tempdir().unwrap();
    let archive = format!("--archive=file://{}", archive.path().display());
    let host = Host::start(&["--memory-limit=128MiB", &archive]);
    let mut client = host.connect(&host.declare(quick("shop")).await).await;
    let first = fill(&mut client, 0).await;

    // A branch comes with its data, as an account of an earlier release does.
    says(&host, "account branch shop copy", "copy");
    let mut copy = host.connect(&host.declare(quick("copy")).await).await;
    let more = fill(&mut copy, first).await;
    assert!((first / 2..=first + 8).contains(&more), "{first} and {more}");
}

#[tokio::test]
async fn an_account_that_is_filled_before_it_is_first_measured_keeps_the_default() {
    let host = Host::start(&[LIMIT]);
    let shop = host.declare(quick("shop")).await;
    let first = fill(&mut host.connect(&shop).await, 0).await;

    let host = host.stop("TERM").start();
    assert!(fill(&mut host.connect(&shop).await, first).await < first / 8);
}

#[tokio::test]
async fn an_account_whose_deletions_have_taken_it_past_the_room_is_loaded_again() {
    let host = Host::start(&[LIMIT]);
    let shop = host.declare(with_memory("shop", "17MiB")).await;
    let mut client = host.connect(&shop).await;
    for nth in 0..fill(&mut client, 0).await {
        let delete = pb::DeleteRangeRequest { key: large_key(nth), ..Default::default() };
        let _: pb::DeleteRangeResponse =
            client.call("/etcdserverpb.KV/DeleteRange", delete).await.unwrap();
    }

    let host = host.stop("TERM").start();
    assert_eq!(get(&mut soon(host.connect(&shop)).await, "order").await, None);
}

#[tokio::test]
async fn a_full_host_that_restarts_has_room_for_all_that_it_had_whoever_comes_first() {
    let host = Host::start(&[LIMIT]);
    let quiet = host.create("quiet").await;
    let mut client = host.connect(&quiet).await;
    client.put("order", "open").await;

    // Each stays connected, and so loaded.
    let mut full = Vec::new();
    for nth in 0..5 {
        let account = host.declare(quick(&format!("full-{nth}"))).await;
        let mut client = host.connect(&account).await;
        let keys = fill(&mut client, 0).await;
        full.push((account, client, keys));
    }
    for (_, client, keys) in &mut full {
        for nth in 0..*keys {
            let delete = pb::DeleteRangeRequest { key: large_key(nth), ..Default::default() };
            let path = "/etcdserverpb.KV/DeleteRange";
            if client.call::<_, pb::DeleteRangeResponse>(path, delete).await.is_err() {
                break;
            }
        }
    }

    // The small ones come first, and write all that they may before the next one comes.
    let host = host.stop("TERM").start();
    for (account, _, keys) in full.iter().rev() {
        let mut client = soon(host.connect(account)).await;
        assert_eq!(get(&mut client, "order").await, None);
        fill(&mut client, *keys).await;
    }
    soon(host.connect(&quiet)).await.put("order", "paid").await;
}

#[tokio::test]
async fn the_memory_of_an_account_that_does_not_come_back_after_a_restart_is_freed() {
    let host = Host::start(&[LIMIT]);
    let gone = host.declare(with_memory("gone", "32MiB")).await;
    let shop = host.declare(with_memory("shop", "32MiB")).await;
    let mut client = host.connect(&gone).await;
    fill(&mut client, 0).await;

    let mut setup = host.stop("TERM");
    setup.flags.push("--unload-after=1s".to_owned());
    let host = setup.start();
    let mut client = host.connect(&shop).await;
    for nth in 0..40 {
        soon(async { while put_large_key(&mut client, nth).await.is_err() {} }).await;
    }
}

#[tokio::test]
async fn a_branch_and_a_rollback_are_refused_without_room_for_a_copy_of_the_keys() {
    let archive = tempfile::tempdir().unwrap();
    let host = Host::start(&[LIMIT, &format!("--archive=file://{}", archive.path().display())]);
    let mut client = host.connect(&host.declare(with_memory("shop", "14MiB")).await).await;
    fill(&mut client, 0).await;

    says(&host, "account branch shop first", "first");
    refuses(&host, "account branch shop second", "does not have free");
    refuses(&host, "account rollback shop --revision 3 --dry-run", "does not have free");
    assert_eq!(host.try_call("GET", "/v1/accounts/second", Value::Null).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_budget_is_set_while_an_earlier_release_could_join_and_drop_it() {
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &["--hold-level=5"]);
    refuses(&host, "account create shop --memory 8MiB", "would not heed 'memory'");
}

#[tokio::test]
async fn a_body_is_refused_unread_if_its_values_would_not_fit() {
    let host = Host::start(&[LIMIT]);
    let document = json!({ "name": "shop", "regions": vec!["a"; 700_000] });

    let (status, answer) = host.try_call("POST", "/v1/accounts", document).await;
    assert_eq!(status, 413, "{answer}");
    assert!(answer.to_string().contains("does not have free"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_fits_nowhere_waits_alone_until_a_host_has_room() {
    let bucket = Bucket::start().await;
    let large = Host::start_on(&bucket, &["--name=large", "--memory-limit=512MiB", REGION]);
    let of_big = large.declare(quick("big")).await;
    let of_tiny = large.create("tiny").await;
    let mut big = large.connect(&of_big).await;
    big.put("order", "paid").await;
    // The newest 16 MiB may still count as values, which could move to disk.
    for nth in 0..240 {
        put_large_key(&mut big, nth).await.unwrap();
    }
    large.connect(&of_tiny).await.put("order", "open").await;

    // Whichever host the hash prefers, the account stays where it has room.
    let small = Host::start_on(&bucket, &["--name=small", LIMIT, REGION]);
    large.until("big", |account| account["placement"] == json!(["large"])).await;
    // A published size may be short by an eighth, and one from the time of the puts by more.
    large.until("big", |account| account["last_size"]["keys"].as_u64() >= Some(210)).await;
    let warning = finding(&large, "failover-memory").await;
    assert!(warning["problem"].as_str().unwrap().contains("big"), "{warning}");
    refuses(&large, "host drain large", "free that the account big needs");

    let large = large.stop("KILL");
    let mut tiny = small.connect(&of_tiny).await;
    assert_eq!(get(&mut tiny, "order").await.unwrap(), "open");
    assert_eq!(finding(&small, "account-waiting").await["subject"], "account big");

    let _large = large.start();
    assert_eq!(get(&mut small.connect(&of_big).await, "order").await.unwrap(), "paid");
}

#[tokio::test]
async fn a_deleted_account_is_listed_with_its_last_size() {
    let host = Host::start(&[]);
    let shop = host.create("shop").await;
    let mut client = host.connect(&shop).await;
    client.put("key", "small").await;
    host.until("shop", |account| account["last_size"]["keys"] == 1).await;

    // This change is too small to be published while the account serves.
    client.put("key", &"v".repeat(5000)).await;
    host.call("DELETE", "/v1/accounts/shop", Value::Null).await;
    host.until("shop", |account| account["last_size"]["size_bytes"].as_u64() >= Some(5000)).await;
}

#[tokio::test]
async fn an_unloaded_account_is_listed_with_its_size() {
    let host = Host::start(&[]);
    let shop = host.create("shop").await;
    host.connect(&shop).await.put("key", &"v".repeat(5000)).await;

    let host = host.stop("TERM").start();
    let account = host.until("shop", |account| account["state"] == "unloaded").await;
    assert_eq!(account["last_size"]["keys"], 1);
    assert!((5000..5200).contains(&account["last_size"]["size_bytes"].as_u64().unwrap()));
}

#[tokio::test]
async fn neighbours_leave_an_account_the_memory_that_it_declares_also_across_a_restart() {
    let host = Host::start(&[LIMIT]);
    let paid = host.declare(with_memory("paid", "12MiB")).await;
    let mut neighbours = Vec::new();
    for name in ["one", "two", "three", "four"] {
        let credentials = host.declare(quick(name)).await;
        host.connect(&credentials).await.put("key", "value").await;
        neighbours.push(credentials);
    }
    let fill_neighbours = async |host: &Host, known| {
        for neighbour in &neighbours {
            fill(&mut host.connect(neighbour).await, known).await;
        }
    };

    fill_neighbours(&host, 0).await;
    let host = host.stop("TERM").start();
    fill_neighbours(&host, 200).await;
    let keys = fill(&mut host.connect(&paid).await, 0).await;
    assert!((40..=50).contains(&keys), "{keys}");

    host.declare(with_memory("late", "20MiB")).await;
    assert_eq!(finding(&host, "unreserved-memory").await["accounts"], json!(["late"]));
}

#[tokio::test]
async fn the_record_counts_the_refusals_of_a_full_host_and_not_those_of_a_full_account() {
    let host = Host::start(&[LIMIT]);
    fill(&mut host.connect(&host.declare(with_memory("full", "16MiB")).await).await, 0).await;
    let mut starved = host.connect(&host.declare(with_memory("starved", "1GiB")).await).await;
    let unavailable = async |name| super::record::total(&host, name, "unavailable_seconds").await;
    let before = [unavailable("full").await, unavailable("starved").await];

    let mut keys = 0;
    soon(async {
        while unavailable("starved").await < before[1] + 5.0 {
            keys += fill(&mut starved, keys).await;
        }
    })
    .await;
    assert!(unavailable("full").await - before[0] < unavailable("starved").await - before[1] - 4.0);
}
