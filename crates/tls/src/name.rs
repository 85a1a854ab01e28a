//! Distinguished names: the subject and the issuer of a certificate.

use std::fmt;

use crate::der::{self, Der};

/// Attributes that have a short name.
const KNOWN: [(&[u8], &str); 10] = [
    (COMMON_NAME, "CN"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 5], "SERIALNUMBER"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
];
const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// A validated distinguished name in DER.
#[derive(Clone, Copy, Debug)]
pub struct Name<'a>(&'a [u8]);

impl<'a> Name<'a> {
    /// Checks every attribute; `whole` is the name with its tag and length.
    pub(crate) fn parse(whole: &'a [u8]) -> Option<Self> {
        let mut sets = Der(whole).read(der::SEQUENCE)?;
        while !sets.is_empty() {
            let mut set = sets.read(der::SET)?;
            while !set.is_empty() {
                attribute(&mut set)?;
            }
        }
        Some(Self(whole))
    }

    /// The DER encoding, by which names are compared.
    #[must_use]
    pub const fn encoded(&self) -> &'a [u8] {
        self.0
    }

    /// The common name; the last of several.
    #[must_use]
    pub fn common_name(&self) -> Option<String> {
        self.attributes().into_iter().rev().find(|(oid, _)| *oid == COMMON_NAME).map(|(_, cn)| cn)
    }

    /// The common name; the first of several, as OpenSSL takes it.
    pub(crate) fn first_common_name(&self) -> Option<String> {
        self.attributes().into_iter().find(|(oid, _)| *oid == COMMON_NAME).map(|(_, cn)| cn)
    }

    fn attributes(&self) -> Vec<(&'a [u8], String)> {
        let mut all = Vec::new();
        let mut sets = Der(self.0).read(der::SEQUENCE).unwrap_or(Der(&[]));
        while let Some(mut set) = sets.read(der::SET) {
            while let Some(found) = attribute(&mut set) {
                all.push(found);
            }
        }
        all
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.attributes();
        if all.is_empty() {
            return f.write_str("without a subject");
        }
        for (at, (oid, value)) in all.iter().enumerate() {
            let known = KNOWN.iter().find(|(known, _)| known == oid);
            let kind = known.map_or_else(|| der::dotted(oid), |(_, name)| (*name).to_owned());
            let comma = if at == 0 { "" } else { ", " };
            // The peer controls the name, so escape control characters before it reaches a log.
            write!(f, "{comma}{kind}={}", value.escape_debug())?;
        }
        Ok(())
    }
}

fn attribute<'a>(set: &mut Der<'a>) -> Option<(&'a [u8], String)> {
    let mut pair = set.read(der::SEQUENCE)?;
    let oid = pair.oid()?;
    let value = pair.element()?;
    Some((oid, text(value.tag, value.value)?))
}

/// Decodes the ASN.1 string types allowed in names.
fn text(tag: u8, value: &[u8]) -> Option<String> {
    const UTF8: u8 = 0x0c;
    const NUMERIC: u8 = 0x12;
    const PRINTABLE: u8 = 0x13;
    const T61: u8 = 0x14;
    const IA5: u8 = 0x16;
    const BMP: u8 = 0x1e;
    // PrintableString excludes `*` and `&`, but real certificates contain them.
    let is_printable = |byte: &u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte);
    let ascii = |allowed: fn(&u8) -> bool| {
        value.iter().all(allowed).then(|| value.iter().map(|byte| char::from(*byte)).collect())
    };
    match tag {
        UTF8 => std::str::from_utf8(value).ok().map(str::to_owned),
        NUMERIC => ascii(|byte| byte.is_ascii_digit() || *byte == b' '),
        PRINTABLE if value.iter().all(is_printable) => ascii(|_| true),
        T61 => ascii(|_| true),
        IA5 => ascii(u8::is_ascii),
        BMP => bmp_string(value),
        _ => None,
    }
}

/// Decodes a BMPString, ignoring one trailing NUL.
fn bmp_string(value: &[u8]) -> Option<String> {
    let (pairs, odd) = value.as_chunks::<2>();
    if !odd.is_empty() {
        return None;
    }

    let pairs = pairs.strip_suffix(&[[0, 0]]).unwrap_or(pairs);
    let letter = |pair: &[u8; 2]| match u16::from_be_bytes(*pair) {
        // Unicode's noncharacters.
        0xfdd0..=0xfdef | 0xfffe | 0xffff => None,
        point => char::from_u32(point.into()),
    };
    pairs.iter().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::text;

    #[test]
    fn strings_decode_as_in_go() {
        for (tag, value, expected) in [
            (0x0c, "größe".as_bytes(), Some("größe")),
            (0x0c, b"\xff", None),
            (0x12, b"12 3", Some("12 3")),
            (0x12, b"a", None),
            (0x13, b"*.a&b", Some("*.a&b")),
            (0x13, b"a@b", None),
            (0x14, b"gr\xf6\xdfe", Some("größe")),
            (0x16, b"a@b", Some("a@b")),
            (0x16, b"\xf6", None),
            (0x1e, b"\0a\0b", Some("ab")),
            (0x1e, b"\0a\0\0", Some("a")),
            (0x1e, b"\0a\0", None),
            (0x1e, b"\xd8\0\xdc\0", None),
            (0x1c, b"\0\0\0a", None),
        ] {
            assert_eq!(text(tag, value).as_deref(), expected, "{tag} {value:?}");
        }
    }
}
