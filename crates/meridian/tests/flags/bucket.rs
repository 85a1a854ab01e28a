//! The few requests of S3 that a journal needs, in memory. It gives the binary a shared journal
//! without another program.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Request, Response, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use tokio::net::TcpListener;

type Objects = BTreeMap<String, Bytes>;

/// How a seal begins: with the magic of an item, and the kind 2.
const SEAL: &[u8] = b"MRDI\x02\0\0\0";

/// Serves until the test's runtime ends, which must have a worker thread.
pub(crate) struct Bucket {
    address: SocketAddr,
    contents: Arc<Mutex<Contents>>,
    is_silent: tokio::sync::watch::Sender<bool>,
}

#[derive(Default)]
struct Contents {
    objects: Objects,
    /// Writes are denied for the keys that contain this.
    denied: Option<&'static str>,
    /// Only deletions are denied for the keys that contain this.
    undeletable: Option<&'static str>,
    /// Keys that contain this are written although they exist.
    unconditional: Option<&'static str>,
    /// Requests with a signature wait this long.
    signed_delay: Duration,
    /// They are refused once the bucket has a seal.
    does_seal_refuse_signed: bool,
}

impl Bucket {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let contents = Arc::<Mutex<Contents>>::default();
        let served = Arc::clone(&contents);
        let (is_silent, silence) = tokio::sync::watch::channel(false);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (contents, silence) = (Arc::clone(&served), silence.clone());
                let service = service_fn(move |request| {
                    let (contents, mut silence) = (Arc::clone(&contents), silence.clone());
                    async move {
                        drop(silence.wait_for(|is_silent| !is_silent).await);
                        serve(contents, request).await
                    }
                });
                let http = hyper::server::conn::http1::Builder::new();
                tokio::spawn(http.serve_connection(TokioIo::new(socket), service));
            }
        });
        Self { address, contents, is_silent }
    }

    /// Another bucket with the objects that this one has now.
    pub(crate) async fn copy(&self) -> Self {
        let copy = Self::start().await;
        copy.contents.lock().objects = self.contents.lock().objects.clone();
        copy
    }

    /// Copies the objects below one prefix to another.
    pub(crate) fn copy_prefix(&self, from: &str, to: &str) {
        let objects = &mut self.contents.lock().objects;
        for (key, body) in objects.clone() {
            let below = key.strip_prefix(&format!("{from}/"));
            objects.extend(below.map(|below| (format!("{to}/{below}"), body)));
        }
    }

    /// Replaces the objects whose keys contain `part` by those of `other`.
    pub(crate) fn take(&self, part: &str, other: &Self) {
        let mut taken = other.contents.lock().objects.clone();
        taken.retain(|key, _| key.contains(part));
        self.tamper(part, |_, _| false);
        self.contents.lock().objects.extend(taken);
    }

    /// Holds all requests, or lets them go on.
    pub(crate) fn set_silent(&self, is_silent: bool) {
        self.is_silent.send_replace(is_silent);
    }

    /// The address of a journal below `prefix`.
    pub(crate) fn journal(&self, prefix: &str) -> String {
        format!("s3://bucket/{prefix}?auth=none&region=test&endpoint=http://{}", self.address)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// The keys that contain `part`.
    pub(crate) fn keys_with(&self, part: &str) -> Vec<String> {
        self.contents.lock().objects.keys().filter(|key| key.contains(part)).cloned().collect()
    }

    /// Changes the objects whose keys contain `part`, or loses those for which `change` is false.
    pub(crate) fn tamper(&self, part: &str, mut change: impl FnMut(&str, &mut Bytes) -> bool) {
        self.contents.lock().objects.retain(|key, body| !key.contains(part) || change(key, body));
    }

    /// Refuses to write or delete keys that contain `part`, as if it were full; or none any more.
    pub(crate) fn deny(&self, part: Option<&'static str>) {
        self.contents.lock().denied = part;
    }

    /// Refuses to delete keys that contain `part`; or none any more.
    pub(crate) fn deny_deletion(&self, part: Option<&'static str>) {
        self.contents.lock().undeletable = part;
    }

    /// Ignores `If-None-Match` for keys that contain `part`.
    pub(crate) fn ignore_conditions(&self, part: &'static str) {
        self.contents.lock().unconditional = Some(part);
    }

    /// Slows down the processes that sign their requests, and no others.
    pub(crate) fn delay_signed(&self, delay: Duration) {
        self.contents.lock().signed_delay = delay;
    }

    /// Cuts those processes off at the very moment of the first seal.
    pub(crate) fn refuse_signed_behind_seal(&self) {
        self.contents.lock().does_seal_refuse_signed = true;
    }

    /// An archive beside the journal, below the same prefix.
    pub(crate) fn archive_flag(&self) -> String {
        self.journal_flag().replacen("--journal", "--archive", 1)
    }

    pub(crate) fn journal_flag(&self) -> String {
        format!("--journal={}", self.journal("log"))
    }

    /// The flags of the member `name`, whose peer URL is `url`. It joins the members so far.
    pub(crate) fn member_flags(&self, name: &str, url: &str) -> Vec<String> {
        vec![
            self.journal_flag(),
            format!("--name={name}"),
            format!("--listen-peer-urls={url}"),
            format!("--initial-advertise-peer-urls={url}"),
        ]
    }
}

async fn serve(
    contents: Arc<Mutex<Contents>>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let (mut head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    if head.headers.contains_key(header::AUTHORIZATION) {
        let delay = contents.lock().signed_delay;
        tokio::time::sleep(delay).await;
        let Contents { objects, does_seal_refuse_signed, .. } = &*contents.lock();
        if *does_seal_refuse_signed && objects.values().any(|body| body.starts_with(SEAL)) {
            return Ok(error(403, "AccessDenied").map(Full::new));
        }
    }

    let Contents { objects, denied, undeletable, unconditional, .. } = &mut *contents.lock();
    let names = |part: Option<&str>| part.is_some_and(|part| head.uri.path().contains(part));
    if (head.method != Method::GET && names(*denied))
        || (head.method == Method::DELETE && names(*undeletable))
    {
        return Ok(error(507, "InsufficientStorage").map(Full::new));
    }
    if names(*unconditional) {
        head.headers.remove(header::IF_NONE_MATCH);
    }
    Ok(answer(objects, &head, body).map(Full::new))
}

fn answer(objects: &mut Objects, head: &Parts, body: Bytes) -> Response<Bytes> {
    let path = percent_decode_str(head.uri.path()).decode_utf8_lossy();
    let key = path.strip_prefix("/bucket/").unwrap_or_default();
    let header = |name| head.headers.get(name).map(|value| value.to_str().unwrap());
    let stored = objects.get(key).cloned();

    match (&head.method, stored) {
        (&Method::GET, _) if key.is_empty() => Response::new(list(objects, head).into()),
        (&Method::GET, None) => error(404, "NoSuchKey"),
        (&Method::GET, Some(stored)) => get(&stored, header(header::RANGE)),
        (&Method::PUT, Some(_)) if header(header::IF_NONE_MATCH).is_some() => {
            error(412, "PreconditionFailed")
        }
        (&Method::PUT, stored) => {
            let expected = header(header::IF_MATCH);
            if expected.is_some() && expected != stored.map(|it| tag(&it)).as_deref() {
                return error(412, "PreconditionFailed");
            }
            let response = Response::builder().header(header::ETAG, tag(&body));
            objects.insert(key.to_owned(), body);
            response.body(Bytes::new()).unwrap()
        }
        (&Method::DELETE, _) => {
            objects.remove(key);
            Response::builder().status(204).body(Bytes::new()).unwrap()
        }
        _ => error(501, "NotImplemented"),
    }
}

/// Only ranges from the first byte are used.
fn get(stored: &Bytes, range: Option<&str>) -> Response<Bytes> {
    let response = Response::builder().header(header::ETAG, tag(stored));
    let response = response.header(header::LAST_MODIFIED, "Thu, 01 Jan 2026 00:00:00 GMT");
    let Some(range) = range else { return response.body(stored.clone()).unwrap() };

    let last: usize = range.strip_prefix("bytes=0-").unwrap().parse().unwrap();
    let last = last.min(stored.len() - 1);
    let served = format!("bytes 0-{last}/{}", stored.len());
    response.status(206).header(header::CONTENT_RANGE, served).body(stored.slice(..=last)).unwrap()
}

fn list(objects: &Objects, head: &Parts) -> String {
    let mut parameters = head.uri.query().unwrap_or_default().split('&');
    let prefix = parameters.find_map(|it| it.strip_prefix("prefix=")).unwrap_or_default();
    let prefix = percent_decode_str(prefix).decode_utf8_lossy();

    let mut page = "<ListBucketResult>".to_owned();
    for (key, body) in objects.iter().filter(|(key, _)| key.starts_with(&*prefix)) {
        let size = body.len();
        let time = "<LastModified>2026-01-01T00:00:00Z</LastModified>";
        write!(page, "<Contents><Key>{key}</Key><Size>{size}</Size>{time}</Contents>").unwrap();
    }
    page + "</ListBucketResult>"
}

fn tag(body: &[u8]) -> String {
    let mut hasher = std::hash::DefaultHasher::new();
    std::hash::Hash::hash(body, &mut hasher);
    format!("\"{:x}\"", std::hash::Hasher::finish(&hasher))
}

fn error(status: u16, code: &str) -> Response<Bytes> {
    let body = format!("<Error><Code>{code}</Code></Error>");
    Response::builder().status(status).body(body.into()).unwrap()
}
