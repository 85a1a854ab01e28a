//! Whom the peer port of a running member serves.

use std::sync::Arc;
use std::time::Duration;

use engine::StopReason;
use engine::replication::{Hello, LeaderMessage, PeerConnection, Peers, Processes};
use journal::{Journal, MemoryJournal, Nonce, Objects};
use peers::{Dialer, PeerClient, Timing};
use state::{Command, MemberId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Handle;

use super::support::{CLUSTER, eventually, soon};
use super::test_cluster::{self, TestMember};

const STRANGER: u64 = 0x5714;
/// The process that makes the calls of these tests.
const PROCESS: u64 = 7;

fn hello(leader: &TestMember, member: u64) -> Hello {
    let status = leader.engine.status();
    Hello {
        member: MemberId(member),
        session: 1,
        epoch: status.epoch,
        applied: status.applied,
        proof: None,
        reach: None,
        processes: Some(Processes { caller: PROCESS, callee: 0 }),
    }
}

/// Starts a cluster, and introduces [`PROCESS`] to it.
async fn start_cluster(count: u64) -> (Arc<MemoryJournal>, Vec<TestMember>) {
    let (journal, members) = test_cluster::start_cluster(count).await;
    let objects = test_cluster::objects_beside(journal.clone());
    let name = format!("store.peer.{PROCESS:016x}");
    objects.put(&name, Box::pin(futures::stream::empty())).await.unwrap();
    (journal, members)
}

/// Time-outs that a busy machine does not reach.
fn client(cluster: u64, heartbeat: Duration) -> PeerClient {
    let timing = Timing { heartbeat, election_timeout: Duration::from_secs(50) };
    PeerClient::new(cluster, Dialer::default(), Handle::current()).timed(timing)
}

async fn call(to: &TestMember, cluster: u64, hello: Hello) -> Result<PeerConnection, String> {
    let client = client(cluster, Timing::default().heartbeat);
    soon(client.connect(MemberId(to.id), vec![to.peer_url.clone()], hello))
        .await
        .map_err(|error| error.cause)
}

async fn commit(leader: &TestMember, command: Command) {
    leader.engine.commit(command).await.unwrap().result.unwrap();
}

async fn add_learner(leader: &TestMember, id: u64) {
    let peer_urls = vec!["http://127.0.0.1:1".to_owned()];
    commit(leader, Command::MemberAdd { member: MemberId(id), peer_urls, learner: true }).await;
}

#[tokio::test]
async fn strangers_get_one_refusal_whatever_they_guessed_right() {
    let (journal, members) = start_cluster(1).await;
    let leader = &members[0];
    let stranger = hello(leader, STRANGER);
    let nonce = journal.read(stranger.applied, 1).await.unwrap()[0].nonce;

    let refusal =
        call(leader, CLUSTER + 1, hello(leader, leader.id)).await.err().expect("a refusal");
    assert!(
        refusal.contains("not a member") && !refusal.contains(&format!("{CLUSTER:x}")),
        "{refusal}"
    );
    for attempt in [
        stranger,
        Hello { proof: Some(Nonce(nonce.0 ^ 1)), ..stranger },
        Hello { proof: Some(nonce), applied: state::Slot(u64::MAX), ..stranger },
        Hello { proof: Some(Nonce(0)), applied: state::Slot(0), ..stranger },
    ] {
        assert_eq!(call(leader, CLUSTER, attempt).await.err().as_ref(), Some(&refusal));
    }

    // Whoever reads the journal may join.
    call(leader, CLUSTER, Hello { proof: Some(nonce), ..stranger }).await.expect("a connection");
}

#[tokio::test]
async fn a_removed_member_is_cut_off_and_cannot_come_back() {
    let (journal, members) = start_cluster(1).await;
    let leader = &members[0];
    add_learner(leader, STRANGER).await;
    let mut connection =
        call(leader, CLUSTER, hello(leader, STRANGER)).await.expect("a connection");

    commit(leader, Command::MemberRemove { member: MemberId(STRANGER) }).await;
    let removed = hello(leader, STRANGER);
    leader.client().await.put("secret", "value").await;
    soon(async {
        while let Some(message) = connection.from_leader.recv().await {
            if let LeaderMessage::Entry { slot, .. } = message {
                assert!(slot.0 <= removed.applied.0, "an entry after the removal was sent");
            }
        }
    })
    .await;

    let nonce = journal.read(removed.applied, 1).await.unwrap()[0].nonce;
    for proof in [None, Some(nonce)] {
        assert!(call(leader, CLUSTER, Hello { proof, ..removed }).await.is_err());
    }
}

#[tokio::test]
async fn a_follower_learns_of_its_removal() {
    let (_journal, members) = start_cluster(2).await;
    members[1].client().await.put("key", "value").await;
    commit(&members[0], Command::MemberRemove { member: MemberId(members[1].id) }).await;
    let is_removed = || members[1].engine.status().stop_reason == Some(StopReason::Removed);
    eventually("the member stops", is_removed).await;
}

#[tokio::test]
async fn only_members_are_told_the_position() {
    let (_journal, members) = start_cluster(1).await;
    let address = members[0].peer_url.trim_start_matches("http://");
    let id = members[0].id;
    for (cluster, member, code) in
        [(CLUSTER, id, 200), (CLUSTER, STRANGER, 403), (CLUSTER + 1, id, 403)]
    {
        let mut socket = TcpStream::connect(address).await.unwrap();
        let head = "GET /position HTTP/1.1\r\nhost: x\r\nconnection: close";
        let request = format!("{head}\r\nmeridian-caller: {cluster:x}/{member:x}\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        soon(socket.read_to_string(&mut response)).await.unwrap();
        assert!(response.starts_with(&format!("HTTP/1.1 {code}")), "{response}");
        assert_eq!(response.contains("applied"), code == 200);
    }
}
