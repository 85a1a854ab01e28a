//! Timestamps as operators read and write them: RFC 3339.

use std::time::Duration;

use state::Timestamp;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const NANOS_PER_MILLI: i128 = 1_000_000;

/// Formats a timestamp in UTC, in a form that [`parse`] accepts.
#[must_use]
pub fn format(time: Timestamp) -> String {
    let date = OffsetDateTime::from_unix_timestamp_nanos(i128::from(time.0) * NANOS_PER_MILLI);
    let text = date.ok().and_then(|date| date.format(&Rfc3339).ok());
    text.unwrap_or_else(|| format!("{} ms after 1970", time.0))
}

/// Parses a time with a zone, such as `2026-03-01T14:30:00+01:00`. `None` if it is invalid or before 1970.
#[must_use]
pub fn parse(text: &str) -> Option<Timestamp> {
    let date = OffsetDateTime::parse(text.trim(), &Rfc3339).ok()?;
    u64::try_from(date.unix_timestamp_nanos() / NANOS_PER_MILLI).ok().map(Timestamp)
}

/// The time `span` before `time`.
pub(crate) fn before(time: Timestamp, span: Duration) -> Timestamp {
    Timestamp(time.0.saturating_sub(u64::try_from(span.as_millis()).unwrap_or(u64::MAX)))
}
