//! Turns a selection into the revisions of its records, a few at a time.

use super::candidates::{Candidates, STEP};
use super::lookup::{Direction, Lookup};
use super::sorter::Sorter;
use super::turn::{Pause, Turn};
use super::versions::Versions;
use crate::allowance::Allowance;
use crate::ids::ModRevision;
use crate::range::{RangeQuery, SortOrder, SortTarget};
use crate::selection::Selection;

/// The search for the records of a selection. It finds one more than a limit allows, which tells
/// that there are more. Its place does not depend on where records are stored, so each step may use
/// a later view.
#[derive(Debug)]
pub(super) enum Finder {
    ByKey(Candidates),
    Sorted(Box<Sorter>),
    Replaced { next: ModRevision, left: usize },
    Ended,
}

impl Finder {
    pub(super) fn new(selection: &Selection, versions: &Versions, allowance: &Allowance) -> Self {
        match selection {
            Selection::Range { query, before } => Self::range(query, *before, versions, allowance),
            Selection::Replaced { first, count } => {
                Self::Replaced { next: *first, left: *count as usize }
            }
            Selection::Leased { lease, revision } => {
                Self::ByKey(Candidates::of_lease(*lease, *revision))
            }
        }
    }

    fn range(
        query: &RangeQuery,
        before: ModRevision,
        versions: &Versions,
        allowance: &Allowance,
    ) -> Self {
        if query.count_only {
            return Self::Ended;
        }

        let most = query.most_keys().saturating_add(1);
        if query.sort.target == SortTarget::Key || query.range.is_point() {
            let descends = query.sort.order == SortOrder::Descend;
            let direction = if descends { Direction::Descending } else { Direction::Ascending };
            return Self::ByKey(Candidates::of_query(query, before, direction, most));
        }

        // Without an order etcd applies the limit first, and then sorts the keys that it has read,
        // one more included.
        let limits_first = query.sort.order == SortOrder::None && !query.has_filters();
        let considered = if limits_first { most } else { usize::MAX };
        let candidates = Candidates::of_query(query, before, Direction::Ascending, considered);
        let bounds = Lookup::before(versions, &query.range, before).bounds();
        let keys = considered.min((bounds.end - bounds.start).entries as usize);
        Self::Sorted(Box::new(Sorter::new(query.sort, candidates, keys, most, allowance)))
    }

    pub(super) fn has_ended(&self) -> bool {
        match self {
            Self::ByKey(candidates) => candidates.has_ended(),
            Self::Sorted(sorter) => sorter.has_ended(),
            Self::Replaced { left, .. } => *left == 0,
            Self::Ended => true,
        }
    }

    /// The next records, which may be none before the end. After an error none has been skipped.
    pub(super) fn step(
        &mut self,
        versions: &Versions,
        turn: &mut Turn,
    ) -> Result<Vec<ModRevision>, Pause> {
        match self {
            Self::ByKey(candidates) => candidates.step(versions, turn),
            Self::Sorted(sorter) => sorter.step(versions, turn),
            Self::Replaced { next, left } => {
                let changes = versions.history.records_from(*next).take(STEP.min(*left));
                let replaced = changes.map(|change| change.previous.expect("the key existed"));
                let replaced: Vec<_> = replaced.collect();
                assert!(!replaced.is_empty(), "the view has the changes of the selection");
                next.sub += replaced.len() as u32;
                *left -= replaced.len();
                Ok(replaced)
            }
            Self::Ended => Ok(Vec::new()),
        }
    }
}
