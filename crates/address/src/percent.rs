//! Undoes the percent encoding in the address of a database.

use percent_encoding::percent_decode_str;

use crate::error::{AddressError, refuse};

/// Decodes one part of an address. Like libpq, and unlike a browser, it refuses a stray `%` and a
/// NUL, since either would name something else than was meant.
pub(crate) fn decode(text: &str) -> Result<String, AddressError> {
    let begins_with_two_digits =
        |rest: &str| rest.bytes().take_while(u8::is_ascii_hexdigit).count() >= 2;
    if !text.split('%').skip(1).all(begins_with_two_digits) {
        return refuse("a % in the address must be followed by two hexadecimal digits");
    }

    match percent_decode_str(text).decode_utf8() {
        Ok(decoded) if !decoded.contains('\0') => Ok(decoded.into_owned()),
        _ => refuse("the address is not text"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_decoded_once() {
        assert_eq!(decode("a%2Fb%c3%a9+%2541").unwrap(), "a/bé+%41");
    }

    #[test]
    fn what_is_no_escape_or_no_text_is_refused() {
        for text in ["%", "a%4", "%4g", "%%41", "%é", "%ff", "%00"] {
            assert!(decode(text).is_err(), "{text}");
        }
    }
}
