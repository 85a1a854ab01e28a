//! Locators: the rows of the table at the end of a segment's buffer, one for each record.
//!
//! Records have different lengths and locators do not, so a search by revision can jump to any row
//! without decoding a record.

/// The size of a wide locator. Sizes that are stored or reported count each locator as wide.
pub(super) const LOCATOR_BYTES: usize = 12;

/// The revision of a record within its segment. Ordered like the revision that it stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RelativeRevision {
    /// The distance from the main revision of the segment's first record.
    pub(super) main: u32,
    /// The sub revision itself.
    pub(super) sub: u32,
}

/// Says which revision a record has and where it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Locator {
    pub(super) at: RelativeRevision,
    /// The end of its bytes in the buffer. They begin where those of the row before end.
    pub(super) end: u32,
}

/// The encoding of all locators of one table.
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
            Self::Wide => LOCATOR_BYTES,
            Self::Narrow => 8,
        }
    }

    /// The bytes by which a locator is shorter than a wide one.
    pub(super) const fn saved(self) -> usize {
        LOCATOR_BYTES - self.bytes()
    }

    pub(super) const fn holds(self, sub: u32, end: u32) -> bool {
        matches!(self, Self::Wide) || (sub < 1 << 8 && end < 1 << 24)
    }

    /// The encoded locator is the first [`Width::bytes`] of the result.
    pub(super) fn encode(self, Locator { at, end }: Locator) -> [u8; LOCATOR_BYTES] {
        let RelativeRevision { main, sub } = at;
        assert!(self.holds(sub, end), "the table is wide enough for the record");

        let words = match self {
            Self::Wide => [main, sub, end],
            Self::Narrow => [main, end << 8 | sub, 0],
        };
        let mut bytes = [0; LOCATOR_BYTES];
        bytes.copy_from_slice(words.map(u32::to_le_bytes).as_flattened());
        bytes
    }

    #[inline]
    pub(super) fn decode(self, bytes: &[u8]) -> Locator {
        let word =
            |i: usize| u32::from_le_bytes([bytes[i], bytes[i + 1], bytes[i + 2], bytes[i + 3]]);
        let (sub, end) = match self {
            Self::Wide => (word(4), word(8)),
            Self::Narrow => (word(4) & 0xff, word(4) >> 8),
        };
        Locator { at: RelativeRevision { main: word(0), sub }, end }
    }
}
