//! Timestamps as operators read and write them: RFC 3339.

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

/// True if a clock that shows `next` after one has shown `previous` proves one of them wrong.
pub(crate) const fn goes_back(previous: Timestamp, next: Timestamp) -> bool {
    previous.0.saturating_sub(next.0) > CLOCK_TOLERANCE
}
