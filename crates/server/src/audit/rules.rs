//! Decides which requests are logged, and with which values.
//!
//! Each key of a request is matched separately, and the first matching rule decides. A client can
//! therefore not hide an access by combining it with excluded keys in a transaction or a range.

use state::KeyRange;

use super::record::{KeyAccess, Record, RequestKind};

/// How much of a matching request is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    None,
    Metadata,
    Values,
}

/// An item of a rule's `requests` list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selector {
    Kind(RequestKind),
    Method(&'static str),
}

/// Matches if all three lists do. An empty list matches everything.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) level: Level,
    pub(super) users: Vec<String>,
    pub(super) requests: Vec<Selector>,
    pub(super) prefixes: Vec<Vec<u8>>,
}

/// The rules of a policy, in the order of the file.
#[derive(Debug)]
pub(super) struct Rules(pub(super) Vec<Rule>);

impl Rules {
    /// Returns true if the request, or any of its keys, is to be logged.
    pub(super) fn select(&self, record: &Record) -> bool {
        let keys = &record.request.keys;
        if keys.is_empty() {
            return self.level(record, None) != Level::None;
        }
        keys.iter().any(|key| self.level(record, Some(key)) != Level::None)
    }

    /// Only single keys show a value: parts of a range may fall under other rules.
    pub(super) fn show_value(&self, record: &Record, key: &KeyAccess) -> bool {
        key.range.is_point() && self.level(record, Some(key)) == Level::Values
    }

    fn level(&self, record: &Record, key: Option<&KeyAccess>) -> Level {
        self.0.iter().find(|rule| rule.matches(record, key)).map_or(Level::None, |rule| rule.level)
    }
}

impl Rule {
    fn matches(&self, record: &Record, key: Option<&KeyAccess>) -> bool {
        let kind = key.map_or(record.request.kind, |key| key.kind);
        let selectors = [Selector::Kind(kind), Selector::Method(record.request.method)];
        // An exclusion must cover the whole range; any overlap is enough to log it.
        let applies = if self.level == Level::None { is_within } else { overlaps };
        any_or_empty(&self.users, |user| user == record.principal())
            && any_or_empty(&self.requests, |selector| selectors.contains(selector))
            && any_or_empty(&self.prefixes, |prefix| {
                key.is_some_and(|key| applies(&key.range, prefix))
            })
    }
}

fn any_or_empty<T>(list: &[T], matches: impl Fn(&T) -> bool) -> bool {
    list.is_empty() || list.iter().any(matches)
}

/// Returns true if some key of `range` starts with `prefix`.
pub(super) fn overlaps(range: &KeyRange, prefix: &[u8]) -> bool {
    let reaches_prefix = range.is_open() || *prefix < *range.range_end;
    range.key.starts_with(prefix) || (*range.key < *prefix && reaches_prefix)
}

/// Returns true if every key of `range` starts with `prefix`.
pub(super) fn is_within(range: &KeyRange, prefix: &[u8]) -> bool {
    range.key.starts_with(prefix)
        && (range.is_point()
            || prefix_end(prefix).is_none_or(|end| !range.is_open() && *range.range_end <= *end))
}

/// The first key after all keys with this prefix; `None` if there is none.
fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}
