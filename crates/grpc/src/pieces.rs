//! Messages that are sent while they are made.

use bytes::Bytes;
use wire::grpc::PREFIX;

use super::Messages;

/// A large unary response.
pub struct Pieces {
    /// The same response without its records, with a prefix. It has all that logs say about a
    /// response.
    pub outline: Bytes,
    /// The pieces of the response.
    pub stream: Messages,
}

/// Follows a stream of [`Messages`], and tells where its messages begin and end.
#[derive(Debug, Default)]
pub struct Boundaries {
    /// The bytes of the present message that are still to come.
    left: usize,
}

/// The place of a piece in its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// It has the prefix.
    pub is_first: bool,
    /// It has the last byte.
    pub is_last: bool,
}

impl Place {
    /// True if the piece is a whole message.
    #[must_use]
    pub const fn is_whole(self) -> bool {
        self.is_first && self.is_last
    }
}

impl Boundaries {
    /// True if the last piece has ended a message, or there was none.
    #[must_use]
    pub const fn is_between_messages(&self) -> bool {
        self.left == 0
    }

    /// The place of the next piece.
    pub fn place_of(&mut self, piece: &[u8]) -> Place {
        let is_first = self.left == 0;
        if is_first {
            self.left = PREFIX + message_length(piece);
        }
        self.left = self.left.saturating_sub(piece.len());
        Place { is_first, is_last: self.left == 0 }
    }
}

/// The length that the prefix of a first piece gives.
pub fn message_length(first: &[u8]) -> usize {
    let length = first.get(1..PREFIX).and_then(|length| length.try_into().ok());
    length.map_or(0, u32::from_be_bytes) as usize
}
