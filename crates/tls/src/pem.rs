//! Parses PEM. Accepts every block that Go's `encoding/pem` does, and some that Go silently skips:
//! indented blocks, blocks on one line, and blocks with no line break between them.

use std::fmt;

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

const BEGIN: &[u8] = b"-----BEGIN ";
const END: &[u8] = b"-----END ";
const DASHES: &[u8] = b"-----";
/// The header of a block whose contents are encrypted.
const ENCRYPTED: &[u8] = b"Proc-Type: 4,ENCRYPTED";

/// As Go decodes: unused bits at the end may be set.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The blocks of a PEM file, in order.
#[derive(Debug, Default)]
pub struct Pem {
    /// The valid blocks.
    pub blocks: Vec<Block>,
    /// The malformed blocks.
    pub malformed: Vec<MalformedBlock>,
}

/// One block.
pub struct Block {
    /// The text after `BEGIN`, such as `CERTIFICATE`.
    pub label: String,
    /// The decoded contents, DER in most blocks.
    pub contents: Vec<u8>,
    /// The line of its `BEGIN`, from 1.
    pub line: usize,
    /// The headers say that the block is protected by a password.
    pub is_encrypted: bool,
}

/// A block that cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedBlock {
    /// The line of its `BEGIN`, from 1.
    pub line: usize,
    /// The cause, worded to follow "the PEM block".
    pub why: &'static str,
}

impl fmt::Debug for Block {
    /// Without the contents, which may be a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Block({} in line {})", self.label, self.line)
    }
}

impl fmt::Display for MalformedBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the PEM block in line {} {}", self.line, self.why)
    }
}

impl Pem {
    /// Reads all blocks of a text in UTF-8 or a code page.
    #[must_use]
    pub fn parse(text: &[u8]) -> Self {
        let mut pem = Self::default();
        let mut from = 0;
        let mut line = 1;
        let mut counted = 0;
        while let Some(begin) = next_begin(text, from) {
            line += line_ends(&text[counted..begin]);
            counted = begin;
            let (found, length) = Block::parse(&text[begin..], line);
            match found {
                Ok(block) => pem.blocks.push(block),
                Err(why) => pem.malformed.push(MalformedBlock { line, why }),
            }
            from = begin + length;
        }
        pem
    }
}

impl Block {
    /// Parses the block at the start of `text`. Also returns the number of bytes consumed.
    fn parse(text: &[u8], line: usize) -> (Result<Self, &'static str>, usize) {
        let next = find(&text[BEGIN.len()..], BEGIN).map_or(text.len(), |at| BEGIN.len() + at);
        let Some(end) = find(&text[..next], END) else { return (Err("has no end"), next) };
        let Some((label, body)) = split_label(&text[BEGIN.len()..end]) else {
            return (Err("has no dashes after its label"), end + END.len());
        };

        let suffix = &text[end + END.len()..];
        if !suffix.starts_with(label) || !suffix[label.len()..].starts_with(DASHES) {
            return (Err("has a different END label"), end + END.len());
        }
        let length = end + END.len() + label.len() + DASHES.len();

        let (headers, body) = split_headers(body);
        let bare: Vec<u8> =
            body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let found = BASE64.decode(&bare).map(|contents| Self {
            label: String::from_utf8_lossy(label).into_owned(),
            contents,
            line,
            is_encrypted: find(headers, ENCRYPTED).is_some(),
        });

        let is_escaped = find(&bare, b"\\n").is_some();
        let why = if is_escaped {
            "has \\n where lines should end: write it with 'printf %b'"
        } else {
            "is not base64"
        };
        (found.map_err(|_| why), length)
    }
}

/// Finds the next `BEGIN` at the start of a line or directly after the previous block.
fn next_begin(text: &[u8], from: usize) -> Option<usize> {
    let mut at = from;
    loop {
        let begin = at + find(&text[at..], BEGIN)?;
        let before = text[from..begin].rsplit(|byte| matches!(byte, b'\n' | b'\r')).next();
        if before.unwrap_or_default().trim_ascii().is_empty() {
            return Some(begin);
        }
        at = begin + BEGIN.len();
    }
}

/// Splits off the label, which must end on the first line.
fn split_label(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = find(text, DASHES)?;
    let (label, rest) = text.split_at(end);
    (!label.contains(&b'\n')).then_some((label, &rest[DASHES.len()..]))
}

/// Splits the leading `name: value` lines from the base64 body.
fn split_headers(body: &[u8]) -> (&[u8], &[u8]) {
    let start = body.len() - body.trim_ascii_start().len();
    let mut end = start;
    for line in body[start..].split_inclusive(|byte| *byte == b'\n') {
        if !line.contains(&b':') {
            break;
        }
        end += line.len();
    }
    body.split_at(end)
}

fn find(text: &[u8], needle: &[u8]) -> Option<usize> {
    text.windows(needle.len()).position(|window| window == needle)
}

/// Counts LF, CR LF and CR line endings.
fn line_ends(text: &[u8]) -> usize {
    let is_end = |(at, byte): &(usize, &u8)| match byte {
        b'\n' => true,
        b'\r' => text.get(at + 1) != Some(&b'\n'),
        _ => false,
    };
    text.iter().enumerate().filter(is_end).count()
}

#[cfg(test)]
mod tests {
    use super::{MalformedBlock, Pem};

    const BLOCK: &str = "-----BEGIN X-----\nAAEC\nAw==\n-----END X-----\n";

    #[test]
    fn a_block_is_read_however_it_was_saved() {
        let bare = BLOCK.trim_end();
        for text in [
            BLOCK.to_owned(),
            bare.to_owned(),
            BLOCK.replace('\n', "\r\n"),
            BLOCK.replace('\n', "\r"),
            BLOCK.replace('\n', "  \n"),
            format!("  {}", BLOCK.replace('\n', "\n  ")),
            BLOCK.replace('\n', " "),
            BLOCK.replace("==", ""),
            BLOCK.replace("Aw==", "Ax=="),
            BLOCK.replace("X-----\nA", "X-----\nname: x\nother: y\n\nA"),
            format!("a remark\n{BLOCK}another\n"),
            format!("-----BEGIN X-----\nAAAA\n{BLOCK}"),
        ] {
            let pem = Pem::parse(text.as_bytes());
            let contents: Vec<_> = pem.blocks.iter().map(|block| &block.contents[..]).collect();
            assert_eq!(contents, [[0, 1, 2, 3]], "{text}");
            assert_eq!(pem.blocks[0].label, "X");
            assert!(!pem.blocks[0].is_encrypted);
        }
        let joined = Pem::parse(format!("{bare}{bare}{bare}").as_bytes());
        assert_eq!(joined.blocks.len(), 3);
        assert!(joined.malformed.is_empty());
    }

    #[test]
    fn malformed_blocks_report_their_line() {
        for (text, line, why) in [
            ("-----BEGIN X-----\nAAAA\n", 1, "has no end"),
            ("a\r\nb\r\n-----BEGIN X-----\nAAAA\n-----BEGIN X-----\n", 3, "has no end"),
            ("\n-----BEGIN X-----\nAAAA\n-----END Y-----\n", 2, "has a different END label"),
            ("-----BEGIN X\nAAAA\n-----END X-----\n", 1, "has no dashes after its label"),
            ("-----BEGIN X-----\nA!AA\n-----END X-----\n", 1, "is not base64"),
            ("-----BEGIN X-----\\nAAAA\\n-----END X-----\n", 1, "has \\n where lines should end"),
        ] {
            let pem = Pem::parse(text.as_bytes());
            assert!(pem.blocks.is_empty(), "{text}");
            let MalformedBlock { line: found, why: message } = pem.malformed[0];
            assert!(found == line && message.starts_with(why), "{text}: {:?}", pem.malformed);
        }
    }

    #[test]
    fn commented_out_blocks_are_ignored() {
        let first = BLOCK.replace("-----B", "# -----B");
        let all = format!("# {}\n", BLOCK.replace('\n', "\n# "));
        for text in ["hello", "-----BEGIN", "-----END X-----", &first[..], &all[..]] {
            assert!(Pem::parse(text.as_bytes()).blocks.is_empty(), "{text}");
        }
    }

    #[test]
    fn encrypted_blocks_are_detected() {
        let text = BLOCK.replace("X-----\nA", "X-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: a\n\nA");
        assert!(Pem::parse(text.as_bytes()).blocks[0].is_encrypted);
    }
}
