//! Membership of a cluster with a shared journal, over real peer connections: list, add, promote,
//! remove and leadership transfer.

use std::sync::Arc;

use bytes::Bytes;
use journal::MemoryJournal;
use services::Limits;
use state::{Level, MemberId};
use tonic::{Code, Status};
use wire::etcdserverpb as pb;

use super::support::{Client, clears, eventually, everything, finds, refused, soon};
use super::test_cluster::{TestMember, port, start, start_cluster, start_with};

async fn members(client: &mut Client) -> Vec<pb::Member> {
    let request = pb::MemberListRequest { linearizable: true };
    let list: pb::MemberListResponse =
        soon(client.call("/etcdserverpb.Cluster/MemberList", request)).await.unwrap();
    assert_eq!(list.header.unwrap().revision, 0);
    list.members
}

async fn add(
    client: &mut Client,
    urls: &[&str],
    is_learner: bool,
) -> Result<pb::MemberAddResponse, Status> {
    let peer_ur_ls = urls.iter().map(|url| (*url).to_owned()).collect();
    let request = pb::MemberAddRequest { peer_ur_ls, is_learner };
    soon(client.call("/etcdserverpb.Cluster/MemberAdd", request)).await
}

async fn remove(client: &mut Client, id: u64) -> Result<pb::MemberRemoveResponse, Status> {
    let request = pb::MemberRemoveRequest { id };
    soon(client.call("/etcdserverpb.Cluster/MemberRemove", request)).await
}

async fn promote(client: &mut Client, id: u64) -> Result<pb::MemberPromoteResponse, Status> {
    let request = pb::MemberPromoteRequest { id };
    soon(client.call("/etcdserverpb.Cluster/MemberPromote", request)).await
}

async fn update(
    client: &mut Client,
    id: u64,
    url: &str,
) -> Result<pb::MemberUpdateResponse, Status> {
    let request = pb::MemberUpdateRequest { id, peer_ur_ls: vec![url.to_owned()] };
    soon(client.call("/etcdserverpb.Cluster/MemberUpdate", request)).await
}

async fn status(client: &mut Client) -> pb::StatusResponse {
    soon(client.call("/etcdserverpb.Maintenance/Status", pb::StatusRequest {})).await.unwrap()
}

async fn move_leader(
    client: &mut Client,
    target_id: u64,
) -> Result<pb::MoveLeaderResponse, Status> {
    let request = pb::MoveLeaderRequest { target_id };
    soon(client.call("/etcdserverpb.Maintenance/MoveLeader", request)).await
}

/// Waits until all members know the same leader.
async fn wait_for_leader(nodes: &[TestMember]) {
    let leader = |node: &TestMember| node.engine.status().leader;
    eventually("one leader", || {
        let first = leader(&nodes[0]);
        first.0 != 0 && nodes.iter().all(|node| leader(node) == first)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_members_form_a_cluster() {
    let (_journal, nodes) = start_cluster(3).await;
    wait_for_leader(&nodes).await;
    for (number, node) in (1..).zip(&nodes) {
        let mut client = node.client().await;
        let key = format!("from-{number}");
        soon(client.put(&key, "x")).await;
        // An acknowledged write is visible on every member.
        for other in &nodes {
            let mut other = other.client().await;
            let found = soon(other.range(everything())).await.unwrap();
            assert_eq!(found.count, number);
        }
        let listed = members(&mut client).await;
        let names: Vec<_> = listed.iter().map(|member| (member.id, member.name.as_str())).collect();
        assert_eq!(names, [(1, "r1"), (2, "r2"), (3, "r3")]);
        for (member, node) in listed.iter().zip(&nodes) {
            assert_eq!(member.peer_ur_ls, std::slice::from_ref(&node.peer_url));
            assert_eq!(member.client_ur_ls, [format!("http://{}", node.address)]);
        }
        let status = status(&mut client).await;
        assert_eq!((status.leader, status.is_learner), (nodes[0].engine.status().leader.0, false));
        assert_eq!(status.header.unwrap().member_id, node.id);
        assert_eq!(status.storage_version, "3.7.0");
        assert!(status.errors.is_empty(), "{:?}", status.errors);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn move_leader_transfers_leadership() {
    let (_journal, nodes) = start_cluster(3).await;
    wait_for_leader(&nodes).await;
    let leader_id = nodes[0].engine.status().leader.0;
    let at = |id: u64| nodes.iter().find(move |node| node.id == id).unwrap();
    let target = if leader_id == 3 { 2 } else { 3 };
    let mut follower = at(target).client().await;
    let not_leader = "etcdserver: not leader";
    refused(move_leader(&mut follower, leader_id).await, Code::FailedPrecondition, not_leader);
    let mut client = at(leader_id).client().await;
    let bad = "etcdserver: bad leader transferee";
    refused(move_leader(&mut client, 77).await, Code::FailedPrecondition, bad);
    soon(client.put("before", "x")).await;
    let epoch = status(&mut client).await.raft_term;
    // The transfer fails until the target's peer connection is up.
    let mut moved = move_leader(&mut client, target).await;
    for _ in 0..50 {
        if moved.is_ok() {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        moved = move_leader(&mut client, target).await;
    }
    assert_eq!(moved.unwrap().header, None);
    for node in &nodes {
        eventually("the new leader is known", || node.engine.status().leader.0 == target).await;
    }
    assert!(status(&mut follower).await.raft_term > epoch);
    for node in &nodes {
        soon(node.client().await.put("after", "x")).await;
    }
    // A transfer to the current leader is a no-op.
    move_leader(&mut follower, target).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn membership_changes_match_etcd() {
    let (_journal, nodes) = start_cluster(2).await;
    wait_for_leader(&nodes).await;
    let mut client = nodes[1].client().await;
    for urls in [&[][..], &["x"], &["http://a"], &["http://a:1/p"]] {
        let bad = "etcdserver: given member URLs are invalid";
        refused(add(&mut client, urls, false).await, Code::InvalidArgument, bad);
    }
    let exists = "etcdserver: Peer URLs already exists";
    let taken = nodes[0].peer_url.as_str();
    refused(add(&mut client, &[taken], false).await, Code::FailedPrecondition, exists);
    let added = add(&mut client, &["http://b:1", "http://a:1"], false).await.unwrap();
    let member = added.member.unwrap();
    assert_eq!((member.name.as_str(), member.is_learner), ("", false));
    assert_eq!(member.peer_ur_ls, ["http://a:1", "http://b:1"]);
    assert!(added.members.contains(&member) && added.members.len() == 3);
    let learner = add(&mut client, &["http://c:1"], true).await.unwrap().member.unwrap();
    assert!(learner.is_learner && learner.id != member.id);
    let many = "etcdserver: too many learner members in cluster";
    refused(add(&mut client, &["http://d:1"], true).await, Code::FailedPrecondition, many);
    let ready = "etcdserver: can only promote a learner member which is in sync with leader";
    refused(promote(&mut client, learner.id).await, Code::FailedPrecondition, ready);
    let voter = "etcdserver: can only promote a learner member";
    refused(promote(&mut client, 1).await, Code::FailedPrecondition, voter);
    refused(update(&mut client, learner.id, "http://a:1").await, Code::FailedPrecondition, exists);
    let updated = update(&mut client, learner.id, "http://e:1").await.unwrap();
    assert!(updated.members.iter().any(|member| member.peer_ur_ls == ["http://e:1"]));
    for id in [learner.id, member.id] {
        let left = remove(&mut client, id).await.unwrap().members;
        assert!(left.iter().all(|member| member.id != id));
        let absent = "etcdserver: member not found";
        refused(remove(&mut client, id).await, Code::NotFound, absent);
        refused(promote(&mut client, id).await, Code::NotFound, absent);
        refused(update(&mut client, id, "http://f:1").await, Code::NotFound, absent);
    }
    assert_eq!(members(&mut client).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn last_voting_member_cannot_be_removed() {
    let (_journal, nodes) = start_cluster(1).await;
    let mut client = nodes[0].client().await;
    let message = "etcdserver: re-configuration failed due to not enough started members";
    refused(remove(&mut client, 1).await, Code::Unknown, message);
    // The only member is already the leader.
    move_leader(&mut client, 1).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn learner_limit_is_that_of_the_receiving_member() {
    let (journal, nodes) = start_cluster(1).await;
    wait_for_leader(&nodes).await;
    let peer_port = port().await;
    let limits = Limits { max_learners: 2, ..Limits::default() };
    let generous = start_with(&journal, "generous", peer_port, Vec::new(), limits).await;
    eventually("the level is raised", || generous.engine.status().cluster.level() >= Level(2))
        .await;
    let mut strict = nodes[0].client().await;
    let mut generous = generous.client().await;
    let many = "etcdserver: too many learner members in cluster";
    add(&mut strict, &["http://a:1"], true).await.unwrap();
    refused(add(&mut strict, &["http://b:1"], true).await, Code::FailedPrecondition, many);
    let second = add(&mut generous, &["http://b:1"], true).await.unwrap();
    assert!(second.member.unwrap().is_learner);
    assert_eq!(second.members.iter().filter(|member| member.is_learner).count(), 2);
    refused(add(&mut generous, &["http://c:1"], true).await, Code::FailedPrecondition, many);
    assert!(!add(&mut strict, &["http://c:1"], false).await.unwrap().member.unwrap().is_learner);
}

/// A member that has not started may run a version that knows only the default limit.
#[tokio::test(flavor = "multi_thread")]
async fn custom_learner_limit_requires_cluster_level_2() {
    let journal = Arc::new(MemoryJournal::default());
    let peer_port = port().await;
    let initial_members =
        vec![(MemberId(1), vec![peer_port.1.clone()]), (MemberId(2), vec!["http://away:1".into()])];
    let limits = Limits { max_learners: 2, ..Limits::default() };
    let first = start_with(&journal, "first", peer_port, initial_members, limits).await;
    wait_for_leader(std::slice::from_ref(&first)).await;
    let mut client = first.client().await;
    let result = add(&mut client, &["http://a:1"], true).await.unwrap_err();
    assert_eq!(result.code(), Code::FailedPrecondition);
    assert!(result.message().contains("level 2"), "{result}");
    finds(first.address, "warning level").await;
    assert_eq!(members(&mut client).await.len(), 2, "nothing was committed");
}

#[tokio::test(flavor = "multi_thread")]
async fn learner_serves_only_local_requests() {
    let (journal, nodes) = start_cluster(1).await;
    let mut client = nodes[0].client().await;
    soon(client.put("k", "v")).await;
    let peer_port = port().await;
    let learner = add(&mut client, &[&peer_port.1], true).await.unwrap().member.unwrap();
    let node = start(&journal, "learner", peer_port, Vec::new()).await;
    assert_eq!(node.id, learner.id);
    let mut learner_client = node.client().await;
    let message = "etcdserver: rpc not supported for learner";
    refused(soon(learner_client.range(everything())).await, Code::FailedPrecondition, message);
    let serializable = pb::RangeRequest { serializable: true, ..everything() };
    assert_eq!(soon(learner_client.range(serializable)).await.unwrap().count, 1);
    let put = pb::PutRequest { key: Bytes::from("x"), ..Default::default() };
    let put = learner_client.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put).await;
    refused(put, Code::FailedPrecondition, message);
    refused(move_leader(&mut learner_client, 1).await, Code::FailedPrecondition, message);
    assert!(status(&mut learner_client).await.is_learner);
    let bad = "etcdserver: bad leader transferee";
    refused(move_leader(&mut client, learner.id).await, Code::FailedPrecondition, bad);
    assert!(node.http("/metrics").await.contains("\netcd_server_is_learner 1\n"));
    let ready = node.http("/readyz").await;
    assert!(ready.contains("[-]non_learner failed: not supported for learner"), "{ready}");
    finds(node.address, "notice learner").await;
    let promoted = promote(&mut client, learner.id).await.unwrap();
    assert!(promoted.members.iter().all(|member| !member.is_learner));
    clears(node.address, "learner").await;
    eventually("the promotion is applied", || !node.engine.cluster().is_learner()).await;
    assert_eq!(soon(learner_client.range(everything())).await.unwrap().count, 1);
    let counts = |count| format!("\netcd_server_learner_promote_successes {count}\n");
    assert!(node.http("/metrics").await.contains(&counts(0)), "the leader counts it");
    assert!(nodes[0].http("/metrics").await.contains(&counts(1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn http_endpoints_report_peers_and_journal() {
    let (_journal, nodes) = start_cluster(2).await;
    wait_for_leader(&nodes).await;
    let mut leaders = 0;
    for node in &nodes {
        let page = node.http("/metrics").await;
        for line in [
            &format!("etcd_network_known_peers{{Local=\"{}\",Remote=\"1\"}} 1", node.id)[..],
            &format!("etcd_network_known_peers{{Local=\"{}\",Remote=\"2\"}} 1", node.id)[..],
            "etcd_server_has_leader 1",
            "meridian_members 2",
            "test_journal 1",
        ] {
            assert!(page.lines().any(|found| found == line), "{line}: {page}");
        }
        let leads = page.contains("\netcd_server_is_leader 1\n");
        assert_eq!(page.contains("meridian_replica_role{role=\"writer\"} 1"), leads);
        leaders += u8::from(leads);
        let ready = node.http("/readyz?verbose").await;
        assert!(ready.contains("[i]journal: in memory: the end of this process loses all\n"));
        assert!(ready.contains("[i]writer: ") && ready.ends_with("ok\n"), "{ready}");
        assert!(!node.http("/livez?verbose").await.contains("[i]"));
    }
    assert_eq!(leaders, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_metrics_have_etcd_names() {
    let (_journal, nodes) = start_cluster(3).await;
    wait_for_leader(&nodes).await;
    let leader_id = nodes[0].engine.status().leader.0;
    let follower = nodes.iter().find(|node| node.id != leader_id).unwrap();
    let other = nodes.iter().find(|node| node.id == leader_id).unwrap();
    soon(follower.client().await.put("key", &"v".repeat(10_000))).await;
    let value = |page: &str, series: &str| {
        let line = page.lines().find_map(|line| line.strip_prefix(series)).map(str::trim);
        line.unwrap_or_else(|| panic!("no {series} in\n{page}")).parse::<f64>().unwrap()
    };
    for (at, remote) in [(follower, leader_id), (other, follower.id)] {
        let page = at.http("/metrics").await;
        let local = at.id;
        let labels = format!("{{Local=\"{local:x}\",Remote=\"{remote:x}\"}}");
        assert!(value(&page, &format!("etcd_network_active_peers{labels}")) == 1.0);
        for (name, label) in [("sent", "To"), ("received", "From")] {
            let series = format!("etcd_network_peer_{name}_bytes_total{{{label}=\"{remote:x}\"}}");
            // The follower forwards the value, and the leader sends it back in an entry.
            let bytes = value(&page, &series);
            assert!((10_000.0..100_000.0).contains(&bytes), "{series} {bytes}");
        }
        assert_eq!(value(&page, "etcd_server_leader_changes_seen_total"), 1.0);
        assert_eq!(value(&page, "etcd_server_has_leader"), 1.0);
        let leads = if local == leader_id { 1.0 } else { 0.0 };
        assert_eq!(value(&page, "etcd_server_is_leader"), leads);
    }
    let page = follower.http("/metrics").await;
    let trips = format!("etcd_network_peer_round_trip_time_seconds_count{{To=\"{leader_id:x}\"}}");
    // One sample per peer connection; the first may have reached a member that was not yet the
    // leader.
    assert!(value(&page, &trips) >= 1.0);
    let mut client = other.client().await;
    move_leader(&mut client, follower.id).await.unwrap();
    wait_for_leader(&nodes).await;
    let page = follower.http("/metrics").await;
    assert_eq!(value(&page, "etcd_server_leader_changes_seen_total"), 2.0);
}
