//! The bodies of requests and responses that are not gRPC, for both HTTP versions.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::Stream;
use http_body::{Body, Frame, SizeHint};
use http2::Canceled;
use hyper::body::Incoming;

/// The body of an HTTP request.
pub enum RequestBody {
    /// From an HTTP/1 connection.
    Http1(Incoming),
    /// From an HTTP/2 stream.
    Http2(http2::RequestBody),
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Canceled;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Canceled>>> {
        match self.get_mut() {
            Self::Http1(body) => Pin::new(body).poll_frame(cx).map_err(|_| Canceled),
            Self::Http2(body) => body.poll_data(cx).map(Result::transpose).map_ok(Frame::data),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Http1(body) => body.size_hint(),
            Self::Http2(_) => SizeHint::default(),
        }
    }
}

/// The chunks of a streamed body. Dropped when the client disconnects.
pub type Chunks = Pin<Box<dyn Stream<Item = Bytes> + Send>>;

/// The body of an HTTP response.
pub struct ReplyBody(State);

enum State {
    /// Empty once it is sent.
    Plain(Bytes),
    Chunks(Chunks),
}

impl ReplyBody {
    /// A body of known length.
    #[must_use]
    pub fn plain(bytes: Bytes) -> Self {
        Self(State::Plain(bytes))
    }

    /// A streamed body.
    #[must_use]
    pub fn chunked(parts: Chunks) -> Self {
        Self(State::Chunks(parts))
    }

    pub(super) fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let chunk = match &mut self.0 {
            State::Plain(bytes) => Poll::Ready((!bytes.is_empty()).then(|| std::mem::take(bytes))),
            State::Chunks(parts) => parts.as_mut().poll_next(cx),
        };
        if matches!(chunk, Poll::Ready(None)) {
            self.0 = State::Plain(Bytes::new());
        }
        chunk
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        self.poll_chunk(cx).map(|chunk| chunk.map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.size_hint().exact() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            State::Plain(bytes) => SizeHint::with_exact(bytes.len() as u64),
            State::Chunks(_) => SizeHint::default(),
        }
    }
}
