//! Responses, and the sending of one under flow control.

use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes};
use http::StatusCode;
use tokio::time::Instant;

use crate::fields::Headers;
use crate::protocol::{Blocked, Key, Streams};

/// The bytes and parts that a response sends before other streams get their turn.
const TURN_BYTES: usize = 64 << 10;
const TURN_PARTS: usize = 256;
/// After this time a body that computes its parts is not asked for another in the same turn.
const TURN_TIME: Duration = Duration::from_micros(250);

/// A handler's response.
pub struct Response<B> {
    /// The final status.
    pub status: StatusCode,
    /// The regular headers.
    pub headers: Headers,
    /// `None` ends the stream with the headers.
    pub body: Option<B>,
}

/// The next piece of a response body.
pub enum Part {
    /// More data.
    Data(Bytes),
    /// The end, with trailers.
    Trailers(Headers),
    /// The end, without trailers.
    End,
}

/// The body of a response. It is dropped at its end, or when the stream or connection closes.
pub trait Body {
    /// Produces the next part. Called only after the previous part has passed flow control.
    ///
    /// A call should take well under a millisecond, because the connection does nothing else
    /// meanwhile. After a slice of work without a result, return empty data, or wake the waker and
    /// return `Pending`. Trailers may follow any data.
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Part>;

    /// Returns true if the body goes on for as long as the client likes. A shutdown does not wait
    /// for it.
    fn is_endless(&self) -> bool {
        false
    }

    /// The memory of the parts that it has ready.
    fn held_bytes(&self) -> usize {
        0
    }

    /// The trailers with which a shutdown ends an endless body. Without any, the stream is reset.
    fn interrupt(&mut self) -> Option<Headers> {
        None
    }
}

/// The reason a response stopped sending.
pub(super) enum Pause {
    /// The stream is closed.
    Finished,
    /// The body will wake the call.
    Pending,
    TurnOver,
    Blocked(Blocked),
}

/// A response in progress. It holds at most one part.
pub(super) struct Sender<B> {
    response: Response<B>,
    head_sent: bool,
    unsent: Bytes,
    /// The size of the part of which `unsent` is the rest, and whose memory it keeps.
    part_bytes: usize,
}

impl<B: Body> Sender<B> {
    pub(super) fn new(response: Response<B>) -> Self {
        Self { response, head_sent: false, unsent: Bytes::new(), part_bytes: 0 }
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.part_bytes + self.response.body.as_ref().map_or(0, Body::held_bytes)
    }

    pub(super) fn is_endless(&self) -> bool {
        self.response.body.as_ref().is_some_and(Body::is_endless)
    }

    /// As [`Body::interrupt`], unless a part of the response is still waiting to be sent.
    pub(super) fn interrupt(&mut self) -> Option<Headers> {
        if !self.head_sent || !self.unsent.is_empty() {
            return None;
        }
        self.response.body.as_mut()?.interrupt()
    }

    /// Sends for the rest of the turn that started at `began`.
    pub(super) fn send(
        &mut self,
        key: Key,
        streams: &mut Streams,
        cx: &mut Context<'_>,
        began: Instant,
    ) -> Pause {
        let Response { status, headers, body } = &mut self.response;
        let Some(body) = body else {
            streams.end_with_headers(key, Some(*status), headers);
            return Pause::Finished;
        };
        if !std::mem::replace(&mut self.head_sent, true) {
            streams.send_head(key, *status, headers);
        }

        let mut allowance = TURN_BYTES;
        for parts in 0..TURN_PARTS {
            while !self.unsent.is_empty() {
                match streams.send_data(key, &self.unsent[..self.unsent.len().min(allowance)]) {
                    Ok(0) => return Pause::TurnOver,
                    Ok(sent) => {
                        self.unsent.advance(sent);
                        allowance -= sent;
                    }
                    Err(window) => return Pause::Blocked(window),
                }
            }
            // An idle stream must not keep the buffer of its last part.
            self.unsent = Bytes::new();
            self.part_bytes = 0;

            // The second part is exempt: it is the end of a small response, which must not wait.
            if parts > 1 && began.elapsed() >= TURN_TIME {
                break;
            }
            match body.poll_part(cx) {
                Poll::Pending => return Pause::Pending,
                Poll::Ready(Part::Data(bytes)) => {
                    self.part_bytes = bytes.len();
                    self.unsent = bytes;
                    continue;
                }
                Poll::Ready(Part::Trailers(trailers)) => {
                    streams.end_with_headers(key, None, &trailers)
                }
                Poll::Ready(Part::End) => streams.end(key),
            }
            return Pause::Finished;
        }
        Pause::TurnOver
    }
}
