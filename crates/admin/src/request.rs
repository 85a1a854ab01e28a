//! The client's side of one request, for the commands and for a host that asks another.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use remote::ExchangeError;
use serde::Serialize;
use wire::grpc::ByteStream;

use crate::error::ApiError;
use crate::transfer::{self, Download, OCTETS, REVISION, Transfer};

/// The largest body of a request.
pub(crate) const MAX_REQUEST_BYTES: usize = 16 << 20;
/// The largest answer is the list of all accounts with their certificates.
const MAX_ANSWER_BYTES: usize = 1 << 30;

/// A request to the API.
#[derive(Clone, Debug)]
pub struct Request {
    method: Method,
    path: String,
    body: Bytes,
    limit: Option<Duration>,
}

/// The status and the body that a server has sent.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The HTTP status.
    pub(crate) status: StatusCode,
    /// The whole body.
    pub(crate) body: Bytes,
}

impl Request {
    /// A `GET` of `path`, which may have a query.
    pub fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path.into())
    }

    /// A `POST` to `path`.
    pub fn post(path: impl Into<String>) -> Self {
        Self::new(Method::POST, path.into())
    }

    /// A `PUT` to `path`.
    pub fn put(path: impl Into<String>) -> Self {
        Self::new(Method::PUT, path.into())
    }

    /// A `PATCH` of `path`.
    pub fn patch(path: impl Into<String>) -> Self {
        Self::new(Method::PATCH, path.into())
    }

    /// A `DELETE` of `path`.
    pub fn delete(path: impl Into<String>) -> Self {
        Self::new(Method::DELETE, path.into())
    }

    const fn new(method: Method, path: String) -> Self {
        Self { method, path, body: Bytes::new(), limit: None }
    }

    /// Sets the body.
    #[must_use]
    pub fn json(self, body: &impl Serialize) -> Self {
        let body = serde_json::to_vec(body).expect("requests have only strings as keys");
        Self { body: body.into(), ..self }
    }

    /// Sets how long the answer may take, in place of the sender's default.
    #[must_use]
    pub fn within(self, limit: Duration) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// What [`Self::within`] has set.
    #[must_use]
    pub const fn limit(&self) -> Option<Duration> {
        self.limit
    }

    /// The size of the body in bytes.
    pub(crate) const fn size(&self) -> usize {
        self.body.len()
    }

    /// True unless it only reads.
    pub(crate) fn may_change(&self) -> bool {
        self.method != Method::GET
    }

    /// Sends it on a connection of its own, with `authority` as its `Host`. The caller limits the
    /// time.
    pub(crate) async fn exchange(
        &self,
        stream: Box<dyn ByteStream>,
        authority: &str,
    ) -> Result<Answer, ExchangeError> {
        let request = self.to_http(authority)?;
        let (head, body) = remote::exchange(stream, request, MAX_ANSWER_BYTES).await?.into_parts();
        Ok(Answer { status: head.status, body })
    }

    /// As [`Self::exchange`], with `file` as the body.
    pub(crate) async fn upload(
        &self,
        stream: Box<dyn ByteStream>,
        authority: &str,
        file: Transfer,
    ) -> Result<Answer, ExchangeError> {
        let mut request = self.to_http(authority)?.map(|_| transfer::in_pieces(file.pieces));
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(OCTETS));
        request.headers_mut().insert(header::CONTENT_LENGTH, file.bytes.into());
        read_answer(transfer::send(stream, request).await?).await
    }

    /// As [`Self::exchange`], for a request that is answered by a snapshot unless it is refused.
    pub(crate) async fn download(
        &self,
        stream: Box<dyn ByteStream>,
        authority: &str,
    ) -> Result<Result<Download, Answer>, ExchangeError> {
        let request = self.to_http(authority)?.map(transfer::whole);
        read_download(transfer::send(stream, request).await?).await
    }

    fn to_http(&self, authority: &str) -> Result<http::Request<Bytes>, ExchangeError> {
        http::Request::builder()
            .method(self.method.clone())
            .uri(&self.path)
            .header(header::HOST, authority)
            .header(header::CONTENT_TYPE, "application/json")
            .body(self.body.clone())
            .map_err(|error| ExchangeError::Connection(error.into()))
    }
}

impl Answer {
    /// The error that the body has. `None` for a success, and for the answer of another program.
    pub(crate) fn error(&self) -> Option<ApiError> {
        if self.status.is_success() {
            return None;
        }
        serde_json::from_slice(&self.body).ok()
    }
}

/// Reads a response that is no file.
async fn read_answer(response: Response<Incoming>) -> Result<Answer, ExchangeError> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, MAX_REQUEST_BYTES).collect().await;
    Ok(Answer { status: head.status, body: body.map_err(ExchangeError::Connection)?.to_bytes() })
}

/// The snapshot in a response, or else the answer that refuses it.
async fn read_download(
    response: Response<Incoming>,
) -> Result<Result<Download, Answer>, ExchangeError> {
    let revision = response.headers().get(REVISION).and_then(|it| it.to_str().ok()?.parse().ok());
    let Some(revision) = revision else { return read_answer(response).await.map(Err) };
    let file = Transfer::of(response.into_body()).ok_or(ExchangeError::NotHttp)?;
    Ok(Ok(Download { revision, file }))
}
