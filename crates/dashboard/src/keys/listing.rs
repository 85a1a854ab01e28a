//! Lists keys as folders, and searches their names. A folder is counted by the index and skipped,
//! so a page of the newest revision costs the same with ten keys and with millions.

use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;
use state::{KeyRange, KvRef, RangePage, RangeQuery, Refusal, Revision, View};

use crate::call::{encode_key, to_json};

const PAGE: usize = 100;
const SEARCH_BATCH: usize = 5000;
/// A read at a past revision may visit the whole range to count it, so such reads must be few.
const PAST_BATCH: usize = 100_000;
/// A call returns the entries that it has after this time, and the page asks for the rest.
const BUDGET: Duration = Duration::from_millis(200);
/// No further folder is joined to a name of this length.
const MAX_JOINED_BYTES: usize = 256;

/// The keys that begin with `prefix`.
pub(crate) fn prefix_range(prefix: &[u8]) -> KeyRange {
    let mut range = KeyRange::everything();
    range.key = Bytes::copy_from_slice(if prefix.is_empty() { b"\0" } else { prefix });
    if let Some(last) = prefix.iter().rposition(|byte| *byte < 0xff) {
        range.range_end = [&prefix[..last], &[prefix[last] + 1]].concat().into();
    }
    range
}

/// The part of `range` from `from` and before `end`. An empty or open `end` sets no bound.
pub(super) fn narrow(mut range: KeyRange, from: Bytes, end: Bytes) -> KeyRange {
    if !matches!(*end, [] | [0]) && (range.is_open() || end < range.range_end) {
        range.range_end = end;
    }
    KeyRange { key: range.key.max(from), ..range }
}

#[derive(Serialize)]
struct Page {
    /// The number of keys in the range.
    total: i64,
    /// How many of them come after this page.
    remaining: i64,
    /// The key at which the next page begins; null on the last.
    next: Option<String>,
    entries: Vec<Entry>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Entry {
    /// A prefix, with the number of keys below it.
    Folder { key: String, keys: i64 },
    /// A key, with the size of its value.
    Key { key: String, bytes: usize },
}

/// One page of a range in the making. It never reads outside of the range.
pub(super) struct Listing<'a> {
    view: &'a View,
    range: KeyRange,
    revision: Revision,
    /// The keys from here on are not visited yet.
    next: Bytes,
    entries: Vec<Entry>,
    began: Instant,
}

impl<'a> Listing<'a> {
    pub(super) fn new(
        view: &'a View,
        range: KeyRange,
        revision: Revision,
        start: Bytes,
    ) -> Result<Self, Refusal> {
        let revision = view.resolve(revision)?;
        let next = start.max(range.key.clone());
        Ok(Self { view, range, revision, next, entries: Vec::new(), began: Instant::now() })
    }

    /// Groups keys by their text up to the first slash after `depth` bytes, which all keys have. A
    /// folder that holds nothing but one folder is listed as that one.
    pub(super) fn folder(mut self, depth: usize) -> Result<Value, Refusal> {
        while let Some(batch) = self.read(PAGE)? {
            for kv in batch.iter() {
                if self.entries.len() == PAGE {
                    break;
                }
                if *kv.key < *self.next {
                    continue;
                }
                if let Some(slash) = kv.key[depth..].iter().position(|byte| *byte == b'/') {
                    self.push_folder(kv.key, depth + slash + 1)?;
                } else {
                    self.entries.push(entry(&kv));
                    self.skip_past(kv.key);
                }
            }
            if self.is_done() {
                break;
            }
        }
        self.finish()
    }

    /// Finds the keys that contain `text`.
    pub(super) fn search(mut self, text: &str) -> Result<Value, Refusal> {
        while let Some(batch) = self.read(SEARCH_BATCH)? {
            for (index, kv) in batch.iter().enumerate() {
                if String::from_utf8_lossy(kv.key).contains(text) {
                    self.entries.push(entry(&kv));
                }
                if self.entries.len() == PAGE || index + 1 == batch.len() {
                    self.skip_past(kv.key);
                    break;
                }
            }
            if self.is_done() {
                break;
            }
        }
        self.finish()
    }

    fn is_done(&self) -> bool {
        self.entries.len() >= PAGE || self.began.elapsed() >= BUDGET
    }

    fn skip_past(&mut self, key: &[u8]) {
        self.next = [key, b"\0"].concat().into();
    }

    /// Lists the folder that is named by `length` bytes of `first`, its first key.
    fn push_folder(&mut self, first: &[u8], mut length: usize) -> Result<(), Refusal> {
        let keys = self.count_below(&first[..length])?;
        self.next = prefix_range(&first[..length]).range_end;

        // At a past revision each count may be slow, and the shorter name is right too.
        while let Some(slash) = first[length..].iter().position(|byte| *byte == b'/')
            && (self.revision == self.view.revision() || self.began.elapsed() < BUDGET)
            && length < MAX_JOINED_BYTES
            && self.count_below(&first[..=length + slash])? == keys
        {
            length += slash + 1;
        }
        self.entries.push(Entry::Folder { key: encode_key(&first[..length]), keys });
        Ok(())
    }

    fn count_below(&self, prefix: &[u8]) -> Result<i64, Refusal> {
        let KeyRange { key, range_end } = prefix_range(prefix);
        self.count(&narrow(self.range.clone(), key, range_end))
    }

    fn rest(&self) -> Option<KeyRange> {
        let key = Some(self.next.clone()).filter(|key| self.range.contains(key))?;
        Some(KeyRange { key, range_end: self.range.range_end.clone() })
    }

    /// The next keys; `None` at the end.
    fn read(&self, limit: usize) -> Result<Option<RangePage>, Refusal> {
        let Some(range) = self.rest() else { return Ok(None) };
        let limit = if self.revision < self.view.revision() { PAST_BATCH } else { limit };
        let revision = self.revision;
        let limit = limit as i64;
        let query = RangeQuery { range, revision, limit, ..RangeQuery::default() };
        Ok(Some(self.view.range(&query)?).filter(|page| !page.is_empty()))
    }

    fn count(&self, range: &KeyRange) -> Result<i64, Refusal> {
        self.view.count(range, self.revision)
    }

    fn finish(self) -> Result<Value, Refusal> {
        let remaining = self.rest().map_or(Ok(0), |rest| self.count(&rest))?;
        Ok(to_json(&Page {
            total: self.count(&self.range)?,
            remaining,
            next: (remaining > 0).then(|| encode_key(&self.next)),
            entries: self.entries,
        }))
    }
}

fn entry(kv: &KvRef<'_>) -> Entry {
    Entry::Key { key: encode_key(kv.key), bytes: kv.value.len() }
}
