//! Exports spans as etcd does: OTLP over plaintext gRPC, one batch at a time. A failed batch is
//! dropped and counted, not retried.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use boxed::boxed;
use bytes::Bytes;
use config::Tracing;
use http_body_util::Full;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};
use wire::grpc::client::{Channel, Error};
use wire::grpc::{Code, frame};
use wire::otlp::{ExportTraceServiceResponse, Resource};

use super::Counts;
use super::call::Finished;
use super::message;

/// Calls in one batch.
const MAX_BATCH_CALLS: usize = 128;
/// Limit on one export, including the connection.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Limit on the size of the collector's response.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
const METHOD: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// The task that sends finished spans to the collector.
#[derive(Debug)]
pub struct Exporter {
    address: String,
    resource: Resource,
    queue: mpsc::Receiver<Finished>,
    counts: Arc<Counts>,
    batch_delay: Duration,
    connection: Option<Channel>,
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
    #[boxed]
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
        // The connection is put back only after a success, so a failure or a time-out closes it.
        let mut channel = match self.connection.take() {
            Some(open) if !open.is_closed() => open,
            _ => self.connect().await?,
        };
        let response = call(&mut channel, request).await.map_err(explain)?;
        self.connection = Some(channel);

        let rejected = response.partial_success.map_or(0, |partial| partial.rejected_spans);
        Ok(u64::try_from(rejected).unwrap_or_default())
    }

    async fn connect(&self) -> Result<Channel, String> {
        let socket = TcpStream::connect(&self.address).await.map_err(|error| error.to_string())?;
        Channel::open(Box::new(socket), format!("http://{}", self.address)).await.map_err(explain)
    }
}

async fn call(channel: &mut Channel, request: Bytes) -> Result<ExportTraceServiceResponse, Error> {
    let responses = channel.call(METHOD, &[], Full::new(request), MAX_RESPONSE_BYTES).await?;
    responses.check_headers()?;
    responses.single().await
}

fn explain(error: Error) -> String {
    match error {
        Error::NotGrpc(http) if !http.is_success() => format!("HTTP status {http}"),
        Error::NotGrpc(_) => "the response has no gRPC status".to_owned(),
        Error::Failed(status) => format!("gRPC status \"{}\"", status.code as u8),
        Error::Framing { why, .. } if why.code == Code::ResourceExhausted => {
            "length limit exceeded".to_owned()
        }
        other => other.to_string(),
    }
}
