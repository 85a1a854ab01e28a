//! Plain HTTP responses, for the requests on a gRPC port that are no calls.

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};

/// The content type of text.
pub const PLAIN: &str = "text/plain; charset=utf-8";

/// Builds a response whose content type is `kind`.
pub fn page(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// Builds an error response like Go's `http.Error`: trailing newline and `nosniff`.
pub fn error(status: StatusCode, text: &str) -> Response<Bytes> {
    let mut response = page(status, PLAIN, format!("{text}\n"));
    let sniff = HeaderValue::from_static("nosniff");
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, sniff);
    response
}
