//! The days and months of a record, in UTC.

use std::fmt;

use time::{Date, Month, OffsetDateTime};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// A day or a month.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period {
    /// Its first moment, in Unix milliseconds.
    pub start: u64,
    /// The first moment of the next.
    pub end: u64,
}

impl Period {
    /// The day of `moment`.
    #[must_use]
    pub const fn day(moment: u64) -> Self {
        let start = moment - moment % DAY_MS;
        Self { start, end: start + DAY_MS }
    }

    /// The month of `moment`.
    #[must_use]
    pub fn month(moment: u64) -> Self {
        let date = date_of(moment);
        let start = Self::day(moment).start - u64::from(date.day() - 1) * DAY_MS;
        Self { start, end: start + u64::from(date.month().length(date.year())) * DAY_MS }
    }

    /// Reads what [`Display`](fmt::Display) writes: `2026-03-01` or `2026-03`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '-');
        let year = parts.next()?.parse().ok()?;
        let month = Month::try_from(parts.next()?.parse::<u8>().ok()?).ok()?;
        let day = parts.next().map(str::parse).transpose().ok()?;

        let date = Date::from_calendar_date(year, month, day.unwrap_or(1)).ok()?;
        let start = u64::try_from(date.midnight().assume_utc().unix_timestamp()).ok()? * 1000;
        Some(if day.is_some() { Self::day(start) } else { Self::month(start) })
    }

    /// False for a month.
    #[must_use]
    pub const fn is_day(self) -> bool {
        self.end - self.start == DAY_MS
    }

    /// This one and those of its kind before it, the latest first.
    pub fn backwards(self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), |period| {
            let before = period.start.checked_sub(1)?;
            Some(if period.is_day() { Self::day(before) } else { Self::month(before) })
        })
    }
}

fn date_of(moment: u64) -> Date {
    let time = OffsetDateTime::from_unix_timestamp((moment / 1000).cast_signed());
    time.unwrap_or(OffsetDateTime::UNIX_EPOCH).date()
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let date = date_of(self.start);
        write!(f, "{:04}-{:02}", date.year(), u8::from(date.month()))?;
        if self.is_day() {
            write!(f, "-{:02}", date.day())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_follow_the_calendar() {
        let before = |text| {
            let periods = Period::parse(text).unwrap().backwards().take(3);
            Vec::from_iter(periods.map(|period| period.to_string()))
        };
        assert_eq!(before("2028-03-01"), ["2028-03-01", "2028-02-29", "2028-02-28"]);
        assert_eq!(before("2028-02"), ["2028-02", "2028-01", "2027-12"]);
        assert_eq!(Period::parse("2027-02-29"), None);
    }
}
