//! Reads the text files that people write: settings, PEM, passwords, keys. Editors and shells save
//! them with a byte order mark, in UTF-16 or with other line ends; every such file is read here, by
//! one rule.

mod decode;
mod error;

use std::fs::File;
use std::io::Read;
use std::path::Path;

pub use decode::decode;
pub use error::{Cause, Error};

/// The largest file that is read, in bytes.
pub const LIMIT: u64 = 16 << 20;

/// Reads a text. Refuses a file that is not UTF-8, nor UTF-16 with a byte order mark.
pub fn read(path: &Path) -> Result<String, Error> {
    load(path).and_then(to_text).map_err(|cause| Error::new(path, cause))
}

/// Reads a text whose bytes count more than its letters, such as PEM, where a remark may be in any
/// encoding. UTF-16 and byte order marks are seen to as in [`read`].
pub fn read_bytes(path: &Path) -> Result<Vec<u8>, Error> {
    load(path).and_then(decode).map_err(|cause| Error::new(path, cause))
}

/// Reads a file that holds one password, token or key: all of it but the line end and blank lines
/// at its end. The error never holds any of it.
pub fn read_secret(path: &Path) -> Result<Vec<u8>, Error> {
    let mut secret = read_bytes(path)?;
    while let Some(end) = secret.iter().rposition(|byte| matches!(byte, b'\n' | b'\r'))
        && secret[end..].trim_ascii().is_empty()
    {
        secret.truncate(end);
    }
    if secret.trim_ascii().is_empty() {
        return Err(Error::new(path, Cause::Empty));
    }
    Ok(secret)
}

/// A text out of bytes that were read elsewhere, by the rule of [`read`].
pub fn to_text(bytes: Vec<u8>) -> Result<String, Cause> {
    let bytes = decode(bytes)?;
    if let Some(at) = bytes.iter().position(|byte| *byte == 0) {
        return Err(Cause::Binary { line: decode::line_at(&bytes, at) });
    }
    String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let bytes = error.as_bytes();
        Cause::NotUtf8 { line: decode::line_at(bytes, at), byte: bytes[at] }
    })
}

fn load(path: &Path) -> Result<Vec<u8>, Cause> {
    let mut bytes = Vec::new();
    File::open(path)?.take(LIMIT + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > LIMIT { Err(Cause::TooLarge) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests;
