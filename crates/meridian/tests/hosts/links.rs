//! Several hosts as one service, and the peer port between them.

use std::sync::Arc;

use rustls::ClientConfig;
use serde_json::{Value, json};
use tls::ServerVerifier;

use super::door::DENIED;
use super::support::{Host, REGION, Setup, get, page};
use crate::flags::bucket::Bucket;
use crate::process::running::Process;

#[tokio::test(flavor = "multi_thread")]
async fn hosts_that_start_together_are_one_service_and_each_serves_every_account() {
    let bucket = Bucket::start().await;
    let setups = [(); 2].map(|()| Setup::new(&[&bucket.journal_flag(), REGION]));
    let spawn =
        |setup: Setup| Host { process: Process::spawn(setup.command(), setup.client), setup };
    let [one, other] = setups.map(spawn);
    for host in [&one, &other] {
        host.process.says(&["ready to serve client requests"]);
    }

    // Each is used at once at the host that has not created it.
    let shop = one.create("shop").await;
    other.connect(&shop).await.put("key", "shop").await;
    let bank = other.create("bank").await;
    one.connect(&bank).await.put("key", "bank").await;
    assert_eq!(shop.ca, bank.ca);
    assert_eq!(get(&mut one.connect(&shop).await, "key").await.as_deref(), Some("shop"));
    assert_eq!(get(&mut other.connect(&bank).await, "key").await.as_deref(), Some("bank"));

    one.call("POST", "/v1/accounts/bank/revoke", json!({ "issued": "all" })).await;
    other.credentials("bank", json!({})).await;
    assert_eq!(other.page("127.0.0.1", &bank, "/version").await.unwrap_err(), DENIED);

    one.stop("TERM");
    assert_eq!(get(&mut other.connect(&shop).await, "key").await.as_deref(), Some("shop"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_peer_port_refuses_the_certificate_of_a_client() {
    let bucket = Bucket::start().await;
    let host = Host::start_on(&bucket, &[]);
    let shop = host.create("shop").await;

    // The certificate for links has no names, which an ordinary client would object to first.
    let mut config: ClientConfig = shop.config();
    config.dangerous().set_certificate_verifier(Arc::new(ServerVerifier::trusting_all()));
    let refusal = page("localhost", host.setup.peer, config, "/version").await.unwrap_err();
    assert!(refusal.starts_with("received fatal alert"), "{refusal}");
    host.process.says(&["rejected connection on peer endpoint", "CN=root", "only hosts"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_services_on_one_journal_know_nothing_of_each_other() {
    let bucket = Bucket::start().await;
    let one = Host::start_on(&bucket, &["--service=one", "--region=west"]);
    let other = Host::start_on(&bucket, &["--service=other"]);

    let hosts = one.call("GET", "/v1/hosts", Value::Null).await["hosts"].clone();
    assert_eq!(hosts.as_array().unwrap().len(), 1);
    assert_eq!(hosts[0]["name"], format!("127.0.0.1-{}", one.setup.peer.port()));
    assert_eq!(hosts[0]["region"], "west");

    let foreign = other.create("shop").await.with(one.create("shop").await.pair);
    assert_eq!(other.page("127.0.0.1", &foreign, "/version").await.unwrap_err(), DENIED);
}
