//! The entries of a segment's table, which locate its records.

/// The size of a wide entry. Sizes that are stored or reported count each entry as wide.
pub(super) const MARK_BYTES: usize = 12;

/// The entry of a record: its revision relative to the segment, as main and sub, and the end of its
/// bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) at: (u32, u32),
    pub(super) end: u32,
}

/// The encoding of all entries of one table.
#[derive(Clone, Copy)]
pub(super) enum Width {
    /// 32 bits each for main, sub and end.
    Wide,
    /// 32 bits for main, 8 for sub and 24 for end: enough for most segments whose values are on
    /// disk.
    Narrow,
}

impl Width {
    pub(super) const fn bytes(self) -> usize {
        match self {
            Self::Wide => MARK_BYTES,
            Self::Narrow => 8,
        }
    }

    /// The bytes by which an entry is shorter than a wide one.
    pub(super) const fn saved(self) -> usize {
        MARK_BYTES - self.bytes()
    }

    pub(super) const fn holds(self, sub: u32, end: u32) -> bool {
        matches!(self, Self::Wide) || (sub < 1 << 8 && end < 1 << 24)
    }

    /// The entry is the first [`Width::bytes`] of the result.
    pub(super) fn encode(self, Mark { at: (main, sub), end }: Mark) -> [u8; MARK_BYTES] {
        assert!(self.holds(sub, end), "the table is wide enough for the record");
        let words = match self {
            Self::Wide => [main, sub, end],
            Self::Narrow => [main, end << 8 | sub, 0],
        };
        let mut bytes = [0; MARK_BYTES];
        bytes.copy_from_slice(words.map(u32::to_le_bytes).as_flattened());
        bytes
    }

    #[inline]
    pub(super) fn decode(self, bytes: &[u8]) -> Mark {
        let word =
            |i: usize| u32::from_le_bytes([bytes[i], bytes[i + 1], bytes[i + 2], bytes[i + 3]]);
        match self {
            Self::Wide => Mark { at: (word(0), word(4)), end: word(8) },
            Self::Narrow => Mark { at: (word(0), word(4) & 0xff), end: word(4) >> 8 },
        }
    }
}
