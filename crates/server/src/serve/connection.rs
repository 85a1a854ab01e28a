//! Serves one connection after its handshake, whether a listener or a host has accepted it.

use std::sync::Arc;

use dashboard::Dashboard;
use futures::future::BoxFuture;
use grpc::{ByteStream, ConnectionError, Peer, serve_connection};
use observe::connections::{Counted, Presented};
use peers::PeerService;
use services::{Audience, Services};

use super::pages::ListenerHttp;
use super::{Parts, Traffic};
use crate::http::{Access, Pages};

/// How a connection's bytes have travelled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transport {
    Plaintext,
    Tls,
}

/// What answers the requests of a member's connections.
pub(super) struct Handlers {
    services: Services,
    peers: Option<PeerService>,
    dashboard: Option<Arc<Dashboard>>,
    settings: grpc::Settings,
    access: Arc<Access>,
    gateway: bool,
}

impl Handlers {
    pub(super) fn of(parts: &Parts, audience: Audience) -> Self {
        Self {
            services: parts.services.for_audience(audience),
            peers: parts.peers.clone(),
            dashboard: parts.dashboard.clone(),
            settings: parts.settings,
            access: Arc::new(parts.access.clone()),
            gateway: parts.gateway,
        }
    }

    /// Serves a connection until it ends. `shutdown` sends GOAWAY.
    ///
    /// No parameter is generic, because each further type would have both HTTP servers compiled
    /// once more.
    pub(super) async fn serve(
        &self,
        traffic: Traffic,
        transport: Transport,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        shutdown: BoxFuture<'_, ()>,
    ) -> Result<(), ConnectionError> {
        let _counted = self.count(presented(traffic, &peer));
        if traffic == Traffic::Peers {
            // Boxed, like the dashboard's, to keep the future of a client's connection small.
            return Box::pin(self.serve_peer(stream, peer, shutdown)).await;
        }
        let secure = transport == Transport::Tls;
        if let (Traffic::Dashboard, Some(api)) = (traffic, &self.dashboard) {
            dashboard::serve_connection(&**api, stream, peer, secure, shutdown).await;
            return Ok(());
        }

        let services = self.services.clone();
        let pages = Pages::new(services.clone())
            .guarded(Arc::clone(&self.access), secure)
            .of_peer(peer.clone(), self.gateway);
        let pages = ListenerHttp::new(traffic, pages);
        let mut settings = self.settings;
        settings.grpc = matches!(traffic, Traffic::All | Traffic::Grpc);
        settings.http1 = traffic != Traffic::Grpc;
        // Without TLS, HTTP endpoints need HTTP/1: etcd tells them from gRPC by the HTTP version.
        settings.http2 = settings.grpc || secure;
        // On a TLS port shared with HTTP, etcd uses Go's HTTP/2 server, which does not limit pings.
        if secure && settings.http1 {
            settings.min_ping_interval = None;
        }
        serve_connection(stream, peer, services, pages, settings, shutdown).await
    }

    fn count(&self, certificate: Option<Presented>) -> Counted<'_> {
        if let Some(certificate) = &certificate {
            self.services.examiner().note_client(certificate);
        }
        self.services.metrics.connections.add(certificate)
    }

    async fn serve_peer(
        &self,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        shutdown: BoxFuture<'_, ()>,
    ) -> Result<(), ConnectionError> {
        let Some(service) = self.peers.clone() else { return Ok(()) };
        let pages = Pages::new(self.services.clone()).of_peer(peer.clone(), false);
        let pages = ListenerHttp::new(Traffic::Peers, pages);
        let settings = service.settings();
        serve_connection(stream, peer, service, pages, settings, shutdown).await
    }
}

/// The certificate of a client. Another member watches over its own.
fn presented(traffic: Traffic, peer: &Peer) -> Option<Presented> {
    if traffic == Traffic::Peers { None } else { diagnosis::presented(peer) }
}
