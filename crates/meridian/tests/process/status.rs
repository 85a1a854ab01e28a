//! `meridian status`, `doctor` and `probe` against members that are broken or wrongly addressed.
//! Where a message has a remedy, the test carries it out.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use super::standby::Pair;
use crate::support::Client;
use crate::tls::support::{Ca, Leaf, TestPki};

/// The result of one subcommand.
#[derive(Debug)]
struct Ran {
    code: i32,
    /// Standard output and error, with single spaces in place of line breaks and padding.
    text: String,
}

impl Ran {
    #[track_caller]
    fn says(&self, code: i32, phrases: &[&str]) {
        let has_all = phrases.iter().all(|phrase| self.text.contains(phrase));
        assert!(self.code == code && has_all, "expected {code} and {phrases:?}: {self:?}");
    }
}

/// Runs `meridian` with the words of `line`. A slow machine does not count as a silent member.
fn run(line: &str) -> Ran {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.env_clear().env("ETCDCTL_DIAL_TIMEOUT", "1m").env("ETCDCTL_COMMAND_TIMEOUT", "1m");
    let output = command.args(line.split(' ')).output().unwrap();

    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    for forbidden in ["os error", "HTTP/1", "\x1b", "s3cret"] {
        assert!(!text.contains(forbidden), "{line}: {text}");
    }
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    Ran { code: output.status.code().unwrap(), text }
}

/// Repeats the subcommand until its output has `phrase`.
fn run_until(line: &str, phrase: &str) -> Ran {
    let started = Instant::now();
    loop {
        let ran = run(line);
        if ran.text.contains(phrase) {
            return ran;
        }
        assert!(started.elapsed() < Duration::from_secs(120), "no {phrase:?} in {ran:?}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn json(line: &str) -> Value {
    let ran = run(&format!("{line} -w json"));
    serde_json::from_str(&ran.text).expect(&ran.text)
}

/// The severity and the check of the findings that decide the verdict, sorted.
fn causes(findings: &Value) -> Vec<String> {
    let findings = findings.as_array().unwrap().iter();
    let findings =
        findings.filter(|it| it["severity"] != "notice" && it["check"] != "not-examined");
    let mut causes: Vec<_> =
        findings.map(|it| format!("{} {}", it["severity"], it["check"]).replace('"', "")).collect();
    causes.sort();
    causes
}

fn start(data: &Path, flags: &[String]) -> Process {
    let address = free_address();
    let mut command = meridian(data, address);
    command.args(flags);
    Process::run(command, address)
}

fn start_in_cluster(dir: &Path, name: &str, journal: &str) -> Process {
    let peers = format!("http://{}", free_address());
    let flags = [
        format!("--name={name}"),
        format!("--journal={journal}"),
        format!("--listen-peer-urls={peers}"),
        format!("--initial-advertise-peer-urls={peers}"),
    ];
    start(&dir.join(name), &flags)
}

/// Adds the user root, and alice, who has no role.
async fn enable_authentication(client: &mut Client) {
    for name in ["root", "alice"] {
        let user = pb::AuthUserAddRequest {
            name: name.into(),
            password: "s3cret".into(),
            ..<_>::default()
        };
        client.call::<_, ()>("/etcdserverpb.Auth/UserAdd", user).await.unwrap();
    }
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    client.call::<_, ()>("/etcdserverpb.Auth/UserGrantRole", grant).await.unwrap();
    client.call::<_, ()>("/etcdserverpb.Auth/AuthEnable", ()).await.unwrap();
}

fn dashboard_health(address: SocketAddr) -> Value {
    let request = "POST /api/health HTTP/1.0\r\nhost: localhost\r\nx-meridian-dashboard: 1\r\n\
                   content-length: 2\r\n\r\n{}";
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).expect(&response)
}

#[tokio::test(flavor = "multi_thread")]
async fn status_doctor_the_dashboard_and_the_metric_agree() {
    let dir = tempfile::tempdir().unwrap();
    let metrics = free_address();
    let dashboard = free_address();
    let flags = [
        "--quota-backend-bytes=300000".to_owned(),
        format!("--listen-metrics-urls=http://{metrics}"),
        format!("--listen-dashboard-urls=http://{dashboard}"),
    ];
    let member = start(dir.path(), &flags);
    let address = member.address;

    // The four are asked one after the other, and the metric may be some seconds old.
    let agreed = |has_alarm: bool| {
        let started = Instant::now();
        loop {
            let answers = [
                json(&format!("status {address}")),
                json(&format!("doctor {address}")),
                dashboard_health(dashboard),
                json(&format!("status {metrics}")),
            ];
            let told = answers.map(|it| (it["verdict"].clone(), causes(&it["findings"])));
            let is_current = told[0].1.contains(&"critical quota".to_owned()) == has_alarm;
            if is_current && told.iter().all(|answer| *answer == told[0]) {
                return told[0].0.clone();
            }
            assert!(started.elapsed() < Duration::from_secs(120), "{told:?}");
            std::thread::sleep(Duration::from_millis(200));
        }
    };
    assert_ne!(agreed(false), "unknown");
    run(&format!("status {address}")).says(0, &["default leader 0", "keys 0", "alarms none"]);

    let mut client = member.client().await;
    let put = pb::PutRequest { key: "k".into(), value: vec![0; 100_000].into(), ..<_>::default() };
    while client.call::<_, ()>("/etcdserverpb.KV/Put", put.clone()).await.is_ok() {}

    assert_eq!(agreed(true), "critical");
    run(&format!("probe http://{metrics}/metrics")).says(0, &[" meridian_verdict 2 "]);
    run(&format!("doctor {address}")).says(2, &["CRITICAL [quota]"]);
    for endpoint in [address, metrics] {
        let phrases = ["✗ critical", "CRITICAL [quota]", "alarms NOSPACE", "but refuses writes"];
        run(&format!("status {endpoint}")).says(0, &phrases);
    }
}

/// What a [`relay`] does with the connections to a database.
#[derive(Clone, Copy, PartialEq)]
enum Database {
    Up,
    Hung,
    Down,
}

/// Passes connections from `listen` to the database at `target`, as `state` says.
async fn relay(listen: SocketAddr, target: String, mut state: watch::Receiver<Database>) {
    while state.has_changed().is_ok() {
        drop(state.wait_for(|state| *state != Database::Down).await);
        let listener = tokio::net::TcpListener::bind(listen).await.unwrap();
        let mut connections = JoinSet::new();
        loop {
            let mut near = tokio::select! {
                accepted = listener.accept() => accepted.unwrap().0,
                _ = state.wait_for(|state| *state == Database::Down) => break,
            };
            let target = target.clone();
            let mut state = state.clone();
            connections.spawn(async move {
                let mut far = tokio::net::TcpStream::connect(target).await.unwrap();
                tokio::select! {
                    biased;
                    _ = state.wait_for(|state| *state == Database::Hung) => {}
                    _ = tokio::io::copy_bidirectional(&mut near, &mut far) => return,
                }
                std::future::pending().await
            });
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_database_that_hangs_or_is_down_is_named() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let database = free_address();
    let (state, watched) = watch::channel(Database::Up);
    tokio::spawn(relay(database, format!("127.0.0.1:{}", pair.ask(0, "SHOW port")), watched));
    let journal = format!("postgres://postgres@{database}/postgres?sslmode=disable");
    let member = start_in_cluster(dir.path(), "alpha", &journal);
    let status = format!("status {}", member.address);
    run_until(&status, "alpha leader").says(0, &["journal PostgreSQL"]);

    state.send_replace(Database::Hung);
    run_until(&status, "not ready alpha").says(1, &["✗ critical", "CRITICAL [database]"]);
    run(&format!("probe http://{}/readyz --command-timeout=2s", member.address)).says(1, &[]);

    state.send_replace(Database::Down);
    run_until(&status, "refused").says(1, &["CRITICAL [database]", "not ready alpha", "keys 0"]);
    let probe = format!("probe http://{}/readyz", member.address);
    run_until(&probe, "no leader").says(1, &["`meridian status`"]);

    state.send_replace(Database::Up);
    run_until(&format!("{status} -w json"), r#""ready":true"#).says(0, &[]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_login_that_fails_with_the_database_is_no_second_problem() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let database = free_address();
    let (state, watched) = watch::channel(Database::Up);
    tokio::spawn(relay(database, format!("127.0.0.1:{}", pair.ask(0, "SHOW port")), watched));
    let journal = format!("postgres://postgres@{database}/postgres?sslmode=disable");
    let member = start_in_cluster(dir.path(), "alpha", &journal);
    enable_authentication(&mut member.client().await).await;
    let arguments = format!("{} --user=root:s3cret", member.address);

    state.send_replace(Database::Down);
    let doctor = run_until(&format!("doctor {arguments}"), "CRITICAL [database]");
    doctor.says(2, &["Start the database", "needs no login"]);
    assert_eq!(doctor.text.matches("CRITICAL").count(), 1, "{doctor:?}");
    assert!(!doctor.text.contains("root role"), "{doctor:?}");
    run(&format!("doctor --local --journal={journal}")).says(2, &["Connection refused"]);

    state.send_replace(Database::Up);
    run_until(&format!("status {arguments}"), "alpha leader");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_dead_member_is_named_once() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let alpha = start_in_cluster(dir.path(), "alpha", &pair.url());
    let bravo = start_in_cluster(dir.path(), "bravo", &pair.url());
    let status = format!("status {}", alpha.address);
    let both = format!("{},{}", alpha.address, bravo.address);
    run_until(&status, "bravo follower").says(0, &["alpha leader"]);
    run(&format!("status {both}")).says(0, &["ready alpha at", "ready bravo at"]);

    drop(bravo);
    run_until(&status, "CRITICAL [unreachable] member bravo").says(0, &["bravo unreachable"]);
    run(&format!("status {both}")).says(1, &["CRITICAL [unreachable] member bravo", "not ready"]);
    for arguments in [both, format!("{} --cluster", alpha.address)] {
        let doctor = json(&format!("doctor {arguments}"));
        let findings = doctor["findings"].as_array().unwrap();
        let about_bravo = findings.iter().filter(|finding| finding["subject"] == "member bravo");
        assert_eq!(about_bravo.count(), 1, "{doctor}");
        assert_eq!(json(&format!("status {arguments}"))["verdict"], doctor["status"]);
    }

    let _bravo = start_in_cluster(dir.path(), "bravo", &pair.url());
    run_until(&status, "bravo follower");
}

#[test]
fn a_starting_member_says_what_it_waits_for() {
    let dir = tempfile::tempdir().unwrap();
    let silent_database = TcpListener::bind("127.0.0.1:0").unwrap();
    let clients = free_address();
    let metrics = free_address();
    let mut command = meridian(dir.path(), clients);
    command.arg(format!("--journal=postgres://me@{}/db", silent_database.local_addr().unwrap()));
    command.arg(format!("--listen-metrics-urls=http://{metrics}"));
    command.arg(format!("--listen-peer-urls=http://{}", free_address()));
    let _member = Process::spawn(command, clients);

    let waiting = "still starting: it is waiting for the journal's database";
    for address in [clients, metrics] {
        run_until(&format!("status {address}"), waiting).says(1, &["CRITICAL [starting]"]);
        run(&format!("doctor {address}")).says(2, &[waiting]);
        run(&format!("probe http://{address}")).says(1, &[waiting]);
    }
}

#[test]
fn a_stopped_process_is_told_from_none() {
    let dir = tempfile::tempdir().unwrap();
    let member = Process::start(dir.path());
    let url = format!("http://{}", member.address);

    member.signal("STOP");
    for (subcommand, code) in [("status", 1), ("doctor", 2), ("probe", 1)] {
        let ran = run(&format!("{subcommand} {url} --command-timeout=1s"));
        ran.says(code, &["accepts connections, but has not answered within 1s", "kill -CONT"]);
    }
    member.signal("CONT");
    run(&format!("status {url}")).says(0, &[]);

    drop(member);
    for (subcommand, code) in [("status", 1), ("doctor", 2), ("probe", 1)] {
        run(&format!("{subcommand} {url}")).says(code, &["nothing listens", "start the member"]);
    }
}

#[test]
fn each_mistake_with_tls_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    let pki = TestPki::new();
    let stranger = Ca::new("stranger");
    pki.write("stranger-ca.crt", stranger.pem());
    pki.write_pair("stranger", &stranger.sign(&Leaf::named("client")));
    pki.write_pair("expired", &pki.ca.sign(&Leaf::named("client").expired()));
    pki.write_pair("client", &pki.ca.sign(&Leaf::named("client")));
    let path = |name: &str| pki.path(name).display().to_string();

    let secure = free_address();
    let plain = free_address();
    let flags = [
        format!("--listen-client-urls=https://{secure},http://{plain}"),
        format!("--cert-file={}", path("server.crt")),
        format!("--key-file={}", path("server.key")),
        format!("--trusted-ca-file={}", path("ca.crt")),
        "--client-cert-auth".to_owned(),
    ];
    let _member = start(dir.path(), &flags);

    let trusting = format!("https://{secure} --cacert={}", path("ca.crt"));
    let showing = |name| format!("{trusting} --cert={0}.crt --key={0}.key", path(name));
    for (arguments, phrase) in [
        (format!("http://{secure}"), "The server requires TLS"),
        (format!("https://{plain} --cacert={}", path("ca.crt")), "Write http://"),
        (format!("https://{secure} --cacert={}", path("stranger-ca.crt")), "is an unknown CA"),
        (trusting.clone(), "requires a client certificate"),
        (showing("stranger"), "does not trust the CA of the client certificate"),
        (showing("expired"), "expired"),
    ] {
        run(&format!("status {arguments}")).says(1, &["1 problem found", phrase]);
        run(&format!("doctor {arguments}")).says(2, &[phrase]);
        run(&format!("probe {arguments}")).says(1, &[phrase]);
    }
    run(&format!("status {}", showing("client"))).says(0, &["default leader"]);
    run(&format!("status http://{plain}")).says(0, &["default leader"]);
}

#[test]
fn the_commands_own_expiring_certificate_is_reported_once() {
    let dir = tempfile::tempdir().unwrap();
    let pki = TestPki::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["client".to_owned()]).unwrap();
    params.not_after = time::OffsetDateTime::now_utc() + time::Duration::days(20);
    pki.write("client.crt", params.self_signed(&key).unwrap().pem());
    pki.write("client.key", key.serialize_pem());
    let path = |name: &str| pki.path(name).display().to_string();

    let secure = free_address();
    let flags = [
        format!("--listen-client-urls=https://{secure}"),
        format!("--cert-file={}", path("server.crt")),
        format!("--key-file={}", path("server.key")),
        format!("--trusted-ca-file={}", path("client.crt")),
    ];
    let _member = start(dir.path(), &flags);

    let client = path("client");
    let files = format!("--cacert={} --cert={client}.crt --key={client}.key", path("ca.crt"));
    let own = run(&format!("doctor {secure} {files}"));
    assert!(own.text.contains("[certificate] --cert of this command"), "{own:?}");
    assert!(!own.text.contains("[client-certificate]"), "{own:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_root_role_status_shows_what_the_pages_tell() {
    let dir = tempfile::tempdir().unwrap();
    let member = Process::start(dir.path());
    let mut client = member.client().await;
    client.put("key", "value").await;
    enable_authentication(&mut client).await;

    let address = member.address;
    for (user, remedy) in
        [("", "Give --user"), ("alice:s3cret", "Give --user"), ("root:s3cret2", "Correct --user")]
    {
        let arguments = format!("{address} --user={user}");
        let status = run(&format!("status {arguments}"));
        status.says(0, &["keys 1", "Less is known", remedy]);
        assert_eq!(status.text.contains("found ! refused"), !user.is_empty(), "{status:?}");
        assert_eq!(status.text.matches(remedy).count(), 1, "{status:?}");
        assert_ne!(json(&format!("doctor {arguments}"))["verdict"], "unknown");
    }
    let as_root = run(&format!("status {address} --user=root:s3cret"));
    as_root.says(0, &["default leader", "keys 1"]);
    assert!(!as_root.text.contains("Less is known"), "{as_root:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_whose_name_is_no_user_is_a_refused_login() {
    let dir = tempfile::tempdir().unwrap();
    let pki = TestPki::new();
    for name in ["nobody", "root"] {
        pki.write_pair(name, &pki.ca.sign(&Leaf::named(name)));
    }
    let path = |name: &str| pki.path(name).display().to_string();

    let secure = free_address();
    let plain = free_address();
    let flags = [
        format!("--listen-client-urls=https://{secure},http://{plain}"),
        format!("--cert-file={}", path("server.crt")),
        format!("--key-file={}", path("server.key")),
        format!("--trusted-ca-file={}", path("ca.crt")),
        "--client-cert-auth".to_owned(),
    ];
    let _member = start(dir.path(), &flags);
    enable_authentication(&mut Client::of(plain).await).await;

    let status = |name: &str| {
        let files =
            format!("--cacert={0} --cert={1}.crt --key={1}.key", path("ca.crt"), path(name));
        run(&format!("status {secure} {files}"))
    };
    let refused = status("nobody");
    refused.says(0, &["! refused", "certificate or token is no user", "with the root role"]);
    assert!(!refused.text.contains("[unreachable]"), "{refused:?}");
    status("root").says(0, &["default leader"]);
}

/// Serves HTTP/1 on a port of its own, and gives the first bytes of each request to `respond`.
fn serve(respond: impl Fn(&str) -> Vec<u8> + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut request = [0; 4096];
            let length = stream.read(&mut request).unwrap_or(0);
            drop(stream.write_all(&respond(&String::from_utf8_lossy(&request[..length]))));
        }
    });
    address
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_wrong_port_is_recognised() {
    let pair = Pair::start();
    let dir = tempfile::tempdir().unwrap();
    let peers = free_address();
    let metrics = free_address();
    let dashboard = free_address();
    let flags = [
        format!("--journal={}", pair.url()),
        format!("--listen-peer-urls=http://{peers}"),
        format!("--initial-advertise-peer-urls=http://{peers}"),
        format!("--listen-metrics-urls=http://{metrics}"),
        format!("--listen-dashboard-urls=http://{dashboard}"),
    ];
    let _member = start(dir.path(), &flags);
    let web_server = serve(|_| b"HTTP/1.0 200 OK\r\n\r\n<h1>It works</h1>".to_vec());

    let remedy = "--listen-client-urls";
    for (address, phrase) in [(peers, "peer port"), (dashboard, "dashboard")] {
        run(&format!("status {address}")).says(1, &[phrase, remedy]);
        run(&format!("doctor {address}")).says(2, &[phrase, remedy]);
        run(&format!("probe http://{address}")).says(1, &[phrase, remedy]);
    }
    run(&format!("status {web_server}")).says(1, &["neither Meridian nor etcd", remedy]);

    let phrases = ["journal PostgreSQL", "Less is known", "health pages and metrics", remedy];
    run_until(&format!("status {metrics} -w json"), r#""ready":true"#);
    run(&format!("status {metrics}")).says(0, &phrases);
}

#[test]
fn status_works_below_the_path_of_a_proxy() {
    let dir = tempfile::tempdir().unwrap();
    let member = Process::start(dir.path());
    let address = member.address;
    let proxy = serve(move |request| {
        let Some(rest) = request.strip_prefix("GET /etcd/") else { return Vec::new() };
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(format!("GET /{rest}").as_bytes()).unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        response
    });

    run(&format!("status http://{proxy}/etcd/")).says(0, &["keys 0", "Less is known"]);
}
