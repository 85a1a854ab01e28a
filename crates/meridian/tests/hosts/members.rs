//! What the member of an account shows, refuses, logs and holds on to.

use std::fs;

use serde_json::{Value, json};
use tonic::Code;
use wire::dashboard::{CallRequest, CallResponse};
use wire::etcdserverpb as pb;
use wire::etcdserverpb::downgrade_request::DowngradeAction;

use super::isolation::watch_everything;
use super::support::{Host, Setup};
use crate::flags::bucket::Bucket;
use crate::process::running::{Process, meridian, run};
use crate::support::{Client, eventually, refused, soon};

async fn id_of(host: &Host, name: &str) -> String {
    let account = host.call("GET", &format!("/v1/accounts/{name}"), Value::Null).await;
    account["id"].as_str().unwrap().to_owned()
}

/// A host with this audit policy, whose trails are in `audit`.
fn audited(when_full: &str) -> Setup {
    let setup = Setup::new(&["--audit-policy=policy.yaml"]);
    let policy =
        json!({"output": "audit", "when-full": when_full, "rules": [{"level": "metadata"}]});
    fs::write(setup.dir.path().join("policy.yaml"), policy.to_string()).unwrap();
    setup
}

pub(super) async fn members(client: &mut Client) -> Vec<pb::Member> {
    let request = pb::MemberListRequest { linearizable: true };
    let list =
        client.call::<_, pb::MemberListResponse>("/etcdserverpb.Cluster/MemberList", request);
    list.await.unwrap().members
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clients_of_an_account_cannot_change_its_members() {
    let bucket = Bucket::start().await;
    for host in [Host::start(&[]), Host::start_on(&bucket, &[])] {
        let mut client = host.connect(&host.create("shop").await).await;
        let before = members(&mut client).await;
        let id = before[0].id;
        let urls = || vec!["http://127.0.0.1:1".to_owned()];

        let add = pb::MemberAddRequest { peer_ur_ls: urls(), is_learner: false };
        let update = pb::MemberUpdateRequest { id, peer_ur_ls: urls() };
        let action = DowngradeAction::Enable.into();
        let downgrade = pb::DowngradeRequest { action, version: "3.6.0".to_owned() };
        let results: [Result<(), _>; 3] = [
            client.call("/etcdserverpb.Cluster/MemberAdd", add).await,
            client.call("/etcdserverpb.Cluster/MemberUpdate", update).await,
            client.call("/etcdserverpb.Maintenance/Downgrade", downgrade).await,
        ];
        for status in results.map(Result::unwrap_err) {
            assert_eq!(status.code(), Code::FailedPrecondition);
            assert!(status.message().contains("ask the service's operator"), "{status}");
        }

        // Where etcd refuses too, the error is etcd's.
        let path = "/etcdserverpb.Cluster/MemberRemove";
        let last = client.call::<_, ()>(path, pb::MemberRemoveRequest { id }).await.unwrap_err();
        assert!(last.message().contains("not enough started members"), "{last}");
        let unknown = client.call::<_, ()>(path, pb::MemberRemoveRequest { id: 77 }).await;
        refused(unknown, Code::NotFound, "etcdserver: member not found");
        assert_eq!(members(&mut client).await, before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_dashboard_and_metrics_of_an_account_name_no_storage_and_no_process() {
    let bucket = Bucket::start().await;
    let archive = tempfile::tempdir().unwrap();
    let archive = archive.path().to_str().unwrap();
    let host = Host::start_on(&bucket, &[&format!("--archive=file://{archive}")]);
    let shop = host.create("shop").await;
    let mut client = host.connect(&shop).await;
    client.put("key", "value").await;

    let mut shown = vec![format!("{:?}", client.diagnose().await)];
    for name in ["overview", "health", "backups"] {
        let request = CallRequest { name: name.to_owned(), arguments: "{}".into() };
        let path = "/meridian.dashboard.v1.Dashboard/Call";
        let response: CallResponse = client.call(path, request).await.unwrap();
        shown.push(String::from_utf8_lossy(&response.result).into_owned());
    }
    for path in ["/metrics", "/readyz?verbose", "/debug/vars"] {
        shown.push(host.page("127.0.0.1", &shop, path).await.unwrap());
    }

    let folder = host.setup.dir.path().to_str().unwrap();
    let secrets = [archive, folder, "s3://", "object store at", "\nprocess_", "_disk_reserve"];
    for text in &shown {
        for secret in secrets {
            assert!(!text.contains(secret), "{secret:?} is in {text}");
        }
    }
}

#[tokio::test]
async fn each_account_has_a_trail_and_a_blocked_one_stops_no_other() {
    let host = audited("refuse").start();
    let trails = host.setup.dir.path().join("audit");
    let shop = host.create("shop").await;
    let mut shop = host.connect(&shop).await;
    let mut bank = host.connect(&host.create("bank").await).await;
    let of_shop = trails.join(format!("shop.{}.log", id_of(&host, "shop").await));
    let of_bank = trails.join(format!("bank.{}.log", id_of(&host, "bank").await));
    let has = |trail, key| fs::read_to_string(trail).is_ok_and(|text| text.contains(key));

    shop.put("of-shop", "").await;
    eventually("the shop's put is recorded", || has(&of_shop, "of-shop")).await;

    fs::remove_file(&of_shop).unwrap();
    fs::create_dir(&of_shop).unwrap();
    let put = || pb::PutRequest { key: "of-shop".into(), ..Default::default() };
    soon(async { while shop.call::<_, ()>("/etcdserverpb.KV/Put", put()).await.is_ok() {} }).await;
    host.process.says(&["cannot write the audit log", r#""account":"shop""#]);

    bank.put("of-bank", "").await;
    eventually("the bank's put is recorded", || has(&of_bank, "of-bank")).await;
    assert!(!has(&of_bank, "of-shop"));
}

#[test]
fn a_host_refuses_an_audit_log_that_its_accounts_would_share() {
    let setup = audited("wait");
    let policy = "{output: stdout, rules: [{level: metadata}]}";
    fs::write(setup.dir.path().join("policy.yaml"), policy).unwrap();
    run(setup.command()).said(1, &["set `output` to a directory"]);
    assert!(!setup.data_dir().exists());
}

#[tokio::test]
async fn an_idle_account_has_no_thread_and_a_small_folder() {
    let host = audited("wait").start();
    let mut clients = Vec::new();
    for name in ["a", "b", "c"] {
        let mut client = host.connect(&host.create(name).await).await;
        client.put("key", "value").await;
        clients.push(watch_everything(&mut client).await);
    }

    let tasks = format!("/proc/{}/task", host.process.id());
    let is_a_members = |task: fs::DirEntry| {
        let name = fs::read_to_string(task.path().join("comm")).unwrap_or_default();
        ["journal", "audit", "reserve"].iter().any(|own| name.starts_with(own))
    };
    let have_ended = || !fs::read_dir(&tasks).unwrap().flatten().any(is_a_members);
    eventually("the members' threads have ended", have_ended).await;

    let folder = host.setup.data_dir().join("accounts").join(id_of(&host, "a").await);
    let sizes = fs::read_dir(&folder).unwrap().map(|file| file.unwrap().metadata().unwrap().len());
    assert!(sizes.sum::<u64>() < 128 << 10);
    assert!(!folder.join("reserve").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_service_or_kind_of_journal_is_refused_and_creates_nothing() {
    let bucket = Bucket::start().await;
    let mut setup = Host::start_on(&bucket, &[]).stop("TERM");
    let identity = fs::read_to_string(setup.data_dir().join("identity")).unwrap();
    assert_eq!(identity, "host\nservice meridian\njournal bucket\n");

    setup.flags = Vec::new();
    run(setup.command()).said(1, &["a host with a bucket journal", "--journal"]);
    setup.flags = vec![bucket.journal_flag(), "--service=other".to_owned()];
    run(setup.command()).said(1, &["belongs to the service", "--service"]);
    let names = fs::read_dir(setup.data_dir().join("catalogue")).unwrap().flatten();
    assert!(!names.into_iter().any(|file| file.path().extension() == Some("journal".as_ref())));

    // The flags are right, but the bucket is another one.
    setup.flags = vec![Bucket::start().await.journal_flag()];
    run(setup.command()).said(1, &["the service's catalogue is missing"]);

    setup.flags = vec![bucket.journal_flag()];
    setup.start();
}

#[test]
fn a_host_refuses_the_directory_of_a_single_server() {
    let setup = Setup::new(&[]);
    let server = Process::run(meridian(&setup.data_dir(), setup.client), setup.client);
    server.signal("TERM");
    server.ended();
    run(setup.command()).said(1, &["the data directory of a single server"]);
    assert!(!setup.data_dir().join("catalogue").exists());
}
