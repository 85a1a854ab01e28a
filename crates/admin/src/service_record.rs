//! The service that an account has had, or all accounts together, and the handlers that give it.

use std::collections::BTreeMap;
use std::sync::Arc;

use account::service_record::{Figures, Period, Spans, Tally};
use host::life::records::{find, time_text};
use serde::{Deserialize, Serialize};

use crate::api::Known;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::findings::off_the_runtime;

/// The outages that a record lists one by one.
const LISTED_OUTAGES: usize = 50;

/// The service that an account has had. Each list has the latest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceRecord {
    /// The last 35 days, in UTC.
    pub days: Vec<PeriodRecord>,
    /// The last 13 months.
    pub months: Vec<PeriodRecord>,
    /// The last 50 outages.
    pub outages: Vec<Outage>,
}

/// One day or month.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PeriodRecord {
    /// As 2026-03-01 or 2026-03.
    pub period: String,
    /// The part of it in which the account existed, and a record was kept.
    pub recorded_seconds: f64,
    /// The part of that in which it could not be served.
    pub unavailable_seconds: f64,
    /// The share of the recorded time in which it could, from 0 to 1.
    pub availability: f64,
    /// 99 % of its successful reads took at most this. Null without reads.
    pub read_p99_seconds: Option<f64>,
    /// The same for writes.
    pub write_p99_seconds: Option<f64>,
    /// The longest that a write waited for the archive. Null without an archive, or without use.
    pub backup_age_seconds: Option<f64>,
    /// All calls. A stream counts once.
    pub requests: u64,
    /// The successful reads among them.
    pub reads: u64,
    /// The successful writes.
    pub writes: u64,
    /// The calls that failed through no fault of the request.
    pub errors: u64,
    /// The size of the messages from its clients.
    pub received_bytes: u64,
    /// The size of the messages to them.
    pub sent_bytes: u64,
}

/// A time in which the account could not be served.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct Outage {
    /// When it began.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: String,
    /// How long it lasted, or has so far.
    pub seconds: f64,
}

/// `GET /v1/accounts/{name}/record`
pub(crate) async fn show(call: Call) -> Result<Reply, ApiError> {
    let Known { contents, .. } = call.api.known().await?;
    let record = call.api.recorder.reader()(find(&contents, call.name())?);
    Ok(Reply::json(&add_up([record])))
}

/// `GET /v1/record`
pub(crate) async fn of_service(call: Call) -> Result<Reply, ApiError> {
    let Known { contents, .. } = call.api.known().await?;
    let recorder = Arc::clone(&call.api.recorder);
    let total = off_the_runtime(move || {
        let record_of = recorder.reader();
        add_up(contents.accounts().map(|account| record_of(account)))
    });
    Ok(Reply::json(&total.await?))
}

/// One period of any number of accounts.
#[derive(Default)]
struct Total {
    recorded_ms: u64,
    /// A tally joins outages that overlap, but each account that had one counts here.
    unavailable_ms: u64,
    tally: Tally,
}

/// The record of all of these accounts together.
fn add_up(
    records: impl IntoIterator<Item = account::service_record::ServiceRecord>,
) -> ServiceRecord {
    let mut days = BTreeMap::new();
    let mut months = BTreeMap::new();
    let mut outages = Spans::default();
    for record in records {
        add_periods(&mut days, record.days);
        add_periods(&mut months, record.months);
        outages.add(&record.outages);
    }

    let outage = |&(from, to): &(u64, u64)| Outage {
        start: time_text(from / 1000),
        seconds: seconds(to - from),
    };
    ServiceRecord {
        days: days.iter().rev().map(describe).collect(),
        months: months.iter().rev().map(describe).collect(),
        outages: outages.as_slice().iter().rev().take(LISTED_OUTAGES).map(outage).collect(),
    }
}

fn add_periods(totals: &mut BTreeMap<Period, Total>, periods: Vec<Figures>) {
    for Figures { period, recorded_ms, mut tally } in periods {
        let total = totals.entry(period).or_default();
        total.recorded_ms += recorded_ms;
        total.unavailable_ms += std::mem::take(&mut tally.outages).milliseconds();
        total.tally.add(&tally);
    }
}

fn describe((period, total): (&Period, &Total)) -> PeriodRecord {
    let tally = &total.tally;
    PeriodRecord {
        period: period.to_string(),
        recorded_seconds: seconds(total.recorded_ms),
        unavailable_seconds: seconds(total.unavailable_ms),
        availability: 1.0 - total.unavailable_ms as f64 / total.recorded_ms as f64,
        read_p99_seconds: tally.reads.p99(),
        write_p99_seconds: tally.writes.p99(),
        backup_age_seconds: tally.backup_age_ms.map(seconds),
        requests: tally.requests,
        reads: tally.reads.count(),
        writes: tally.writes.count(),
        errors: tally.errors,
        received_bytes: tally.received,
        sent_bytes: tally.sent,
    }
}

fn seconds(milliseconds: u64) -> f64 {
    milliseconds as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_counts_once_for_each_account_that_had_it() {
        let period = Period::parse("2027-02-01").unwrap();
        let account = |outage_ms: u64, reads: [u64; 3]| {
            let outages = Spans::of(period.start, period.start + outage_ms);
            let reads = reads.into_iter().collect();
            let tally = Tally { outages: outages.clone(), reads, ..Tally::default() };
            let days = vec![Figures { period, recorded_ms: 10_000, tally }];
            account::service_record::ServiceRecord { days, months: Vec::new(), outages }
        };

        let total = add_up([account(2000, [500, 0, 0]), account(3000, [0, 0, 1])]);
        assert_eq!(total.days[0].availability, 0.75);
        assert_eq!(total.days[0].read_p99_seconds, Some(0.001));
        assert_eq!(Vec::from_iter(total.outages.iter().map(|it| it.seconds)), [3.0]);
    }
}
