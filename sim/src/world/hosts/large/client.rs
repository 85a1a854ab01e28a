//! The one client of an account in a large service.
//!
//! There are too few addresses for so many clients, so each runs inside the process of the host at
//! which it enters, and reaches that through a pipe.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use account::AccountId;
use futures::future::{Ready, ready};
use grpc::Peer;
use host::Host;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::time::{Instant, sleep};
use tonic::transport::{Endpoint, Uri};
use wire::etcdserverpb::{PutRequest, PutResponse};

use crate::clients::client::Client;
use crate::runtime::capture;

/// The pause between two puts.
const PAUSE: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(30);
const PIPE_BYTES: usize = 16 << 10;

/// What a client has achieved.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    pub(super) puts: u64,
    /// The longest time from the first attempt of a put to its answer.
    pub(super) longest_wait: Duration,
}

pub(super) type Shared = Arc<Mutex<Progress>>;

/// Counts up the value of a key, and fails the run if an acknowledged one is gone.
pub(super) async fn run(host: Host, id: AccountId, progress: Shared) {
    let endpoint = Endpoint::from_static("http://host");
    let mut client = Client::on(endpoint.connect_with_connector_lazy(Entrance { host, id }));
    sleep(Duration::from_millis(id.0 % PAUSE.as_millis() as u64)).await;

    let value = |count: u64| format!("{id} {count}");
    for count in 0..u64::MAX {
        let began = Instant::now();
        let request = PutRequest {
            key: "count".into(),
            value: value(count).into(),
            prev_kv: true,
            ..Default::default()
        };
        let response: PutResponse = loop {
            match client.call("/etcdserverpb.KV/Put", request.clone(), TIMEOUT).await {
                Ok(response) => break response,
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        };

        // An attempt without an answer may have taken effect.
        let found = response.prev_kv.map(|pair| String::from_utf8_lossy(&pair.value).into_owned());
        if found != count.checked_sub(1).map(value) && found != Some(value(count)) {
            capture::fail(format!("put {count} of the account {id} has found {found:?}"));
        }

        let longest_wait = progress.lock().longest_wait.max(began.elapsed());
        *progress.lock() = Progress { puts: count + 1, longest_wait };
        sleep(PAUSE).await;
    }
}

#[derive(Clone)]
struct Entrance {
    host: Host,
    id: AccountId,
}

impl tower_service::Service<Uri> for Entrance {
    type Response = TokioIo<DuplexStream>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut std::task::Context<'_>) -> std::task::Poll<io::Result<()>> {
        std::task::Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let Self { host, id } = self.clone();
        let peer = Peer { certificate: Some(std::sync::Arc::default()), ..Peer::default() };
        tokio::spawn(async move { host.serve_client(id, Box::new(far), peer).await });
        ready(Ok(TokioIo::new(near)))
    }
}
