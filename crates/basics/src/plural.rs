//! A number with its noun.

use std::fmt::Display;

/// `1 key` or `2 keys`, for a noun whose plural ends in `s`.
#[must_use]
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
}
