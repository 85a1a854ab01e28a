//! The service that an account has had, by day and by month.
//!
//! Hosts add what they see of an account to its [`Tally`] of the day. A host that does not run sees
//! nothing, so they also note for each backend when they ran and reached it, which is its *uptime*.
//! Every gap in that is an outage of all accounts in the backend, whether they were loaded or not.
//!
//! Both are in the catalogue, but not in its [`Contents`](crate::Contents), which every host keeps
//! decoded.

mod period;
mod spans;
mod tally;

use std::collections::BTreeMap;

pub use self::period::Period;
pub use self::spans::Spans;
pub use self::tally::{Durations, Tally};
use crate::id::AccountId;
use crate::place::{self, DEFAULT};
use crate::record::{Account, Phase};

/// The days that a record has, today included.
pub const DAYS: usize = 35;
/// The months that it has, the present one included.
pub const MONTHS: usize = 13;

/// The start of the keys of an account's tallies. Each ends with its [`Period`].
#[must_use]
pub fn tallies_key(account: AccountId) -> String {
    format!("tallies/{account}/")
}

/// The start of the keys of a backend's uptime. Each ends with its day.
#[must_use]
pub fn uptime_key(backend: &str) -> String {
    format!("uptime/{backend}/")
}

/// Adds all days but the last [`DAYS`] to their months, and forgets all months but the last
/// [`MONTHS`]. It goes by their number, so that a wrong clock cannot erase a record.
pub fn fold(tallies: &mut BTreeMap<Period, Tally>) {
    let days = tallies.keys().rev().filter(|period| period.is_day());
    for day in Vec::from_iter(days.skip(DAYS).copied()) {
        let tally = tallies.remove(&day).unwrap_or_default();
        tallies.entry(Period::month(day.start)).or_default().add(&tally);
    }

    let months = tallies.keys().rev().filter(|period| !period.is_day());
    for month in Vec::from_iter(months.skip(MONTHS).copied()) {
        tallies.remove(&month);
    }
}

/// The record of one account.
#[derive(Clone, Debug, Default)]
pub struct ServiceRecord {
    /// The latest first.
    pub days: Vec<Figures>,
    /// The latest first.
    pub months: Vec<Figures>,
    /// When the account could not be served.
    pub outages: Spans,
}

/// One period of a record.
#[derive(Clone, Debug)]
pub struct Figures {
    /// The day or the month.
    pub period: Period,
    /// The part of it in which the account existed, and a record was kept.
    pub recorded_ms: u64,
    /// Its outages include those of the account's backend.
    pub tally: Tally,
}

impl ServiceRecord {
    /// `uptime` gives that of a backend.
    pub fn new(
        account: &Account,
        tallies: &BTreeMap<Period, Tally>,
        uptime: impl Fn(&str) -> Spans,
        now: u64,
    ) -> Self {
        let Some(kept_since) = uptime(DEFAULT).start() else { return Self::default() };
        let start = kept_since.max(account.created * 1000);
        let end = match account.phase {
            Phase::Deleted { at, .. } => now.min((at + 1) * 1000),
            _ => now,
        };

        let mut outages = Spans::default();
        tallies.values().for_each(|tally| outages.add(&tally.outages));
        let former = account.place.stays.iter().map(|stay| (&*stay.backend, stay.until * 1000));
        let mut arrival = start;
        for (backend, until) in former.chain([(place::shown(&account.place.backend), end)]) {
            outages.add(&Spans::of(arrival, until).without(&uptime(backend)));
            arrival = until;
        }
        let outages = outages.within(start, end);

        let figures = |period: Period| {
            let recorded_ms = Spans::of(start, end).within(period.start, period.end).milliseconds();
            let is_part = |part: &Period| period.start <= part.start && part.end <= period.end;
            let mut tally = Tally::default();
            tallies.iter().filter(|(part, _)| is_part(part)).for_each(|(_, it)| tally.add(it));
            tally.outages = outages.within(period.start, period.end);
            (recorded_ms > 0).then_some(Figures { period, recorded_ms, tally })
        };
        let days = Period::day(now).backwards().take(DAYS).filter_map(figures).collect();
        let months = Period::month(now).backwards().take(MONTHS).filter_map(figures).collect();
        Self { days, months, outages }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Document;
    use crate::place::Stay;

    const HOUR: u64 = 60 * 60 * 1000;

    fn period(text: &str) -> Period {
        Period::parse(text).unwrap()
    }

    fn with_requests(requests: u64) -> Tally {
        Tally { requests, ..Tally::default() }
    }

    #[test]
    fn an_account_has_the_outages_of_a_backend_only_while_it_is_there() {
        let midnight = period("2027-02-01").start;
        let hours = |from, to| Spans::of(midnight + from * HOUR, midnight + to * HOUR);
        let created = (midnight - 4 * HOUR) / 1000;
        let mut account = Account::new(Document::new("shop".parse().unwrap()), created);
        account.place.backend = "east".into();
        account.place.stays =
            vec![Stay { backend: DEFAULT.into(), until: (midnight + 5 * HOUR) / 1000 }];

        // No host ran around midnight. Each backend has also failed while the other had the
        // account.
        let uptime = |backend: &str| {
            let own = if backend == DEFAULT { hours(6, 7) } else { hours(3, 4) };
            let around_midnight = Spans::of(midnight - HOUR, midnight + HOUR);
            Spans::of(0, midnight + 9 * HOUR).without(&around_midnight).without(&own)
        };
        let today = Tally { outages: hours(0, 2), ..with_requests(3) };
        let tallies = [(period("2027-02-01"), today), (period("2027-01-31"), with_requests(4))];

        let record = ServiceRecord::new(&account, &tallies.into(), uptime, midnight + 10 * HOUR);
        let brief = |it: &Figures| {
            let share = 1.0 - it.tally.outages.milliseconds() as f64 / it.recorded_ms as f64;
            format!("{} {share:.2} {}", it.period, it.tally.requests)
        };
        assert_eq!(
            Vec::from_iter(record.days.iter().chain(&record.months).map(brief)),
            ["2027-02-01 0.70 3", "2027-01-31 0.75 4", "2027-02 0.70 3", "2027-01 0.75 4"]
        );
    }

    #[test]
    fn old_days_go_into_their_month_and_old_months_go() {
        let days = period("2027-02-10").backwards().take(DAYS + 2);
        let months = period("2027-01").backwards().take(MONTHS + 1);
        let mut tallies = days.chain(months).map(|period| (period, with_requests(1))).collect();
        fold(&mut tallies);

        let requests = |text| tallies.get(&period(text)).map(|tally| tally.requests);
        let left = ["2025-12", "2026-01", "2027-01", "2027-01-06", "2027-01-07"].map(requests);
        assert_eq!(left, [None, Some(1), Some(3), None, Some(1)]);
    }
}
