//! A KMS v2 plugin, with the messages of `k8s.io/kms/apis/v2/api.proto`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use grpc::{PREFIX, frame};
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::UnixListener;

const ANNOTATION: &str = "context.kms.example";
/// With its name, the annotation has the 32 KiB that kube-apiserver allows.
pub(super) const ANNOTATION_BYTES: usize = (32 << 10) - ANNOTATION.len();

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
struct EncryptResponse {
    #[prost(bytes, tag = "1")]
    ciphertext: Vec<u8>,
    #[prost(string, tag = "2")]
    key_id: String,
    #[prost(btree_map = "string, bytes", tag = "3")]
    annotations: BTreeMap<String, Vec<u8>>,
}

/// The fields of `EncryptRequest`, `DecryptRequest` and `DecryptResponse` that the plugin uses.
#[derive(Message)]
struct Text {
    #[prost(bytes, tag = "1")]
    text: Vec<u8>,
    #[prost(btree_map = "string, bytes", tag = "4")]
    annotations: BTreeMap<String, Vec<u8>>,
}

/// What a test can change and observe.
#[derive(Default)]
pub(super) struct Plugin {
    pub(super) key_id: AtomicU64,
    /// The key id alternates between 0 and 1 with each `Status`.
    pub(super) flaps: std::sync::atomic::AtomicBool,
    pub(super) status_calls: AtomicU64,
    pub(super) encrypt_calls: AtomicU64,
}

type Frames = futures::stream::Iter<std::array::IntoIter<Result<Frame<Bytes>, !>, 2>>;

impl Plugin {
    /// Serves until the test's runtime ends, which must have a worker thread.
    pub(super) fn listen(socket: &Path) -> Arc<Self> {
        let listener = UnixListener::bind(socket).expect("a socket");
        let plugin = Arc::<Self>::default();
        let served = Arc::clone(&plugin);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let plugin = Arc::clone(&served);
                let service = service_fn(move |request| Arc::clone(&plugin).answer(request));
                let http = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                tokio::spawn(http.serve_connection(TokioIo::new(socket), service));
            }
        });
        plugin
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<StreamBody<Frames>>, hyper::Error> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let request = Text::decode(&body[PREFIX..]).expect("a request");
        let text = request.text.iter().map(|byte| !byte).collect();
        let annotations = BTreeMap::from([(ANNOTATION.to_owned(), vec![b'a'; ANNOTATION_BYTES])]);

        let reply = match head.uri.path().strip_prefix("/v2.KeyManagementService/") {
            Some("Status") => {
                self.status_calls.fetch_add(1, SeqCst);
                self.key_id.fetch_xor(self.flaps.load(SeqCst).into(), SeqCst);
                let key_id = self.key_id.load(SeqCst).to_string();
                frame(&StatusResponse { version: "v2".into(), healthz: "ok".into(), key_id })
            }
            Some("Encrypt") => {
                self.encrypt_calls.fetch_add(1, SeqCst);
                let key_id = self.key_id.load(SeqCst).to_string();
                frame(&EncryptResponse { ciphertext: text, key_id, annotations })
            }
            Some("Decrypt") => {
                assert!(request.annotations == annotations, "the annotations must come back");
                frame(&Text { text, annotations: BTreeMap::new() })
            }
            other => panic!("unknown method {other:?}"),
        };

        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from_static("0"));
        let frames = [Ok(Frame::data(reply)), Ok(Frame::trailers(trailers))];
        let body = StreamBody::new(futures::stream::iter(frames));
        Ok(Response::builder().header("content-type", "application/grpc").body(body).unwrap())
    }
}
