//! Authentication by client certificate.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use grpc::{Context, Peer, Service, Settings, Status, serve_connection};
use prost::Message;
use security::ClientCertificate;
use server::http::Pages;
use services::{Authentication, Method, Services};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;
use wire::etcdserverpb as pb;

use crate::auth::support::{AuthServer, READ_WRITE, disable, put_of, simple, token};

fn context(common_name: Option<&str>, metadata: &[(&'static str, &str)]) -> Context {
    let certificate = common_name
        .map(|name| Arc::new(ClientCertificate { common_name: name.into(), ..Default::default() }));
    let mut context =
        Context { peer: Peer { certificate, ..Peer::default() }, ..Context::default() };
    for (name, value) in metadata {
        context.metadata.append(name.parse().unwrap(), value.parse().unwrap());
    }
    context
}

async fn put(services: &Services, context: Context) -> Result<(), Status> {
    let message = Bytes::from(put_of("a").encode_to_vec());
    services.unary(Method::Put, context, message).await.map(drop)
}

async fn fixture(certificates: bool) -> AuthServer {
    let authentication = Authentication { certificates, ..simple(Duration::from_secs(300)) };
    let mut fixture =
        AuthServer::of(Arc::new(journal::MemoryJournal::default()), authentication).await;
    fixture.user("alice", &[(READ_WRITE, "a", "")]).await;
    fixture
}

fn outcome(result: Result<(), Status>) -> String {
    result.err().map_or_else(|| "ok".to_owned(), |status| status.message.into_owned())
}

#[tokio::test]
async fn common_name_is_the_user() {
    let fixture = fixture(true).await;
    let services = &fixture.server.services;
    let no_user = "etcdserver: user name is empty";
    assert_eq!(outcome(put(services, context(Some("alice"), &[])).await), "ok");
    assert_eq!(outcome(put(services, context(None, &[])).await), no_user);
    let eve = put(services, context(Some("eve"), &[])).await;
    assert_eq!(outcome(eve), "etcdserver: permission denied");
    // A token takes precedence, even an invalid one.
    let root = token(&fixture.anonymous, "root", "root").await.unwrap();
    let with_token = put(services, context(Some("eve"), &[("token", &root)])).await;
    assert_eq!(outcome(with_token), "ok");
    let wrong = put(services, context(Some("alice"), &[("token", "nonsense")])).await;
    assert_eq!(outcome(wrong), "etcdserver: invalid auth token");
    // The certificate of a grpc-gateway identifies no user.
    let through = context(Some("alice"), &[("grpcgateway-accept", "application/json")]);
    assert_eq!(outcome(put(services, through).await), no_user);
    let built_in = Context { gateway: true, ..context(Some("alice"), &[]) };
    assert_eq!(outcome(put(services, built_in).await), no_user);
}

/// As in etcd, such a client is authenticated but is not a user.
#[tokio::test]
async fn certificate_without_a_name_has_no_permissions() {
    let mut parameters = rcgen::CertificateParams::default();
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    let certificate = parameters.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
    let caller = ClientCertificate::from_chain(Some(&[certificate.der().clone()]));
    assert_eq!(&*caller.unwrap().common_name, "");
    let fixture = fixture(true).await;
    let call = async |method, message: Vec<u8>| {
        let services = &fixture.server.services;
        outcome(services.unary(method, context(Some(""), &[]), message.into()).await.map(drop))
    };
    let grant = pb::LeaseGrantRequest { ttl: 60, id: 0 }.encode_to_vec();
    assert_eq!(call(Method::LeaseGrant, grant).await, "ok");
    assert_eq!(call(Method::Status, Vec::new()).await, "ok");
    assert_eq!(call(Method::MemberList, Vec::new()).await, "ok");
    // etcdctl's health check reads a key and treats this error as healthy.
    let read = pb::RangeRequest { key: "health".into(), ..Default::default() }.encode_to_vec();
    assert_eq!(call(Method::Range, read).await, "etcdserver: permission denied");
    let compact = pb::CompactionRequest { revision: 1, ..Default::default() }.encode_to_vec();
    assert_eq!(call(Method::Compact, compact).await, "etcdserver: user name is empty");
}

#[tokio::test]
async fn common_name_is_ignored_without_client_cert_auth() {
    let fixture = fixture(false).await;
    let refused = put(&fixture.server.services, context(Some("alice"), &[])).await.unwrap_err();
    assert_eq!(refused.code as i32, Code::InvalidArgument as i32);
    assert_eq!(refused.message, "etcdserver: user name is empty");
}

#[tokio::test]
async fn only_root_compacts_by_certificate() {
    let fixture = fixture(true).await;
    let services = &fixture.server.services;
    put(services, context(Some("root"), &[])).await.unwrap();
    let request =
        || Bytes::from(pb::CompactionRequest { revision: 1, ..Default::default() }.encode_to_vec());
    let compact = |name| services.unary(Method::Compact, context(Some(name), &[]), request());
    let denied = compact("alice").await.map(drop);
    assert_eq!(outcome(denied), "etcdserver: permission denied");
    compact("root").await.map(drop).unwrap();
}

/// Sends a put through the gateway from a client with this common name.
async fn through_the_gateway(fixture: &AuthServer, common_name: Option<&str>) -> String {
    let services = fixture.server.services.clone();
    let peer = context(common_name, &[]).peer;
    let pages = Pages::new(services.clone()).of_peer(peer.clone(), true);
    let (mut client, socket) = tokio::io::duplex(64 << 10);
    tokio::spawn(async move {
        let settings = Settings::default();
        drop(serve_connection(socket, peer, services, pages, settings, pending()).await);
    });
    let body = r#"{"key":"YQ==","value":"dg=="}"#;
    let request = format!(
        "POST /v3/kv/put HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {}\r\n\r\n\
         {body}",
        body.len()
    );
    client.write_all(request.as_bytes()).await.unwrap();
    let mut result = String::new();
    client.read_to_string(&mut result).await.unwrap();
    result
}

#[tokio::test]
async fn the_gateway_refuses_a_certificate_that_would_name_its_user() {
    let mut fixture = fixture(true).await;
    let refused = "CommonName of client sending a request against gateway will be ignored and not \
                   used as expected";
    for name in ["alice", "eve"] {
        let result = through_the_gateway(&fixture, Some(name)).await;
        assert!(result.starts_with("HTTP/1.1 400 "), "{result}");
        assert!(result.contains(refused), "{result}");
    }
    // Without a common name the client needs a token, as on any other connection.
    for name in [None, Some("")] {
        let result = through_the_gateway(&fixture, name).await;
        assert!(result.contains("etcdserver: user name is empty"), "{result}");
    }
    disable(&mut fixture.root).await.unwrap();
    let result = through_the_gateway(&fixture, Some("alice")).await;
    assert!(result.starts_with("HTTP/1.1 200 "), "{result}");
}

#[tokio::test]
async fn gateway_accepts_a_certificate_without_client_cert_auth() {
    let fixture = fixture(false).await;
    let result = through_the_gateway(&fixture, Some("alice")).await;
    assert!(result.contains("etcdserver: user name is empty"), "{result}");
}
