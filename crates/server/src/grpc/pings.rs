//! Disconnects clients that ping too often (`too_many_pings`), by grpc-go's rules for `--grpc-keepalive-min-time`. hyper
//! answers pings and has no hook for them, so they are counted here in the headers of the frames.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use super::http2::{DATA, Frame, FrameScanner, HEADERS, PING, too_many_pings};

/// Minimum interval between pings from a client without open calls.
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 3600);
/// Number of early pings that are tolerated.
const MAX_STRIKES: u8 = 2;
/// Time for the client to read the GOAWAY frame, which an earlier close could discard.
const CLOSE_AFTER: Duration = Duration::from_secs(1);

/// The number of open calls on a connection.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenCalls(Arc<AtomicUsize>);

/// Counts as an open call until it is dropped.
#[derive(Debug)]
pub(super) struct OpenCall(Arc<AtomicUsize>);

impl OpenCalls {
    pub(super) fn begin(&self) -> OpenCall {
        self.0.fetch_add(1, Relaxed);
        OpenCall(Arc::clone(&self.0))
    }

    fn is_empty(&self) -> bool {
        self.0.load(Relaxed) == 0
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// Counts pings that come too early, as grpc-go does.
#[derive(Debug)]
struct Strikes {
    min_time: Duration,
    last: Option<Instant>,
    strikes: u8,
    /// Data was sent since the last ping, so the next one resets the count.
    resets: bool,
}

impl Strikes {
    fn new(min_time: Duration) -> Self {
        Self { min_time, last: None, strikes: 0, resets: false }
    }

    /// Counts a ping. Returns true if the limit is exceeded.
    fn ping(&mut self, now: Instant, idle: bool) -> bool {
        let last = self.last.replace(now);
        if std::mem::take(&mut self.resets) {
            self.strikes = 0;
            return false;
        }
        let interval = if idle { IDLE_MIN_TIME } else { self.min_time };
        if last.is_some_and(|last| now < last + interval) {
            self.strikes += 1;
        }
        self.strikes > MAX_STRIKES
    }
}

/// A stream that ends when the client has sent too many pings.
pub(super) struct PingLimitedStream<IO> {
    io: IO,
    monitor: Option<PingMonitor>,
    closing: Option<Closing>,
}

struct PingMonitor {
    strikes: Strikes,
    calls: OpenCalls,
    inbound: FrameScanner,
    outbound: FrameScanner,
    last_stream_id: u32,
}

enum Closing {
    /// Sending the GOAWAY frame; holds the frame and the bytes sent so far.
    Sending(Vec<u8>, usize),
    /// Discarding input until the timer fires.
    Draining(Pin<Box<Sleep>>),
}

impl<IO> PingLimitedStream<IO> {
    /// `min_time` of `None` disables the limit.
    pub(super) fn new(io: IO, min_time: Option<Duration>, calls: OpenCalls) -> Self {
        let monitor = min_time.map(|min_time| PingMonitor {
            strikes: Strikes::new(min_time),
            calls,
            inbound: FrameScanner::for_client(),
            outbound: FrameScanner::default(),
            last_stream_id: 0,
        });
        Self { io, monitor, closing: None }
    }
}

impl PingMonitor {
    /// Scans client bytes. Returns true if the ping limit is exceeded.
    fn received(&mut self, bytes: &[u8]) -> bool {
        let Self { strikes, calls, inbound, last_stream_id, .. } = self;
        let mut exceeded = false;
        inbound.scan(bytes, |frame| match frame {
            Frame { kind: HEADERS, stream, .. } => *last_stream_id = stream.max(*last_stream_id),
            Frame { kind: PING, ack: false, .. } => {
                exceeded |= strikes.ping(Instant::now(), calls.is_empty());
            }
            _ => {}
        });
        exceeded
    }

    fn sent(&mut self, bytes: &[u8]) {
        let Self { strikes, outbound, .. } = self;
        outbound.scan(bytes, |frame| strikes.resets |= matches!(frame.kind, DATA | HEADERS));
    }

    /// GOAWAY is omitted if another frame is partly sent.
    fn goaway(&self) -> Closing {
        let whole = self.outbound.at_boundary();
        Closing::Sending(if whole { too_many_pings(self.last_stream_id) } else { Vec::new() }, 0)
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> PingLimitedStream<IO> {
    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            match self.closing.as_mut() {
                Some(Closing::Sending(frame, sent)) if *sent < frame.len() => {
                    match ready!(Pin::new(&mut self.io).poll_write(cx, &frame[*sent..])) {
                        Ok(more) if more > 0 => *sent += more,
                        _ => return Poll::Ready(too_many()),
                    }
                }
                Some(Closing::Sending(..)) => {
                    if ready!(Pin::new(&mut self.io).poll_shutdown(cx)).is_err() {
                        return Poll::Ready(too_many());
                    }
                    self.closing = Some(Closing::Draining(Box::pin(sleep(CLOSE_AFTER))));
                }
                Some(Closing::Draining(until)) => {
                    if until.as_mut().poll(cx).is_ready() {
                        return Poll::Ready(too_many());
                    }
                    let mut discarded = [0; 512];
                    let mut discarded = ReadBuf::new(&mut discarded);
                    let read = ready!(Pin::new(&mut self.io).poll_read(cx, &mut discarded));
                    if read.is_err() || discarded.filled().is_empty() {
                        return Poll::Ready(too_many());
                    }
                }
                None => return Poll::Ready(too_many()),
            }
        }
    }
}

fn too_many() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "too many pings from the client")
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncRead for PingLimitedStream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.closing.is_none() {
            let before = out.filled().len();
            ready!(Pin::new(&mut this.io).poll_read(cx, out))?;
            let Some(monitor) = &mut this.monitor else { return Poll::Ready(Ok(())) };
            if !monitor.received(&out.filled()[before..]) {
                return Poll::Ready(Ok(()));
            }
            out.set_filled(before);
            this.closing = Some(monitor.goaway());
        }
        this.poll_close(cx).map(Err)
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncWrite for PingLimitedStream<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if this.closing.is_some() {
            return Poll::Ready(Err(too_many()));
        }
        let written = ready!(Pin::new(&mut this.io).poll_write(cx, bytes))?;
        if let Some(monitor) = &mut this.monitor {
            monitor.sent(&bytes[..written]);
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN: Duration = Duration::from_secs(5);

    /// The ordinal of the first ping that exceeds the limit.
    fn limit(interval: Duration, idle: bool) -> Option<usize> {
        let mut strikes = Strikes::new(MIN);
        let mut now = Instant::now();
        (1..100).find(|_| {
            now += interval;
            strikes.ping(now, idle)
        })
    }

    #[test]
    fn three_early_pings_are_too_many() {
        assert_eq!(limit(MIN, false), None);
        assert_eq!(limit(MIN - Duration::from_millis(1), false), Some(4));
        assert_eq!(limit(MIN, true), Some(4), "without a call, two hours lie between");
        assert_eq!(limit(IDLE_MIN_TIME, true), None);
    }

    #[test]
    fn sending_data_resets_the_strikes() {
        let mut strikes = Strikes::new(MIN);
        let now = Instant::now();
        for _ in 0..10 {
            assert!((0..2).all(|_| !strikes.ping(now, false)));
            strikes.resets = true;
            assert!(!strikes.ping(now, false));
        }
        assert!([false, false, true].iter().all(|exceeded| strikes.ping(now, false) == *exceeded));
    }
}
