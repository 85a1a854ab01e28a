//! HTTP/2 response bodies. For gRPC: the messages as they become ready, then the status in
//! trailers.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http2::{Headers, Part};
use observe::metrics::Meter;
use tokio::time::{Instant, Sleep, sleep_until};
use wire::grpc::Status;
use wire::status::STOPPED;

use super::body::ReplyBody;
use super::charges::CallCharge;
use super::deadline::DEADLINE_EXCEEDED;
use super::{Boundaries, Messages, Payload};

const OK: Part = Part::Trailers(Headers::Static(&[("grpc-status", "0"), ("grpc-message", "")]));

/// The body of an HTTP/2 response. One that is produced while it is sent owns the call's meter.
pub(super) enum ResponseBody {
    /// A body that is not gRPC.
    Http(Box<Page>),
    /// A unary response, until it is sent.
    Message(Option<Bytes>),
    /// A stream of responses, or a unary one that is encoded while it is sent.
    Stream(Box<Streaming>),
}

/// A response that is not gRPC.
pub(super) struct Page {
    pub(super) body: ReplyBody,
    pub(super) _charge: CallCharge,
}

/// A response stream that ends at its deadline at the latest.
pub(super) struct Streaming {
    messages: Messages,
    boundaries: Boundaries,
    deadline: Option<Pin<Box<Sleep>>>,
    pub(super) is_endless: bool,
    meter: Meter,
    _charge: CallCharge,
}

impl ResponseBody {
    /// The response to a successful unary call.
    pub(super) fn unary(
        payload: Payload,
        deadline: Option<Instant>,
        mut meter: Meter,
        charge: CallCharge,
    ) -> Self {
        match payload {
            Payload::Whole(message) => {
                meter.sent(message.len());
                meter.ended(&Status::OK);
                Self::Message(Some(message))
            }
            Payload::Pieces(pieces) => {
                Self::Stream(Streaming::new(pieces.stream, deadline, meter, charge))
            }
        }
    }
}

impl http2::Body for ResponseBody {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Part> {
        Poll::Ready(match self {
            Self::Http(page) => ready!(page.body.poll_chunk(cx)).map_or(Part::End, Part::Data),
            Self::Message(message) => message.take().map_or(OK, Part::Data),
            Self::Stream(streaming) => match ready!(streaming.poll(cx)) {
                Ok(piece) => {
                    let place = streaming.boundaries.place_of(&piece);
                    streaming.meter.sent_piece(piece.len(), place.is_last);
                    Part::Data(piece)
                }
                Err(status) => {
                    streaming.meter.ended(&status);
                    Part::Trailers(status.trailers().into())
                }
            },
        })
    }

    fn held_bytes(&self) -> usize {
        if let Self::Message(Some(message)) = self { message.len() } else { 0 }
    }

    fn is_endless(&self) -> bool {
        matches!(self, Self::Stream(streaming) if streaming.is_endless)
    }

    /// A host sends single connections away while their member goes on. Clients take a reset for an
    /// internal error, and this status as a reason to connect again.
    fn interrupt(&mut self) -> Option<Headers> {
        let Self::Stream(streaming) = self else { return None };
        if !streaming.boundaries.is_between_messages() {
            return None;
        }
        streaming.meter.ended(&STOPPED);
        Some(STOPPED.trailers().into())
    }
}

impl Streaming {
    /// A stream that has an end of its own.
    pub(super) fn new(
        messages: Messages,
        deadline: Option<Instant>,
        meter: Meter,
        charge: CallCharge,
    ) -> Box<Self> {
        let deadline = deadline.map(|at| Box::pin(sleep_until(at)));
        let boundaries = Boundaries::default();
        Box::new(Self { messages, boundaries, deadline, is_endless: false, meter, _charge: charge })
    }

    /// The next message, or the final status.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Bytes, Status>> {
        // The deadline is polled first. Otherwise a stream that always has a message ready would
        // never reach it.
        if let Some(deadline) = &mut self.deadline
            && deadline.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Err(DEADLINE_EXCEEDED));
        }
        self.messages.as_mut().poll_next(cx).map(|next| next.unwrap_or(Err(Status::OK)))
    }
}
