//! One HTTP/1 request and its response, on a stream that is used for nothing else.

use std::error::Error;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use boxed::boxed;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wire::grpc::ByteStream;

/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 0x15;
/// What servers in Go, and ours, answer to a request without TLS on a port with TLS.
const HTTPS_REQUIRED: &str = "HTTP request to an HTTPS server";

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    /// What the server has sent is no HTTP/1.
    #[error("its answer is no HTTP")]
    NotHttp,
    /// The stream has no TLS, and the server wants it.
    #[error("it requires TLS")]
    NeedsTls,
    /// The body is larger than the caller allows.
    #[error("length limit exceeded")]
    TooLarge,
    /// The connection has failed.
    #[error("{0}")]
    Connection(Box<dyn Error + Send + Sync>),
}

impl ExchangeError {
    /// The error of the stream, if that is the cause. A stream that has merely ended has none.
    pub fn io_error(&self) -> Option<&io::Error> {
        let Self::Connection(error) = self else { return None };
        let first: &(dyn Error + 'static) = &**error;
        let mut causes = std::iter::successors(Some(first), |cause| (*cause).source());
        causes.find_map(|cause| cause.downcast_ref())
    }
}

impl From<hyper::Error> for ExchangeError {
    fn from(error: hyper::Error) -> Self {
        if error.is_parse() { Self::NotHttp } else { Self::Connection(error.into()) }
    }
}

/// Sends `request`, and returns the response with its whole body, whatever its status. The caller
/// sets the header `Host`, and limits the time.
#[boxed]
pub async fn exchange(
    stream: Box<dyn ByteStream>,
    request: Request<Bytes>,
    max_body_bytes: usize,
) -> Result<Response<Bytes>, ExchangeError> {
    let mut stream = Observed { stream, first_byte: None };
    let result = send(&mut stream, request, max_body_bytes).await;

    // hyper's error depends on whether foreign bytes arrive before the request has left or after.
    match (result, stream.first_byte) {
        (Ok(response), _) if asks_for_tls(&response) => Err(ExchangeError::NeedsTls),
        (Err(_), Some(TLS_ALERT)) => Err(ExchangeError::NeedsTls),
        (Err(_), Some(first)) if first != b'H' => Err(ExchangeError::NotHttp),
        (result, _) => result,
    }
}

async fn send(
    stream: &mut Observed,
    request: Request<Bytes>,
    max_body_bytes: usize,
) -> Result<Response<Bytes>, ExchangeError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let response = async {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        match Limited::new(body, max_body_bytes).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => Err(ExchangeError::TooLarge),
            Err(error) => Err(ExchangeError::Connection(error)),
        }
    };

    // The connection does the I/O, and hands its errors to the response. It may end before the last
    // of the body is taken, and a failure after that body is no reason to lose it.
    let io = async {
        drop(connection.await);
        pending().await
    };
    tokio::select! {
        biased;
        response = response => response,
        never = io => never,
    }
}

fn asks_for_tls(response: &Response<Bytes>) -> bool {
    response.status() == StatusCode::BAD_REQUEST
        && String::from_utf8_lossy(response.body()).contains(HTTPS_REQUIRED)
}

/// A stream on which only what is read decides the outcome.
///
/// In TLS 1.3 a server refuses the client certificate after the handshake, and may have closed the
/// connection before the request is written. Its alert is still there to read, and says more than
/// the failed write, at which hyper would give up.
struct Observed {
    stream: Box<dyn ByteStream>,
    /// Tells which protocol the server speaks.
    first_byte: Option<u8>,
}

impl AsyncRead for Observed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        self.first_byte = self.first_byte.or(buffer.filled().get(before).copied());

        Poll::Ready(match read {
            // Many servers close without TLS's close_notify. hyper still notices a body that is
            // shorter than announced.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof && self.first_byte.is_some() => {
                Ok(())
            }
            read => read,
        })
    }
}

impl AsyncWrite for Observed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes));
        Poll::Ready(Ok(written.unwrap_or(bytes.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx).map(|_| Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    const MAX_BODY_BYTES: usize = 100;

    /// Asks a server that waits for the request, sends `response` and hangs up.
    async fn ask(response: &[u8]) -> Result<Response<Bytes>, ExchangeError> {
        let (ours, mut theirs) = duplex(4096);
        let serve = async move {
            theirs.read_u8().await.unwrap();
            theirs.write_all(response).await.unwrap();
        };
        tokio::join!(exchange(Box::new(ours), Request::default(), MAX_BODY_BYTES), serve).0
    }

    #[tokio::test]
    async fn a_response_is_whole_or_an_error() {
        let of_length = |length| format!("HTTP/1.0 200 OK\r\n\r\n{}", "x".repeat(length));
        let whole = ask(of_length(MAX_BODY_BYTES).as_bytes()).await.unwrap();
        assert_eq!(whole.body().len(), MAX_BODY_BYTES);

        let large = ask(of_length(MAX_BODY_BYTES + 1).as_bytes()).await;
        assert!(matches!(large, Err(ExchangeError::TooLarge)), "{large:?}");

        for cut_off in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nok"] {
            let result = ask(cut_off.as_bytes()).await;
            assert!(matches!(result, Err(ExchangeError::Connection(_))), "{result:?}");
        }
    }

    #[tokio::test]
    async fn a_server_that_wants_tls_is_recognised() {
        let of_go = "HTTP/1.0 400 Bad\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";
        for response in [of_go, "\x15\x03\x03\x00\x02\x02\x32"] {
            let result = ask(response.as_bytes()).await;
            assert!(matches!(result, Err(ExchangeError::NeedsTls)), "{result:?}");
        }
    }

    #[tokio::test]
    async fn another_protocol_is_recognised_whoever_speaks_first() {
        let answered = ask(b"-ERR unknown command\r\n").await;
        assert!(matches!(answered, Err(ExchangeError::NotHttp)), "{answered:?}");

        let (ours, mut theirs) = duplex(4096);
        theirs.write_all(b"SSH-2.0-OpenSSH\r\n").await.unwrap();
        let greeted = exchange(Box::new(ours), Request::default(), MAX_BODY_BYTES).await;
        assert!(matches!(greeted, Err(ExchangeError::NotHttp)), "{greeted:?}");
    }
}
