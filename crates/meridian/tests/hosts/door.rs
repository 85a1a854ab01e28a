//! Which client gets into which account, and what a refused one learns.

use std::process::{Command, Stdio};

use rustls::{HandshakeKind, ProtocolVersion};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::diagnosis::finds;
use super::support::{Credentials, Host, Setup, get, page};
use crate::process::running::{Process, run};
use crate::support::soon;
use crate::tls::served::dial_as;
use crate::tls::support::{Ca, Leaf, client, replace};

/// The one answer to every certificate that is refused.
pub(super) const DENIED: &str = "received fatal alert: AccessDenied";
const NO_NAME: &str = "127.0.0.1";

pub(super) async fn opens(host: &Host, server_name: &str, credentials: &Credentials) -> bool {
    match host.page(server_name, credentials, "/version").await {
        Ok(page) => assert!(page.contains("etcdserver"), "{page}"),
        Err(error) => {
            assert_eq!(error, DENIED);
            return false;
        }
    }
    true
}

/// Opens a connection and has one request answered. The result completes when the host closes it.
async fn held(host: &Host, credentials: &Credentials) -> impl Future<Output = ()> + use<> {
    let mut config = credentials.config();
    config.alpn_protocols.clear();
    let mut stream = dial_as(NO_NAME, host.setup.client, &config).await.unwrap();
    // The body never comes, so no time-out for idle connections applies.
    let request = "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\
                   Expect: 100-continue\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    soon(stream.read_u8()).await.unwrap();
    async move { drop(soon(stream.read_to_end(&mut Vec::new())).await) }
}

#[tokio::test]
async fn a_credential_opens_only_its_account_whatever_name_the_connection_gives() {
    let host = Host::start(&["--domain=etcd.test"]);
    let shop = host.create("shop").await;
    let bank = host.create("bank").await;
    host.connect(&shop).await.put("whose", "shop").await;
    host.connect_as("bank.etcd.test", &bank).await.put("whose", "bank").await;

    for name in ["shop.etcd.test", "SHOP.etcd.test", "etcd.test", "localhost"] {
        let mut client = host.connect_as(name, &shop).await;
        assert_eq!(get(&mut client, "whose").await.as_deref(), Some("shop"), "{name}");
    }

    // An account that exists and one that does not look the same, and only the log tells.
    assert!(!opens(&host, "bank.etcd.test", &shop).await);
    host.process.says(&["rejected connection", "for the account bank", "unknown CA"]);
    assert!(!opens(&host, "none.etcd.test", &shop).await);
    host.process.says(&["rejected connection", "no active account is called"]);
    let stranger = shop.with(Leaf::named("root").self_signed());
    assert!(!opens(&host, NO_NAME, &stranger).await);
    host.process.says(&["rejected connection", "no active account trusts", "CN=root"]);

    let anonymous = page(NO_NAME, host.setup.client, client(&shop.ca, None), "/version").await;
    assert_eq!(anonymous.unwrap_err(), "received fatal alert: CertificateRequired");
}

#[tokio::test]
async fn a_guest_opens_an_account_by_its_name_and_only_while_its_own_account_trusts_it() {
    let host = Host::start(&["--domain=etcd.test"]);
    let pinned = Leaf::named("apiserver").self_signed();
    let clients = json!({ "certificates": [pinned.cert] });
    let prod = host.declare(json!({ "name": "prod", "clients": clients })).await.with(pinned);
    let leases = host.declare(json!({ "name": "leases", "clients": { "of": "prod" } })).await;
    host.declare(json!({ "name": "third", "clients": { "of": "leases" } })).await;

    let mut guest = host.connect_as("leases.etcd.test", &prod).await;
    guest.put("whose", "leases").await;
    assert_eq!(get(&mut host.connect(&leases).await, "whose").await.as_deref(), Some("leases"));
    assert_eq!(get(&mut host.connect(&prod).await, "whose").await, None);
    assert!(!opens(&host, "prod.etcd.test", &leases).await);
    assert!(!opens(&host, "third.etcd.test", &prod).await);

    host.declare(json!({ "name": "prod" })).await;
    host.process.says(&["closing a connection that is no longer trusted", "leases"]);
    assert!(!opens(&host, "leases.etcd.test", &prod).await);
}

#[tokio::test]
async fn the_clients_of_an_account_that_does_not_exist_are_refused() {
    let host = Host::start(&[]);
    let documents =
        |target| json!([{"name": "leases", "clients": {"of": target}}, {"name": "prod"}]);
    let (status, error) = host.try_call("POST", "/v1/apply", documents("prdo")).await;
    assert_eq!((status, &error["account"]), (409, &json!("leases")), "{error}");

    let plan = host.call("POST", "/v1/apply", documents("prod")).await;
    assert_eq!(plan["warnings"], json!([]));
}

#[tokio::test]
async fn no_session_is_resumed() {
    let host = Host::start(&[]);
    let config = host.create("shop").await.config();

    // Reading a response takes in the tickets that a server sends.
    page(NO_NAME, host.setup.client, config.clone(), "/version").await.unwrap();
    let second = dial_as(NO_NAME, host.setup.client, &config).await.unwrap();
    assert_ne!(second.get_ref().1.handshake_kind(), Some(HandshakeKind::Resumed));
}

#[tokio::test]
async fn a_pinned_certificate_is_replaced_while_the_other_one_works() {
    let host = Host::start(&[]);
    let [old, new] = ["old", "new"].map(|name| Leaf::named(name).self_signed());
    let pinning = |certificates: &[&str]| {
        host.declare(json!({ "name": "shop", "clients": { "certificates": certificates } }))
    };
    let issued = pinning(&[&old.cert]).await;
    let old = issued.with(old);
    let new = issued.with(new);
    assert!(opens(&host, NO_NAME, &old).await && !opens(&host, NO_NAME, &new).await);

    pinning(&[&old.pair.cert, &new.pair.cert]).await;
    let closed = held(&host, &old).await;
    let mut stays = host.connect(&new).await;
    let (requests, mut events) = super::isolation::watch_everything(&mut stays).await;

    pinning(&[&new.pair.cert]).await;
    closed.await;
    host.process.says(&["closing a connection that is no longer trusted", "CN=old"]);
    assert!(!opens(&host, NO_NAME, &old).await);

    // A watch would not have survived the end of its connection.
    stays.put("key", "value").await;
    assert_eq!(soon(events.message()).await.unwrap().unwrap().events.len(), 1);
    drop(requests);
}

#[tokio::test]
async fn revoking_and_deleting_end_open_connections() {
    let host = Host::start(&[]);
    let old = host.create("shop").await;
    let new = host.credentials("shop", json!({ "rotate": true })).await;

    let closed = held(&host, &old).await;
    host.call("POST", "/v1/accounts/shop/revoke", json!({ "issued": "old" })).await;
    closed.await;
    assert!(!opens(&host, NO_NAME, &old).await);

    let closed = held(&host, &new).await;
    host.call("DELETE", "/v1/accounts/shop", Value::Null).await;
    closed.await;
    assert!(!opens(&host, NO_NAME, &new).await);

    host.call("POST", "/v1/accounts/shop/undelete", Value::Null).await;
    assert!(opens(&host, NO_NAME, &new).await);
}

#[tokio::test]
async fn accounts_share_the_operators_ca_by_names() {
    let host = Host::start(&[]);
    let ca = Ca::new("operator");
    let mut all = Vec::new();
    for name in ["shop", "bank"] {
        let document = json!({ "name": name, "clients": { "ca": ca.pem(), "names": [name] } });
        let credentials = host.declare(document).await;
        host.connect(&credentials).await.put("whose", name).await;
        all.push(credentials);
    }

    let signed = |name| all[0].with(ca.sign(&Leaf::named(name)));
    for name in ["shop", "bank"] {
        let mut client = host.connect(&signed(name)).await;
        assert_eq!(get(&mut client, "whose").await.as_deref(), Some(name));
    }
    assert!(!opens(&host, NO_NAME, &signed("other")).await);
    let expired = all[0].with(ca.sign(&Leaf::named("shop").expired()));
    assert!(!opens(&host, NO_NAME, &expired).await);
}

#[tokio::test]
async fn the_operators_certificate_for_the_host_is_shown_and_reloaded() {
    let setup = Setup::new(&["--cert-file=host.crt", "--key-file=host.key"]);
    run(setup.command()).said(1, &["--cert-file", "host.crt"]);
    assert!(!setup.data_dir().exists());

    let folder = setup.dir.path().to_owned();
    let install = |ca: &Ca| {
        let pair = ca.sign(&Leaf::server().hosts(&["localhost"]));
        replace(&folder.join("host.crt"), pair.cert);
        replace(&folder.join("host.key"), pair.key);
    };
    let [first, second] = ["first", "second"].map(Ca::new);
    install(&first);
    let host = setup.start();
    let issued = host.create("shop").await;
    assert_eq!(issued.ca, "");

    let trusting = |ca: &Ca| Credentials { ca: ca.pem(), pair: issued.pair.clone() };
    assert!(opens(&host, "localhost", &trusting(&first)).await);
    install(&second);
    assert!(opens(&host, "localhost", &trusting(&second)).await);
}

#[tokio::test]
async fn one_account_gets_half_of_the_connections_of_a_host() {
    let setup = Setup::new(&[]);
    let plain = setup.command();
    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -n 210 && exec \"$0\" \"$@\""]).arg(plain.get_program());
    limited.args(plain.get_args()).current_dir(setup.dir.path()).stderr(Stdio::piped());
    let host = Host { process: Process::run(limited, setup.client), setup };
    let greedy = host.create("greedy").await;
    let modest = host.create("modest").await;

    // A single server would have 60 connections, so the host has 20.
    let mut open = Vec::new();
    for _ in 0..10 {
        open.push(held(&host, &greedy).await);
    }
    let one_more = host.page(NO_NAME, &greedy, "/version").await;
    assert!(one_more.unwrap_or_default().is_empty());
    host.process.says(&["rejected connection", "the account greedy has 10 connections"]);
    assert_eq!(finds(&host, "refused-connections").await["accounts"], json!(["greedy"]));
    assert!(opens(&host, NO_NAME, &modest).await);
}

#[tokio::test]
async fn the_certificate_names_what_is_advertised_and_the_flags_of_tls_apply() {
    let host = Host::start(&[
        "--domain=etcd.test",
        "--advertise-client-urls=https://door.etcd.test:1,https://balancer.test:1",
        "--tls-max-version=TLS1.2",
    ]);
    let shop = host.create("shop").await;

    // The first is below the domain, and yet not taken for an account.
    for name in ["door.etcd.test", "balancer.test"] {
        assert!(opens(&host, name, &shop).await, "{name}");
    }
    let unnamed = host.page("other.test", &shop, "/version").await.unwrap_err();
    assert!(unnamed.contains("not valid for name"), "{unnamed}");

    let stream = dial_as(NO_NAME, host.setup.client, &shop.config()).await.unwrap();
    assert_eq!(stream.get_ref().1.protocol_version(), Some(ProtocolVersion::TLSv1_2));
    assert!(!opens(&host, "none.etcd.test", &shop).await);
}
