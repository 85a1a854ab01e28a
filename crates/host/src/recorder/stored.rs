//! Reads tallies and uptime from the catalogue, and plans the changes that add to them.

use std::collections::BTreeMap;

use account::service_record::{MONTHS, Period, Spans, Tally, fold, tallies_key, uptime_key};
use account::{AccountId, Change};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::catalogue::Catalogue;

/// The most spans of uptime that one day tells apart.
const MAX_SPANS: usize = 256;
/// The days of uptime that the months of a record need.
const MAX_DAYS: usize = 31 * MONTHS;

pub(super) fn tallies(catalogue: &Catalogue, id: AccountId) -> BTreeMap<Period, Tally> {
    read(catalogue, &tallies_key(id), 0)
}

/// The uptime of a backend, from the day of `since` on.
pub(super) fn uptime(catalogue: &Catalogue, backend: &str, since: u64) -> Spans {
    let mut all = Spans::default();
    read(catalogue, &uptime_key(backend), since).values().for_each(|day| all.add(day));
    all
}

/// The changes that add `new` to the tallies of an account.
pub(super) fn add_tallies(
    catalogue: &Catalogue,
    id: AccountId,
    new: &BTreeMap<Period, Tally>,
) -> Vec<Change> {
    let before = tallies(catalogue, id);
    let mut after = before.clone();
    new.iter().for_each(|(day, tally)| after.entry(*day).or_default().add(tally));
    fold(&mut after);
    changes(&tallies_key(id), &before, &after)
}

/// The changes that add `new` to the uptime of a backend.
pub(super) fn add_uptime(catalogue: &Catalogue, backend: &str, new: &Spans) -> Vec<Change> {
    let before: BTreeMap<Period, Spans> = read(catalogue, &uptime_key(backend), 0);
    let mut after = before.clone();
    for (day, part) in by_day(new) {
        let spans = after.entry(day).or_default();
        spans.add(&part);
        spans.limit(MAX_SPANS);
    }

    while after.len() > MAX_DAYS {
        after.pop_first();
    }
    changes(&uptime_key(backend), &before, &after)
}

/// The changes that remove the tallies of an account.
pub(crate) fn remove_tallies(catalogue: &Catalogue, id: AccountId) -> Vec<Change> {
    let keys = catalogue.read_from(&tallies_key(id), "").into_keys();
    keys.map(|key| Change::Figures { key, json: None }).collect()
}

/// Cuts `spans` at each midnight.
pub(super) fn by_day(spans: &Spans) -> BTreeMap<Period, Spans> {
    let days = spans.as_slice().iter().flat_map(|&(from, to)| {
        Period::day(to - 1).backwards().take_while(move |day| day.end > from)
    });
    days.map(|day| (day, spans.within(day.start, day.end))).collect()
}

/// A value that cannot be read counts as missing, and the next addition replaces it.
fn read<T: DeserializeOwned>(
    catalogue: &Catalogue,
    prefix: &str,
    since: u64,
) -> BTreeMap<Period, T> {
    let decode = |(key, json): (String, Vec<u8>)| {
        Some((Period::parse(key.strip_prefix(prefix)?)?, serde_json::from_slice(&json).ok()?))
    };
    let first = Period::day(since).to_string();
    catalogue.read_from(prefix, &first).into_iter().filter_map(decode).collect()
}

fn changes<T: PartialEq + Serialize>(
    prefix: &str,
    before: &BTreeMap<Period, T>,
    after: &BTreeMap<Period, T>,
) -> Vec<Change> {
    let written = after.keys().filter(|period| before.get(period) != after.get(period));
    let removed = before.keys().filter(|period| !after.contains_key(period));
    let change = |period| Change::Figures {
        key: format!("{prefix}{period}"),
        json: after.get(period).map(|it| serde_json::to_vec(it).expect("it has only numbers")),
    };
    written.chain(removed).map(change).collect()
}
