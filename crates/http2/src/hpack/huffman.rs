//! Decodes HPACK's Huffman code. Only the table comes from `httlib_huffman`, whose decoder accepts
//! padding with zeros.
//!
//! The code is canonical: the codes of one length are consecutive, in the order of their symbols.

use std::sync::LazyLock;

use httlib_huffman::encoder::table::ENCODE_TABLE;

/// The codes of one length.
struct Group {
    bits: u32,
    first_code: u32,
    symbols: Vec<u8>,
}

/// Shortest codes first. The end-of-string symbol is left out, which makes it an error.
static GROUPS: LazyLock<Vec<Group>> = LazyLock::new(|| {
    let entry = |symbol: u8| ENCODE_TABLE[usize::from(symbol)];
    let group = |bits: u8| {
        let symbols: Vec<u8> = (0..=u8::MAX).filter(|symbol| entry(*symbol).0 == bits).collect();
        Some(Group { bits: bits.into(), first_code: entry(*symbols.first()?).1, symbols })
    };
    (1..32).filter_map(group).collect()
});

/// Returns `None` for an invalid code or invalid padding.
pub(super) fn decode(input: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(input.len() * 8 / 5);
    // The low `count` bits of `pending` are not decoded yet; the others are zero.
    let mut pending = 0_u64;
    let mut count = 0;
    let mut input = input.iter();
    loop {
        while count <= 48
            && let Some(byte) = input.next()
        {
            pending = pending << 8 | u64::from(*byte);
            count += 8;
        }
        let found = GROUPS.iter().take_while(|group| group.bits <= count).find_map(|group| {
            let code = (pending >> (count - group.bits)) as u32;
            Some((group.symbols.get(code.checked_sub(group.first_code)? as usize)?, group.bits))
        });
        let Some((symbol, bits)) = found else {
            return (count < 8 && pending == (1 << count) - 1).then_some(out);
        };
        out.push(*symbol);
        count -= bits;
        pending &= (1 << count) - 1;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_endings_are_rejected() {
        assert_eq!(decode(&[0b0001_1111]).unwrap(), b"a");
        assert_eq!(decode(&[0b0001_1000]), None, "padding with zeros");
        assert_eq!(decode(&[0b0001_1111, 0xff]), None, "padding of over seven bits");
        assert_eq!(decode(&[0xff; 4]), None, "the end-of-string symbol");
    }

    proptest! {
        #[test]
        fn decodes_the_output_of_another_encoder(text: Vec<u8>) {
            let mut encoded = Vec::new();
            httlib_huffman::encode(&text, &mut encoded).unwrap();
            prop_assert_eq!(decode(&encoded), Some(text));
        }
    }
}
