//! The serial number of a certificate.
//!
//! One that the service issues has the id of its account and a checksum in it. So the service can
//! tell its own from a mistyped one or another account's, although it keeps no list of them.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::id::AccountId;

/// The first byte of an issued number, which makes it positive and gives it all of its 20 bytes.
const FIRST: u8 = b'M';
const RANDOM_BYTES: usize = 7;
const CHECKSUM_BYTES: usize = 4;
/// RFC 5280 allows 20 bytes, and some CAs take more.
const MAX_DIGITS: usize = 128;

/// A serial number in lower-case hexadecimal digits, without leading zeros.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Serial(String);

impl Serial {
    /// The number with these bytes.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        Self(digits.trim_start_matches('0').to_owned())
    }

    /// The bytes of a new number for a client of `account`.
    pub(crate) fn issue(account: AccountId) -> Vec<u8> {
        stamp(account, rand::random())
    }

    /// True if `Serial::issue` has made it for `account`.
    #[must_use]
    pub fn is_issued_for(&self, account: AccountId) -> bool {
        let first_digit = 2 * (1 + size_of::<u64>());
        let digits = self.0.get(first_digit..first_digit + 2 * RANDOM_BYTES);
        let Some(random) = digits.and_then(|it| u64::from_str_radix(it, 16).ok()) else {
            return false;
        };
        let [_, random @ ..] = random.to_be_bytes();
        *self == Self::of(&stamp(account, random))
    }
}

fn stamp(account: AccountId, random: [u8; RANDOM_BYTES]) -> Vec<u8> {
    let mut bytes = [&[FIRST][..], &account.0.to_be_bytes(), &random].concat();
    let checksum: [u8; CHECKSUM_BYTES] = crc32c::crc32c(&bytes).to_be_bytes();
    bytes.extend(checksum);
    bytes
}

impl FromStr for Serial {
    type Err = &'static str;

    /// Also takes the forms in which OpenSSL prints one.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim().to_ascii_lowercase().replace(':', "");
        let digits = text.trim_start_matches("serial=").trim_start_matches("0x");
        if !(1..=MAX_DIGITS).contains(&digits.len())
            || !digits.bytes().all(|digit| digit.is_ascii_hexdigit())
        {
            return Err("a serial number is written in hexadecimal digits");
        }
        Ok(Self(digits.trim_start_matches('0').to_owned()))
    }
}

impl fmt::Display for Serial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_number_of_its_own_account_counts_as_issued() {
        let serial = Serial::of(&Serial::issue(AccountId(7)));
        assert!(serial.is_issued_for(AccountId(7)));
        assert!(!serial.is_issued_for(AccountId(8)));

        let printed = format!("serial={}", serial.0.to_uppercase());
        assert_eq!(printed.parse(), Ok(serial.clone()));
        for place in 0..serial.0.len() {
            let mut mistyped = serial.0.clone();
            let other = if &mistyped[place..=place] == "1" { "2" } else { "1" };
            mistyped.replace_range(place..=place, other);
            assert!(!Serial(mistyped).is_issued_for(AccountId(7)), "digit {place}");
        }
    }
}
