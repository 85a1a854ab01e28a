//! A strict reader of DER. It borrows from its input, never allocates, and refuses every encoding
//! that is not the shortest one.

use time::{Date, Month};

pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OBJECT_IDENTIFIER: u8 = 0x06;
pub(crate) const UTC_TIME: u8 = 0x17;
pub(crate) const GENERALIZED_TIME: u8 = 0x18;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// The context-specific tag `[number]` of a primitive value.
pub(crate) const fn context(number: u8) -> u8 {
    0x80 | number
}

/// The context-specific tag `[number]` of a constructed value.
pub(crate) const fn explicit(number: u8) -> u8 {
    0xa0 | number
}

/// A cursor over DER input. Each method consumes one element, or returns `None` if it is missing,
/// malformed or of another type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Der<'a>(pub(crate) &'a [u8]);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    /// With its tag and length.
    pub(crate) whole: &'a [u8],
    pub(crate) value: &'a [u8],
}

impl<'a> Der<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has(&self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    /// The next element, whatever its type.
    pub(crate) fn element(&mut self) -> Option<Element<'a>> {
        let &[tag, first] = self.0.first_chunk()?;

        // These bits announce a tag of several bytes.
        if tag & 0x1f == 0x1f {
            return None;
        }

        let (header, length) = if first < 0x80 {
            (2, usize::from(first))
        } else {
            let digits = self.0.get(2..2 + usize::from(first & 0x7f))?;
            let is_shortest = matches!(digits, [128..=255, ..] | [1..=255, _, ..]);
            if !is_shortest || digits.len() > 4 {
                return None;
            }
            let length = digits.iter().fold(0_u64, |sum, digit| sum << 8 | u64::from(*digit));
            (2 + digits.len(), usize::try_from(length).ok()?)
        };

        let whole = self.0.get(..header.checked_add(length)?)?;
        self.0 = self.0.get(whole.len()..)?;
        Some(Element { tag, whole, value: whole.get(header..)? })
    }

    /// The contents of the next element, which must be of this type.
    pub(crate) fn read(&mut self, tag: u8) -> Option<Self> {
        self.element().filter(|found| found.tag == tag).map(|found| Self(found.value))
    }

    /// The next element with its tag and length.
    pub(crate) fn whole(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.element().filter(|found| found.tag == tag).map(|found| found.whole)
    }

    /// The contents of the next element if it is of this type; `Some(None)` if it is not.
    pub(crate) fn optional(&mut self, tag: u8) -> Option<Option<Self>> {
        if self.has(tag) { self.read(tag).map(Some) } else { Some(None) }
    }

    /// An optional BOOLEAN that defaults to false.
    pub(crate) fn boolean(&mut self) -> Option<bool> {
        match self.optional(BOOLEAN)?.map(|value| value.0) {
            None | Some([0]) => Some(false),
            Some([0xff]) => Some(true),
            Some(_) => None,
        }
    }

    /// The bytes of an integer: the highest bit of the first is its sign.
    pub(crate) fn integer(&mut self, tag: u8) -> Option<&'a [u8]> {
        let bytes = self.read(tag)?.0;
        let is_longer = matches!(bytes, [0, 0..=0x7f, ..] | [0xff, 0x80..=0xff, ..]);
        (!bytes.is_empty() && !is_longer).then_some(bytes)
    }

    /// An integer of 64 bits.
    pub(crate) fn number(&mut self, tag: u8) -> Option<i64> {
        let bytes = self.integer(tag)?;
        let negative = bytes.first()? & 0x80 != 0;
        let start = if negative { -1 } else { 0 };
        let value = bytes.iter().fold(start, |sum: i64, byte| sum << 8 | i64::from(*byte));
        (bytes.len() <= 8).then_some(value)
    }

    /// The bytes of a bit string, and how many bits of the last one are unused.
    pub(crate) fn bits(&mut self) -> Option<(&'a [u8], u8)> {
        let (&unused, bytes) = self.read(BIT_STRING)?.0.split_first()?;
        let rest = match bytes.last() {
            _ if unused > 7 => return None,
            Some(last) => last & ((1 << unused) - 1),
            None => unused,
        };
        (rest == 0).then_some((bytes, unused))
    }

    /// The bytes of a bit string. It is empty if there are unused bits, which keys and signatures
    /// do not have.
    pub(crate) fn aligned_bits(&mut self) -> Option<&'a [u8]> {
        self.bits().map(|(bytes, unused)| if unused == 0 { bytes } else { &[] })
    }

    /// An object identifier, as it is encoded. Its numbers fit into 31 bits.
    pub(crate) fn oid(&mut self) -> Option<&'a [u8]> {
        self.long_oid().filter(|oid| numbers(oid).all(|number| number < 1 << 31))
    }

    /// An object identifier with numbers of any size.
    pub(crate) fn long_oid(&mut self) -> Option<&'a [u8]> {
        let oid = self.read(OBJECT_IDENTIFIER)?.0;
        is_canonical(oid).then_some(oid)
    }

    /// A UTCTime or GeneralizedTime, in Unix seconds.
    pub(crate) fn time(&mut self) -> Option<i64> {
        let found = self.element()?;
        match found.tag {
            UTC_TIME => utc_time(found.value),
            GENERALIZED_TIME => {
                let (year, rest) = found.value.split_at_checked(4)?;
                unix_time(digits(year)?, rest, Precision::Seconds)
            }
            _ => None,
        }
    }
}

/// Returns true if every arc is complete and minimally encoded.
fn is_canonical(oid: &[u8]) -> bool {
    let mut parts = oid.split_inclusive(|byte| byte & 0x80 == 0);
    oid.last().is_some_and(|last| last & 0x80 == 0) && parts.all(|part| part.first() != Some(&0x80))
}

/// The arcs of an object identifier, saturated to 64 bits.
fn numbers(oid: &[u8]) -> impl Iterator<Item = u64> {
    let digit = |sum: u64, byte: &u8| Some(sum.checked_mul(128)? | u64::from(byte & 0x7f));
    let parts = oid.split_inclusive(|byte| byte & 0x80 == 0);
    parts.map(move |part| part.iter().try_fold(0, digit).unwrap_or(u64::MAX))
}

/// Formats an object identifier in dotted notation.
pub(crate) fn dotted(oid: &[u8]) -> String {
    let mut numbers = numbers(oid);
    let first = numbers.next().unwrap_or_default();
    let root = (first / 40).min(2);
    let rest: String = numbers.map(|number| format!(".{number}")).collect();
    format!("{root}.{}{rest}", first - 40 * root)
}

/// Two digits of a year between 1950 and 2049; the seconds may be missing.
fn utc_time(text: &[u8]) -> Option<i64> {
    let (year, rest) = text.split_at_checked(2)?;
    let year = digits(year)?;
    let year = if year < 50 { 2000 + year } else { 1900 + year };
    unix_time(year, rest, Precision::Seconds).or_else(|| unix_time(year, rest, Precision::Minutes))
}

/// The last field of a time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Precision {
    Minutes,
    Seconds,
}

/// Parses `MMDDhhmm[ss]` and the time zone.
fn unix_time(year: i64, text: &[u8], precision: Precision) -> Option<i64> {
    let has_seconds = precision == Precision::Seconds;
    let (fields, zone) = text.split_at_checked(if has_seconds { 10 } else { 8 })?;

    let mut fields = fields.chunks(2);
    let mut field = || u8::try_from(digits(fields.next()?)?).ok();
    let month = Month::try_from(field()?).ok()?;
    let day = field()?;
    let hour = field()?;
    let minute = field()?;
    let second = if has_seconds { field()? } else { 0 };

    let date = Date::from_calendar_date(year.try_into().ok()?, month, day).ok()?;
    let local = date.with_hms(hour, minute, second).ok()?;

    // The offset is subtracted as a number, because it may lead past the year 9999, where the
    // library's dates end.
    Some(local.assume_utc().unix_timestamp() - offset(zone)?)
}

/// The UTC offset in seconds. Zero must be written as `Z`.
fn offset(zone: &[u8]) -> Option<i64> {
    let (sign, rest) = match zone {
        b"Z" => return Some(0),
        [b'+', rest @ ..] => (1, rest),
        [b'-', rest @ ..] => (-1, rest),
        _ => return None,
    };
    if rest.len() != 4 {
        return None;
    }

    let (hours, minutes) = rest.split_at_checked(2)?;
    let hours = digits(hours)?;
    let minutes = digits(minutes)?;
    let offset = sign * (hours * 60 + minutes) * 60;
    (hours <= 24 && minutes <= 59 && offset != 0).then_some(offset)
}

fn digits(text: &[u8]) -> Option<i64> {
    text.iter()
        .try_fold(0, |sum, byte| byte.is_ascii_digit().then(|| sum * 10 + i64::from(byte - b'0')))
}

#[cfg(test)]
mod tests {
    use super::{Der, INTEGER, dotted, is_canonical};

    #[test]
    fn lengths_must_be_minimal() {
        let long = [&[0x04, 0x81, 0x80][..], &[7; 128]].concat();
        let padded = [&[0x04, 0x82, 0x00, 0x80][..], &[7; 128]].concat();
        for (bytes, expected) in [
            (&[0x04, 0x01, 7][..], Some(1)),
            (&long, Some(128)),
            (&padded, None),
            (&[0x04, 0x81, 0x01, 7], None),
            (&[0x04, 0x80, 0, 0], None),
            (&[0x04, 0x02, 7], None),
            (&[0x04, 0x84, 0xff, 0xff, 0xff, 0xff], None),
            (&[0x1f, 0x01, 7], None),
            (&[0x04], None),
        ] {
            assert_eq!(Der(bytes).element().map(|found| found.value.len()), expected, "{bytes:?}");
        }
    }

    #[test]
    fn integers_must_be_minimal() {
        for (bytes, expected) in [
            (&[2, 1, 0][..], Some(0)),
            (&[2, 1, 0xff], Some(-1)),
            (&[2, 2, 0, 0x80], Some(128)),
            (&[2, 2, 0, 0x7f], None),
            (&[2, 2, 0xff, 0x80], None),
            (&[2, 0], None),
            (&[2, 9, 1, 0, 0, 0, 0, 0, 0, 0, 0], None),
        ] {
            assert_eq!(Der(bytes).number(INTEGER), expected, "{bytes:?}");
        }
    }

    #[test]
    fn bit_strings_end_in_zeros() {
        assert_eq!(Der(&[3, 2, 1, 0x80]).bits(), Some((&[0x80][..], 1)));
        assert_eq!(Der(&[3, 1, 0]).bits(), Some((&[][..], 0)));
        for bytes in [&[3, 2, 1, 0x81][..], &[3, 1, 1], &[3, 2, 8, 0], &[3, 0]] {
            assert_eq!(Der(bytes).bits(), None, "{bytes:?}");
        }
    }

    #[test]
    fn times_parse_as_in_go() {
        for (tag, text, expected) in [
            (0x17, "700101000000Z", Some(0)),
            (0x17, "7001010000Z", Some(0)),
            (0x17, "491231235959Z", Some(2_524_607_999)),
            (0x17, "500101000000Z", Some(-631_152_000)),
            (0x17, "700101010000+0100", Some(0)),
            (0x17, "700101000000+0000", None),
            (0x17, "700229000000Z", None),
            (0x17, "700101000060Z", None),
            (0x17, "700101000000", None),
            (0x18, "20000229120000Z", Some(951_825_600)),
            (0x18, "00010101000000Z", Some(-62_135_596_800)),
            (0x18, "99991231235959Z", Some(253_402_300_799)),
            (0x18, "99991231235959-2400", Some(253_402_387_199)),
            (0x18, "00000101000000+0100", Some(-62_167_222_800)),
            (0x18, "19000229120000Z", None),
            (0x18, "20000229120000.5Z", None),
            (0x18, "200002291200Z", None),
        ] {
            let length = u8::try_from(text.len()).unwrap();
            let bytes = [&[tag, length][..], text.as_bytes()].concat();
            assert_eq!(Der(&bytes).time(), expected, "{text}");
        }
    }

    #[test]
    fn object_identifiers_are_canonical() {
        for (bytes, expected) in
            [(&[0x55, 0x1d, 0x25][..], "2.5.29.37"), (&[0x2a, 0x86, 0x48], "1.2.840")]
        {
            assert!(is_canonical(bytes));
            assert_eq!(dotted(bytes), expected);
        }
        for bytes in [&[][..], &[0x55, 0x80, 0x01], &[0x55, 0x86]] {
            assert!(!is_canonical(bytes), "{bytes:?}");
        }
        let long = [6, 6, 0x55, 0x88, 0x80, 0x80, 0x80, 0];
        assert_eq!(Der(&long).oid(), None);
        assert_eq!(Der(&long).long_oid(), Some(&long[2..]));
    }
}
