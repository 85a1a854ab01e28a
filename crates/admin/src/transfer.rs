//! Bodies that are files, and so are passed on piece by piece and never held whole.

use std::io;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http::{HeaderMap, Method, Response, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use remote::ExchangeError;
use wire::grpc::ByteStream;

/// The media type of a file.
pub(crate) const OCTETS: &str = "application/octet-stream";
/// The header that has the revision of a snapshot.
pub(crate) const REVISION: &str = "meridian-revision";

/// The pieces of a file. It is cut short if one is an error, or if they end early.
pub type Pieces = BoxStream<'static, io::Result<Bytes>>;

/// Any body.
pub(crate) type Body = UnsyncBoxBody<Bytes, io::Error>;

/// A file on its way.
pub struct Transfer {
    /// Its whole size.
    pub bytes: u64,
    /// Its content.
    pub pieces: Pieces,
}

/// A snapshot of an account on its way.
pub struct Download {
    /// The revision of its state.
    pub revision: i64,
    /// The snapshot.
    pub file: Transfer,
}

/// True if the request's body is a file. No web page can send a PUT without a preflight.
pub(crate) fn is_upload(method: &Method, headers: &HeaderMap) -> bool {
    method == Method::PUT && headers.get(header::CONTENT_TYPE).is_some_and(|it| it == OCTETS)
}

pub(crate) fn whole(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

pub(crate) fn in_pieces(pieces: Pieces) -> Body {
    StreamBody::new(pieces.map_ok(Frame::data)).boxed_unsync()
}

impl Transfer {
    /// `None` if the size of `body` is not announced.
    pub(crate) fn of(body: Incoming) -> Option<Self> {
        let bytes = hyper::body::Body::size_hint(&body).exact()?;
        Some(Self { bytes, pieces: body.into_data_stream().map_err(io::Error::other).boxed() })
    }
}

/// Sends a request, and returns the response as soon as its head is there.
pub(crate) async fn send(
    stream: Box<dyn ByteStream>,
    request: http::Request<Body>,
) -> Result<Response<Incoming>, ExchangeError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}
