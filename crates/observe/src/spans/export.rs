//! Exports spans as etcd does: OTLP over plaintext gRPC, one batch at a time. A failed batch is
//! dropped and counted, not retried.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, header};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

use super::Counts;
use super::call::Finished;
use super::message;
use config::Tracing;
use wire::grpc::{PREFIX, frame};
use wire::otlp::{ExportTraceServiceResponse, Resource};

/// Calls in one batch.
const MAX_BATCH_CALLS: usize = 128;
/// Limit on one export, including the connection.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Limit on the size of the collector's response.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
const METHOD: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

type Connection = SendRequest<Full<Bytes>>;

/// The task that sends finished spans to the collector.
#[derive(Debug)]
pub struct Exporter {
    address: String,
    resource: Resource,
    queue: mpsc::Receiver<Finished>,
    counts: Arc<Counts>,
    batch_delay: Duration,
    connection: Option<Connection>,
    /// The last export succeeded. Only changes are logged.
    healthy: bool,
}

impl Exporter {
    pub(super) fn new(
        settings: &Tracing,
        queue: mpsc::Receiver<Finished>,
        counts: Arc<Counts>,
        batch_delay: Duration,
    ) -> Self {
        Self {
            address: settings.address.clone(),
            resource: message::resource(settings),
            queue,
            counts,
            batch_delay,
            connection: None,
            healthy: true,
        }
    }

    /// Exports spans until the tracer is dropped and the queue is empty.
    pub async fn run(mut self) {
        let mut batch = Vec::with_capacity(MAX_BATCH_CALLS);
        while let Some(first) = self.queue.recv().await {
            batch.push(first);
            self.fill(&mut batch).await;
            self.export(&mut batch).await;
        }
    }

    /// Adds calls until the batch is full or the batch delay has passed.
    async fn fill(&mut self, batch: &mut Vec<Finished>) {
        let until = Instant::now() + self.batch_delay;
        while batch.len() < MAX_BATCH_CALLS {
            let Ok(Some(next)) = timeout_at(until, self.queue.recv()).await else { return };
            batch.push(next);
        }
    }

    async fn export(&mut self, batch: &mut Vec<Finished>) {
        let spans: u64 = batch.iter().map(Finished::spans).sum();
        let request = frame(&message::request(self.resource.clone(), batch));
        batch.clear();
        let result = timeout(EXPORT_TIMEOUT, self.send(request)).await;
        let result = result.unwrap_or_else(|_| Err("the collector timed out".to_owned()));
        let rejected = result.as_ref().map_or(spans, |rejected| (*rejected).min(spans));
        self.counts.dropped.fetch_add(rejected, Relaxed);
        self.counts.exported.fetch_add(spans - rejected, Relaxed);
        let address = self.address.as_str();
        match (result, self.healthy) {
            (Err(error), was_healthy) => {
                self.connection = None;
                if was_healthy {
                    tracing::warn!(
                        address,
                        error,
                        "spans are dropped; see --distributed-tracing-address"
                    );
                }
                self.healthy = false;
            }
            (Ok(_), false) => {
                tracing::info!(address, "span export recovered");
                self.healthy = true;
            }
            (Ok(_), true) => {}
        }
    }

    /// Sends one request and returns the number of rejected spans.
    async fn send(&mut self, request: Bytes) -> Result<u64, String> {
        let mut connection = match self.connection.take().filter(|open| !open.is_closed()) {
            Some(open) => open,
            None => connect(&self.address).await?,
        };
        let request = Request::post(format!("http://{}{METHOD}", self.address))
            .header(header::CONTENT_TYPE, "application/grpc")
            .header(header::TE, "trailers")
            .body(Full::new(request))
            .map_err(|error| error.to_string())?;
        connection.ready().await.map_err(|error| error.to_string())?;
        let response = connection.send_request(request).await.map_err(|error| error.to_string())?;
        let rejected = rejected_spans(response).await?;
        self.connection = Some(connection);
        Ok(rejected)
    }
}

async fn connect(address: &str) -> Result<Connection, String> {
    let socket = TcpStream::connect(address).await.map_err(|error| error.to_string())?;
    let io = TokioIo::new(socket);
    let (sender, connection) = http2::handshake::<_, _, Full<Bytes>>(TokioExecutor::new(), io)
        .await
        .map_err(|error| error.to_string())?;
    // The next request reports any connection error.
    tokio::spawn(async move { drop(connection.await) });
    Ok(sender)
}

async fn rejected_spans<B>(response: http::Response<B>) -> Result<u64, String>
where
    B: http_body::Body<Data = Bytes, Error = hyper::Error>,
{
    if !response.status().is_success() {
        return Err(format!("HTTP status {}", response.status()));
    }
    let (head, body) = response.into_parts();
    let body = http_body_util::Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(|error| error.to_string())?;
    let status = body.trailers().and_then(|trailers| trailers.get("grpc-status"));
    match status.or_else(|| head.headers.get("grpc-status")) {
        Some(status) if status == "0" => {}
        Some(status) => return Err(format!("gRPC status {status:?}")),
        None => return Err("the response has no gRPC status".to_owned()),
    }
    let message = body.to_bytes();
    let message = message.slice(PREFIX.min(message.len())..);
    let response =
        ExportTraceServiceResponse::decode(message).map_err(|error| error.to_string())?;
    let rejected = response.partial_success.map_or(0, |partial| partial.rejected_spans);
    Ok(u64::try_from(rejected).unwrap_or_default())
}
