//! `meridian doctor` on members with a file journal. `conformance/judge doctor` covers databases.

use std::ffi::OsStr;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use wire::etcdserverpb as pb;

use super::running::{Process, free_address, meridian};
use crate::flags::bucket::Bucket;
use crate::support::{Client, clears, finds};
use crate::tls::support::{Leaf, TestPki};

/// These checks depend on the machine that runs the test.
const MACHINE: [&str; 3] = ["disk-space", "latency", "lag"];

/// Returns the exit code and all output.
fn run(arguments: &[impl AsRef<OsStr>], env: &[(&str, &str)]) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.env_clear().env("ETCDCTL_DIAL_TIMEOUT", "1m").envs(env.iter().copied());
    let output = command.arg("doctor").args(arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!text.contains("s3cret"), "{text}");
    (output.status.code().unwrap(), text)
}

/// Returns `SEVERITY CHECK: SUBJECT` of each finding, and checks the exit code against them.
pub(super) fn findings(arguments: &[impl AsRef<OsStr>]) -> Vec<String> {
    let (code, text) = run(arguments, &[("ETCDCTL_WRITE_OUT", "json")]);
    let report: Value = serde_json::from_str(&text).expect(&text);
    let worst = report["findings"][0]["severity"].as_str().unwrap_or("notice");
    assert_eq!(["notice", "warning", "critical"].get(code as usize), Some(&worst), "{text}");
    let describe = |finding: &Value| {
        let [severity, check, subject] =
            ["severity", "check", "subject"].map(|name| finding[name].as_str().unwrap());
        (!MACHINE.contains(&check)).then(|| format!("{severity} {check}: {subject}"))
    };
    report["findings"].as_array().unwrap().iter().filter_map(describe).collect()
}

async fn call(
    client: &mut Client,
    path: &'static str,
    request: impl prost::Message + Default + 'static,
) {
    client.call::<_, ()>(path, request).await.unwrap();
}

/// Writes 384 new keys under `/jobs/done/`.
async fn add_keys(client: &mut Client, round: u32) {
    for batch in 0..3 {
        let put = |n| {
            let key = format!("/jobs/done/{round}-{batch}-{n}").into();
            let put = pb::PutRequest { key, value: "s3cret".into(), ..Default::default() };
            pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
        };
        let txn = pb::TxnRequest { success: (0..128).map(put).collect(), ..Default::default() };
        call(client, "/etcdserverpb.KV/Txn", txn).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leaks_growth_and_a_broken_archive_are_found() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let archive = dir.path().join("archive");
    fs::create_dir(&archive).unwrap();
    let mut command = meridian(&dir.path().join("data"), address);
    command.arg(format!("--archive=file://{}", archive.display()));
    let member = Process::run(command, address);
    let mut client = member.client().await;
    let (watches, mut responses) =
        client.talk::<_, pb::WatchResponse>("/etcdserverpb.Watch/Watch").await;
    add_keys(&mut client, 0).await;
    let endpoint = [format!("--endpoints={address}")];
    assert_eq!(findings(&endpoint), [""; 0]);

    // The archiver may create the folder again between the two steps.
    while fs::write(&archive, "").is_err() {
        drop(fs::remove_dir_all(&archive));
    }
    let mut missing = vec![
        "archive-lag: member default",
        "lease-leak: client 127.0.0.1 (tonic",
        "watch-leak: client 127.0.0.1 (tonic",
        "prefix-growth: prefix /jobs/done/",
    ];
    let started = Instant::now();
    for round in 1.. {
        add_keys(&mut client, round).await;
        for _ in 0..40 {
            let grant = pb::LeaseGrantRequest { ttl: 3600, id: 0 };
            call(&mut client, "/etcdserverpb.Lease/LeaseGrant", grant).await;
            let create = pb::watch_request::RequestUnion::CreateRequest(Default::default());
            watches.send(pb::WatchRequest { request_union: Some(create) }).await.unwrap();
            assert!(responses.message().await.unwrap().unwrap().created);
        }
        let found = findings(&endpoint).join("\n");
        missing.retain(|expected| !found.contains(expected));
        if missing.is_empty() {
            break;
        }
        assert!(started.elapsed() < Duration::from_secs(300), "no {missing:?} in {found}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    assert!(finds(address, "warning archive-lag").await.problem.contains("The last error: "));
    fs::remove_file(&archive).unwrap();
    fs::create_dir_all(archive.join("etcd-cluster.backup")).unwrap();
    clears(address, "archive-lag").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_root_may_examine_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let member = Process::start(dir.path());
    let client = &mut member.client().await;
    let endpoint = member.address.to_string();
    let as_root = ["--endpoints", &endpoint, "--user", "root:s3cret"];
    assert_eq!(findings(&as_root), ["notice backup: member default"]);
    for name in ["root", "alice"] {
        let name = name.into();
        let password = "s3cret".into();
        let user = pb::AuthUserAddRequest { name, password, ..Default::default() };
        call(client, "/etcdserverpb.Auth/UserAdd", user).await;
    }
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    call(client, "/etcdserverpb.Auth/UserGrantRole", grant).await;
    call(client, "/etcdserverpb.Auth/AuthEnable", ()).await;
    assert_eq!(findings(&as_root), ["notice backup: member default"]);
    for (user, reason) in [
        ("", "user name is empty"),
        ("alice:s3cret", "permission denied"),
        ("root:s3cret2", "authentication failed"),
    ] {
        let (code, text) = run(&["--endpoints", &endpoint], &[("ETCDCTL_USER", user)]);
        assert!(code == 3 && text.contains(reason) && !text.contains("backup"), "{code} {text}");
    }
}

#[test]
fn an_expiring_certificate_is_found_with_and_without_a_server() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let [cert, key, data] =
        ["cert", "key", "data"].map(|name| dir.path().join(name).display().to_string());
    let pair = rcgen::KeyPair::generate().unwrap();
    fs::write(&key, pair.serialize_pem()).unwrap();
    let issue = |days| {
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.not_after = time::OffsetDateTime::now_utc() + time::Duration::days(days);
        fs::write(&cert, params.self_signed(&pair).unwrap().pem()).unwrap();
    };
    let url = format!("https://{address}");
    let flags = [
        format!("--data-dir={data}"),
        format!("--cert-file={cert}"),
        format!("--key-file={key}"),
        format!("--listen-client-urls={url}"),
        format!("--advertise-client-urls={url}"),
    ];
    issue(20);
    let expected =
        ["warning certificate: --cert-file of member default", "notice backup: member default"];
    assert_eq!(findings(&[&["--local".to_owned()], &flags[..]].concat()), expected);
    assert!(!fs::exists(&data).unwrap());

    let mut command = meridian(data.as_ref(), address);
    command.args(&flags);
    let member = Process::run(command, address);
    let remote = [format!("--endpoints={address}"), format!("--cacert={cert}")];
    assert_eq!(findings(&remote), expected);
    issue(-1);
    assert_eq!(findings(&remote), [format!("critical certificate: {url}")]);
    issue(90);
    assert_eq!(findings(&remote), expected[1..]);
    assert_eq!(findings(&remote[..1]), [format!("critical unreachable: http://{address}")]);
    drop(member);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ca_file_of_a_bucket_is_examined() {
    let bucket = Bucket::start().await;
    let pki = TestPki::new();
    let ending = Leaf::named("storage").ca().hours_left(20 * 24).self_signed();
    let ca_file = pki.write("storage.crt", ending.cert);

    for (flag, owner) in [(bucket.archive_flag(), "archive"), (bucket.journal_flag(), "journal")] {
        let data_dir = format!("--data-dir={}", pki.path("data").display());
        let flag = format!("{flag}&ca_file={}", ca_file.display());
        let found = findings(&["--local", &data_dir, &flag]);
        let expected = format!("warning certificate: the CA file of the {owner} of member default");
        assert!(found.contains(&expected), "{found:?}");
    }
}

#[test]
fn wrong_arguments_are_explained_without_their_secrets() {
    for (arguments, exit_code, words) in [
        ("--pasword=s3cret", 3, "unknown flag --pasword"),
        ("--user root s3cret", 3, "unexpected argument"),
        ("--user root", 3, "ETCDCTL_PASSWORD"),
        ("--endpoints=http://root:s3cret@127.0.0.1:1", 3, "use --user"),
        ("--endpoints", 3, "needs a value"),
        ("--command-timeout=5", 3, "such as 5s"),
        ("--cert=c", 3, "both or neither"),
        ("--cluster --local", 3, "no effect with --local"),
        ("--local postgres://u:s3cret@127.0.0.1/d", 3, "--journal=URL"),
        ("--local --journal=postgres://u:s3cret@127.0.0.1/d", 2, "password_file"),
    ] {
        let (code, text) = run(&arguments.split(' ').collect::<Vec<_>>(), &[]);
        assert!(code == exit_code && text.contains(words), "{arguments}: {code} {text}");
    }
}
