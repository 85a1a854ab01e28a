//! Half-closed HTTP/1 connections. A half-close can mean that the client is gone, or only that it
//! has no further request. Finite responses are still sent, but endless streams must stop.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A switch that makes a connection ignore a half-close during the current request.
#[derive(Clone, Debug, Default)]
pub(super) struct HalfClose(Arc<AtomicBool>);

impl HalfClose {
    pub(super) fn ignore(&self, ignored: bool) {
        self.0.store(ignored, Relaxed);
    }
}

/// A stream that hides its end while [`HalfClose`] ignores it. The task that changes that setting
/// is the one that reads, so it needs no waker.
pub(super) struct HalfCloseStream<IO> {
    io: IO,
    half_close: HalfClose,
    ended: bool,
}

impl<IO> HalfCloseStream<IO> {
    pub(super) fn new(io: IO, half_close: HalfClose) -> Self {
        Self { io, half_close, ended: false }
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for HalfCloseStream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.ended {
            let before = out.remaining();
            ready!(Pin::new(&mut self.io).poll_read(cx, out))?;
            self.ended = before > 0 && out.remaining() == before;
        }
        if self.ended && self.half_close.0.load(Relaxed) {
            Poll::Pending
        } else {
            Poll::Ready(Ok(()))
        }
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for HalfCloseStream<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
