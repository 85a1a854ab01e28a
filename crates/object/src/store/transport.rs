//! The HTTP client below `object_store`. It ends requests that make no progress, and it judges
//! responses itself, because the library's errors expose neither the status nor the store's error
//! code.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http::response::Parts;
use http::{HeaderMap, Method, StatusCode};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use object_store::{Certificate, ClientOptions};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::Lifecycle;
use super::patience::{Patience, STALL};
use crate::error::{Error, ErrorKind};
use crate::refusal::Refusal;

/// The headers that name the version of an object.
const S3_VERSION: &str = "x-amz-version-id";
const AZURE_VERSION: &str = "x-ms-version-id";

/// Bytes of an error response after which the rest is ignored.
const MAX_ERROR_BODY: usize = 16 << 10;

/// A body is slow once it has been arriving for this long. It counts as still arriving for the
/// second duration after each piece, which covers the turns of many transfers on one link.
const SLOW_AFTER: Duration = Duration::from_millis(200);
const ARRIVING_FOR: Duration = Duration::from_secs(5);

/// For up to 15 minutes after versioning is turned on, S3 may answer that a new object does not
/// exist: <https://docs.aws.amazon.com/AmazonS3/latest/userguide/manage-versioning-examples.html>.
/// No response says when that was, so this time counts from the first version that a client sees.
const MISSES_LAST: Duration = Duration::from_secs(20 * 60);

/// Creates the HTTP clients of one store, and remembers what their responses have shown.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    network: Arc<dyn HttpConnector>,
    authorities: Vec<Certificate>,
    peer: Peer,
    seen: Arc<Seen>,
}

/// The kind of server that a client talks to.
#[derive(Clone, Copy, Debug)]
enum Peer {
    Store,
    TokenService,
}

#[derive(Debug, Default)]
struct Seen {
    server: Mutex<String>,
    lifecycle: Mutex<Lifecycle>,
    /// When a response has first named a version of an object in S3.
    first_version: OnceLock<Instant>,
    patience: Patience,
    /// The time at which a piece of a slow body has last arrived.
    slow_piece: Mutex<Option<Instant>>,
}

impl Transport {
    /// A transport that trusts `authorities` in addition to those of the system.
    pub(crate) fn new(network: Arc<dyn HttpConnector>, authorities: Vec<Certificate>) -> Self {
        Self { network, authorities, peer: Peer::Store, seen: Arc::default() }
    }

    /// The options to start from: the library's, without its limit of 30 s on a request's total
    /// time.
    pub(crate) fn options() -> ClientOptions {
        ClientOptions::new().with_timeout_disabled()
    }

    /// The transport for the requests that obtain credentials.
    pub(crate) fn for_tokens(&self) -> Self {
        Self { peer: Peer::TokenService, seen: Arc::default(), ..self.clone() }
    }

    /// The host and the `Server` header of the last response.
    pub(crate) fn server(&self) -> String {
        self.seen.server.lock().clone()
    }

    /// True while the body of a response is arriving slowly.
    pub(crate) fn is_receiving(&self) -> bool {
        self.seen.slow_piece.lock().is_some_and(|at| at.elapsed() < ARRIVING_FOR)
    }

    /// True while versioning may have been turned on only lately: see [`MISSES_LAST`].
    pub(crate) fn may_miss(&self) -> bool {
        self.seen.first_version.get().is_some_and(|at| at.elapsed() < MISSES_LAST)
    }

    /// What the response to the last PUT has said about the bucket.
    pub(crate) fn lifecycle(&self) -> Lifecycle {
        *self.seen.lifecycle.lock()
    }
}

impl HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let authorities = self.authorities.iter().cloned();
        let options = authorities.fold(options.clone(), ClientOptions::with_root_certificate);
        let inner = self.network.connect(&options)?;
        Ok(HttpClient::new(JudgingClient { inner, peer: self.peer, seen: Arc::clone(&self.seen) }))
    }
}

/// Returns only complete and successful responses. Every other outcome is an [`Error`] among the
/// causes.
#[derive(Debug)]
struct JudgingClient {
    inner: HttpClient,
    peer: Peer,
    seen: Arc<Seen>,
}

#[async_trait]
impl HttpService for JudgingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().authority().map(ToString::to_string).unwrap_or_default();
        self.exchange(&host, request).await.map_err(|error| {
            let host = match self.peer {
                Peer::Store => host,
                Peer::TokenService => format!("cannot obtain credentials from {host}"),
            };
            let error = error.reworded(|message| format!("{host}: {message}"));
            HttpError::new(HttpErrorKind::Unknown, error)
        })
    }
}

impl JudgingClient {
    async fn exchange(&self, host: &str, request: HttpRequest) -> Result<HttpResponse, Error> {
        let intent = Intent::of(&request);
        let (head, body) = self.send(request).await?.into_parts();
        *self.seen.server.lock() = match header(&head.headers, "server") {
            Some(product) => format!("{host} ({product})"),
            None => host.to_owned(),
        };

        if !head.status.is_success() {
            let body = self.receive(body, MAX_ERROR_BODY).await?;
            let refusal = Refusal::parse(head.status.as_u16(), &String::from_utf8_lossy(&body));
            return Err(match self.peer {
                Peer::Store => refusal.of_store(),
                Peer::TokenService => refusal.of_token_service(),
            });
        }

        if names_version(&head.headers, S3_VERSION) {
            self.seen.first_version.get_or_init(Instant::now);
        }

        let body = self.receive(body, usize::MAX).await?;
        match (self.peer, intent) {
            (Peer::Store, Intent::Write) => {
                check_write(&head, &String::from_utf8_lossy(&body))?;
                *self.seen.lifecycle.lock() = lifecycle(&head.headers);
            }
            (Peer::Store, Intent::List) => check_listing(&String::from_utf8_lossy(&body))?,
            _ => {}
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }

    /// Sends a request and waits for the head of its response.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Error> {
        let patience = &self.seen.patience;
        let bytes = request.body().content_length();
        let limit = patience.limit(bytes);
        let began = Instant::now();

        let Ok(response) = timeout(limit, self.inner.execute(request)).await else {
            patience.expired(bytes);
            return Err(Error::new(ErrorKind::Unknown, format!("no response within {limit:?}")));
        };
        let response = response.map_err(|error| Error::from_causes(&error))?;
        if response.status().is_success() {
            patience.answered(bytes, began.elapsed());
        }
        Ok(response)
    }

    /// Reads a body for as long as it keeps arriving, or until it has `enough` bytes.
    async fn receive(&self, body: HttpResponseBody, enough: usize) -> Result<Bytes, Error> {
        let mut pieces = body.bytes_stream();
        let mut received = BytesMut::new();
        let began = Instant::now();
        while received.len() < enough {
            let why = match timeout(STALL, pieces.next()).await {
                Ok(None) => break,
                Ok(Some(Ok(piece))) => {
                    received.extend_from_slice(&piece);
                    if began.elapsed() >= SLOW_AFTER {
                        *self.seen.slow_piece.lock() = Some(Instant::now());
                    }
                    continue;
                }
                Ok(Some(Err(error))) => Error::from_causes(&error).message,
                Err(_) => format!("nothing arrived for {STALL:?}"),
            };
            let message = format!("the response broke off after {} bytes: {why}", received.len());
            return Err(Error::new(ErrorKind::Unknown, message));
        }
        Ok(received.freeze())
    }
}

/// The requests to S3 and Azure for which the library believes any 2xx response.
#[derive(Clone, Copy)]
enum Intent {
    Write,
    List,
    Other,
}

impl Intent {
    fn of(request: &HttpRequest) -> Self {
        let mut parameters = request.uri().query().unwrap_or_default().split('&');
        if request.method() == Method::PUT {
            Self::Write
        } else if parameters.any(|parameter| matches!(parameter, "list-type=2" | "comp=list")) {
            Self::List
        } else {
            Self::Other
        }
    }
}

/// Refuses a 2xx response that does not say that the object is stored: a 202 only promises it, some
/// gateways put an error into a 200, and a redirect can end at a proxy's login page.
fn check_write(head: &Parts, body: &str) -> Result<(), Error> {
    let is_page = body.to_ascii_lowercase().contains("<html");
    if head.status != StatusCode::ACCEPTED && !is_page && !body.contains("<Error>") {
        return Ok(());
    }
    let refusal = Refusal::parse(head.status.as_u16(), body);
    Err(refusal.error(ErrorKind::Unknown, "the response does not confirm the write"))
}

/// Refuses what the library would take for an empty or a complete listing.
fn check_listing(body: &str) -> Result<(), Error> {
    let why = if !body.contains("ListBucket") && !body.contains("EnumerationResults") {
        "the response is not a listing of objects: check the endpoint"
    } else if body.contains("<IsTruncated>true") && !body.contains("<NextContinuationToken>") {
        "the listing is incomplete and cannot be continued: the store must support ListObjectsV2"
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorKind::Invalid, why))
}

fn lifecycle(headers: &HeaderMap) -> Lifecycle {
    Lifecycle {
        keeps_versions: names_version(headers, S3_VERSION) || names_version(headers, AZURE_VERSION),
        expires_objects: header(headers, "x-amz-expiration")
            .is_some_and(|rule| rule.contains("expiry-date")),
    }
}

/// With versioning suspended, S3 names every version "null" and keeps no more of them.
fn names_version(headers: &HeaderMap, name: &str) -> bool {
    header(headers, name).is_some_and(|version| version != "null")
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
