//! Accounts in several regions, a host that is far from the journal, and observers.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use wire::etcdserverpb as pb;

use super::commands::{refuses, says};
use super::isolation::watch_everything;
use super::support::{Host, Setup, get};
use crate::flags::bucket::Bucket;
use crate::process::running::run;
use crate::support::soon;

/// Enough to be far, also beside a host that a busy machine has slowed.
const DISTANCE: Duration = Duration::from_millis(50);

/// The `--journal` of a host whose requests for `bucket` arrive late at `target`.
pub(super) async fn far_from(bucket: &Bucket, target: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((caller, _)) = listener.accept().await {
            tokio::spawn(delay_requests(caller, target));
        }
    });
    bucket.journal_flag().replace(&bucket.address().to_string(), &address.to_string())
}

async fn delay_requests(mut caller: TcpStream, target: SocketAddr) -> std::io::Result<()> {
    let mut callee = TcpStream::connect(target).await?;
    let (mut requests, mut to_caller) = caller.split();
    let (mut responses, mut to_callee) = callee.split();

    let delayed = async {
        let mut buffer = Vec::with_capacity(64 << 10);
        while requests.read_buf(&mut buffer).await? > 0 {
            tokio::time::sleep(DISTANCE).await;
            to_callee.write_all(&buffer).await?;
            buffer.clear();
        }
        Ok(())
    };
    tokio::select! {
        ended = delayed => ended,
        ended = tokio::io::copy(&mut responses, &mut to_caller) => ended.map(drop),
    }
}

fn states(account: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let regions = account["regions"].as_array().unwrap().iter();
    regions.map(|it| format!("{} {}", text(&it["name"]), text(&it["state"]))).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_region_takes_over_its_clients_when_it_is_added_and_gives_them_back() {
    let bucket = Bucket::start().await;
    let east = Host::start_on(&bucket, &["--name=e", "--region=east"]);
    let west = Host::start_on(&bucket, &["--name=w", "--region=west", "--observer"]);
    let shop = east.declare(json!({ "name": "shop", "regions": ["east"] })).await;
    let mut client = west.connect(&shop).await;
    let epoch = client.put("key", "1").await.header.unwrap().raft_term;

    let steps = [
        (json!(["east", "west"]), "w", &["east serving", "west serving"][..]),
        (json!(["east"]), "e", &["east serving"]),
    ];
    for (regions, server, expected) in steps {
        // The end of the watch is the GOAWAY, after which etcd's client would resume it.
        let (_requests, mut events) = watch_everything(&mut client).await;
        east.declare(json!({ "name": "shop", "regions": regions })).await;
        let end = soon(events.message()).await.map(|_: Option<pb::WatchResponse>| ());
        assert_eq!(end.unwrap_err().code(), tonic::Code::Unavailable);

        client = west.connect(&shop).await;
        assert_eq!(client.put("key", server).await.header.unwrap().raft_term, epoch);
        let is_settled =
            |it: &Value| states(it) == expected && it["members"][server]["connections"] == 1;
        assert_eq!(east.until("shop", is_settled).await["regions"][0]["has_leader"], true);
    }

    says(&east, "account list", "shop     east    serving  yes");
    says(&east, "account show shop", "east: serving, leads");
    says(&east, "host list", "up,observer  west");
    refuses(&east, "account create blog --regions west", "only observers run in the regions");
    refuses(&east, "host drain e", "without --observer");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_far_host_gets_only_the_accounts_of_its_region_and_leads_none() {
    let bucket = Bucket::start().await;
    let east = Host::start_on(&bucket, &["--name=e", "--region=east"]);
    let west =
        Host::start(&[&far_from(&bucket, bucket.address()).await, "--name=w", "--region=west"]);

    // All 20 land on one of two hosts once in a million times by chance.
    let documents: Vec<_> = (0..20).map(|number| json!({ "name": format!("a{number}") })).collect();
    east.call("POST", "/v1/apply", documents.into()).await;
    soon(async {
        while east.call("GET", "/v1/hosts", Value::Null).await["hosts"][0]["placed"] != 20 {}
    })
    .await;

    // The first client enters at the far host, and the document names that region first.
    let shop = east.declare(json!({ "name": "shop", "regions": ["west", "east"] })).await;
    west.connect(&shop).await.put("key", "value").await;
    let mut at_home = east.connect(&shop).await;
    let account = east.until("shop", |it| states(it) == ["west serving", "east serving"]).await;
    assert_eq!(account["regions"][1]["has_leader"], true);
    assert_eq!(at_home.put("other", "").await.header.unwrap().raft_term, 1);
    assert_eq!(get(&mut west.connect(&shop).await, "key").await.as_deref(), Some("value"));

    let only_far = json!({ "name": "shop", "regions": ["west"] });
    let plan = east.call("PUT", "/v1/accounts/shop?dry_run=true", only_far).await;
    assert!(plan["warnings"][0].as_str().unwrap().contains("far from the journal"), "{plan}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_creates_no_service() {
    let bucket = Bucket::start().await;
    let observer = Setup::new(&[&bucket.journal_flag(), "--observer"]);
    run(observer.command()).said(1, &["no service to observe", "without that flag first"]);

    let _first = Host::start_on(&bucket, &[]);
    observer.start();
}
