//! A link that fails when the failure detector doubts it, so that it needs no heartbeat of its own.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use account::Host;
use futures::FutureExt;
use futures::future::{BoxFuture, MaybeDone, maybe_done};
use grpc::ByteStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::detector::Health;

/// Only reads fail, because a peer connection always has one under way.
pub(super) struct Watched {
    stream: Box<dyn ByteStream>,
    in_doubt: MaybeDone<BoxFuture<'static, ()>>,
}

impl Watched {
    /// `stream` is a link that this host has just opened to `host`.
    pub(super) fn new(stream: Box<dyn ByteStream>, health: Arc<Health>, host: Arc<Host>) -> Self {
        let in_doubt = async move { health.own_link_in_doubt(&host).await };
        Self { stream, in_doubt: maybe_done(in_doubt.boxed()) }
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.in_doubt.poll_unpin(cx).is_ready() {
            return Poll::Ready(Err(io::Error::other("its host no longer answers this way")));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.stream.fmt(f)
    }
}
