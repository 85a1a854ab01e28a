//! Clients that have only a name and a password, and the JSON gateway of an account with users.

use rustls::ClientConfig;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;
use wire::etcdserverpb as pb;

use super::commands::{read_credentials, says};
use super::isolation::{enable_authentication, watch_everything};
use super::support::{Host, REGION, get, page};
use crate::auth::support::{add_user, disable, enable, login, put, token};
use crate::flags::bucket::Bucket;
use crate::support::{Client, soon};
use crate::tls::served::{dial_as, grpc_as};
use crate::tls::support::client;

const DOMAIN: &str = "--domain=etcd.test";
const SHOP: &str = "shop.etcd.test";

/// The whole response to a request of the gateway.
async fn gateway(
    host: &Host,
    config: &ClientConfig,
    path: &str,
    token: &str,
    body: Value,
) -> String {
    let mut config = config.clone();
    config.alpn_protocols.clear();
    let body = body.to_string();
    let token =
        if token.is_empty() { String::new() } else { format!("authorization: {token}\r\n") };
    let request =
        format!("POST /v3/{path} HTTP/1.0\r\n{token}content-length: {}\r\n\r\n{body}", body.len());

    let mut stream = dial_as(SHOP, host.setup.client, &config).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    soon(stream.read_to_string(&mut response)).await.unwrap();
    response
}

/// Tries each kind of call, among them those that etcd answers without a user.
async fn assert_learns_nothing(stranger: &mut Client, code: Code) {
    assert_eq!(put(stranger, "key").await.unwrap_err().code(), code);
    for path in [
        "/etcdserverpb.Maintenance/Status",
        "/etcdserverpb.Cluster/MemberList",
        "/etcdserverpb.Auth/AuthStatus",
        "/etcdserverpb.Auth/AuthEnable",
        "/grpc.health.v1.Health/Check",
    ] {
        assert_eq!(stranger.call::<(), ()>(path, ()).await.unwrap_err().code(), code, "{path}");
    }
    for path in ["/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.Maintenance/Snapshot"] {
        let answer = match stranger.stream::<(), ()>(path, ()).await {
            Ok(mut responses) => responses.message().await,
            Err(status) => Err(status),
        };
        assert_eq!(answer.unwrap_err().code(), code, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_is_enough_only_where_allowed_and_while_authentication_is_on() {
    // The account is on one of the two, so a stranger is forwarded too.
    let bucket = Bucket::start().await;
    let hosts =
        ["--name=one", "--name=two"].map(|name| Host::start_on(&bucket, &[name, DOMAIN, REGION]));
    let of_shop = hosts[0].create("shop").await;
    let anonymous = client(&of_shop.ca, None);
    let mut owner = hosts[0].connect(&of_shop).await;
    owner.put("key", "secret").await;
    let version = async |host: &Host, name| {
        page(name, host.setup.client, anonymous.clone(), "/version").await
    };

    assert!(version(&hosts[0], SHOP).await.is_err());
    says(&hosts[0], "account set shop clients.passwords=true", "clients.passwords: false -> true");
    let mut strangers = Vec::new();
    for host in &hosts {
        host.until("shop", |shop| shop["document"]["clients"]["passwords"] == true).await;
        assert!(version(host, "127.0.0.1").await.is_err());
        assert!(version(host, SHOP).await.unwrap().contains("etcdserver"));
        for path in ["/metrics", "/health", "/debug/vars"] {
            let response = page(SHOP, host.setup.client, anonymous.clone(), path).await.unwrap();
            assert!(response.contains(" 403 "), "{response}");
        }
        strangers.push(grpc_as(SHOP, host.setup.client, &anonymous).await.unwrap());
    }
    for stranger in &mut strangers {
        assert_learns_nothing(stranger, Code::PermissionDenied).await;
    }

    add_user(&mut owner, "root", &["root"]).await;
    enable(&mut owner).await;
    for stranger in &mut strangers {
        assert_learns_nothing(stranger, Code::InvalidArgument).await;
        assert!(token(stranger, "root", "wrong").await.is_err());
        assert_eq!(get(&mut login(stranger, "root").await, "key").await.as_deref(), Some("secret"));
    }
    let root = token(&strangers[0], "root", "root").await.unwrap();
    let range = async |token| {
        gateway(&hosts[1], &anonymous, "kv/range", token, json!({ "key": "a2V5" })).await
    };
    assert!(range(&root).await.contains("c2VjcmV0"));
    assert!(range("").await.contains("user name is empty"));

    // Neither an old token nor an open watch outlasts authentication.
    let mut user = strangers[1].with_token(&root);
    let (_requests, mut events) = watch_everything(&mut user).await;
    disable(&mut owner).await.unwrap();
    owner.put("later", "secret").await;
    let event: Result<Option<pb::WatchResponse>, _> = soon(events.message()).await;
    assert_eq!(event.unwrap_err().code(), Code::PermissionDenied);
    assert_learns_nothing(&mut user, Code::PermissionDenied).await;
    assert!(range(&root).await.contains("need a certificate"));
}

#[tokio::test]
async fn the_gateway_of_an_account_with_users_takes_any_of_its_certificates() {
    let host = Host::start(&[DOMAIN]);
    let named = host.create("shop").await;
    let root = enable_authentication(&mut host.connect(&named).await).await;
    says(&host, "account credentials shop --out proxy --user=", "for no user of shop");
    let nameless = read_credentials(&host, "proxy");

    for credentials in [&named, &nameless] {
        let config = credentials.config();
        let put =
            async |token| gateway(&host, &config, "kv/put", token, json!({ "key": "YQ==" })).await;
        assert!(put("").await.contains("user name is empty"));
        assert!(put(&root).await.contains("revision"));
    }

    // Through a proxy with this certificate, an anonymous client stays anonymous.
    assert!(put(&mut host.connect(&nameless).await, "key").await.is_err());
    assert!(put(&mut host.connect(&named).await, "key").await.is_ok());
}
