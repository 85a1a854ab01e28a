//! A real gRPC client on the simulated network.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::sync::mpsc;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::machine::addresses::client_url;
use crate::machine::stream::{NodeNetwork, Stream};
use crate::runtime::node::Node;

/// The connect timeout, and the interval and timeout of HTTP/2 keep-alive pings.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// The capacity of a stream's request channel.
const REQUEST_BUFFER: usize = 16;

/// A client of one member.
#[derive(Clone)]
pub(crate) struct Client {
    grpc: Grpc<Channel>,
}

/// A call whose response nobody reads. Dropping it cancels the call.
pub(crate) struct Unread {
    _response: Streaming<()>,
}

#[derive(Clone)]
struct Connector(NodeNetwork);

impl tower_service::Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let called = self.0.call(uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(0));
        Box::pin(async move { called.await.map(TokioIo::new) })
    }
}

impl Client {
    /// Must be called on a host, because the connection is a task.
    pub(crate) fn new(network: &NodeNetwork, member: Node) -> Self {
        Self::with_window(network, member, None)
    }

    /// Like [`Self::new`], with an HTTP/2 stream window in bytes.
    pub(crate) fn with_window(network: &NodeNetwork, member: Node, window: Option<u32>) -> Self {
        let endpoint = Endpoint::from_shared(client_url(member)).expect("a URL");
        let endpoint = endpoint
            .connect_timeout(KEEP_ALIVE)
            .initial_stream_window_size(window)
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE);
        Self::on(endpoint.connect_with_connector_lazy(Connector(network.clone())))
    }

    pub(crate) fn on(channel: Channel) -> Self {
        Self { grpc: Grpc::new(channel) }
    }

    /// Makes a unary call with a timeout.
    pub(crate) async fn call<Q, R>(
        &mut self,
        path: &'static str,
        request: Q,
        timeout: Duration,
    ) -> Result<R, Status>
    where
        Q: Message + Default + Send + 'static,
        R: Message + Default + Send + 'static,
    {
        let call = async {
            self.ready().await?;
            let codec = ProstCodec::<Q, R>::default();
            let path = PathAndQuery::from_static(path);
            self.grpc.unary(Request::new(request), path, codec).await
        };
        match tokio::time::timeout(timeout, call).await {
            Ok(answered) => answered.map(tonic::Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded("client timeout")),
        }
    }

    /// Sends one request and waits for the headers of its response.
    pub(crate) async fn call_without_reading<Q: Message + Default + 'static>(
        &mut self,
        path: &'static str,
        request: Q,
        timeout: Duration,
    ) -> Result<Unread, Status> {
        let call = async {
            self.ready().await?;
            let codec = ProstCodec::<Q, ()>::default();
            let path = PathAndQuery::from_static(path);
            self.grpc.server_streaming(Request::new(request), path, codec).await
        };
        let answered = tokio::time::timeout(timeout, call).await;
        let answered = answered.map_err(|_| Status::deadline_exceeded("client timeout"))?;
        Ok(Unread { _response: answered?.into_inner() })
    }

    /// Opens a bidirectional stream. Dropping the sender half-closes it.
    pub(crate) async fn open_stream<Q, R>(
        &mut self,
        path: &'static str,
        timeout: Duration,
    ) -> Result<(mpsc::Sender<Q>, Streaming<R>), Status>
    where
        Q: Message + Default + Send + Sync + 'static,
        R: Message + Default + Send + 'static,
    {
        let (sender, receiver) = mpsc::channel(REQUEST_BUFFER);
        let requests = futures::stream::unfold(receiver, |mut receiver| async move {
            receiver.recv().await.map(|request: Q| (request, receiver))
        });
        let open = async {
            self.ready().await?;
            let codec = ProstCodec::<Q, R>::default();
            self.grpc
                .streaming(Request::new(requests), PathAndQuery::from_static(path), codec)
                .await
        };
        let opened = tokio::time::timeout(timeout, open).await;
        let opened = opened.map_err(|_| Status::deadline_exceeded("client timeout"))?;
        Ok((sender, opened?.into_inner()))
    }

    async fn ready(&mut self) -> Result<(), Status> {
        self.grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))
    }
}
