//! What doctor, status, the metrics and the probes say of a service. Each finding goes when its
//! remedy is carried out.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::history::{files, with_archive, with_key};
use super::support::{Host, Setup, get};
use crate::flags::bucket::Bucket;
use crate::process::running::{Process, free_address};
use crate::support::{eventually, soon};
use crate::tls::support::Leaf;

const POLL: Duration = Duration::from_millis(20);

/// Runs a command against the host's admin API, and returns its exit code and its output.
fn meridian(host: &Host, line: &str) -> (i32, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.args(line.split(' ')).arg(format!("--admin={}", host.setup.admin));
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[track_caller]
pub(super) fn says(host: &Host, line: &str, code: i32, words: &str) {
    let (actual, text) = meridian(host, line);
    assert!(actual == code && text.contains(words), "{line}: {actual}\n{text}");
}

/// The whole response to a `GET`.
pub(super) async fn fetch(address: SocketAddr, path: &str) -> String {
    let mut stream = soon(async {
        loop {
            match TcpStream::connect(address).await {
                Ok(stream) => return stream,
                Err(_) => tokio::time::sleep(POLL).await,
            }
        }
    })
    .await;
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    soon(stream.read_to_string(&mut response)).await.unwrap();
    response
}

/// Polls the diagnosis until `check` holds for it, and returns it.
pub(super) async fn until(host: &Host, check: impl Fn(&Value) -> bool) -> Value {
    soon(async {
        loop {
            let diagnosis = host.call("GET", "/v1/diagnosis", Value::Null).await;
            if check(&diagnosis) {
                return diagnosis;
            }
            tokio::time::sleep(POLL).await;
        }
    })
    .await
}

fn finding<'a>(diagnosis: &'a Value, check: &str) -> Option<&'a Value> {
    diagnosis["findings"].as_array().unwrap().iter().find(|finding| finding["check"] == check)
}

pub(crate) async fn finds(host: &Host, check: &str) -> Value {
    let diagnosis = until(host, |diagnosis| finding(diagnosis, check).is_some()).await;
    finding(&diagnosis, check).unwrap().clone()
}

pub(crate) async fn clears(host: &Host, check: &str) {
    until(host, |diagnosis| finding(diagnosis, check).is_none()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_may_create_a_service_has_a_notice_until_a_flag_or_an_archive_forbids_that() {
    let bucket = Bucket::start().await;
    let mut host = Host::start_on(&bucket, &["--name=one"]);
    host.connect(&host.create("shop").await).await.put("key", "value").await;
    says(&host, "doctor", 0, "NOTICE [may-create-store] host one\n");

    let archive = Bucket::start().await;
    let flags = host.setup.flags.clone();
    for guard in ["--initial-cluster-state=existing".to_owned(), archive.archive_flag()] {
        let mut setup = host.stop("TERM");
        setup.flags = [&flags[..], &[guard]].concat();
        host = setup.start();
        let diagnosis = until(&host, |diagnosis| diagnosis["ready"] == true).await;
        assert_eq!(finding(&diagnosis, "may-create-store"), None);
    }
}

#[tokio::test]
async fn an_account_near_its_quota_is_reported_alone_until_its_document_has_a_larger_one() {
    let metrics = free_address();
    let host = Host::start(&[&format!("--listen-metrics-urls=http://{metrics}")]);
    host.create("blog").await;
    let shop = host.declare(json!({ "name": "shop", "quota": "2MB" })).await;
    let mut client = host.connect(&shop).await;
    for key in ["a", "b"] {
        client.put(key, &"x".repeat(900_000)).await;
    }

    assert_eq!(finds(&host, "quota").await["accounts"], json!(["shop"]));
    says(&host, "doctor --account shop", 1, "Raise `quota` in the account's document");
    says(&host, "account show shop", 0, "WARNING [quota] account shop");
    says(&host, "doctor", 0, "NOTICE [quota] account shop");
    says(&host, "status", 0, "warning: shop");
    says(&host, "doctor --account blog", 0, "Examined account blog. Status: healthy.");
    says(&host, "doctor --account none", 3, "there is no account none");
    says(&host, "status", 0, "1 new, 1 serving");
    says(&host, "status --endpoints=127.0.0.1:1", 2, "no effect with --admin");

    let mut status = Command::new(env!("CARGO_BIN_EXE_meridian"));
    let without_flag = status.arg("status").arg(host.setup.admin.to_string()).output().unwrap();
    let text = String::from_utf8([without_flag.stdout, without_flag.stderr].concat()).unwrap();
    assert!(text.contains("Give it with --admin"), "{text}");

    let page = fetch(metrics, "/metrics").await;
    for line in [
        "meridian_verdict 0",
        r#"meridian_findings{check="quota",severity="notice"} 1"#,
        r#"meridian_account_findings{account="shop",check="quota",severity="warning"} 1"#,
        r#"meridian_account_verdict{account="shop"} 1"#,
        r#"meridian_account_quota_bytes{account="shop"} 2000000"#,
        r#"meridian_account_keys{account="shop"} 2"#,
        r#"meridian_account_connections{account="shop"} 1"#,
        r#"meridian_account_requests_total{account="shop"} 2"#,
    ] {
        assert!(page.lines().any(|found| found == line), "{line}\n{page}");
    }
    assert!(fetch(metrics, "/v1/accounts").await.starts_with("HTTP/1.1 404"));

    host.declare(json!({ "name": "shop", "quota": "4MB" })).await;
    clears(&host, "quota").await;
}

/// Restarts the host with the key `new` before the one that it had.
fn rotate(host: Host) -> Host {
    let setup = host.stop("TERM");
    let file = setup.dir.path().join("keys.yaml");
    let both = "keys: [{name: new, secret: YW5vdGhlciBwYXNzd29yZA==}, ";
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("keys: [", both)).unwrap();
    setup.start()
}

#[tokio::test]
async fn an_old_key_may_be_destroyed_unless_a_backup_of_the_catalogue_needs_it() {
    for (setup, words, is_needed) in [
        (Setup::new(&[]), "may be destroyed", 0),
        (with_archive(Setup::new(&[])), "is needed by the archive", 1),
    ] {
        let host = with_key(setup).start();
        let archive = host.setup.dir.path().join("backup");
        let has_backup =
            || files(&archive).iter().any(|it| it.to_string_lossy().contains("checkp"));
        eventually("a backup", || !archive.exists() || has_backup()).await;

        let host = rotate(host);
        let tells = |diagnosis: &Value| {
            let lines = diagnosis["encryption"].as_array().unwrap().iter();
            let mut texts = lines.map(|line| line["text"].as_str().unwrap());
            texts.any(|text| text.starts_with("aesgcm:k#") && text.contains(words))
        };
        until(&host, tells).await;
        says(&host, "status", 0, words);
        says(&host, "doctor", 0, words);

        let page = fetch(host.setup.admin, "/metrics").await;
        let series = "meridian_encryption_key_needed{key=\"aesgcm:k#";
        let line = page.lines().find(|line| line.starts_with(series)).expect(&page);
        assert!(line.ends_with(&format!(" {is_needed}")), "{line}");
    }
}

#[tokio::test]
async fn a_client_that_is_locked_out_is_reported_for_its_account_and_a_stranger_is_not() {
    let host = Host::start(&["--domain=etcd.test"]);
    let shop = host.create("shop").await;
    let stranger = shop.with(Leaf::named("root").self_signed());
    assert!(host.page("shop.etcd.test", &stranger, "/version").await.is_err());
    says(&host, "doctor --account shop", 0, "healthy");

    host.call("POST", "/v1/accounts/shop/revoke", json!({ "issued": "all" })).await;
    assert!(host.page("127.0.0.1", &shop, "/version").await.is_err());
    says(&host, "doctor --account shop", 1, "certificate was revoked");

    let brief = host.credentials("shop", json!({ "valid_for": "1s" })).await;
    soon(async {
        while host.page("127.0.0.1", &brief, "/version").await.is_ok() {
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
    says(&host, "doctor --account shop", 2, "certificate has expired");
    says(&host, "account show shop", 0, "CRITICAL [refused-certificate] account shop");
    says(&host, "doctor", 0, "NOTICE [refused-certificate] account shop");

    let page = fetch(host.setup.admin, "/metrics").await;
    let series = r#"meridian_account_refused_connections_total{account="shop",reason="expired"} 1"#;
    assert!(page.contains(series) && page.contains("\nmeridian_verdict 0\n"), "{page}");
}

#[tokio::test]
async fn looking_neither_loads_an_account_nor_keeps_it_loaded() {
    let host = Host::start(&["--unload-after=200ms"]);
    let shop = host.create("shop").await;
    host.connect(&shop).await.put("key", "value").await;

    until(&host, |diagnosis| diagnosis["accounts"][0]["state"] == "unloaded").await;
    says(&host, "doctor --account shop", 0, "healthy");
    let page = fetch(host.setup.admin, "/metrics").await;
    assert!(page.contains("\nmeridian_host_loads_total 1\n") && !page.contains("shop"), "{page}");
}

#[tokio::test]
async fn a_failed_account_has_its_reason_and_leaves_its_host_ready() {
    let host = Host::start(&[]);
    let shop = host.create("shop").await;
    host.connect(&shop).await.put("key", "value").await;
    let id = host.call("GET", "/v1/accounts/shop", Value::Null).await["id"].clone();

    let setup = host.stop("TERM");
    let folder = setup.data_dir().join("accounts").join(id.as_str().unwrap());
    let aside = setup.dir.path().join("aside");
    fs::rename(&folder, &aside).unwrap();
    let host = setup.start();

    let failed = tokio::select! {
        page = host.page("127.0.0.1", &shop, "/version") => panic!("{page:?}"),
        failed = finds(&host, "account-failed") => failed,
    };
    assert!(failed["problem"].as_str().unwrap().contains(id.as_str().unwrap()), "{failed}");
    for probe in ["/livez", "/readyz?verbose", "/health"] {
        assert!(fetch(host.setup.admin, probe).await.starts_with("HTTP/1.1 200"), "{probe}");
    }

    fs::rename(&aside, &folder).unwrap();
    host.page("127.0.0.1", &shop, "/version").await.unwrap();
    clears(&host, "account-failed").await;
}

#[tokio::test]
async fn an_account_without_its_store_has_failed_before_a_client_comes() {
    let host = with_archive(Setup::new(&[])).start();
    host.create("unused").await;
    let shop = host.create("shop").await;
    for account in [&shop, &host.create("whole").await] {
        host.connect(account).await.put("key", "value").await;
    }
    let id = host.call("GET", "/v1/accounts/shop", Value::Null).await["id"].clone();

    let setup = host.stop("TERM");
    fs::remove_dir_all(setup.data_dir().join("accounts").join(id.as_str().unwrap())).unwrap();
    let host = setup.start();

    assert_eq!(finds(&host, "account-failed").await["accounts"], json!(["shop"]));
    says(&host, "doctor", 2, "`meridian account restore shop`");
    says(&host, "account show shop", 0, "failed: its store is missing");
    for row in ["shop    failed", "unused  new", "whole   unloaded"] {
        says(&host, "account list", 0, row);
    }
    let page = fetch(host.setup.admin, "/metrics").await;
    for line in [
        "meridian_verdict 2",
        "meridian_host_loads_total 0",
        r#"meridian_account_state{account="shop",state="failed"} 1"#,
    ] {
        assert!(page.lines().any(|found| found == line), "{line}\n{page}");
    }

    says(&host, "account restore shop", 0, "from the archive");
    clears(&host, "account-failed").await;
    assert_eq!(get(&mut host.connect(&shop).await, "key").await.unwrap(), "value");
}

#[tokio::test]
async fn an_erasure_says_that_it_waits_for_the_archive() {
    let host = with_archive(Setup::new(&[])).start();
    host.create("shop").await;
    let archive = host.setup.dir.path().join("backup");
    let aside = host.setup.dir.path().join("aside");
    eventually("a backup", || archive.join("meridian.catalogue.backup").exists()).await;
    fs::rename(&archive, &aside).unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command.args(["account", "delete", "shop", "--erase", "--admin"]);
    command.arg(host.setup.admin.to_string()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut erase = command.spawn().unwrap();
    let mut lines = BufReader::new(erase.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("mount the backup volume")));
    assert_eq!(finds(&host, "erasure-stuck").await["accounts"], json!(["shop"]));
    says(&host, "account show shop", 0, "the erasure is held up");
    for command in ["account show shop", "status"] {
        says(&host, command, 0, "erasure on default, overdue after");
    }
    let jobs = &host.call("GET", "/v1/diagnosis", Value::Null).await["jobs"];
    assert_eq!((&jobs[0]["account"], &jobs[0]["overdue"]), (&json!("shop"), &json!(true)));

    fs::rename(&aside, &archive).unwrap();
    assert!(erase.wait().unwrap().success());
    clears(&host, "erasure-stuck").await;
    assert_eq!(host.call("GET", "/v1/diagnosis", Value::Null).await["jobs"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_host_speaks_for_all_and_names_those_that_are_missing() {
    let bucket = Bucket::start().await;
    let one = Host::start_on(&bucket, &["--name=h1"]);
    let other = Host::start_on(&bucket, &["--name=h2", "--region=west"]);
    let shop = other.declare(json!({ "name": "shop", "regions": ["west"] })).await;
    one.connect(&shop).await.put("key", "value").await;
    let diagnosis = until(&one, |diagnosis| diagnosis["accounts"][0]["use"]["keys"] == 1).await;
    assert_eq!(diagnosis["hosts"][1]["loaded"], 1);

    one.call("POST", "/v1/hosts/h1/drain", Value::Null).await;
    assert_eq!(finds(&one, "host-drained").await["hosts"], json!(["h1"]));
    says(&one, "host undrain h1", 0, "");
    clears(&one, "host-drained").await;

    other.stop("TERM");
    assert_eq!(finds(&one, "host-down").await["hosts"], json!(["h2"]));
    says(&one, "doctor", 2, "CRITICAL [no-host] account shop");

    says(&one, "host forget h2", 0, "");
    one.declare(json!({ "name": "shop", "copies": 2 })).await;
    let diagnosis = until(&one, |diagnosis| finding(diagnosis, "few-copies").is_some()).await;
    assert!(finding(&diagnosis, "host-down").or(finding(&diagnosis, "no-host")).is_none());
}

#[tokio::test]
async fn a_host_that_waits_for_its_database_is_alive_and_not_ready() {
    let journal = format!("--journal=postgres://meridian@{}/meridian", free_address());
    let setup = Setup::new(&[&journal]);
    let _process = Process::spawn(setup.command(), setup.client);

    assert!(fetch(setup.admin, "/livez").await.starts_with("HTTP/1.1 200"));
    let ready = fetch(setup.admin, "/readyz").await;
    assert!(ready.starts_with("HTTP/1.1 503") && ready.contains("its journal"), "{ready}");
    assert!(fetch(setup.admin, "/metrics").await.contains("\nmeridian_host_ready 0\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_several_hosts_that_restarts_on_a_full_journal_is_not_ready_until_it_has_room() {
    let bucket = Bucket::start().await;
    let _first = Host::start_on(&bucket, &[]);
    let second = Host::start_on(&bucket, &[]);

    let setup = second.stop("KILL");
    bucket.deny(Some("/journal/"));
    let _process = Process::spawn(setup.command(), setup.client);
    let answers = async |words| {
        while !fetch(setup.admin, "/readyz").await.contains(words) {
            tokio::time::sleep(POLL).await;
        }
    };
    soon(answers("could not register")).await;
    assert!(fetch(setup.admin, "/metrics").await.contains("\nmeridian_host_ready 0\n"));

    bucket.deny(None);
    soon(answers("HTTP/1.1 200")).await;
}
