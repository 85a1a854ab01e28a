//! `hasleader` requests on a member without a leader.

use std::sync::Arc;
use std::time::Duration;

use journal::{Journal, MemoryJournal};
use state::MemberId;
use tokio::time::timeout;
use tonic::{Code, Streaming};
use wire::etcdserverpb as pb;

use super::pausable_journal::PausableJournal;
use super::support::{Client, clears, eventually, everything, finds, refused, soon};
use super::test_cluster::{port, start};

async fn watch(client: &mut Client) -> Streaming<pb::WatchResponse> {
    let (requests, mut responses) =
        client.talk::<pb::WatchRequest, pb::WatchResponse>("/etcdserverpb.Watch/Watch").await;
    let all =
        pb::WatchCreateRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    requests.send(super::watch::create(all)).await.unwrap();
    assert!(responses.message().await.unwrap().unwrap().created);
    responses
}

#[tokio::test(flavor = "multi_thread")]
async fn hasleader_requests_fail_without_a_leader() {
    let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::default());
    let ports = [port().await, port().await];
    let initial_members: Vec<_> =
        (1..).map(MemberId).zip(ports.iter().map(|(_, url)| vec![url.clone()])).collect();
    let [one, other] =
        [PausableJournal::over(&journal), PausableJournal::over(&journal)].map(Arc::new);
    let [first_port, second_port] = ports;
    let first = start(&one, "r1", first_port, initial_members.clone()).await;
    let second = start(&other, "r2", second_port, initial_members).await;
    let mut client = second.client().await;
    soon(client.put("key", "value")).await;
    let mut strict = client.requiring_a_leader();
    let mut watched = watch(&mut client).await;
    let mut watched_strictly = watch(&mut strict).await;
    assert_eq!(soon(strict.range(everything())).await.unwrap().count, 1);

    // The leader stops, and neither can reach the journal: one to hand over, the other to take
    // over.
    one.paused.send_replace(true);
    other.paused.send_replace(true);
    drop(first);
    let engine = second.engine.clone();
    eventually("no leader is known", || engine.status().leader.0 == 0).await;
    let serializable = || pb::RangeRequest { serializable: true, ..everything() };
    let result = soon(strict.range(serializable())).await;
    refused(result, Code::Unavailable, "etcdserver: no leader");
    assert_eq!(soon(client.range(serializable())).await.unwrap().count, 1);
    let ended = soon(watched_strictly.message()).await;
    refused(ended, Code::Unavailable, "etcdserver: no leader");
    let silent = timeout(Duration::from_millis(100), watched.message()).await;
    assert!(silent.is_err(), "it was not asked to end: {silent:?}");
    assert!(second.http("/health").await.contains("RAFT NO LEADER"));
    finds(second.address, "critical leader").await;

    other.paused.send_replace(false);
    eventually("it is the leader", || engine.status().leader == engine.status().member).await;
    soon(strict.put("key", "again")).await;
    // The first member would be reported under the same check, as cut off from the new leader.
    let remove = state::Command::MemberRemove { member: MemberId(1) };
    engine.commit_internal(remove).await.unwrap().result.unwrap();
    clears(second.address, "leader").await;
    let event = soon(watched.message()).await.unwrap().unwrap();
    assert_eq!(event.events.len(), 1);
    drop(watch(&mut strict).await);
}
