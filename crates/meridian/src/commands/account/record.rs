//! Writes an account's service record, for `meridian account show`.

use admin::service_record::{PeriodRecord, ServiceRecord};
use basics::{counted, human_size};
use diagnosis::latency;

use crate::commands::layout::{Cell, HEADING, PLAIN, Sheet};

const HEADINGS: [&str; 10] = [
    "PERIOD",
    "AVAILABLE",
    "DOWN",
    "READ P99",
    "WRITE P99",
    "BACKUP AGE",
    "REQUESTS",
    "ERRORS",
    "RECEIVED",
    "SENT",
];

/// A line for the latest day, and one for the latest month.
pub(super) fn summary(record: &ServiceRecord) -> Vec<(&'static str, String)> {
    let latest =
        [("service by day", record.days.first()), ("service by month", record.months.first())];
    let describe = |it: &PeriodRecord| {
        format!(
            "{}: {} available, {}, p99 of reads {} and of writes {}",
            it.period,
            percent(it.availability),
            counted(it.requests, "request"),
            duration(it.read_p99_seconds),
            duration(it.write_p99_seconds)
        )
    };
    latest.into_iter().filter_map(|(label, period)| Some((label, describe(period?)))).collect()
}

/// A table of all months and days, and one of the outages.
pub(super) fn write(record: &ServiceRecord, sheet: &mut Sheet) {
    let heading = |text: &str| Cell::new(text, HEADING);
    let plain = |text: String| Cell::new(&text, PLAIN);

    let mut rows = vec![HEADINGS.map(heading)];
    rows.extend(record.months.iter().chain(&record.days).map(|period| row(period).map(plain)));
    sheet.table(&rows);

    if !record.outages.is_empty() {
        let mut rows = vec![["OUTAGE SINCE", "LASTED"].map(heading)];
        let outages = record.outages.iter();
        rows.extend(
            outages.map(|it| [it.start.clone(), format!("{:.1} s", it.seconds)].map(plain)),
        );
        sheet.gap();
        sheet.table(&rows);
    }
}

fn row(record: &PeriodRecord) -> [String; 10] {
    [
        record.period.clone(),
        percent(record.availability),
        format!("{:.1} s", record.unavailable_seconds),
        duration(record.read_p99_seconds),
        duration(record.write_p99_seconds),
        duration(record.backup_age_seconds),
        record.requests.to_string(),
        record.errors.to_string(),
        human_size(record.received_bytes),
        human_size(record.sent_bytes),
    ]
}

/// Rounds down, so that a month with an outage never shows 100 %.
fn percent(share: f64) -> String {
    format!("{:.3} %", (share * 1e5).floor() / 1e3)
}

fn duration(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "-".to_owned(), latency)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_second_of_a_month_shows() {
        assert_eq!([1.0, 1.0 - 1.0 / 2_592_000.0].map(percent), ["100.000 %", "99.999 %"]);
    }
}
