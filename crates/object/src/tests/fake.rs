//! S3 at the level of HTTP, in memory and in simulated time. The real clients run on it in place of
//! the network, so no request leaves the process, whatever its address. Responses of other services
//! are scripted with [`Fake::intercept`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::{Method, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use journal::{JournalError, Objects};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until};

use crate::bucket::Bucket;
use crate::config::{self, Environment};
use crate::journal::options;
use crate::{Address, BucketJournal, BucketObjects};

pub(super) const S3: &str = "s3://b/p?endpoint=http://store.test&auth=none";
pub(super) const AZURE: &str = "az://b/p?endpoint=http://store.test&account=a&auth=none";
pub(super) const GOOGLE: &str = "gs://b/p?endpoint=http://store.test&auth=none";

/// Transfers take turns on the link with pieces of this size.
const PIECE: usize = 32 << 10;

/// What the fake does with a request.
pub(super) enum Answer {
    Whole(Response<Bytes>),
    /// Sends the head and the body, and then neither more nor the body's end.
    Stalled(Response<Bytes>),
    Never,
}

type Interceptor = Box<dyn FnMut(&Request<Bytes>) -> Option<Answer> + Send>;

#[derive(Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Bytes>,
    /// The bucket has Object Lock with a default retention.
    pub(super) object_lock: bool,
    /// As Backblaze B2.
    pub(super) lacks_conditions: bool,
    /// The keys that were written since versioning was turned on, if it is.
    pub(super) versioned: Option<BTreeSet<String>>,
    /// So many of the next reads of those keys are answered as if they did not exist.
    pub(super) misses: usize,
    /// The keys in Glacier.
    pub(super) cold: BTreeSet<String>,
    /// Headers of the response to a PUT.
    pub(super) put_headers: Vec<(&'static str, &'static str)>,
    /// Bytes per second of the link that all transfers share.
    pub(super) rate: Option<u32>,
    /// Bytes that have crossed the link.
    pub(super) transferred: usize,
    /// True if a client was built with a limit on the total time of its requests.
    pub(super) limits_total_time: bool,
    busy_until: Option<Instant>,
    interceptor: Option<Interceptor>,
}

#[derive(Clone, Default)]
pub(super) struct Fake(pub(super) Arc<Mutex<State>>);

impl Fake {
    /// A client for `URL NAME=VALUE ...`, where the pairs are its environment.
    pub(super) fn bucket(&self, line: &str) -> Bucket {
        let mut words = line.split(' ');
        let address = Address::parse(words.next().unwrap()).unwrap();
        let variables = words.map(|word| word.split_once('=').unwrap());
        let env = Environment(variables.map(|(name, value)| (name.into(), value.into())).collect());

        let copy = address.clone();
        let network = Arc::new(self.clone());
        let connect = Box::new(move || config::build(&copy, &env, network.clone()));
        Bucket::new(address, &Handle::current(), connect).unwrap()
    }

    pub(super) fn archive(&self, line: &str) -> BucketObjects {
        BucketObjects::new(&self.bucket(line))
    }

    pub(super) async fn journal(&self) -> Result<BucketJournal, JournalError> {
        BucketJournal::open_in(self.bucket(S3), options("c"), Default::default()).await
    }

    /// Lets `answer` take the requests that it wants, in place of the previous interceptor.
    pub(super) fn intercept(
        &self,
        answer: impl FnMut(&Request<Bytes>) -> Option<Answer> + Send + 'static,
    ) {
        self.0.lock().interceptor = Some(Box::new(answer));
    }

    /// Answers all requests with one of these methods in the same way.
    pub(super) fn answer(&self, methods: &[Method], status: u16, body: &str) {
        let methods = methods.to_vec();
        let body = body.to_owned();
        self.intercept(move |request| {
            methods.contains(request.method()).then(|| Answer::Whole(response(status, &body)))
        });
    }

    pub(super) fn heal(&self) {
        self.0.lock().interceptor = None;
    }

    async fn cross_link(&self, bytes: usize) {
        let arrival = {
            let mut state = self.0.lock();
            state.transferred += bytes;
            let Some(rate) = state.rate else { return };
            let start = state.busy_until.map_or(Instant::now(), |busy| busy.max(Instant::now()));
            *state.busy_until.insert(start + Duration::from_secs(bytes as u64) / rate)
        };
        sleep_until(arrival).await;
    }

    fn deliver(&self, response: Response<Bytes>, ends: bool) -> HttpResponse {
        let (head, body) = response.into_parts();
        let pieces: Vec<Bytes> = body.chunks(PIECE).map(|piece| body.slice_ref(piece)).collect();
        let this = self.clone();
        let frames = stream::iter(pieces).then(move |piece| {
            let this = this.clone();
            async move { this.cross_link(piece.len()).map(|()| Ok(Frame::data(piece))).await }
        });
        let rest = stream::pending().take(usize::from(!ends));
        Response::from_parts(head, HttpResponseBody::new(StreamBody::new(frames.chain(rest))))
    }
}

impl fmt::Debug for Fake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fake")
    }
}

impl HttpConnector for Fake {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let limit = options.get_config_value(&ClientConfigKey::Timeout);
        self.0.lock().limits_total_time |= limit.is_some();
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Fake {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        for piece in body.chunks(PIECE) {
            self.cross_link(piece.len()).await;
        }

        let answer = self.0.lock().answer(&Request::from_parts(head, body));
        match answer {
            Answer::Whole(response) => Ok(self.deliver(response, true)),
            Answer::Stalled(response) => Ok(self.deliver(response, false)),
            Answer::Never => std::future::pending().await,
        }
    }
}

impl State {
    fn answer(&mut self, request: &Request<Bytes>) -> Answer {
        if let Some(answer) = self.interceptor.as_mut().and_then(|answer| answer(request)) {
            return answer;
        }

        assert_eq!(request.uri().host(), Some("store.test"), "a request to an unexpected host");
        let path = percent_encoding::percent_decode_str(request.uri().path()).decode_utf8_lossy();
        let key = path.strip_prefix("/b/").unwrap_or_default();
        let is_versioned = |state: &Self| state.versioned.iter().any(|keys| keys.contains(key));
        let mut response = match *request.method() {
            Method::PUT => self.put(key, request),
            Method::GET if self.misses > 0 && is_versioned(self) => {
                self.misses -= 1;
                error(404, "NoSuchKey", "")
            }
            Method::GET if key.is_empty() => self.list(request.uri().query().unwrap()),
            Method::GET => self.get(key, request),
            Method::DELETE => {
                self.objects.remove(key);
                response(204, "")
            }
            _ => error(501, "NotImplemented", ""),
        };
        if response.status().is_success() && is_versioned(self) {
            response.headers_mut().insert("x-amz-version-id", "3sL4kqtJ".parse().unwrap());
        }
        Answer::Whole(response)
    }

    fn put(&mut self, key: &str, request: &Request<Bytes>) -> Response<Bytes> {
        let header = |name| request.headers().get(name).map(|value| value.to_str().unwrap());
        if self.object_lock && header("x-amz-checksum-sha256").is_none() {
            let text = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object \
                        requests with Object Lock parameters";
            return error(400, "InvalidRequest", text);
        }
        if self.lacks_conditions && header("if-none-match").or(header("if-match")).is_some() {
            let text = "A header you provided implies functionality that is not implemented";
            return error(501, "NotImplemented", text);
        }

        let current = self.objects.get(key).map(|bytes| tag(bytes));
        match (header("if-match"), current) {
            (Some(_), None) => return error(404, "NoSuchKey", ""),
            (Some(wanted), Some(current)) if wanted == current => {}
            (None, Some(_)) if header("if-none-match").is_none() => {}
            (None, None) => {}
            (_, Some(_)) => return error(412, "PreconditionFailed", ""),
        }

        self.objects.insert(key.to_owned(), request.body().clone());
        if let Some(keys) = &mut self.versioned {
            keys.insert(key.to_owned());
        }
        let mut stored = response(200, "");
        for (name, value) in &self.put_headers {
            stored.headers_mut().insert(*name, value.parse().unwrap());
        }
        stored
    }

    fn get(&self, key: &str, request: &Request<Bytes>) -> Response<Bytes> {
        let Some(bytes) = self.objects.get(key) else { return error(404, "NoSuchKey", "") };
        if self.cold.contains(key) {
            let text = "The operation is not valid for the object's storage class";
            return error(403, "InvalidObjectState", text);
        }
        let Some(range) = request.headers().get("range") else { return with_body(200, bytes) };
        if bytes.is_empty() {
            return error(416, "InvalidRange", "");
        }

        let last: usize = range.to_str().unwrap()["bytes=0-".len()..].parse().unwrap();
        let last = last.min(bytes.len() - 1);
        let mut part = with_body(206, &bytes.slice(..=last));
        let served = format!("bytes 0-{last}/{}", bytes.len());
        part.headers_mut().insert("content-range", served.parse().unwrap());
        part.headers_mut().insert("etag", tag(bytes).parse().unwrap());
        part
    }

    fn list(&self, query: &str) -> Response<Bytes> {
        let mut parameters = url::form_urlencoded::parse(query.as_bytes());
        let prefix = parameters.find(|(name, _)| name == "prefix").unwrap().1;
        let mut page = "<ListBucketResult>".to_owned();
        for (key, bytes) in &self.objects {
            if key.strip_prefix(&*prefix).is_some_and(|name| !name.contains('/')) {
                page += &format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    bytes.len()
                );
            }
        }
        response(200, &(page + "</ListBucketResult>"))
    }
}

fn tag(bytes: &[u8]) -> String {
    format!("\"{:x}\"", crc32c::crc32c(bytes))
}

fn with_body(status: u16, body: &Bytes) -> Response<Bytes> {
    let head = Response::builder().status(status).header("content-length", body.len());
    let head = head.header("etag", tag(body));
    head.header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT").body(body.clone()).unwrap()
}

/// A response with the headers that the clients require.
pub(super) fn response(status: u16, body: &str) -> Response<Bytes> {
    with_body(status, &body.to_owned().into())
}

fn error(status: u16, code: &str, message: &str) -> Response<Bytes> {
    response(status, &xml_error(code, message))
}

/// The body of an error of S3 or Azure.
pub(super) fn xml_error(code: &str, message: &str) -> String {
    format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>")
}

/// The body of an error of Google Cloud Storage.
pub(super) fn json_error(reason: &str, message: &str) -> String {
    serde_json::json!({ "error": { "errors": [{ "reason": reason }], "message": message } })
        .to_string()
}

pub(super) async fn put(
    objects: &dyn Objects,
    name: &str,
    bytes: impl Into<Bytes>,
) -> Result<(), JournalError> {
    objects.put(name, stream::iter([Ok(bytes.into())]).boxed()).await
}

pub(super) async fn get(objects: &dyn Objects, name: &str) -> Result<Vec<u8>, JournalError> {
    let pieces = objects.get(name).await?.expect("the object exists");
    Ok(pieces.try_collect::<Vec<Bytes>>().await?.concat())
}

/// The text of an error that does not claim that the object exists.
#[track_caller]
pub(super) fn unavailable<T: fmt::Debug>(result: Result<T, JournalError>) -> String {
    match result {
        Err(JournalError::Unavailable(text)) => text,
        other => panic!("expected a failure: {other:?}"),
    }
}
