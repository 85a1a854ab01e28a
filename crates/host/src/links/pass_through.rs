//! Copies the bytes of a forwarded connection in both directions.
//!
//! tokio's `copy_bidirectional` keeps a buffer for each direction. An API server has some hundred
//! connections that are nearly always idle, so those buffers would be a large part of a host's
//! memory. Here bytes pass through the stack, and only what a slow reader has not taken is kept.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most that is read at once: one TLS record.
const CHUNK: usize = 16 << 10;

/// Copies until both streams have ended. The end of one is passed on as a shutdown of the other.
pub(crate) async fn pass_through<S>(one: &mut S, other: &mut S) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut there = Direction::default();
    let mut back = Direction::default();
    poll_fn(|cx| {
        let there = there.poll(cx, one, other, |_| {})?;
        let back = back.poll(cx, other, one, |_| {})?;
        if there.is_ready() && back.is_ready() { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}

/// The copying from one stream to another.
#[derive(Default)]
pub(super) struct Direction {
    /// What was read, and the writer has not taken yet. Nothing more is read until it has.
    unwritten: Vec<u8>,
    needs_flush: bool,
    phase: Phase,
}

#[derive(Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Copying,
    ShuttingDown,
    Done,
}

impl Direction {
    /// As [`Direction::poll_copy`], and then shuts `to` down.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut (impl AsyncRead + Unpin),
        to: &mut (impl AsyncWrite + Unpin),
        inspect: impl FnMut(&[u8]),
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_copy(cx, from, to, inspect))?;
        if self.phase == Phase::ShuttingDown {
            ready!(Pin::new(to).poll_shutdown(cx))?;
            self.phase = Phase::Done;
        }
        Poll::Ready(Ok(()))
    }

    /// What was read and is not written yet.
    pub(super) fn into_unwritten(self) -> Vec<u8> {
        self.unwritten
    }

    /// Copies until `from` has ended. `inspect` sees every byte before `to` does.
    pub(super) fn poll_copy(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut (impl AsyncRead + Unpin),
        to: &mut (impl AsyncWrite + Unpin),
        mut inspect: impl FnMut(&[u8]),
    ) -> Poll<io::Result<()>> {
        // tokio's sockets return `Pending` when the task has had its share, which ends this loop.
        while self.phase == Phase::Copying {
            if !self.unwritten.is_empty() {
                self.unwritten = write_some(cx, to, &self.unwritten)?.to_vec();
            }
            if !self.unwritten.is_empty() {
                return Poll::Pending;
            }

            let mut buffer = [const { MaybeUninit::uninit() }; CHUNK];
            let mut buffer = ReadBuf::uninit(&mut buffer);
            if Pin::new(&mut *from).poll_read(cx, &mut buffer)?.is_pending() {
                // TLS may hold bytes back, and the other end may wait for just those.
                if self.needs_flush {
                    ready!(Pin::new(&mut *to).poll_flush(cx))?;
                    self.needs_flush = false;
                }
                return Poll::Pending;
            }

            if buffer.filled().is_empty() {
                self.phase = Phase::ShuttingDown;
            } else {
                inspect(buffer.filled());
                self.needs_flush = true;
                self.unwritten = write_some(cx, to, buffer.filled())?.to_vec();
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Writes as much as goes without waiting, and returns the rest.
fn write_some<'a>(
    cx: &mut Context<'_>,
    to: &mut (impl AsyncWrite + Unpin),
    mut bytes: &'a [u8],
) -> io::Result<&'a [u8]> {
    while !bytes.is_empty() {
        match Pin::new(&mut *to).poll_write(cx, bytes)? {
            Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
            Poll::Ready(written) => bytes = &bytes[written..],
            Poll::Pending => break,
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, BufWriter, duplex};

    use super::*;

    #[tokio::test]
    async fn a_narrow_link_gets_every_byte_and_can_answer_after_the_end() {
        let (mut client, mut entrance) = duplex(3 * CHUNK);
        let (mut link, mut member) = duplex(1000);
        let request: Vec<u8> = (0..100_000_u32).map(|number| (number % 251) as u8).collect();

        let ask = async {
            client.write_all(&request).await.unwrap();
            client.shutdown().await.unwrap();
            let mut answer = String::new();
            client.read_to_string(&mut answer).await.unwrap();
            answer
        };
        let respond = async {
            let mut received = Vec::new();
            member.read_to_end(&mut received).await.unwrap();
            member.write_all(b"done").await.unwrap();
            member.shutdown().await.unwrap();
            received
        };
        let (copied, answer, received) =
            tokio::join!(pass_through(&mut entrance, &mut link), ask, respond);

        copied.unwrap();
        assert_eq!(answer, "done");
        assert!(received == request);
    }

    #[tokio::test]
    async fn bytes_that_a_stream_holds_back_are_flushed() {
        let (mut client, entrance) = duplex(100);
        let (link, mut member) = duplex(100);
        let mut entrance = BufWriter::new(entrance);
        let mut link = BufWriter::new(link);

        client.write_u8(7).await.unwrap();
        tokio::select! {
            ended = pass_through(&mut entrance, &mut link) => panic!("{ended:?}"),
            byte = member.read_u8() => assert_eq!(byte.unwrap(), 7),
        }
    }
}
