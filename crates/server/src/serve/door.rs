//! A member's way in for connections that its owner has accepted, as a host does for its accounts.
//!
//! Such a connection runs in its owner's task, so the member cannot abort it. Instead each one
//! watches the [`Phase`], and ends by itself when the member's drain is over.

use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use futures::future::BoxFuture;
use grpc::{ByteStream, Peer};
use services::{Audience, Services};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{Instrument, Span};

use super::connection::{Handlers, Transport};
use super::{Parts, SHORT_DRAIN, Traffic};

/// How far a member is in its life. It only moves forward.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The member does not run yet, and connections wait.
    #[default]
    Starting,
    Serving,
    /// Connections have been told to go away, and finish their calls.
    Draining,
    Closed,
}

/// The member's side of its doors. Dropping it closes them.
pub(crate) struct Doorway {
    /// Each connection holds a receiver, so that the number of receivers is that of connections.
    phase: watch::Sender<Phase>,
    /// The span in which the member was opened, for the log lines of its connections.
    span: Span,
}

impl Default for Doorway {
    fn default() -> Self {
        Self { phase: watch::Sender::default(), span: Span::current() }
    }
}

impl Doorway {
    pub(crate) fn door(&self, parts: &Parts, audience: Audience) -> Door {
        let handlers = Handlers::of(parts, audience);
        let services = parts.services.clone();
        Door(Arc::new(Inner {
            handlers,
            services,
            phase: self.phase.clone(),
            span: self.span.clone(),
        }))
    }

    /// Lets the waiting connections in.
    pub(super) fn open(&self) {
        self.phase.send_replace(Phase::Serving);
    }

    /// Sends GOAWAY on all connections, and lets no further one in.
    pub(super) fn begin_drain(&self) {
        self.phase.send_replace(Phase::Draining);
    }

    /// Waits at most `drain` for the connections to end, and closes the remaining ones.
    pub(super) async fn close_within(self, drain: Duration) {
        if timeout(drain, self.phase.closed()).await.is_ok() {
            return;
        }
        // The audit records of the calls that are cut off must be written before the member ends.
        self.phase.send_replace(Phase::Closed);
        drop(timeout(SHORT_DRAIN, self.phase.closed()).await);
    }
}

impl Drop for Doorway {
    fn drop(&mut self) {
        self.phase.send_replace(Phase::Closed);
    }
}

/// Gives connections to a member that has no listeners. Cheap to clone. Once the member stops, its
/// methods close the connection and return at once.
#[derive(Clone)]
pub struct Door(Arc<Inner>);

struct Inner {
    handlers: Handlers,
    /// Those for the owner. The handlers may have another audience.
    services: Services,
    phase: watch::Sender<Phase>,
    span: Span,
}

impl Door {
    /// Serves a client whose TLS the caller has ended, until the connection ends. `shutdown` or the
    /// member's stop sends GOAWAY. Dropping the future closes the connection.
    pub async fn serve_client(
        &self,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        shutdown: impl Future<Output = ()> + Send,
    ) {
        self.serve(Traffic::All, stream, peer, Box::pin(shutdown)).await;
    }

    /// Serves a connection from another member of the same store, until it ends.
    pub async fn serve_peer(&self, stream: Box<dyn ByteStream>) {
        self.serve(Traffic::Peers, stream, Peer::default(), Box::pin(std::future::pending())).await;
    }

    /// The member's services, with its engine and its metrics. They answer the member's owner, so
    /// unlike a client's connection they conceal nothing of the host.
    #[must_use]
    pub fn services(&self) -> &Services {
        &self.0.services
    }

    #[boxed]
    async fn serve(
        &self,
        traffic: Traffic,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        mut shutdown: BoxFuture<'_, ()>,
    ) {
        let phase = self.0.phase.subscribe();
        tokio::select! {
            biased;
            () = reached(phase.clone(), Phase::Serving) => {}
            () = &mut shutdown => return,
        }
        if *phase.borrow() != Phase::Serving {
            return;
        }

        let go_away = async {
            tokio::select! {
                () = reached(phase.clone(), Phase::Draining) => {}
                () = shutdown => {}
            }
        };
        let cut_off = async {
            if traffic != Traffic::Peers {
                return reached(phase.clone(), Phase::Closed).await;
            }
            reached(phase.clone(), Phase::Draining).await;
            drop(timeout(SHORT_DRAIN, reached(phase.clone(), Phase::Closed)).await);
        };

        let address = peer.address;
        let connection = async {
            let served =
                self.0.handlers.serve(traffic, Transport::Tls, stream, peer, Box::pin(go_away));
            if let Err(error) = served.await {
                tracing::debug!(?address, %error, "connection failed");
            }
        };
        tokio::select! {
            biased;
            () = connection.instrument(self.0.span.clone()) => {}
            () = cut_off => {}
        }
    }
}

async fn reached(mut phase: watch::Receiver<Phase>, wanted: Phase) {
    drop(phase.wait_for(|phase| *phase >= wanted).await);
}
