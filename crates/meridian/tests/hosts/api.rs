//! The admin API: its answers, its guards and its limits. The harness holds every answer to the
//! OpenAPI description.

use std::pin::pin;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::support::Host;
use crate::support::soon;
use crate::tls::support::Ca;

/// Sends `request` as it is, and returns the whole response.
async fn send(host: &Host, request: &str) -> String {
    let mut stream = TcpStream::connect(host.setup.admin).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    soon(stream.read_to_string(&mut response)).await.unwrap();
    response
}

async fn names(host: &Host) -> Vec<String> {
    let list = host.call("GET", "/v1/accounts", Value::Null).await;
    let accounts = list["accounts"].as_array().unwrap().iter();
    accounts.map(|account| account["name"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn a_put_is_idempotent_and_changes_a_serving_account() {
    let host = Host::start(&[]);
    let put = async |query: &str, quota: &str| {
        let document = json!({ "name": "shop", "quota": quota });
        let (status, plan) =
            host.try_call("PUT", &format!("/v1/accounts/shop{query}"), document).await;
        format!("{status} {}", plan["accounts"][0]["action"].as_str().unwrap())
    };

    assert_eq!(put("?dry_run=true", "1GiB").await, "200 create");
    assert!(names(&host).await.is_empty());
    assert_eq!(put("", "1GiB").await, "201 create");
    assert_eq!(put("", "1024MiB").await, "200 keep");
    host.process.says(&["created an account", "shop", "2GiB -> 1GiB", "127.0.0.1"]);

    // To look at an account does not load it.
    let new = host.call("GET", "/v1/accounts/shop", Value::Null).await;
    assert_eq!((&new["state"], &new["members"]), (&json!("new"), &json!({})));

    let mut client = host.connect(&host.credentials("shop", json!({})).await).await;
    client.put("key", "value").await;
    assert_eq!(put("", "3GiB").await, "200 change");
    let serving = host.call("GET", "/v1/accounts/shop", Value::Null).await;
    assert_eq!((&serving["id"], &serving["document"]["quota"]), (&new["id"], &json!("3GiB")));
    let member = &serving["members"]["default"];
    assert_eq!((&member["store"]["keys"], &member["connections"]), (&json!(1), &json!(1)));

    for path in ["/v1/accounts", "/v1/accounts/shop", "/v1/hosts", "/v1/residents"] {
        let answer = host.call("GET", path, Value::Null).await.to_string();
        assert!(!answer.contains("PRIVATE KEY") && !answer.contains("secret"), "{answer}");
    }
}

#[tokio::test]
async fn a_request_with_an_id_touches_no_other_account() {
    let host = Host::start(&[]);
    host.create("shop").await;
    let shop = host.call("GET", "/v1/accounts/shop", Value::Null).await;
    let id = shop["id"].as_str().unwrap();

    let create = format!("/v1/accounts/gone?id={id}");
    assert_eq!(host.try_call("PUT", &create, json!({ "name": "gone" })).await.0, 404);
    assert_eq!(names(&host).await, ["shop"]);

    for (method, path, body) in [
        ("PUT", "/v1/accounts/shop", json!({ "name": "shop", "quota": "1GiB" })),
        ("POST", "/v1/accounts/shop/credentials", json!({})),
        ("DELETE", "/v1/accounts/shop", Value::Null),
    ] {
        let before = host.call("GET", "/v1/accounts/shop", Value::Null).await;
        for (wrong, status) in [("0000000000000000", 404), ("", 400)] {
            let answer = host.try_call(method, &format!("{path}?id={wrong}"), body.clone()).await;
            assert_eq!(answer.0, status, "{method} {path}: {}", answer.1);
        }
        assert_eq!(host.call("GET", "/v1/accounts/shop", Value::Null).await, before);
        host.call(method, &format!("{path}?id={id}"), body).await;
    }
}

#[tokio::test]
async fn the_signer_changes_whenever_certificates_need_replacing() {
    let host = Host::start(&[]);
    host.create("shop").await;
    let signer_after = async |request: &str, body: Value| {
        host.call("POST", &format!("/v1/accounts/shop/{request}"), body).await;
        let shop = host.call("GET", "/v1/accounts/shop", Value::Null).await;
        shop["signer"].as_str().unwrap().to_owned()
    };

    let first = signer_after("credentials", json!({})).await;
    assert_eq!(signer_after("credentials", json!({})).await, first);
    let second = signer_after("credentials", json!({ "rotate": true })).await;
    assert_ne!(second, first);
    assert_eq!(signer_after("revoke", json!({ "issued": "old" })).await, second);
    assert_ne!(signer_after("revoke", json!({ "issued": "all" })).await, second);
}

#[tokio::test]
async fn a_wrong_request_is_refused_and_changes_nothing() {
    let host = Host::start(&[]);
    let hosts_ca = host.create("shop").await.ca;
    let ca = Ca::new("theirs").pem();
    let sharing = |name| json!({ "name": name, "clients": { "ca": ca } });
    let other = || json!({ "name": "other" });

    for (request, body, status, words) in [
        ("POST /v1/accounts", json!({ "name": "shop" }), 409, "exists already"),
        ("POST /v1/accounts?dryrun=true", other(), 400, "\"dryrun\" is unknown"),
        ("POST /v1/accounts?dry_run=", other(), 400, "dry_run=true"),
        ("PUT /v1/accounts/shop", other(), 400, "cannot be renamed"),
        ("POST /v1/apply", json!([other(), { "name": "b", "copies": 0 }]), 400, "copies"),
        ("POST /v1/apply", json!([other(), { "name": "b", "regions": ["x"] }]), 409, "no host"),
        ("POST /v1/apply", json!([sharing("a"), sharing("b")]), 409, "a and b both trust"),
        ("POST /v1/apply", json!({ "name": "a", "clients": { "ca": hosts_ca } }), 409, "hosts"),
        ("POST /v1/apply", json!({ "name": "a", "clients": { "ca_file": "x" } }), 400, "no files"),
        (
            "POST /v1/accounts/shop/credentials",
            json!({ "user": "a\n", "rotate": true }),
            400,
            "user",
        ),
        ("POST /v1/accounts/shop/credentials", json!({ "valid_for": "0" }), 400, "above 0"),
        ("POST /v1/accounts/shop/revoke", json!({ "issued": "old" }), 409, "in no rotation"),
        ("DELETE /v1/accounts/other", Value::Null, 404, "no account other"),
        ("POST /v1/hosts/default/drain", Value::Null, 409, "no other host"),
        ("DELETE /v1/hosts/default", Value::Null, 409, "is not down"),
        ("DELETE /v1/accounts", Value::Null, 405, "takes GET, POST"),
        ("GET /", Value::Null, 404, "/openapi.json"),
    ] {
        let (method, path) = request.split_once(' ').unwrap();
        let (found, answer) = host.try_call(method, path, body).await;
        let message = answer["error"].as_str().unwrap_or_default();
        assert!(found == status && message.contains(words), "{request}: {found} {answer}");
    }
    assert_eq!(names(&host).await, ["shop"]);
}

#[tokio::test]
async fn a_web_page_cannot_call_the_api_and_a_large_body_is_not_read() {
    let host = Host::start(&[]);
    host.create("shop").await;

    let delete = "DELETE /v1/accounts/shop HTTP/1.1\r\n";
    let issue = "POST /v1/accounts/shop/credentials HTTP/1.1\r\nHost: localhost\r\n";
    for (start, headers, status) in [
        (delete, "Host: localhost\r\nOrigin: http://localhost", 403),
        (delete, "Host: localhost\r\nSec-Fetch-Site: cross-site", 403),
        (delete, "Host: rebound.example.test", 403),
        ("OPTIONS /v1/accounts HTTP/1.1\r\n", "Host: localhost\r\nOrigin: null", 403),
        (issue, "Content-Type: text/plain", 415),
        (issue, "Content-Type: application/json\r\nContent-Length: 16777217", 413),
    ] {
        let response = send(&host, &format!("{start}{headers}\r\n\r\n")).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{headers}: {response}");
        assert!(!response.to_lowercase().contains("access-control-"), "{response}");
    }
    assert_eq!(host.call("GET", "/v1/accounts/shop", Value::Null).await["state"], "new");
}

#[tokio::test]
async fn a_connection_beyond_the_limit_waits_for_a_free_place() {
    let host = Host::start(&[]);
    let mut idle = Vec::new();
    for _ in 0..256 {
        idle.push(TcpStream::connect(host.setup.admin).await.unwrap());
    }

    let mut next = pin!(send(&host, "GET /v1/residents HTTP/1.1\r\nHost: localhost\r\n\r\n"));
    assert!(timeout(Duration::from_millis(300), &mut next).await.is_err());
    idle.pop();
    assert!(next.await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test]
async fn many_accounts_are_applied_in_batches() {
    let host = Host::start(&[]);
    let ca = Ca::new("shared").pem();
    let document = |number: usize, client: usize| {
        let clients = json!({ "ca": ca, "names": [format!("client-{client}")] });
        json!({ "name": format!("a{number}"), "clients": clients })
    };
    let apply = async |documents: Value| {
        let plan = host.call("POST", "/v1/apply", documents).await;
        let actions = plan["accounts"].as_array().unwrap().iter().map(|it| &it["action"]);
        actions.filter(|action| *action != "keep").count()
    };

    let all: Value = (0..130).map(|number| document(number, number)).collect();
    assert_eq!(apply(all.clone()).await, 130);
    assert_eq!(apply(all).await, 0);

    // Two accounts can exchange their clients, and the others stay.
    assert_eq!(apply(json!([document(0, 1), document(1, 0)])).await, 2);
    assert_eq!(names(&host).await.len(), 130);
    let (status, refusal) = host.try_call("POST", "/v1/apply", document(130, 129)).await;
    assert_eq!((status, &refusal["account"]), (409, &json!("a130")), "{refusal}");
}
