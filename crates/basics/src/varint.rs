//! Unsigned numbers of variable length, as in protobuf: seven bits a byte, the lowest first, with
//! the top bit set on all bytes but the last.

use bytes::BufMut;

/// Appends `number`, in one to ten bytes.
#[inline]
pub fn put(out: &mut impl BufMut, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

/// The number of bytes that [`put`] appends.
#[inline]
#[must_use]
pub const fn size(number: u64) -> usize {
    // Zero takes a byte, like one.
    let bits = u64::BITS - (number | 1).leading_zeros();
    bits.div_ceil(7) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_by_protobuf() {
        let largest = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
        let cases: [(u64, &[u8]); 5] =
            [(0, &[0]), (127, &[0x7f]), (128, &[0x80, 1]), (150, &[0x96, 1]), (u64::MAX, &largest)];
        for (number, bytes) in cases {
            let mut out = Vec::new();
            put(&mut out, number);
            assert_eq!(out, bytes);
            assert_eq!(size(number), bytes.len());
        }
    }
}
