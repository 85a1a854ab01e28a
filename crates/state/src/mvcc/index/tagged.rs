//! A leaf's word for an entry: its packed sub revision and, in the bits that this leaves free, a
//! hash of its key.
//!
//! Keys such as `/pods/a/web-1` and `/pods/a/web-2` have the same head in a leaf that also holds
//! `/pods/b/`. The hash finds one of them with one read from history, where a binary search takes
//! up to seven.

/// The bits of the packed sub revision in a word with a tag.
const SUB_BITS: u32 = 23;
/// The highest bit of every tag. No packed sub revision reaches it: see `MAX_CHANGES`.
const TAGGED: u32 = 1 << 31;

/// Eight bits of a key's hash. Only a hint: it is not stored, and an entry may lack it.
#[derive(Clone, Copy)]
pub(super) struct Tag(u32);

impl Tag {
    pub(super) fn of(key: &[u8]) -> Self {
        Self((crc32c::crc32c(key) | TAGGED) >> SUB_BITS)
    }
}

#[derive(Clone, Copy)]
pub(super) struct TaggedSub(u32);

impl TaggedSub {
    pub(super) const fn untagged(packed_sub: u32) -> Self {
        Self(packed_sub)
    }

    /// Leaves the tag out if the sub revision needs its bits.
    pub(super) const fn new(packed_sub: u32, tag: Tag) -> Self {
        Self(if packed_sub < 1 << SUB_BITS { packed_sub | tag.0 << SUB_BITS } else { packed_sub })
    }

    /// The sub revision times two, plus one for a tombstone.
    pub(super) const fn packed_sub(self) -> u32 {
        if self.0 < TAGGED { self.0 } else { self.0 % (1 << SUB_BITS) }
    }

    pub(super) const fn is_tombstone(self) -> bool {
        self.0 & 1 == 1
    }

    pub(super) fn tag(self) -> Option<Tag> {
        (self.0 >= TAGGED).then_some(Tag(self.0 >> SUB_BITS))
    }

    pub(super) const fn has(self, tag: Tag) -> bool {
        self.0 >> SUB_BITS == tag.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_never_changes_the_sub_revision() {
        let tag = Tag::of(b"key");
        for (packed, tagged) in
            [(0, true), ((1 << 23) - 1, true), (1 << 23, false), ((1 << 31) - 1, false)]
        {
            let word = TaggedSub::new(packed, tag);
            assert_eq!((word.packed_sub(), word.is_tombstone()), (packed, packed % 2 == 1));
            assert_eq!((word.has(tag), word.tag().is_some()), (tagged, tagged));
        }
    }
}
