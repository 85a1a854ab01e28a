//! Faults in the surroundings of a member: each is found, and goes when its remedy is carried out.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use wire::doctor::{Finding, Severity};
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use super::standby::Pair;
use crate::auth::support::{add_user, enable, token};
use crate::flags::bucket::Bucket;
use crate::support::{Client, clears, finds, soon};
use crate::tls::served::{grpc, rest};
use crate::tls::support::{Leaf, TestPki};

/// The first command that a remedy gives which begins with `words`.
fn command<'a>(finding: &'a Finding, words: &str) -> &'a str {
    finding.remedy.split('`').find(|part| part.starts_with(words)).expect(&finding.remedy)
}

/// Waits until the member has lost its leader too, and then for a critical finding. Checks that no
/// consequence of that is reported beside it.
async fn finds_only(member: &Process, check: &str) -> Finding {
    finds(member.address, &format!("critical {check}")).await;
    let mut client = member.client().await;
    soon(async { while client.diagnose().await.summary.unwrap().leader_id != 0 {} }).await;

    let mut findings = client.diagnose().await.findings;
    findings.retain(|finding| finding.severity() == Severity::Critical);
    assert!(findings.len() == 1 && findings[0].check == check, "{findings:#?}");
    findings.remove(0)
}

/// Waits until the member is ready again.
async fn recovers(member: &Process, check: &str) {
    for check in [check, "database", "leader"] {
        clears(member.address, check).await;
    }
    let mut client = member.client().await;
    soon(async { while !client.diagnose().await.summary.unwrap().ready {} }).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn each_fault_of_postgres_is_named_once() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let mut server = meridian(dir.path(), address);
    server.arg(format!("--journal={}", pair.url()));
    server.arg(format!("--listen-peer-urls={}", peer_url()));
    let member = Process::run(server, address);
    let alter = |setting: &str| {
        pair.ask(0, &format!("ALTER SYSTEM {setting}"));
        pair.ask(0, "SELECT pg_reload_conf()");
    };

    // A transaction that somebody has left open.
    let mut session = pair.leave_open("SELECT txid_current()");
    let others = "FOR n IN 1..1000 LOOP PERFORM txid_current(); COMMIT; END LOOP";
    pair.ask(0, &format!("DO $$ BEGIN {others}; END $$"));
    let finding = finds(address, "notice vacuum").await;
    pair.ask(0, command(&finding, "SELECT pg_terminate_backend"));
    session.wait().unwrap();
    clears(address, "vacuum").await;

    alter("SET synchronous_standby_names = 'absent'");
    finds_only(&member, "missing-standby").await;
    alter("RESET synchronous_standby_names");
    recovers(&member, "missing-standby").await;

    alter("SET default_transaction_read_only = on");
    let mut client = member.client().await;
    let writer = tokio::spawn(async move {
        let put = pb::PutRequest { key: "key".into(), ..Default::default() };
        while client.call::<_, ()>("/etcdserverpb.KV/Put", put.clone()).await.is_ok() {}
    });
    finds(address, "critical database").await;
    writer.abort();
    alter("RESET default_transaction_read_only");
    recovers(&member, "database").await;

    // A database that hangs: no statement on the journal gets an answer.
    let mut session = pair.leave_open("LOCK meridian_log");
    finds_only(&member, "database").await;
    let sleeper = "pg_stat_activity WHERE wait_event = 'PgSleep'";
    pair.ask(0, &format!("SELECT pg_terminate_backend(pid) FROM {sleeper}"));
    session.wait().unwrap();
    recovers(&member, "database").await;

    pair.ask(0, "ALTER SCHEMA public RENAME TO elsewhere; CREATE SCHEMA public");
    finds_only(&member, "empty-database").await;
    pair.ask(0, "DROP SCHEMA public; ALTER SCHEMA elsewhere RENAME TO public");
    recovers(&member, "empty-database").await;

    // Only the standby is left, which is read-only.
    pair.kill_primary();
    let problem = finds_only(&member, "database").await.problem;
    assert!(problem.contains("Connection refused:") && problem.contains("standby"), "{problem}");
    pair.launch(0);
    recovers(&member, "database").await;
}

fn start_member(bucket: &Bucket, dir: &Path, name: &str, flags: &[&str]) -> Process {
    let address = free_address();
    let mut server = meridian(&dir.join(name), address);
    server.current_dir(dir).args(bucket.member_flags(name, &peer_url())).args(flags);
    Process::run(server, address)
}

fn peer_url() -> String {
    format!("http://{}", free_address())
}

/// Carries out an `etcdctl member update` or `etcdctl member remove`.
async fn change_member(client: &mut Client, command: &str) {
    let words: Vec<_> = command.split(' ').collect();
    let id = u64::from_str_radix(words[3], 16).unwrap();
    if let Some(url) = words.get(4).and_then(|flag| flag.strip_prefix("--peer-urls=")) {
        let request = pb::MemberUpdateRequest { id, peer_ur_ls: vec![url.to_owned()] };
        client.call::<_, ()>("/etcdserverpb.Cluster/MemberUpdate", request).await.unwrap();
    } else {
        let request = pb::MemberRemoveRequest { id };
        client.call::<_, ()>("/etcdserverpb.Cluster/MemberRemove", request).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_member_names_one_that_is_dead_misplaced_or_never_started() {
    let bucket = Bucket::start().await;
    let dir = tempfile::tempdir().unwrap();
    let start = |name| start_member(&bucket, dir.path(), name, &[]);
    let [alpha, bravo, charlie] = ["alpha", "bravo", "charlie"].map(start);
    let client = &mut alpha.client().await;

    let found = charlie.client().await.diagnose().await;
    let names: Vec<_> = found.members.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["alpha", "bravo", "charlie"]);

    // It is listed with an address where nobody listens, as a pod is that has moved.
    let wrong = format!("etcdctl member update {:x} --peer-urls={}", found.member_id, peer_url());
    change_member(client, &wrong).await;
    assert_eq!(finds(alpha.address, "critical unreachable").await.subject, "member charlie");
    let finding = finds(charlie.address, "warning peer-url").await;
    change_member(client, command(&finding, "etcdctl member update")).await;
    clears(charlie.address, "peer-url").await;
    clears(alpha.address, "unreachable").await;

    drop(charlie);
    finds(alpha.address, "critical unreachable").await;
    let finding = finds(bravo.address, "critical unreachable").await;
    assert_eq!(finding.subject, "member charlie");
    change_member(client, command(&finding, "etcdctl member remove")).await;
    clears(bravo.address, "unreachable").await;

    let add = pb::MemberAddRequest { peer_ur_ls: vec![peer_url()], is_learner: false };
    client.call::<_, ()>("/etcdserverpb.Cluster/MemberAdd", add).await.unwrap();
    let finding = finds(bravo.address, "warning unstarted").await;
    change_member(client, command(&finding, "etcdctl member remove")).await;
    clears(bravo.address, "unstarted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_names_the_member_that_it_waits_for() {
    let bucket = Bucket::start().await;
    let dir = tempfile::tempdir().unwrap();
    let configure = |name: &str, providers: &str| {
        let text = format!("kind: EncryptionConfiguration\nresources: [providers: [{providers}]]");
        fs::write(dir.path().join(format!("{name}.yaml")), text).unwrap();
    };
    let key = "aesgcm: {keys: [{name: new, secret: dGhpcyBpcyBwYXNzd29yZA==}]}";
    let [alpha, _bravo] = ["alpha", "bravo"].map(|name| {
        configure(name, &format!("identity: {{}}, {key}"));
        start_member(&bucket, dir.path(), name, &[&format!("--encryption-config={name}.yaml")])
    });

    configure("alpha", &format!("{key}, identity: {{}}"));
    let names_bravo = async || {
        finds(alpha.address, "notice rotation").await.problem.contains("key of member bravo")
    };
    soon(async { while !names_bravo().await {} }).await;
    configure("bravo", &format!("{key}, identity: {{}}"));
    clears(alpha.address, "rotation").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_are_reported_before_they_run_out() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let plain = meridian(dir.path(), address);
    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -n 250 && exec \"$0\" \"$@\""]);
    limited.arg(plain.get_program()).args(plain.get_args()).stderr(Stdio::piped());
    let _member = Process::run(limited, address);

    let mut held = Vec::new();
    for _ in 0..85 {
        held.push(TcpStream::connect(address).await.unwrap());
    }
    assert!(finds(address, "warning open-files").await.problem.contains("of 100 connections"));
    drop(held);
    clears(address, "open-files").await;
}

async fn dashboard_health(address: SocketAddr, token: &str) -> Value {
    let mut socket = TcpStream::connect(address).await.unwrap();
    let token = if token.is_empty() { String::new() } else { format!("token: {token}\r\n") };
    let request = format!(
        "POST /api/health HTTP/1.1\r\nhost: localhost\r\nx-meridian-dashboard: 1\r\n{token}\
         connection: close\r\ncontent-length: 2\r\n\r\n{{}}"
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let response = String::from_utf8(rest(&mut socket).await).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).expect(&response)
}

#[tokio::test(flavor = "multi_thread")]
async fn expiring_certificates_are_found_everywhere_and_only_root_learns_their_files() {
    let pki = TestPki::new();
    let dir = tempfile::tempdir().unwrap();
    let [plain, secure, dashboard] = [(); 3].map(|()| free_address());
    let mut server = meridian(dir.path(), plain);
    server.arg(format!("--listen-client-urls=http://{plain},https://{secure}"));
    server.arg(format!("--listen-dashboard-urls=http://{dashboard}")).arg("--bcrypt-cost=4");
    for (flag, file) in [("cert", "server.crt"), ("key", "server.key"), ("trusted-ca", "ca.crt")] {
        server.arg(format!("--{flag}-file={}", pki.path(file).display()));
    }
    let member = Process::run(server, plain);

    let expiring = pki.ca.sign(&Leaf::named("apiserver").hours_left(38));
    let mut connected = grpc(secure, &pki.client(Some(&expiring))).await.unwrap();
    connected.put("key", "value").await;
    let subject = finds(plain, "warning client-certificate").await.subject;
    assert_eq!(subject, "client CN=apiserver at 127.0.0.1");
    drop(connected);
    let renewed = pki.ca.sign(&Leaf::named("apiserver"));
    grpc(secure, &pki.client(Some(&renewed))).await.unwrap().put("key", "value").await;
    clears(plain, "client-certificate").await;

    pki.write_pair("server", &pki.ca.sign(&Leaf::server().hours_left(38)));
    finds(plain, "critical certificate").await;
    let health = dashboard_health(dashboard, "").await;
    assert_eq!(health["verdict"], "critical");
    assert!(health["findings"].to_string().contains("server.crt expires in 3"), "{health}");

    let client = &mut member.client().await;
    add_user(client, "root", &["root"]).await;
    add_user(client, "alice", &[]).await;
    enable(client).await;
    let root = token(client, "root", "root").await.unwrap();
    let alice = token(client, "alice", "alice").await.unwrap();
    assert!(dashboard_health(dashboard, &root).await.to_string().contains("server.crt"));
    let health = dashboard_health(dashboard, &alice).await;
    assert_eq!(health["verdict"], "critical");
    assert!(health.to_string().contains(r#""check":"certificate""#), "{health}");
    assert!(!health.to_string().contains('/'), "a path or a URL in {health}");

    pki.write_pair("server", &pki.ca.sign(&Leaf::server()));
    assert!(!dashboard_health(dashboard, &alice).await.to_string().contains("certificate"));
}
