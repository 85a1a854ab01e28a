//! Passes the body of a request from the connection to its handler.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use parking_lot::Mutex;

use super::mailbox::{Mailbox, Notice, Read};
use crate::protocol::Key;
use crate::protocol::frame::StreamId;

/// The stream or the connection closed before the end of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Canceled;

/// The body of a request. Any task may read it; the client can send more as it is read. Dropping
/// it discards the rest.
pub struct RequestBody(Source);

enum Source {
    /// The whole body arrived before the handler started, as with most unary calls.
    Complete(Vec<u8>),
    Streamed(Arc<Pipe>),
}

struct Pipe {
    state: Mutex<PipeState>,
    mailbox: Mailbox,
    key: Key,
    id: StreamId,
}

#[derive(Default)]
struct PipeState {
    /// One buffer for all frames, so that the window also bounds the memory of tiny ones.
    unread: Vec<u8>,
    end: Option<Result<(), Canceled>>,
    reader: Option<Waker>,
    discards: bool,
    /// Waits in [`Arrival`].
    awaits_end: Option<Waker>,
}

/// Completes when the client has sent all of a request or has given it up, whether or not the body
/// is read.
pub struct Arrival(Option<Arc<Pipe>>);

impl Future for Arrival {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(pipe) = &self.0 else { return Poll::Ready(()) };
        let mut state = pipe.state.lock();
        if state.end.is_some() {
            return Poll::Ready(());
        }
        state.awaits_end = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Pipe {
    fn release(&self, bytes: usize) {
        if bytes > 0 {
            self.mailbox.post(Notice::Read(Read { key: self.key, id: self.id, bytes }));
        }
    }
}

impl RequestBody {
    pub(super) fn complete(bytes: Vec<u8>) -> Self {
        Self(Source::Complete(bytes))
    }

    pub(super) fn streamed(
        unread: Vec<u8>,
        mailbox: Mailbox,
        key: Key,
        id: StreamId,
    ) -> (Self, BodyWriter) {
        let state = Mutex::new(PipeState { unread, ..PipeState::default() });
        let pipe = Arc::new(Pipe { state, mailbox, key, id });
        (Self(Source::Streamed(Arc::clone(&pipe))), BodyWriter(pipe))
    }

    /// Tells when the request has ended, also after this is dropped.
    #[must_use]
    pub fn arrival(&self) -> Arrival {
        Arrival(match &self.0 {
            Source::Complete(_) => None,
            Source::Streamed(pipe) => Some(Arc::clone(pipe)),
        })
    }

    /// Lets the client send as much at a time as any stream may, so that a large request needs few
    /// round trips.
    pub fn widen_window(&self) {
        if let Source::Streamed(pipe) = &self.0 {
            pipe.mailbox.post(Notice::Widen(pipe.key, pipe.id));
        }
    }

    /// Takes all data that has arrived; `None` at the end of the body.
    pub fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Canceled>> {
        let pipe = match &mut self.0 {
            Source::Complete(bytes) if bytes.is_empty() => return Poll::Ready(Ok(None)),
            Source::Complete(bytes) => return Poll::Ready(Ok(Some(std::mem::take(bytes).into()))),
            Source::Streamed(pipe) => pipe,
        };
        let mut state = pipe.state.lock();
        if !state.unread.is_empty() {
            let bytes = std::mem::take(&mut state.unread);
            drop(state);
            pipe.release(bytes.len());
            return Poll::Ready(Ok(Some(bytes.into())));
        }
        if let Some(end) = state.end {
            return Poll::Ready(end.map(|()| None));
        }
        if !state.reader.as_ref().is_some_and(|reader| reader.will_wake(cx.waker())) {
            state.reader = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if let Source::Streamed(pipe) = &self.0 {
            let mut state = pipe.state.lock();
            state.discards = true;
            state.reader = None;
            let unread = std::mem::take(&mut state.unread);
            drop(state);
            pipe.release(unread.len());
        }
    }
}

/// The connection's end of a streamed body. Dropping it before the end cancels the body.
pub(super) struct BodyWriter(Arc<Pipe>);

impl BodyWriter {
    pub(super) fn write(&self, bytes: &[u8], end: Option<Result<(), Canceled>>) {
        let mut state = self.0.state.lock();
        let discarded = if state.discards {
            bytes.len()
        } else {
            state.unread.extend_from_slice(bytes);
            0
        };
        state.end = state.end.or(end);
        let wakers = [state.reader.take(), state.awaits_end.take()];
        drop(state);

        self.0.release(discarded);
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

impl Drop for BodyWriter {
    fn drop(&mut self) {
        self.write(&[], Some(Err(Canceled)));
    }
}
