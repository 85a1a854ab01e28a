//! Timestamps as operators read and write them: RFC 3339, or an age.

use state::Timestamp;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const NANOS_PER_MILLI: i128 = 1_000_000;

/// The clocks of two members may differ by so many milliseconds without one of them counting as
/// wrong.
const CLOCK_TOLERANCE: u64 = 5_000;

/// Formats a timestamp in UTC, in a form that [`parse`] accepts.
#[must_use]
pub fn format(time: Timestamp) -> String {
    let date = OffsetDateTime::from_unix_timestamp_nanos(i128::from(time.0) * NANOS_PER_MILLI);
    let text = date.ok().and_then(|date| date.format(&Rfc3339).ok());
    text.unwrap_or_else(|| format!("{} ms after 1970", time.0))
}

/// Parses a time with a zone, such as `2026-03-01T14:30:00+01:00`. `None` if it is invalid or
/// before 1970.
#[must_use]
pub fn parse(text: &str) -> Option<Timestamp> {
    let date = OffsetDateTime::parse(text.trim(), &Rfc3339).ok()?;
    u64::try_from(date.unix_timestamp_nanos() / NANOS_PER_MILLI).ok().map(Timestamp)
}

/// Reads the moment of a command: a time with its zone, or an age before `now` such as `5m ago`.
///
/// # Errors
/// The text says which forms there are.
pub fn parse_moment(text: &str, now: Timestamp) -> Result<Timestamp, &'static str> {
    let age = text.trim().strip_suffix("ago").and_then(parse_age);
    let before = age.and_then(|age| now.0.checked_sub(age)).map(Timestamp);
    before.or_else(|| parse(text)).ok_or(
        "expected a time with its zone, as in 2026-03-01T14:30:00Z, or an age, as in \"5m ago\"",
    )
}

/// The milliseconds of `1h30m`, `1.5h` or `2 hours`.
fn parse_age(text: &str) -> Option<u64> {
    let text = text.replace(' ', "");
    let is_of_number = |letter: char| letter.is_ascii_digit() || letter == '.';

    let mut rest = text.as_str();
    let mut total = 0.0;
    loop {
        let (number, after) = rest.split_at(rest.find(|letter| !is_of_number(letter))?);
        let (unit, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        let milliseconds = match unit {
            "ms" => 1.0,
            "s" | "sec" | "second" | "seconds" => 1e3,
            "m" | "min" | "minute" | "minutes" => 60e3,
            "h" | "hour" | "hours" => 3600e3,
            "d" | "day" | "days" => 86_400e3,
            _ => return None,
        };
        total += number.parse::<f64>().ok()? * milliseconds;
        if after.is_empty() {
            return Some(total as u64);
        }
        rest = after;
    }
}

/// True if a clock that shows `next` after one has shown `previous` proves one of them wrong.
pub(crate) const fn goes_back(previous: Timestamp, next: Timestamp) -> bool {
    previous.0.saturating_sub(next.0) > CLOCK_TOLERANCE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_time_or_an_age() {
        let now = parse("2027-03-01T14:30:00.250Z").unwrap();
        for (text, time) in [
            ("5m ago", "2027-03-01T14:25:00.25Z"),
            ("1h30m ago", "2027-03-01T13:00:00.25Z"),
            (" 1.5 hours ago ", "2027-03-01T13:00:00.25Z"),
            ("2d ago", "2027-02-27T14:30:00.25Z"),
            ("250ms ago", "2027-03-01T14:30:00Z"),
            ("2027-03-01T15:00:00+01:00", "2027-03-01T14:00:00Z"),
        ] {
            assert_eq!(parse_moment(text, now).map(format).as_deref(), Ok(time), "{text}");
        }
        for text in ["5m", "ago", "5 ago", "m ago", "-5m ago", "5M ago", "99999d ago", "14:30"] {
            assert!(parse_moment(text, now).is_err(), "{text}");
        }
    }
}
