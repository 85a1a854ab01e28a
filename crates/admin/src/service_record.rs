//! The service that an account has had, and the handler that gives it.

use account::service_record::Figures;
use host::life::records::{find, time_text};
use serde::{Deserialize, Serialize};

use crate::api::Known;
use crate::call::{Call, Reply};
use crate::error::ApiError;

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
    let record = call.api.recorder.record_of(find(&contents, call.name())?);

    let outage = |&(from, to): &(u64, u64)| Outage {
        start: time_text(from / 1000),
        seconds: seconds(to - from),
    };
    Ok(Reply::json(&ServiceRecord {
        days: record.days.iter().map(describe).collect(),
        months: record.months.iter().map(describe).collect(),
        outages: record.outages.as_slice().iter().rev().take(LISTED_OUTAGES).map(outage).collect(),
    }))
}

fn describe(figures: &Figures) -> PeriodRecord {
    let tally = &figures.tally;
    PeriodRecord {
        period: figures.period.to_string(),
        recorded_seconds: seconds(figures.recorded_ms),
        unavailable_seconds: seconds(tally.outages.milliseconds()),
        availability: figures.availability(),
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
