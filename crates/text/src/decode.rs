//! From the encodings that editors and shells write to UTF-8.

use crate::Cause;

/// The byte order mark in UTF-8.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Turns UTF-16 that says so by its byte order mark into UTF-8, and removes such marks from the
/// starts of lines, where they stand after files were joined. All other bytes stay as they are.
pub fn decode(bytes: Vec<u8>) -> Result<Vec<u8>, Cause> {
    let bytes = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(Cause::Unmarked),
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes)?,
        [0, 1..=255, ..] | [1..=255, 0, ..] | [0, 0, 0, 1..=255, ..] => {
            return Err(Cause::Unmarked);
        }
        _ => bytes,
    };
    Ok(without_marks(bytes))
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Vec<u8>, Cause> {
    let (pairs, odd) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(bytes.len());
    for letter in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match letter {
            Ok(letter) => text.push(letter),
            Err(_) => return Err(Cause::NotUtf16 { line: line_at(text.as_bytes(), text.len()) }),
        }
    }
    if !odd.is_empty() {
        return Err(Cause::NotUtf16 { line: line_at(text.as_bytes(), text.len()) });
    }
    Ok(text.into_bytes())
}

fn without_marks(bytes: Vec<u8>) -> Vec<u8> {
    let is_marked = |at: usize| at == 0 || matches!(bytes[at - 1], b'\n' | b'\r');
    let marks = bytes.windows(BYTE_ORDER_MARK.len()).enumerate();
    let marks: Vec<usize> = marks
        .filter(|(at, found)| *found == BYTE_ORDER_MARK && is_marked(*at))
        .map(|(at, _)| at)
        .collect();
    if marks.is_empty() {
        return bytes;
    }

    let mut kept = Vec::with_capacity(bytes.len());
    let mut from = 0;
    for at in marks {
        kept.extend_from_slice(&bytes[from..at]);
        from = at + BYTE_ORDER_MARK.len();
    }
    kept.extend_from_slice(&bytes[from..]);
    kept
}

/// The line, from 1, of the byte at `at`; a line ends with LF, CR LF or CR.
pub(crate) fn line_at(bytes: &[u8], at: usize) -> usize {
    let ends = bytes[..at].iter().enumerate().filter(|(at, byte)| match byte {
        b'\n' => true,
        b'\r' => bytes.get(at + 1) != Some(&b'\n'),
        _ => false,
    });
    ends.count() + 1
}
