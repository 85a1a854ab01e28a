//! The I/O of a connection, in rounds: one read, the calls that can run, one write.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::task::{coop, yield_now};
use tokio::time::{Instant, Sleep, sleep, sleep_until, timeout};

use super::calls::{Calls, Round};
use super::keepalive::Keepalive;
use super::mailbox::{Mailbox, Notice};
use super::request::RequestBody;
use super::response::{Body, Response};
use crate::error::{Error, ErrorCode, Violation};
use crate::head::Head;
use crate::protocol::{Connection, Event};
use crate::settings::Settings;

/// The buffer is on the stack, so an idle connection has none.
const READ_BUFFER: usize = 32 << 10;
/// Reading stops while this many bytes are not written. Response data stays well below it; it
/// bounds the acknowledgements and resets for a client that does not read.
const MAX_OUTPUT: usize = 384 << 10;
/// Rounds before other tasks get their turn.
const ROUNDS_PER_POLL: usize = 4;
/// Time for the client to read the last frames, which an earlier close could discard.
const LINGER: Duration = Duration::from_secs(1);
/// Time in a shutdown for the client to confirm GOAWAY, and for endless bodies to end by
/// themselves.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

const TOO_MUCH: Violation = ErrorCode::EnhanceYourCalm.because("too_much_unread_data");

/// Serves a connection, starting with its preface, until it closes. When `shutdown` completes,
/// sends GOAWAY and finishes the requests in progress, except for [endless](Body::is_endless) ones.
/// The caller limits the time for that by dropping the future.
///
/// The futures of `handler` run within this one and must not block. Each is dropped when its
/// stream is reset or the connection ends.
///
/// `may_hold` is told the bytes that the connection holds for its client, such as unread requests
/// and unsent responses, whenever they may have changed. If it returns false, the connection ends.
///
/// # Errors
/// The connection ended abnormally.
pub async fn serve<F: Future<Output = Response<B>>, B: Body>(
    io: impl AsyncRead + AsyncWrite + Unpin,
    settings: Settings,
    handler: impl FnMut(Head, RequestBody) -> F,
    mut may_hold: impl FnMut(usize) -> bool,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let shutdown = pin!(shutdown);
    let mailbox = Mailbox::default();
    mailbox.post(Notice::Control);
    let mut driver = Driver {
        io,
        connection: Connection::new(&settings),
        calls: Calls::new(handler, mailbox.clone()),
        keepalive: Keepalive::new(settings),
        probe_timer: None,
        shutdown: Some(shutdown),
        grace_timer: None,
        control: mailbox.waker(Notice::Control),
        mailbox,
        partial_frame: Vec::new(),
        needs_flush: false,
    };

    let result = loop {
        let progress = poll_fn(|cx| {
            let progress = driver.poll(cx);
            if may_hold(driver.held_bytes()) { progress } else { Poll::Ready(Err(TOO_MUCH.into())) }
        });
        match progress.await {
            // Unlike a plain wake, this lets the runtime check the other sockets first.
            Ok(Progress::More) => yield_now().await,
            Ok(Progress::Closed) => break Ok(()),
            Err(Error::Violation(violation)) => {
                driver.connection.abort(violation);
                break Err(violation.into());
            }
            Err(error) => return Err(error),
        }
    };
    drop(driver.calls);

    // The client may be gone already, so errors mean nothing from here on.
    let last_frames = driver.connection.streams.output.pending();
    if result.is_ok() && driver.connection.is_drained() && last_frames.is_empty() {
        drop(close_after_responses(&mut driver.io).await);
    } else {
        drop(timeout(LINGER, close(&mut driver.io, last_frames)).await);
    }
    result
}

/// Ends a graceful shutdown. Megabytes of a response may still be in the system's buffer, and input
/// on a closed socket would discard them. A client that reads them sends window updates, so this
/// waits until it has closed or is silent.
async fn close_after_responses(io: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
    timeout(LINGER, io.shutdown()).await??;

    let mut discarded = vec![0; 1 << 10];
    while timeout(LINGER, io.read(&mut discarded)).await?? > 0 {}
    Ok(())
}

async fn close(
    io: &mut (impl AsyncRead + AsyncWrite + Unpin),
    last_frames: &[u8],
) -> io::Result<()> {
    io.write_all(last_frames).await?;
    io.shutdown().await?;
    tokio::io::copy(io, &mut tokio::io::sink()).await.map(drop)
}

#[derive(PartialEq)]
enum Progress {
    More,
    Closed,
}

struct Driver<IO, C, S> {
    io: IO,
    connection: Connection,
    calls: C,
    keepalive: Keepalive,
    /// Present while the answer to a bandwidth probe is held back.
    probe_timer: Option<Pin<Box<Sleep>>>,
    /// `None` once it has completed.
    shutdown: Option<S>,
    /// Present from then on, for [`SHUTDOWN_GRACE`].
    grace_timer: Option<Pin<Box<Sleep>>>,
    /// The waker of the timers and of `shutdown`.
    control: Waker,
    mailbox: Mailbox,
    partial_frame: Vec<u8>,
    needs_flush: bool,
}

impl<IO, H, F, B, S> Driver<IO, Calls<H, F, B>, S>
where
    IO: AsyncRead + AsyncWrite + Unpin,
    H: FnMut(Head, RequestBody) -> F,
    F: Future<Output = Response<B>>,
    B: Body,
    S: Future<Output = ()> + Unpin,
{
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Progress, Error>> {
        for _ in 0..ROUNDS_PER_POLL {
            let control_is_due = self.mailbox.resume();

            let read =
                if self.wants_input() { self.read(cx)? } else { Poll::Ready(Progress::More) };
            if read == Poll::Ready(Progress::Closed) {
                return read.map(Ok);
            }
            if control_is_due {
                self.poll_control()?;
            }

            let round = self.calls.run(&mut self.connection.streams);
            for key in self.connection.streams.limit_unread() {
                self.calls.apply(Event::Reset(key))?;
            }
            self.poll_probe();

            // The calls may have used up the task's budget, which must not hold back their output.
            let written = pin!(coop::unconstrained(poll_fn(|cx| self.write(cx)))).poll(cx)?;
            if written.is_ready() && self.connection.is_drained() {
                return Poll::Ready(Ok(Progress::Closed));
            }

            if round == Round::Overtime || self.calls.can_run(&self.connection.streams) {
                break;
            }

            // The task may sleep only if it will be woken: by the socket, whose read or write is
            // pending, or by the mailbox.
            if (read.is_pending() || !self.wants_input()) && self.mailbox.park(cx.waker()) {
                self.connection.streams.output.shrink();
                return Poll::Pending;
            }
        }
        Poll::Ready(Ok(Progress::More))
    }

    fn held_bytes(&self) -> usize {
        self.connection.streams.held_bytes() + self.calls.held_bytes()
    }

    /// False while requests wait for their handlers to start, or the client does not read. The
    /// kernel's buffers then hold the client back.
    fn wants_input(&self) -> bool {
        self.calls.have_all_started() && self.connection.streams.output.pending().len() < MAX_OUTPUT
    }

    fn poll_control(&mut self) -> Result<(), Error> {
        let cx = &mut Context::from_waker(&self.control);
        if self.shutdown.take_if(|shutdown| Pin::new(shutdown).poll(cx).is_ready()).is_some() {
            self.connection.shut_down();
            self.grace_timer = Some(Box::pin(sleep(SHUTDOWN_GRACE)));
        }
        if self.grace_timer.take_if(|timer| timer.as_mut().poll(cx).is_ready()).is_some() {
            self.connection.refuse_new_streams();
            self.calls.end_endless(&mut self.connection.streams);
        }
        self.keepalive.poll(&mut self.connection, cx)
    }

    /// Answers a bandwidth probe that was held back, once that is due.
    fn poll_probe(&mut self) {
        if let Some(due) = self.connection.probe_held_until() {
            // If the round that received it writes anyway, the answer costs less than a timer.
            let has_write = !self.connection.streams.output.pending().is_empty();
            let is_free = has_write && self.probe_timer.is_none();
            if !is_free && !self.connection.is_sending_bulk() {
                let timer =
                    self.probe_timer.get_or_insert_with(|| Box::pin(sleep_until(due.into())));
                if timer.as_mut().poll(&mut Context::from_waker(&self.control)).is_pending() {
                    return;
                }
            }
            self.connection.release_probe(Instant::now().into_std());
        }
        self.probe_timer = None;
    }

    fn read(&mut self, cx: &mut Context<'_>) -> Poll<Result<Progress, Error>> {
        let mut buffer = [const { MaybeUninit::uninit() }; READ_BUFFER];
        let mut buffer = ReadBuf::uninit(&mut buffer);
        ready!(Pin::new(&mut self.io).poll_read(cx, &mut buffer))?;
        let input = buffer.filled();
        if input.is_empty() {
            return Poll::Ready(Ok(Progress::Closed));
        }

        // Only an incomplete frame at the end is kept. Whole ones are handled where they were read.
        let mut joined = std::mem::take(&mut self.partial_frame);
        self.partial_frame = if joined.is_empty() {
            self.receive(input)?.to_vec()
        } else {
            joined.extend_from_slice(input);
            let rest = self.receive(&joined)?;
            if rest.len() == joined.len() { joined } else { rest.to_vec() }
        };
        Poll::Ready(Ok(Progress::More))
    }

    /// Acts on all complete frames, and returns the rest of the input.
    fn receive<'a>(&mut self, mut input: &'a [u8]) -> Result<&'a [u8], Violation> {
        let now = Instant::now();
        let was_established = self.connection.is_established();
        while let Some(event) = self.connection.receive(&mut input, now.into_std())? {
            self.calls.apply(event)?;
        }
        if self.connection.is_established() {
            self.keepalive.received(now, !was_established);
        }
        Ok(input)
    }

    /// Ready once all output is written and flushed.
    fn write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let output = &mut self.connection.streams.output;
        let mut rest = output.pending();
        self.needs_flush |= !rest.is_empty();
        if !self.needs_flush {
            return Poll::Ready(Ok(()));
        }

        while !rest.is_empty() {
            match Pin::new(&mut self.io).poll_write(cx, rest)? {
                Poll::Ready(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(written) => rest = &rest[written..],
                Poll::Pending => break,
            }
        }
        output.advance(output.pending().len() - rest.len());
        if !output.pending().is_empty() {
            return Poll::Pending;
        }

        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        self.needs_flush = false;
        Poll::Ready(Ok(()))
    }
}
