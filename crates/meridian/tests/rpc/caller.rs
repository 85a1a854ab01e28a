//! The client certificate of a connection reaches the service.

use std::future::{Future, pending};
use std::sync::Arc;

use bytes::Bytes;
use engine::Options;
use grpc::{
    Context, Messages, MethodKind, Payload, Peer, Requests, Service, Settings, Status, frame,
    serve_connection,
};
use journal::MemoryJournal;
use observe::metrics::Meter;
use security::ClientCertificate;
use server::http::Pages;
use services::{Method, Services};
use tokio::net::TcpListener;
use wire::etcdserverpb as pb;

use super::support::{Client, services};

/// Responds to every unary call with the common name of the client certificate.
#[derive(Clone)]
struct WhoAmI(Services);

impl Service for WhoAmI {
    type Method = Method;

    fn route(&self, path: &str) -> Result<(Method, MethodKind), Status> {
        self.0.route(path)
    }

    fn meter(&self, method: Method) -> Meter {
        self.0.meter(method)
    }

    fn unary(
        &self,
        _: Method,
        context: Context,
        _: Bytes,
    ) -> impl Future<Output = Result<Payload, Status>> + Send {
        let name = context.peer.common_name().map_or("anonymous", |name| name).to_owned();
        let reply = pb::StatusResponse { version: name, ..Default::default() };
        std::future::ready(Ok(Payload::Whole(frame(&reply))))
    }

    fn server_stream(
        &self,
        _: Method,
        _: Context,
        _: Bytes,
    ) -> impl Future<Output = Result<Messages, Status>> + Send {
        pending()
    }

    fn bidirectional(&self, _: Method, _: Context, _: Requests) -> Result<Messages, Status> {
        Ok(Box::pin(futures::stream::pending()))
    }
}

async fn name_seen_for(certificate: Option<ClientCertificate>) -> String {
    let (_, services) = services(Arc::new(MemoryJournal::default()), Options::default()).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (socket, from) = listener.accept().await.unwrap();
        let peer =
            Peer { address: Some(from), certificate: certificate.map(Arc::new), login: None };
        let pages = Pages::new(services.clone());
        let settings = Settings::default();
        drop(serve_connection(socket, peer, WhoAmI(services), pages, settings, pending()).await);
    });
    let mut client = Client::of(address).await;
    let path = "/etcdserverpb.Maintenance/Status";
    let reply: pb::StatusResponse = client.call(path, pb::StatusRequest {}).await.unwrap();
    reply.version
}

#[tokio::test]
async fn service_sees_the_client_certificate() {
    let alice = ClientCertificate { common_name: "alice".into(), ..Default::default() };
    assert_eq!(name_seen_for(Some(alice)).await, "alice");
    assert_eq!(name_seen_for(None).await, "anonymous");
}
