//! Flags that need a shared journal.

use std::net::SocketAddr;

use serde_json::Value;
use wire::etcdserverpb as pb;

use super::bucket::Bucket;
use super::tls::{assert_self_signed, is_served};
use super::{Started, command, status, status_json, until};
use crate::auth::support::call;
use crate::process::running::{Process, free_address};
use crate::support::{clears, everything, finds, soon};
use crate::tls::support::{Ca, Leaf, TestPki};

/// A member and the address of its peer port.
struct Member {
    server: Started,
    peers: SocketAddr,
}

impl Member {
    fn start(bucket: &Bucket, name: &str, flags: &[&str]) -> Self {
        Self::launch(bucket, name, None, flags)
    }

    /// With `pki` the peer port has TLS, its files are in the working directory, and its CA also
    /// stands for those of the system.
    fn launch(bucket: &Bucket, name: &str, pki: Option<&TestPki>, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let [address, peers] = [free_address(), free_address()];
        let scheme = if pki.is_some() { "https" } else { "http" };

        let mut command = command(pki.map_or(dir.path(), |pki| pki.folder.path()), address, &[]);
        command.args(bucket.member_flags(name, &format!("{scheme}://{peers}"))).args(flags);
        command.arg("--data-dir").arg(dir.path().join("data"));
        command.envs(pki.map(|pki| ("SSL_CERT_FILE", pki.path("ca.crt"))));
        Self { server: Started { process: Process::run(command, address), dir }, peers }
    }

    fn with_tls(bucket: &Bucket, name: &str, pki: &TestPki, flags: &[&str]) -> Self {
        let certificate = ["--peer-cert-file=server.crt", "--peer-key-file=server.key"];
        Self::launch(bucket, name, Some(pki), &[&certificate, flags].concat())
    }

    async fn await_follower(&self) {
        let is_connected =
            |line: &str| line.starts_with("etcd_network_active_peers") && line.ends_with(" 1");
        until(async || self.server.metrics().await.lines().any(is_connected)).await;
    }

    async fn slot(&self) -> u64 {
        let status = self.server.client().await.call("/etcdserverpb.Maintenance/Status", ()).await;
        status.map(|status: pb::StatusResponse| status.raft_index).unwrap()
    }
}

/// A certificate of a peer on this machine.
fn peer(name: &str) -> Leaf {
    Leaf::named(name).hosts(&["127.0.0.1"])
}

/// Starts a member with `flags` and tries these certificates on its peer port.
async fn assert_peers(pki: &TestPki, flags: &[&str], accepted: &Leaf, rejected: Option<&Leaf>) {
    let member = Member::with_tls(&Bucket::start().await, "a", pki, flags);
    let client = |leaf: Option<&Leaf>| pki.client(leaf.map(|leaf| pki.ca.sign(leaf)).as_ref());
    assert!(is_served(member.peers, client(Some(accepted))).await, "{flags:?}");
    assert!(!is_served(member.peers, client(rejected)).await, "{flags:?}");

    let stranger = Ca::new("other").sign(accepted);
    assert!(!is_served(member.peers, pki.client(Some(&stranger))).await, "{flags:?}");
}

/// `Bucket::member_flags` sets `--journal` and `--listen-peer-urls`.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn members_of_one_journal_share_their_keys_and_connect() {
    let bucket = Bucket::start().await;
    let [a, b] = ["a", "b"].map(|name| Member::start(&bucket, name, &[]));
    a.await_follower().await;
    a.server.client().await.put("k", "v").await;
    assert_eq!(b.server.client().await.range(everything()).await.unwrap().count, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn initial_members_are_listed_before_they_start() {
    let [a, b] = [free_address(), free_address()].map(|address| format!("http://{address}"));
    let flags = [
        format!("--listen-peer-urls={a}"),
        format!("--initial-advertise-peer-urls={a}"),
        format!("--initial-cluster=a={a},b={b}"),
    ];
    let member = Member::start(&Bucket::start().await, "a", &flags.each_ref().map(String::as_str));
    let members = member.server.members().await.members;
    assert!(members.iter().any(|member| member.peer_ur_ls == [b.as_str()]), "{members:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn learners_are_added_up_to_the_limit() {
    let member = Member::start(&Bucket::start().await, "a", &["--max-learners=2"]);
    let mut client = member.server.client().await;
    let mut add = async || {
        let peer_ur_ls = vec![format!("http://{}", free_address())];
        let request = pb::MemberAddRequest { peer_ur_ls, is_learner: true };
        call::<_, ()>(&mut client, "/etcdserverpb.Cluster/MemberAdd", request).await
    };

    // Another limit than 1 needs the cluster's level to have risen.
    until(async || add().await.is_ok()).await;
    add().await.unwrap();
    assert!(add().await.unwrap_err().message().contains("too many learner"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_held_level_is_the_members_own() {
    let member = Member::start(&Bucket::start().await, "a", &["--hold-level=1"]);
    assert!(member.server.metrics().await.contains("\nmeridian_level_own 1\n"));
}

/// The remedy of `only-observers` is carried out too.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_observer_serves_in_its_region_and_never_leads() {
    let bucket = Bucket::start().await;
    let home = Member::start(&bucket, "a", &["--region=west"]);
    let far = Member::start(&bucket, "b", &["--region=east", "--observer"]);
    far.server.client().await.put("k", "v").await;

    let address = home.server.process.address;
    let is_measured = |member: &Value| member["leader_distance_seconds"].is_f64();
    until(async || is_measured(&status_json(address).await["members"][1])).await;
    let shown = &status_json(address).await["members"][1];
    assert_eq!((&shown["region"], &shown["observer"]), (&"east".into(), &true.into()));
    let text = status(address, &[]).await;
    assert!(text.contains("west a leader") && text.contains("east b observer"), "{text}");

    until(async || far.server.metrics().await.contains("\nmeridian_leader_distance")).await;
    let metrics = far.server.metrics().await;
    for series in ["member_region{region=\"east\"} 1", "member_is_observer 1", "leader_distance"] {
        assert!(metrics.contains(&format!("\nmeridian_{series}")), "{series}");
    }

    drop(home);
    finds(far.server.process.address, "critical only-observers").await;
    let home = Member::start(&bucket, "a", &["--region=west"]);
    clears(far.server.process.address, "only-observers").await;
    far.server.client().await.put("k", "v").await;

    drop(far);
    finds(home.server.process.address, "notice unreachable").await;
}

/// A comparison takes two entries that no client has asked for. With the default interval, three
/// comparisons would take longer than the test waits.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn states_are_compared_at_the_configured_interval() {
    let compare_three_times = async |flags: &[&str]| {
        let member = Member::start(&Bucket::start().await, "a", flags);
        let mut client = member.server.client().await;
        for _ in 0..3 {
            let before = member.slot().await;
            for _ in 0..5 {
                client.put("k", "v").await;
            }
            until(async || member.slot().await >= before + 5 + 2).await;
        }
    };
    soon(compare_three_times(&["--compact-hash-check-time=1s"])).await;
    soon(compare_three_times(&["--compact-hash-check-time=1h", "--corrupt-check-time=1s"])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn peers_need_a_certificate_of_the_ca_that_is_not_revoked() {
    let pki = TestPki::new();
    assert_peers(&pki, &["--peer-client-cert-auth"], &peer("b"), None).await;

    pki.write("revoked.crl", pki.ca.revoke(&[66]));
    let flags = ["--peer-trusted-ca-file=ca.crt", "--peer-crl-file=revoked.crl"];
    assert_peers(&pki, &flags, &peer("b"), Some(&peer("b").serial(66))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn peers_need_an_allowed_name_and_their_address_unless_that_is_skipped() {
    const CA: &str = "--peer-trusted-ca-file=ca.crt";
    let pki = TestPki::new();
    assert_peers(&pki, &[CA, "--peer-cert-allowed-cn=b"], &peer("b"), Some(&peer("c"))).await;

    let named = peer("b").hosts(&["127.0.0.1", "b.example"]);
    let flags = [CA, "--peer-cert-allowed-hostname=b.example"];
    assert_peers(&pki, &flags, &named, Some(&peer("b"))).await;

    let elsewhere = peer("b").hosts(&["127.0.0.9"]);
    assert_peers(&pki, &[CA], &peer("b"), Some(&elsewhere)).await;
    assert_peers(&pki, &[CA, "--peer-skip-client-san-verification"], &elsewhere, None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_member_calls_its_peers_with_the_client_certificate() {
    let pki = TestPki::new();
    pki.write_pair("caller", &pki.ca.sign(&peer("caller")));
    let flags = [
        "--peer-trusted-ca-file=ca.crt",
        "--peer-cert-allowed-cn=caller",
        "--peer-client-cert-file=caller.crt",
        "--peer-client-key-file=caller.key",
    ];
    let bucket = Bucket::start().await;
    let members = ["a", "b"].map(|name| Member::with_tls(&bucket, name, &pki, &flags));
    members[0].await_follower().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_peer_certificate_is_generated() {
    let pki = TestPki::new();
    let member = Member::launch(&Bucket::start().await, "a", Some(&pki), &["--peer-auto-tls"]);
    let file = member.server.path("data/fixtures/peer/cert.pem");
    assert_self_signed(member.peers, &pki, &file).await;
}
