//! The health endpoints and the metrics of a member that has no store yet.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use observe::process::Started;
use parking_lot::Mutex;

use super::access::Access;
use super::{METRICS, PLAIN, error, health, metrics, page};

/// The step that a start is at. Probes need no credentials, so it names no address.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WaitsFor {
    Keys,
    Archive,
    DataDirectory,
    Database,
    Bucket,
    Conversion,
    Recovery,
}

impl WaitsFor {
    const fn describe(self) -> &'static str {
        match self {
            Self::Keys => "waiting for the encryption keys or their KMS plugin",
            Self::Archive => "waiting for the archive",
            Self::DataDirectory => "opening the data directory",
            Self::Database => "waiting for the journal's database",
            Self::Bucket => "waiting for the journal's bucket",
            Self::Conversion => "converting the data directory of etcd",
            Self::Recovery => "loading the checkpoint and reading the journal",
        }
    }
}

/// The pages of a member that is starting: it is alive, not ready, and has no leader. Clones share
/// the step.
#[derive(Clone)]
pub(crate) struct StartingPages {
    waits_for: Arc<Mutex<WaitsFor>>,
    started: Started,
}

impl StartingPages {
    pub(crate) fn new() -> Self {
        Self { waits_for: Arc::new(Mutex::new(WaitsFor::DataDirectory)), started: Started::now() }
    }

    pub(crate) fn set(&self, what: WaitsFor) {
        *self.waits_for.lock() = what;
    }

    /// True if the first bytes of a connection are an HTTP/1 request for one of these pages.
    pub(crate) fn is_probe(received: &[u8]) -> bool {
        let Some(target) = received.strip_prefix(b"GET ") else { return false };
        let Some(end) = target.iter().position(|byte| b" ?".contains(byte)) else { return false };
        let Ok(path) = str::from_utf8(&target[..end]) else { return false };
        matches!(path, "/metrics" | "/health") || health::find(path).is_some()
    }

    /// Responds to a request that [is a probe](Self::is_probe). `access` is given where the host
    /// must be checked.
    pub(crate) fn respond<B>(
        &self,
        request: &Request<B>,
        access: Option<&Access>,
    ) -> Response<Bytes> {
        if let Some(refusal) = access.and_then(|access| access.refusal(request)) {
            return refusal;
        }

        let reason = self.waits_for.lock().describe();
        match request.uri().path() {
            "/metrics" => page(StatusCode::OK, METRICS, metrics::while_starting(self.started)),
            "/health" => health::unhealthy(&format!("STARTING: {reason}")),
            path if path.starts_with("/livez") => page(StatusCode::OK, PLAIN, "ok\n"),
            _ => error(StatusCode::SERVICE_UNAVAILABLE, &format!("[-]started failed: {reason}\n")),
        }
    }
}
