//! Oversized and deeply nested bodies get an error and do not harm the server.

use super::http::{Exchange, post};
use crate::support::Server;

#[tokio::test]
async fn oversized_bodies_are_rejected() {
    let server = Server::start().await;
    let value = "AAAA".repeat(1_000_000);
    let large =
        post(&server, "/v3/kv/put", &format!(r#"{{"key":"YQ==","value":"{value}"}}"#)).await;
    let expected =
        r#"{"code":8,"message":"grpc: received message larger than max (3000008 vs. 2097152)"}"#;
    assert_eq!((large.code, &*large.body), (429, expected));
    let half = post(
        &server,
        "/v3/kv/put",
        &format!(r#"{{"key":"YQ==","value":"{}"}}"#, &value[..2_400_000]),
    )
    .await;
    assert_eq!(
        (half.code, &*half.body),
        (400, r#"{"code":3,"message":"etcdserver: request is too large"}"#)
    );
    // The server stops reading an endless body.
    let mut endless = Exchange::open(&server, "/v3/kv/put").await;
    let spaces = " ".repeat(1 << 20);
    for _ in 0..9 {
        endless.chunk(&spaces).await;
    }
    let response = endless.head().await;
    assert!(response.starts_with("http/1.1 429 "), "{response}");
}

#[tokio::test]
async fn deep_nesting_is_refused() {
    let server = Server::start().await;
    for depth in [129, 256, 5_000, 200_000] {
        let lists = format!(r#"{{"x":{}"#, "[".repeat(depth));
        let response = post(&server, "/v3/kv/range", &lists).await;
        let expected = if depth < 10_000 { "unexpected EOF" } else { "nested too deeply" };
        assert!(response.code == 400 && response.body.contains(expected), "{response:?}");
        let txn = r#"{"success":[{"request_txn":"#.repeat(depth);
        let response = post(&server, "/v3/kv/txn", &txn).await;
        assert_eq!(response.code, 400, "{}", response.body);
        let closed = format!("{txn}{{}}{}", "}]}".repeat(depth));
        let response = post(&server, "/v3/kv/txn", &closed).await;
        assert!(matches!(response.code, 400 | 429), "{depth}: {}", response.body);
    }
    let response = post(&server, "/v3/kv/range", r#"{"key":"YQ=="}"#).await;
    assert_eq!(response.code, 200);
}

#[tokio::test]
async fn many_small_elements_are_handled() {
    let server = Server::start().await;
    let compares = format!(r#"{{"compare":[{}]}}"#, vec!["{}"; 100_000].join(","));
    let response = post(&server, "/v3/kv/txn", &compares).await;
    assert_eq!(
        (response.code, &*response.body),
        (400, r#"{"code":3,"message":"etcdserver: too many operations in txn request"}"#)
    );
    let members: Vec<_> = (0..50_000).map(|number| format!(r#""m{number}":{number}"#)).collect();
    let response = post(&server, "/v3/lease/leases", &format!("{{{}}}", members.join(","))).await;
    assert_eq!(response.code, 200);
}
