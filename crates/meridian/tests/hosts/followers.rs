//! An account has warm followers where its clients enter, which hide the failure of its host.

use std::time::Duration;

use serde_json::{Value, json};
use wire::etcdserverpb as pb;

use super::diagnosis::says;
use super::isolation::watch_everything;
use super::members::members;
use super::relocation::move_to;
use super::sickness::account_on;
use super::support::{Host, REGION, get};
use super::writer::Writer;
use crate::flags::bucket::Bucket;
use crate::support::{Client, soon};

fn start(bucket: &Bucket, name: &str, flags: &[&str]) -> Host {
    let name = format!("--name={name}");
    Host::start_on(bucket, &[&[REGION, "--warm-followers", &name], flags].concat())
}

fn followers(account: &Value) -> Vec<&str> {
    let all = account["followers"].as_object().unwrap().iter();
    all.filter(|(_, it)| it["state"] == "serving").map(|(host, _)| host.as_str()).collect()
}

/// An account on `owner`, and a client of its follower on `entrance`.
struct Followed {
    entrance: Host,
    owner: Host,
    name: String,
    client: Client,
}

async fn followed(bucket: &Bucket, flags: &[&str]) -> Followed {
    let entrance = start(bucket, "entrance", flags);
    let owner = start(bucket, "owner", flags);
    let (name, credentials) = account_on(&entrance, "owner").await;
    let _first = entrance.connect(&credentials).await;
    entrance.until(&name, |account| followers(account) == ["entrance"]).await;

    let client = entrance.connect(&credentials).await;
    Followed { entrance, owner, name, client }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_of_a_follower_notices_neither_a_restart_of_the_owner_nor_a_new_backend() {
    let (old, new) = (Bucket::start().await, Bucket::start().await);
    let Followed { entrance, owner, name, client } = followed(&old, &[]).await;
    let writer = Writer::start(client).await;

    let owner = owner.stop("TERM").start();
    entrance.until(&name, |account| followers(account) == ["entrance"]).await;
    move_to(&owner, &new.journal("next")).unwrap();
    old.set_silent(true);
    writer.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_is_listed_as_a_member_and_ends_with_its_account() {
    let bucket = Bucket::start().await;
    let Followed { entrance, owner, name, mut client } = followed(&bucket, &[]).await;
    let listed = members(&mut client).await;
    for host in [&entrance, &owner] {
        let url = format!("https://{}", host.setup.client);
        assert!(listed.iter().any(|it| it.client_ur_ls[0] == url), "{listed:?}");
    }

    let (_requests, mut events) = watch_everything(&mut client).await;
    owner.call("DELETE", &format!("/v1/accounts/{name}"), Value::Null).await;
    soon(events.message()).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_and_watches_outlast_the_host_of_their_account() {
    for signal in ["STOP", "KILL"] {
        let bucket = Bucket::start().await;
        let Followed { entrance, owner, mut client, .. } = followed(&bucket, &[]).await;
        let (_requests, mut events) = watch_everything(&mut client).await;
        owner.process.signal(signal);
        client.put("order", "paid").await;
        assert_eq!(soon(events.message()).await.unwrap().unwrap().events.len(), 1);

        entrance.process.says(&["a host is down"]);
        client.put("order", "sent").await;
        assert_eq!(soon(events.message()).await.unwrap().unwrap().events.len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_leaves_after_its_clients_and_the_flag_prevents_it() {
    let bucket = Bucket::start().await;
    let owner = start(&bucket, "owner", &[]);
    let willing = start(&bucket, "willing", &["--unload-after=2s"]);
    let unwilling = start(&bucket, "unwilling", &["--warm-followers=false"]);
    let (name, credentials) = account_on(&owner, "owner").await;

    let mut forwarded = unwilling.connect(&credentials).await;
    forwarded.put("order", "paid").await;
    let client = willing.connect(&credentials).await;
    let account = owner.until(&name, |account| followers(account) == ["willing"]).await;
    assert_eq!(Vec::from_iter(account["members"].as_object().unwrap().keys()), ["owner"]);

    drop(client);
    owner.until(&name, |account| account["followers"] == json!({})).await;
    assert_eq!(get(&mut forwarded, "order").await.unwrap(), "paid");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_four_hosts_the_three_that_a_tenant_is_told_get_the_members() {
    let bucket = Bucket::start().await;
    let hosts = ["a", "b", "c", "d"].map(|name| (name, start(&bucket, name, &[])));
    let owner = &hosts[0].1;
    let (name, credentials) = account_on(owner, "a").await;
    let told = owner.until(&name, |_| true).await["preferred_endpoints"].to_string();
    let (preferred, other): (Vec<_>, Vec<_>) =
        hosts[1..].iter().partition(|(_, it)| told.contains(&format!("{}\"", it.setup.client)));

    let mut clients = Vec::new();
    for (host_name, host) in other.iter().chain(&preferred) {
        let _first = host.connect(&credentials).await;
        owner.until(&name, |account| followers(account).contains(host_name)).await;
        clients.push(host.connect(&credentials).await);
    }
    owner.until(&name, |account| !followers(account).contains(&other[0].0)).await;
    other[0].1.connect(&credentials).await.put("order", "paid").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_misses_an_erasure_is_named_and_leaves_the_archive_empty() {
    let bucket = Bucket::start().await;
    let archive = tempfile::tempdir().unwrap();
    let flag = format!("--archive=file://{}", archive.path().display());
    let Followed { entrance, owner, name, client: _client } = followed(&bucket, &[&flag]).await;
    let id = owner.until(&name, |_| true).await["id"].as_str().unwrap().to_owned();

    entrance.process.signal("STOP");
    owner.process.says(&["a host is down"]);
    for command in ["revoke --all", "suspend", "delete --erase --yes"] {
        says(&owner, &format!("account {command} {name}"), 0, "the host entrance is down");
    }

    entrance.process.signal("CONT");
    entrance.stop("TERM");
    assert!(!archive.path().join(format!("meridian.{id}.backup/owner")).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thawed_follower_serves_no_client_that_was_revoked_meanwhile() {
    let bucket = Bucket::start().await;
    let Followed { entrance, owner, name, client: mut revoked } = followed(&bucket, &[]).await;
    let renewed = owner.credentials(&name, json!({ "rotate": true })).await;
    let mut trusted = owner.connect(&renewed).await;
    let (_requests, mut events) = watch_everything(&mut revoked).await;

    entrance.process.signal("STOP");
    owner.process.says(&["a host is down"]);
    owner.call("POST", &format!("/v1/accounts/{name}/revoke"), json!({ "issued": "old" })).await;
    trusted.put("secret", "new").await;

    // The put waits in the host's socket, and the freeze outlasts the three seconds of the manual.
    let put = pb::PutRequest { key: "intruder".into(), ..Default::default() };
    let thaw = async {
        tokio::time::sleep(Duration::from_secs(3)).await;
        entrance.process.signal("CONT");
    };
    let (answer, ()) =
        tokio::join!(revoked.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put), thaw);

    answer.unwrap_err();
    soon(events.message()).await.unwrap_err();
    assert_eq!(get(&mut trusted, "intruder").await, None);
    entrance.process.says(&["closing a connection that is no longer trusted"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thawed_host_serves_nobody_while_it_cannot_read_the_catalogue() {
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &[REGION]);
    let shop = host.create("shop").await;
    let mut client = host.connect(&shop).await;
    client.put("order", "paid").await;

    host.process.signal("STOP");
    bucket.set_silent(true);
    tokio::time::sleep(Duration::from_secs(4)).await;
    host.process.signal("CONT");

    // The member could answer this read from its memory.
    let read = pb::RangeRequest { key: "order".into(), serializable: true, ..Default::default() };
    soon(client.range(read)).await.unwrap_err();
    host.process.says(&["serves no client until it can read the catalogue"]);

    bucket.set_silent(false);
    host.process.says(&["serves its clients again"]);
    assert_eq!(get(&mut host.connect(&shop).await, "order").await.unwrap(), "paid");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_reports_that_the_backup_of_its_account_is_behind() {
    let bucket = Bucket::start().await;
    let volume = tempfile::tempdir().unwrap();
    let archive = volume.path().join("archive");
    std::fs::create_dir(&archive).unwrap();
    let flag = format!("--archive=file://{}", archive.display());
    let Followed { entrance: _entrance, owner: _owner, mut client, .. } =
        followed(&bucket, &[&flag]).await;

    std::fs::rename(&archive, volume.path().join("away")).unwrap();
    client.put("order", "paid").await;
    soon(async {
        while !client.diagnose().await.findings.iter().any(|it| it.check == "archive-lag") {
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    })
    .await;
}
