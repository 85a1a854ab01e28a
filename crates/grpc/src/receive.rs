//! Reads request messages from the body of an HTTP/2 request.

use std::future::poll_fn;

use bytes::Bytes;
use futures::stream;
use http2::{Canceled, RequestBody};
use observe::metrics::Meter;
use wire::grpc::{Code, Decoder, Status};

use super::Requests;
use super::room::{RequestRoom, Seat};

const UNEXPECTED_EOF: Status = Status::fixed(Code::Internal, "unexpected EOF");
const CANCELED: Status = Status::fixed(Code::Canceled, "context canceled");

pub(super) struct Receiver {
    body: RequestBody,
    decoder: Decoder,
    /// Present under a memory limit.
    room: Option<RequestRoom>,
    /// Held for a large message, until it has been handled.
    seat: Option<Seat>,
    /// True if the call has only one request message.
    is_single: bool,
}

impl Receiver {
    pub(super) fn new(body: RequestBody, decoder: Decoder, room: Option<RequestRoom>) -> Self {
        Self { body, decoder, room, seat: None, is_single: true }
    }

    /// The next message, or `None` after the client has half-closed.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            // The seat comes first, because `message` allocates the whole announced length as soon
            // as it has seen a prefix.
            if let Some(size) = self.size_that_needs_a_seat()? {
                // Boxed, like the wait below, because this future is part of that of every request.
                Box::pin(self.take_seat(size)).await?;
            }
            if let Some(message) = self.decoder.message()? {
                return Ok(Some(message));
            }

            let more = poll_fn(|cx| self.body.poll_data(cx));
            let data = match &mut self.seat {
                Some(seat) => Box::pin(seat.receive(self.decoder.buffered(), more)).await?,
                None => more.await,
            };
            match data.map_err(|Canceled| CANCELED)? {
                Some(data) => self.decoder.push(data),
                None if self.decoder.is_empty() => return Ok(None),
                None => return Err(UNEXPECTED_EOF),
            }
        }
    }

    fn size_that_needs_a_seat(&self) -> Result<Option<usize>, Status> {
        let (Some(room), None) = (&self.room, &self.seat) else { return Ok(None) };
        Ok(self.decoder.next_size()?.filter(|size| *size > room.window()))
    }

    async fn take_seat(&mut self, size: usize) -> Result<(), Status> {
        let Some(room) = &self.room else { return Ok(()) };
        self.seat = Some(room.enter(size).await?);

        // A window cannot be narrowed again, so a stream with further messages keeps its narrow
        // one.
        if self.is_single {
            self.body.widen_window();
        }
        Ok(())
    }

    /// Gives back the memory that was set aside for the last message.
    pub(super) fn leave_seat(&mut self) {
        self.seat = None;
    }

    /// The request message of a unary or server-streaming call.
    pub(super) async fn single_request(&mut self) -> Result<Bytes, Status> {
        self.next().await?.ok_or(UNEXPECTED_EOF)
    }

    /// Converts to a stream that ends after its first error.
    pub(super) fn into_requests(mut self, meter: Meter) -> Requests {
        self.is_single = false;
        Box::pin(stream::unfold(Some((self, meter)), |open| async move {
            let (mut receiver, meter) = open?;
            match receiver.next().await {
                Ok(message) => {
                    let message = message?;
                    meter.received(message.len());

                    // A stream may stay open for days, so it has a seat only while a message
                    // arrives.
                    receiver.leave_seat();
                    Some((Ok(message), Some((receiver, meter))))
                }
                Err(status) => Some((Err(status), None)),
            }
        }))
    }
}
