//! A client of Kubernetes' KMS v2 protocol: gRPC on a Unix socket. The messages are those of
//! `k8s.io/kms/apis/v2/api.proto`.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use config::encryption::KmsConfig;
use encryption::{Kms, KmsError, Wrapped};
use http_body_util::Full;
use prost::Message;
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout_at};
use wire::grpc::client::{Channel, Error};
use wire::grpc::{Code, frame};

/// The protocol allows 1 KiB of ciphertext, 1 KiB of key id and 32 KiB of annotations.
const MAX_RESPONSE: usize = 64 << 10;
/// The pause between attempts to connect to a plugin that is not there yet.
const CONNECT_INTERVAL: Duration = Duration::from_millis(50);

type Failure = Box<dyn std::error::Error + Send + Sync>;

#[derive(Message)]
struct StatusResponse {
    #[prost(string, tag = "1")]
    version: String,
    #[prost(string, tag = "2")]
    healthz: String,
    #[prost(string, tag = "3")]
    key_id: String,
}

#[derive(Message)]
struct EncryptRequest {
    #[prost(bytes, tag = "1")]
    plaintext: Vec<u8>,
    #[prost(string, tag = "2")]
    uid: String,
}

#[derive(Message)]
struct EncryptResponse {
    #[prost(bytes, tag = "1")]
    ciphertext: Vec<u8>,
    #[prost(string, tag = "2")]
    key_id: String,
    #[prost(btree_map = "string, bytes", tag = "3")]
    annotations: BTreeMap<String, Vec<u8>>,
}

#[derive(Message)]
struct DecryptRequest {
    #[prost(bytes, tag = "1")]
    ciphertext: Vec<u8>,
    #[prost(string, tag = "2")]
    uid: String,
    #[prost(string, tag = "3")]
    key_id: String,
    #[prost(btree_map = "string, bytes", tag = "4")]
    annotations: BTreeMap<String, Vec<u8>>,
}

#[derive(Message)]
struct DecryptResponse {
    #[prost(bytes, tag = "1")]
    plaintext: Vec<u8>,
}

/// A KMS plugin. Calls are rare, so each has its own connection. Each also has its own thread and
/// runtime, because a caller may itself run on one.
pub(super) struct Plugin {
    pub(super) config: KmsConfig,
    /// For `Status`. The other calls always wait.
    pub(super) if_absent: IfAbsent,
}

/// What a call does while nothing listens on the plugin's socket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfAbsent {
    /// Tries again until the plugin's `timeout`, as kube-apiserver does with gRPC's `WaitForReady`.
    /// A plugin is often a static pod that starts at the same time as the member.
    Wait,
    /// Fails at once. For a call that is repeated anyway, and whose failure should be reported.
    Fail,
}

impl Kms for Plugin {
    fn name(&self) -> &str {
        &self.config.name
    }

    fn key_id(&self) -> Result<String, KmsError> {
        let StatusResponse { version, healthz, key_id } =
            self.call("Status", &(), self.if_absent).map_err(KmsError)?;
        let problem = if !matches!(version.as_str(), "v2" | "v2beta1") {
            format!("version {version:?} instead of v2")
        } else if healthz != "ok" {
            format!("health {healthz:?}")
        } else if key_id.is_empty() {
            "no key id".to_owned()
        } else {
            return Ok(key_id);
        };
        Err(KmsError(format!("the KMS plugin at {} reports {problem}", self.config.socket)))
    }

    fn encrypt(&self, secret: &[u8]) -> Result<Wrapped, KmsError> {
        let request = EncryptRequest { plaintext: secret.to_vec(), uid: request_id() };
        let mut response: EncryptResponse =
            self.call("Encrypt", &request, IfAbsent::Wait).map_err(KmsError)?;
        let key_id = std::mem::take(&mut response.key_id);
        Ok(Wrapped { key_id, bytes: response.encode_to_vec() })
    }

    fn decrypt(&self, key_id: &str, wrapped: &[u8]) -> Result<Vec<u8>, KmsError> {
        let EncryptResponse { ciphertext, annotations, .. } = EncryptResponse::decode(wrapped)
            .map_err(|error| KmsError(format!("the stored data key is damaged: {error}")))?;
        let key_id = key_id.to_owned();
        let uid = request_id();
        let request = DecryptRequest { ciphertext, uid, key_id, annotations };
        self.call("Decrypt", &request, IfAbsent::Wait)
            .map(|DecryptResponse { plaintext }| plaintext)
            .map_err(KmsError)
    }
}

impl Plugin {
    fn call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
        if_absent: IfAbsent,
    ) -> Result<R, String> {
        let KmsConfig { socket, timeout, .. } = &self.config;
        let request = frame(request);
        let call = async {
            let deadline = Instant::now() + *timeout;
            let connection = connect(socket, if_absent, deadline).await?;
            let response = timeout_at(deadline, send(connection, method, request)).await;
            response.map_err(|_| format!("no response within {timeout:?}"))?
        };
        let run = || -> Result<R, Failure> {
            tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(call)
        };
        let response = thread::scope(|scope| -> Result<R, Failure> {
            let thread = thread::Builder::new().name("kms".to_owned()).spawn_scoped(scope, run)?;
            thread.join().map_err(|_| "its thread panicked")?
        });
        response.map_err(|why| format!("{method} of the KMS plugin at {socket} failed: {why}"))
    }
}

async fn connect(
    socket: &str,
    if_absent: IfAbsent,
    deadline: Instant,
) -> Result<UnixStream, Failure> {
    let address = socket.strip_prefix('@').map_or_else(|| socket.to_owned(), |s| format!("\0{s}"));
    let mut is_first_attempt = true;
    loop {
        // Any error can pass: the socket may be missing, be left from the last run, or not have its
        // permissions yet.
        let error = match timeout_at(deadline, UnixStream::connect(&address)).await? {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        if if_absent == IfAbsent::Fail {
            return Err(error.into());
        }
        if Instant::now() + CONNECT_INTERVAL >= deadline {
            return Err(format!("{error}, until its `timeout` had passed").into());
        }
        if std::mem::take(&mut is_first_attempt) {
            tracing::info!(socket, %error, "waiting for the KMS plugin");
        }
        sleep(CONNECT_INTERVAL).await;
    }
}

async fn send<R: Message + Default>(
    connection: UnixStream,
    method: &str,
    request: Bytes,
) -> Result<R, Failure> {
    let mut channel = Channel::open(Box::new(connection), "http://localhost".to_owned()).await?;
    let path = format!("/v2.KeyManagementService/{method}");
    let responses = channel.call(&path, &[], Full::new(request), MAX_RESPONSE).await?;
    responses.single().await.map_err(|error| match error {
        Error::Framing { why, .. } if why.code == Code::ResourceExhausted => {
            "length limit exceeded".into()
        }
        other => other.into(),
    })
}

/// Identifies a call in the plugin's log.
fn request_id() -> String {
    format!("meridian-{:016x}", rand::random::<u64>())
}
