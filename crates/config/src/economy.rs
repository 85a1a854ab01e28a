//! `--gather-writes` and `--archive-lag`, with which a user chooses between latency and cost.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::duration::{self, go_duration};
use crate::error::ConfigError;

/// A longer pause would come near the time limits of Kubernetes' leader elections.
const GATHERING: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(1);

/// The findings and alerts take a lag of a minute for a failure.
const ARCHIVE_LAG: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(30);

/// The default of `--archive-lag`.
pub const LEAST_ARCHIVE_LAG: Duration = *ARCHIVE_LAG.start();

/// Reads for how long writes gather.
///
/// # Errors
/// Unless that is a duration in whole milliseconds within the limits.
pub fn parse_gathering(text: &str) -> Result<Duration, ConfigError> {
    within(text, &GATHERING, Duration::from_millis(1), "milliseconds")
}

/// Reads how far the archive may lag.
///
/// # Errors
/// Unless that is a duration in whole seconds within the limits.
pub fn parse_archive_lag(text: &str) -> Result<Duration, ConfigError> {
    within(text, &ARCHIVE_LAG, Duration::from_secs(1), "seconds")
}

fn within(
    text: &str,
    range: &RangeInclusive<Duration>,
    unit: Duration,
    units: &str,
) -> Result<Duration, ConfigError> {
    let nanos = duration::nanoseconds(text.trim()).ok().and_then(|it| u64::try_from(it).ok());
    let is_valid =
        |it: &Duration| range.contains(it) && it.as_nanos().is_multiple_of(unit.as_nanos());
    nanos.map(Duration::from_nanos).filter(is_valid).ok_or_else(|| {
        let [least, most] = [*range.start(), *range.end()].map(go_duration);
        format!("give whole {units} with a unit, from {least} to {most}").into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_its_unit_and_stays_within_its_limits() {
        assert_eq!(parse_gathering("0").unwrap(), Duration::ZERO);
        assert_eq!(parse_gathering("50ms").unwrap(), Duration::from_millis(50));
        assert_eq!(parse_archive_lag("30s").unwrap(), Duration::from_secs(30));
        for text in ["50", "-1ms", "1.5ms", "50m", ""] {
            let error = "give whole milliseconds with a unit, from 0s to 1s";
            assert_eq!(parse_gathering(text).unwrap_err().to_string(), error, "{text}");
        }
        for text in ["0", "1500ms", "1m"] {
            assert!(parse_archive_lag(text).is_err(), "{text}");
        }
    }
}
