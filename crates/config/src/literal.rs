//! Boolean and integer literals in Go's syntax, as etcd accepts them in flags and YAML.

/// Go's `strconv.ParseBool`.
pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum NumberError {
    Syntax,
    Range,
}

/// Go's `strconv.ParseUint` with base 0: `0x`, `0o`, `0b`, a bare leading `0`, `_` between digits.
pub(super) fn unsigned(text: &str) -> Result<u64, NumberError> {
    let lower = text.to_ascii_lowercase();
    let (radix, digits) = match lower.as_bytes() {
        [b'0', b'x', ..] => (16, &lower[2..]),
        [b'0', b'o', ..] => (8, &lower[2..]),
        [b'0', b'b', ..] => (2, &lower[2..]),
        [b'0', _, ..] => (8, &lower[1..]),
        _ => (10, lower.as_str()),
    };
    let bare = digits.replace('_', "");
    // An underscore is valid only between two digits, or between the prefix and a digit.
    let first = radix == 10 && digits.starts_with('_');
    let misplaced = first || digits.ends_with('_') || digits.contains("__");
    if misplaced || !bare.bytes().all(|b| b.is_ascii_hexdigit()) {
        return Err(NumberError::Syntax);
    }
    u64::from_str_radix(&bare, radix).map_err(|e| match e.kind() {
        std::num::IntErrorKind::PosOverflow => NumberError::Range,
        _ => NumberError::Syntax,
    })
}

/// A whole number as Go's `ParseInt`, or else its `ParseUint`, reads it with base 0.
pub(super) fn integer(text: &str) -> Option<i128> {
    signed(text).map(i128::from).or_else(|_| unsigned(text).map(i128::from)).ok()
}

pub(super) fn signed(text: &str) -> Result<i64, NumberError> {
    let (negative, digits) = match text.as_bytes().first() {
        Some(b'-') => (true, &text[1..]),
        Some(b'+') => (false, &text[1..]),
        _ => (false, text),
    };
    let size = i128::from(unsigned(digits)?);
    i64::try_from(if negative { -size } else { size }).map_err(|_| NumberError::Range)
}

pub(super) fn unsigned32(text: &str) -> Result<u64, NumberError> {
    u32::try_from(unsigned(text)?).map(u64::from).map_err(|_| NumberError::Range)
}
