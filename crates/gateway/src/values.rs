//! Splits a request body into JSON objects as it arrives. It only matches brackets; `decode` checks
//! the syntax.

use std::pin::Pin;
use std::task::{Poll, ready};

use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt, stream};
use grpc::{RequestRoom, Seat, Status};
use http_body::Body;

/// The nesting limit of etcd's JSON parser.
const MAX_DEPTH: usize = 10_000;
/// The memory of a request for each byte of its JSON: the text, its parsed form and the message.
const MEMORY_PER_BYTE: usize = 3;

/// The JSON objects of one body. Buffers at most one object of the maximum length and one chunk.
pub(super) struct ObjectReader {
    body: Chunks,
    at_end: bool,
    buffer: BytesMut,
    scanner: Scanner,
    scanned: usize,
    max_len: usize,
    /// The length of the whole body, if the client has declared it.
    declared_len: Option<usize>,
    /// Present under a memory limit.
    room: Option<RequestRoom>,
    /// Held for a large object, until it has been handled.
    seat: Option<Seat>,
}

/// Finds the end of one object. serde_json cannot resume on partial input, and parsing again after
/// every chunk would take quadratic time.
#[derive(Default)]
struct Scanner {
    depth: usize,
    in_string: bool,
    escaped: bool,
}

impl Scanner {
    /// Returns true if `byte` closes the object.
    fn push(&mut self, byte: u8) -> Result<bool, BodyError> {
        match byte {
            _ if self.in_string => {
                self.in_string = self.escaped || byte != b'"';
                self.escaped = !self.escaped && byte == b'\\';
            }
            b' ' | b'\t' | b'\r' | b'\n' => {}
            _ if self.depth == 0 && byte != b'{' => {
                return Err(BodyError::Invalid("expected an object"));
            }
            b'{' | b'[' if self.depth == MAX_DEPTH => {
                return Err(BodyError::Invalid("nested too deeply"));
            }
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => {
                self.depth -= 1;
                return Ok(self.depth == 0);
            }
            _ => self.in_string = byte == b'"',
        }
        Ok(false)
    }
}

/// The reason why the next object cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum BodyError {
    /// The input is not a JSON object.
    Invalid(&'static str),
    TooLong,
    Disconnected,
    /// A large object got no seat, or lost it.
    NoRoom(Status),
}

type Chunks = Pin<Box<dyn Stream<Item = Result<Bytes, BodyError>> + Send>>;

impl ObjectReader {
    pub(super) fn new(body: Chunks, max_len: usize) -> Self {
        Self {
            body,
            at_end: false,
            buffer: BytesMut::new(),
            scanner: Scanner::default(),
            scanned: 0,
            max_len,
            declared_len: None,
            room: None,
            seat: None,
        }
    }

    pub(super) fn from_body<B>(mut body: B, max_len: usize) -> Self
    where
        B: Body<Data = Bytes> + Send + Unpin + 'static,
    {
        let declared_len = body.size_hint().exact().and_then(|len| usize::try_from(len).ok());
        let parts = stream::poll_fn(move |cx| {
            loop {
                match ready!(Pin::new(&mut body).poll_frame(cx)) {
                    Some(Ok(frame)) => {
                        if let Ok(data) = frame.into_data() {
                            return Poll::Ready(Some(Ok(data)));
                        }
                    }
                    Some(Err(_)) => return Poll::Ready(Some(Err(BodyError::Disconnected))),
                    None => return Poll::Ready(None),
                }
            }
        });
        Self { declared_len, ..Self::new(Box::pin(parts), max_len) }
    }

    /// Has large objects wait for a seat in `room`, if there is one.
    pub(super) fn within(self, room: Option<&RequestRoom>) -> Self {
        Self { room: room.map(RequestRoom::for_connection), ..self }
    }

    /// Gives back the memory that was set aside for the last object.
    pub(super) fn leave_seat(&mut self) {
        self.seat = None;
    }

    /// Treats the body as already consumed.
    pub(super) fn consumed(self) -> Self {
        Self { at_end: true, ..self }
    }

    /// Returns the next object, or `None` at the end of the body. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, BodyError> {
        loop {
            if let Some(value) = self.scan()? {
                return Ok(Some(value));
            }
            if self.at_end {
                let is_complete = self.scanner.depth == 0;
                return if is_complete {
                    Ok(None)
                } else {
                    Err(BodyError::Invalid("unexpected EOF"))
                };
            }
            if self.buffer.len() > self.max_len {
                return Err(BodyError::TooLong);
            }
            self.take_seat_if_large().await?;
            self.receive().await?;
        }
    }

    async fn take_seat_if_large(&mut self) -> Result<(), BodyError> {
        let (Some(room), None) = (&self.room, &self.seat) else { return Ok(()) };
        if self.buffer.len() > room.window() {
            let len = self.declared_len.unwrap_or(usize::MAX).min(self.max_len);
            let seat = room.enter(len.saturating_mul(MEMORY_PER_BYTE)).await;
            self.seat = Some(seat.map_err(BodyError::NoRoom)?);
        }
        Ok(())
    }

    /// Drains the body, up to the length limit. Some clients read the response only after sending
    /// everything.
    pub(super) async fn discard(&mut self) {
        let mut left = self.max_len;
        while !self.at_end && left > 0 {
            self.buffer.clear();
            if self.receive().await.is_err() {
                return;
            }
            left = left.saturating_sub(self.buffer.len().max(1));
        }
        // The buffer shares its allocation with the last object.
        self.buffer = BytesMut::new();
    }

    async fn receive(&mut self) -> Result<(), BodyError> {
        let more = self.body.next();
        let part = match &mut self.seat {
            Some(seat) => seat.receive(self.buffer.len(), more).await.map_err(BodyError::NoRoom)?,
            None => more.await,
        };
        match part {
            Some(part) => self.buffer.extend_from_slice(&part?),
            None => self.at_end = true,
        }
        Ok(())
    }

    fn scan(&mut self) -> Result<Option<Bytes>, BodyError> {
        while let Some(byte) = self.buffer.get(self.scanned) {
            self.scanned += 1;
            if self.scanner.push(*byte)? {
                return Ok(Some(self.buffer.split_to(std::mem::take(&mut self.scanned)).freeze()));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use http_body_util::Full;

    use super::*;

    fn pieces(text: &'static str, size: usize) -> Chunks {
        let pieces = text.as_bytes().chunks(size);
        Box::pin(stream::iter(pieces.map(|piece| Ok(Bytes::from_static(piece)))))
    }

    #[test]
    fn splits_objects_at_any_chunk_boundary() {
        let text = r#" {"a":"\"}"} {"\\":[1,{}]}{} "#;
        for size in 1..=text.len() {
            let mut values = ObjectReader::new(pieces(text, size), 100);
            for expected in [r#" {"a":"\"}"}"#, r#" {"\\":[1,{}]}"#, "{}"] {
                let value = block_on(values.next()).unwrap().unwrap();
                assert_eq!(value, expected, "in pieces of {size}");
            }
            assert_eq!(block_on(values.next()), Ok(None));
        }
    }

    #[test]
    fn distinguishes_truncated_oversized_and_empty_bodies() {
        let read =
            |text| block_on(ObjectReader::from_body(Full::new(Bytes::from_static(text)), 8).next());
        assert_eq!(read(b"{\"a\""), Err(BodyError::Invalid("unexpected EOF")));
        assert_eq!(read(b"{\"123456789"), Err(BodyError::TooLong));
        assert_eq!(read(b" \n "), Ok(None));
    }
}
