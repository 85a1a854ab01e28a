//! Limits the time and the bytes of a connection without a certificate, until it has logged in.

use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, io};

use futures::FutureExt;
use futures::future::BoxFuture;
use grpc::Peer;
use security::Login;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{sleep, timeout};

use crate::links::link::Stream;
use crate::tables::logins::Place;
use crate::tables::residents::Visit;

/// After this time the client gets a GOAWAY, and after the second its connection is closed. A
/// client that has only been idle connects again, and no call fails.
const LOGIN_TIME: Duration = Duration::from_secs(10);
const LAST_CALLS_TIME: Duration = Duration::from_secs(5);
/// Nothing more is read after so many bytes.
const LOGIN_BYTES: usize = 64 << 10;
/// The time in which the token at the start of a larger request must be found valid.
const TOKEN_TIME: Duration = Duration::from_secs(2);

/// As [`Visit::serve_client`], for a client that holds `place` until it has logged in.
pub(super) async fn serve(
    visit: Visit,
    mut place: Place,
    stream: Stream,
    peer: Peer,
    shutdown: impl Future<Output = ()> + Send,
) {
    let login = Arc::new(Login::default());
    let peer = Peer { login: Some(Arc::clone(&login)), ..peer };
    let stream = Box::new(Limited::new(stream, Arc::clone(&login)));

    let go_away = async {
        tokio::select! {
            biased;
            () = shutdown => {}
            Err(_) = timeout(LOGIN_TIME, login.success()) => {}
        }
    };
    let close = async {
        tokio::select! {
            biased;
            () = login.success() => drop(place),
            () = place.evicted() => return,
            () = sleep(LOGIN_TIME + LAST_CALLS_TIME) => return,
        }
        pending().await
    };
    tokio::select! {
        biased;
        () = close => {}
        () = visit.serve_client(stream, peer, go_away) => {}
    }
}

/// A stream that gives only [`LOGIN_BYTES`] until its client has logged in.
struct Limited {
    stream: Stream,
    left: usize,
    /// Awaited once nothing is left. It tells whether the client has logged in.
    verdict: Option<BoxFuture<'static, bool>>,
}

impl Limited {
    fn new(stream: Stream, login: Arc<Login>) -> Self {
        let verdict = async move { timeout(TOKEN_TIME, login.success()).await.is_ok() };
        Self { stream, left: LOGIN_BYTES, verdict: Some(verdict.boxed()) }
    }
}

impl fmt::Debug for Limited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.stream.fmt(f)
    }
}

impl AsyncRead for Limited {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.left == 0 {
            let has_logged_in = match &mut self.verdict {
                Some(verdict) => ready!(verdict.poll_unpin(cx)),
                None => false,
            };
            self.verdict = None;
            if !has_logged_in {
                return Poll::Ready(Err(io::ErrorKind::PermissionDenied.into()));
            }
            self.left = usize::MAX;
        }

        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        self.left = self.left.saturating_sub(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Limited {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt, copy, duplex, sink};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_client_that_has_logged_in_may_send_much() {
        for has_logged_in in [false, true] {
            let (mut client, server) = duplex(4 * LOGIN_BYTES);
            client.write_all(&vec![0; 4 * LOGIN_BYTES]).await.unwrap();
            drop(client);

            let login = Arc::new(Login::default());
            if has_logged_in {
                login.succeed();
            }
            let read = copy(&mut Limited::new(Box::new(server), login), &mut sink()).await;
            assert_eq!(read.ok(), has_logged_in.then_some(4 * LOGIN_BYTES as u64));
        }
    }
}
