//! Cuts messages into pieces while they are written. A piece may end inside a value, so a client
//! that does not read holds one piece, whatever the size of the values.

use std::borrow::Cow;

use bytes::{BufMut, Bytes, BytesMut};
use grpc::{PREFIX, put_prefix};
use state::{Allowance, KvRef, Pause, Reservation, Turn, View};

use super::job::Job;
use super::protobuf::{MAX_MESSAGE, put_after_value, put_before_value};
use super::reader::{Failure, Halt};

/// A message up to this size is one piece, which can be compressed.
const MAX_WHOLE: usize = 256 << 10;
/// The size of the pieces of a larger one.
const PIECE: usize = 128 << 10;
/// The size of a piece if the allowance is used up.
pub(super) const SMALL_PIECE: usize = 16 << 10;
/// A piece has this much room beyond its size, so that most records fit whole.
const OVERHANG: usize = 4 << 10;

/// Makes the pieces of one or more messages.
pub(crate) trait Encoder: Job {
    /// Goes on with the next piece.
    fn next_piece(&mut self, view: &View, turn: &mut Turn) -> Result<Piece, Halt>;
}

/// A part of a message. The first one begins with gRPC's prefix.
pub(crate) struct Piece {
    pub(crate) bytes: Bytes,
    pub(crate) remainder: Remainder,
}

/// What follows a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remainder {
    /// More of the same message.
    OfMessage,
    /// Another message.
    Messages,
    Nothing,
}

/// The reason for which a visit of records has stopped before their end.
pub(super) enum Stop {
    /// The piece, or the message, has no room for the next record.
    Full,
    Paused(Pause),
}

impl From<Pause> for Stop {
    fn from(pause: Pause) -> Self {
        Self::Paused(pause)
    }
}

/// The piece that is being filled.
pub(super) struct Writer {
    allowance: Allowance,
    out: BytesMut,
    /// The length at which the piece is full; 0 if none is begun.
    size: usize,
    memory: Option<Reservation>,
    /// The bytes of the message that are in no finished piece.
    left: usize,
    /// Present if the last piece ended inside a value.
    split: Option<SplitValue>,
}

struct SplitValue {
    written: usize,
    /// A value from the disk. Without allowance for it, it is read again for each piece.
    copy: Option<(Vec<u8>, Reservation)>,
}

/// A piece that gives its allowance back once it is sent.
struct ReservedPiece {
    bytes: BytesMut,
    _memory: Reservation,
}

impl AsRef<[u8]> for ReservedPiece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Ties `memory` to `bytes`.
pub(super) fn reserved(bytes: BytesMut, memory: Reservation) -> Bytes {
    Bytes::from_owner(ReservedPiece { bytes, _memory: memory })
}

impl Writer {
    pub(super) fn new(allowance: Allowance) -> Self {
        Self { allowance, out: BytesMut::new(), size: 0, memory: None, left: 0, split: None }
    }

    pub(super) const fn is_in_message(&self) -> bool {
        self.left > 0
    }

    /// The memory of the piece, unless the allowance covers it.
    pub(super) fn unreserved_bytes(&self) -> usize {
        if self.memory.is_some() { 0 } else { self.out.capacity() }
    }

    /// Begins a message of `length` bytes.
    pub(super) fn begin(&mut self, length: usize) -> Result<(), Halt> {
        if length > MAX_MESSAGE {
            return Err(Halt::Failed(Failure::TooLarge(length)));
        }
        self.left = PREFIX + length;
        self.open_piece(MAX_WHOLE);
        put_prefix(&mut self.out, length);
        Ok(())
    }

    /// The piece, for fields that are small.
    pub(super) fn out(&mut self) -> &mut BytesMut {
        if self.size == 0 {
            self.open_piece(PIECE);
        }
        &mut self.out
    }

    /// Begins a piece, which is the rest of the message if that has at most `last` bytes.
    fn open_piece(&mut self, last: usize) {
        self.size = if self.left <= last { self.left } else { PIECE };
        if self.size > SMALL_PIECE {
            self.memory = self.allowance.reserve(self.size);
            if self.memory.is_none() {
                self.size = SMALL_PIECE;
            }
        }
        if basics::planted("response-made-whole") {
            self.size = self.left;
        }
        self.out = BytesMut::with_capacity(self.left.min(self.size + OVERHANG));
    }

    /// Fails if the piece takes no further record.
    pub(super) fn check_room(&mut self) -> Result<(), Stop> {
        if self.out().len() >= self.size { Err(Stop::Full) } else { Ok(()) }
    }

    /// Writes what `before` writes, and then a record as the message in `field`. After an error,
    /// call it with the same record again: it goes on where it has stopped.
    pub(super) fn key_value(
        &mut self,
        before: impl FnOnce(&mut BytesMut),
        field: u8,
        kv: &KvRef<'_>,
        turn: &mut Turn,
    ) -> Result<(), Stop> {
        self.check_room()?;

        // The read comes first, so that nothing is written if it pauses.
        let copy = self.split.as_mut().and_then(|split| split.copy.take());
        let (value, mut memory) = match copy {
            Some((value, memory)) => (Cow::Owned(value), Some(memory)),
            None => (turn.read(kv)?, None),
        };
        let written = match self.split.take() {
            Some(split) => split.written,
            None => {
                before(&mut self.out);
                put_before_value(&mut self.out, field, kv);
                0
            }
        };

        let rest = &value[written..];
        let mut room = self.size.saturating_sub(self.out.len());
        if rest.len() > room + OVERHANG && matches!(value, Cow::Owned(_)) {
            memory = memory.or_else(|| self.allowance.reserve(value.len()));
            if memory.is_none() {
                // Small pieces would mean very many reads of the whole value.
                room = PIECE / 2;
            }
        }
        if rest.len() <= room + OVERHANG {
            self.out.put_slice(rest);
            put_after_value(&mut self.out, kv);
            return Ok(());
        }

        self.out.put_slice(&rest[..room]);
        let copy = memory.map(|memory| (value.into_owned(), memory));
        self.split = Some(SplitValue { written: written + room, copy });
        Err(Stop::Full)
    }

    /// Ends the piece after a visit has stopped, or lets the next turn go on with it.
    pub(super) fn interrupted(&mut self, stop: Stop) -> Result<Piece, Halt> {
        match stop {
            Stop::Full => {}
            // Sending what there is saves the change to another thread.
            Stop::Paused(Pause::TurnOver)
                if self.size < self.left && self.out.len() >= SMALL_PIECE => {}
            Stop::Paused(pause) => return Err(pause.into()),
        }
        if self.out.len() == self.left {
            // Only the end of the visit is missing. It has to tell what follows the message.
            return Err(Halt::TurnOver);
        }
        Ok(Piece { bytes: self.take_piece(), remainder: Remainder::OfMessage })
    }

    /// Ends the message.
    pub(super) fn end(&mut self, remainder: Remainder) -> Piece {
        let bytes = self.take_piece();
        assert_eq!(self.left, 0, "a message has the length that its prefix says");
        Piece { bytes, remainder }
    }

    fn take_piece(&mut self) -> Bytes {
        let bytes = std::mem::take(&mut self.out);
        self.left = self.left.checked_sub(bytes.len()).expect("a message ends with its length");
        self.size = 0;
        match self.memory.take() {
            Some(memory) => reserved(bytes, memory),
            None => bytes.freeze(),
        }
    }
}
