//! Integers as `protojson` accepts them: `12`, `"12"` or `1.2e1`. Parsing is exact, never through
//! `f64`.

use std::str::FromStr;

use serde::de::IgnoredAny;

/// Parses a JSON number or the contents of a string. Returns `None` for a fraction or an overflow.
pub(super) fn integer<T: FromStr>(text: &str) -> Option<T> {
    // Like protojson, read only the first token of a string.
    let token = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-+._".contains(c)).next()?;
    if text.trim() != text || serde_json::from_str::<IgnoredAny>(token).is_err() {
        return None;
    }
    expand(token)?.parse().ok()
}

/// Rewrites an integral JSON number without its point and exponent.
fn expand(text: &str) -> Option<String> {
    /// The digits of `u64::MAX`.
    const MAX_DIGITS: usize = 20;
    let (sign, rest) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    let (mantissa, exponent) = rest.split_once(['e', 'E']).unwrap_or((rest, ""));
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if integer.is_empty() {
        return None;
    }
    let integer = if integer == "0" { "" } else { integer };
    let fraction = fraction.trim_end_matches('0');
    if integer.is_empty() && fraction.is_empty() {
        return Some("0".to_owned());
    }
    let exponent: i32 = if exponent.is_empty() { 0 } else { exponent.parse().ok()? };
    let moved = usize::try_from(exponent.unsigned_abs()).ok()?;
    if exponent >= 0 {
        if fraction.len() > moved || integer.len().saturating_add(moved) > MAX_DIGITS {
            return None;
        }
        let zeros = "0".repeat(moved - fraction.len());
        return Some(format!("{sign}{integer}{fraction}{zeros}"));
    }
    let kept = integer.len().checked_sub(moved)?;
    let (kept, cut) = integer.split_at(kept);
    let exact = fraction.is_empty() && cut.bytes().all(|digit| digit == b'0');
    (exact && !kept.is_empty()).then(|| format!("{sign}{kept}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_every_integer_notation() {
        for (text, value) in [
            ("0", 0),
            ("-0", 0),
            ("12", 12),
            ("1.2e1", 12),
            ("1200e-2", 12),
            ("-1.50e2", -150),
            ("9223372036854775807", i64::MAX),
            ("-9223372036854775808", i64::MIN),
            ("12 34", 12),
            ("0.0", 0),
        ] {
            assert_eq!(integer(text), Some(value), "{text}");
        }
        for text in [
            "",
            " 1",
            "1 ",
            "x",
            "1x",
            "1.5",
            "1e",
            "1e-1",
            "9223372036854775808",
            "1e19",
            "+1",
            "1e99999999999",
            "01",
            "--1",
            "-",
        ] {
            assert_eq!(integer::<i64>(text), None, "{text}");
        }
    }

    #[test]
    fn ranges() {
        assert_eq!(integer::<i32>("2147483648"), None);
        assert_eq!(integer("-2147483648"), Some(i32::MIN));
        assert_eq!(integer("18446744073709551615"), Some(u64::MAX));
        assert_eq!(integer::<u64>("-1"), None);
        assert_eq!(integer::<u32>("4294967296"), None);
        assert_eq!(integer::<u64>("true"), None);
    }
}
