//! The size of a request as etcd measures it. `--max-request-bytes` applies to the Raft proposal,
//! which wraps the request in a tag and a header.

use basics::varint;

/// The low bits of etcd's request id, which hold a timestamp and a counter.
const SUFFIX_BITS: u32 = 48;
/// Tag and length of the header: field 100.
const HEADER_FRAME: usize = 3;

/// The size of the proposal for a request of `length` bytes.
pub(super) fn proposal_size(length: usize, member: u64) -> usize {
    let id_tag_and_number = 1 + varint::size(u64::from(member as u16) << SUFFIX_BITS | (1 << 47));
    let tag_and_length = 1 + varint::size(length as u64);
    HEADER_FRAME + id_tag_and_number + tag_and_length + length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints() {
        for (number, size) in [(0, 1), (127, 1), (128, 2), (16_383, 2), (16_384, 3), (u64::MAX, 10)]
        {
            assert_eq!(varint::size(number), size, "{number}");
        }
    }

    #[test]
    fn a_proposal_is_a_little_larger_than_its_request() {
        // Header 3 + id tag 1 + id 9; request tag 1 + length 1.
        assert_eq!(proposal_size(10, 0x694d), 25);
        // An id with its highest bit set takes ten bytes.
        assert_eq!(proposal_size(10, 0x8000), 26);
        assert_eq!(proposal_size(200, 0x694d), 216);
    }
}
