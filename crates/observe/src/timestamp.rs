//! Timestamps for log lines and rotated file names.

use std::time::{SystemTime, UNIX_EPOCH};

use time::OffsetDateTime;

/// Formats a time as `2006-01-02T15:04:05.000000Z`, like etcd in UTC.
pub fn timestamp(now: SystemTime) -> String {
    let now = OffsetDateTime::from(now.max(UNIX_EPOCH));
    let (hour, minute, second, micros) = now.to_hms_micro();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{micros:06}Z", now.date())
}
