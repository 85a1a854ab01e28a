//! The whole result of a range request at once, for a caller that knows it to be small.

use super::record::KvRef;
use super::records::{Records, Values};
use super::segment::Segments;
use super::turn::{Pause, Turn};
use super::value::Value;
use super::versions::Versions;
use crate::allowance::Allowance;
use crate::ids::{ModRevision, Revision};
use crate::range::RangeQuery;
use crate::selection::Selection;

/// The result of a range request. It refers to the records in history, and holds their memory as
/// long as it exists.
#[derive(Clone)]
pub struct RangePage {
    history: Segments,
    records: Vec<ModRevision>,
    keys_only: bool,
    /// True if the limit left out keys.
    pub more: bool,
    /// The number of keys in the range, without regard to limit and filters.
    pub count: i64,
}

impl RangePage {
    /// The number of keys in the page.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.records.len()
    }

    /// True if the page has no keys.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The keys.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = KvRef<'_>> {
        self.records.iter().map(|at| {
            let kv = self.history.indexed(*at);
            if self.keys_only { KvRef { value: Value::EMPTY, ..kv } } else { kv }
        })
    }

    /// Runs a range request at the revision `at`, which must be readable. Panics if it sorts by a
    /// value that cannot be read.
    pub(super) fn read(versions: &Versions, query: &RangeQuery, at: Revision) -> Self {
        let selection = Selection::range(query.clone(), at);
        let mut reader = Records::new(selection, Allowance::unlimited());
        let turn = &mut Turn::endless();

        let mut records = Vec::new();
        let visited = reader.visit(versions, Values::Skipped, turn, |kv, _| {
            records.push(kv.at());
            Ok::<_, Pause>(())
        });
        let totals = visited.and_then(|()| reader.totals(versions, turn));
        let totals = totals.expect("the values to sort by can be read");

        Self {
            history: versions.history.clone(),
            records,
            keys_only: query.keys_only,
            more: totals.more,
            count: totals.count,
        }
    }
}
