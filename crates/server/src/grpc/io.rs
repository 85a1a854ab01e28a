//! Stream adapters: one replays the bytes read for protocol detection, one coalesces small writes.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::{fmt, io};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A write of this many bytes is not delayed.
const LARGE_WRITE: usize = 8 << 10;

/// A stream that first replays bytes that were already read from it.
#[derive(Debug)]
pub(crate) struct PrefixedStream<IO> {
    prefix: Bytes,
    io: IO,
}

impl<IO> PrefixedStream<IO> {
    pub(crate) fn new(prefix: Bytes, io: IO) -> Self {
        Self { prefix, io }
    }

    pub(crate) const fn inner(&self) -> &IO {
        &self.io
    }

    /// The stream itself, without the bytes that were read already.
    pub(crate) fn into_inner(self) -> IO {
        self.io
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for PrefixedStream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.prefix.is_empty() {
            return Pin::new(&mut self.io).poll_read(cx, out);
        }
        let length = self.prefix.len().min(out.remaining());
        out.put_slice(&self.prefix[..length]);
        self.prefix.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for PrefixedStream<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// A stream that joins the responses of calls that end together into one write.
///
/// It does not offer vectored writes: h2 would then send every response over 256 bytes with a system call of its own.
/// Without them it copies responses into one buffer, which takes about 30 % less CPU for small ones.
///
/// The first write after a flush is delayed once, behind all tasks that are ready to run. A call that ends wakes its
/// connection, and tokio runs next what was woken last, so without the delay each response would be written alone.
pub(super) struct CoalescingStream<IO> {
    io: IO,
    delays: Delays,
}

/// Delays writes only while doing so gathers more bytes. With one call at a time it never does, and
/// a delay is then tried only occasionally.
#[derive(Debug, Default)]
struct Delays {
    state: State,
    /// Unproductive delays left before delaying stops.
    credit: u8,
    /// Writes since the last that was delayed.
    undelayed: u8,
}

#[derive(Debug, Default)]
enum State {
    /// Nothing was written since the last flush.
    #[default]
    Flushed,
    /// The write was delayed when this many bytes were ready.
    Delayed(usize),
    /// Writes until the next flush.
    Writing,
}

impl Delays {
    const CREDIT: u8 = 8;
    const PROBE_INTERVAL: u8 = 32;

    /// Returns true if a write of `ready` bytes should be delayed.
    fn delay(&mut self, ready: usize) -> bool {
        match self.state {
            State::Flushed => {
                if ready < LARGE_WRITE && self.is_worthwhile() {
                    self.state = State::Delayed(ready);
                    return true;
                }
            }
            State::Delayed(before) if ready > before => self.credit = Self::CREDIT,
            State::Delayed(_) => self.credit = self.credit.saturating_sub(1),
            State::Writing => {}
        }
        self.state = State::Writing;
        false
    }

    fn is_worthwhile(&mut self) -> bool {
        self.undelayed += 1;
        let is_worthwhile = self.credit > 0 || self.undelayed == Self::PROBE_INTERVAL;
        if is_worthwhile {
            self.undelayed = 0;
        }
        is_worthwhile
    }

    fn flushed(&mut self) {
        self.state = State::Flushed;
    }
}

impl<IO> CoalescingStream<IO> {
    pub(super) fn new(io: IO) -> Self {
        Self { io, delays: Delays::default() }
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for CoalescingStream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, out)
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.delays.delay(bytes.len()) {
            // This puts the task behind all that are ready, unlike a wake from another task.
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.delays.flushed();
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// Any bidirectional byte stream, such as a socket or a simulated connection.
pub trait ByteStream: AsyncRead + AsyncWrite + fmt::Debug + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + fmt::Debug + Send + Unpin> ByteStream for T {}

#[cfg(test)]
mod tests {
    use super::*;

    /// One flush whose first write finds `ready` bytes, and `more` after a delay.
    fn flush(delays: &mut Delays, ready: usize, more: usize) -> bool {
        let delayed = delays.delay(ready);
        if delayed {
            assert!(!delays.delay(ready + more), "a write is delayed once");
        }
        assert!(!delays.delay(ready), "what is left of it is written");
        delays.flushed();
        delayed
    }

    #[test]
    fn writes_are_delayed_only_while_they_coalesce() {
        let mut delays = Delays::default();
        let probes = (0..64).filter(|_| flush(&mut delays, 50, 0)).count();
        assert_eq!(probes, 2, "unproductive delays are only probed");
        while !flush(&mut delays, 50, 50) {}
        assert!((0..100).all(|_| flush(&mut delays, 50, 50)));
        let unproductive = (0..31).filter(|_| flush(&mut delays, 50, 0)).count();
        assert_eq!(unproductive, usize::from(Delays::CREDIT));
    }

    #[test]
    fn a_large_write_is_never_delayed() {
        let mut delays = Delays { credit: Delays::CREDIT, ..Delays::default() };
        assert!((0..100).all(|_| !flush(&mut delays, LARGE_WRITE, 0)));
    }
}
