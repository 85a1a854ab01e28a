//! The keys of a range that pass a request's filters, in the order of the keys.

use super::lookup::{Direction, Walk};
use super::record::KvRef;
use super::turn::{Pause, Turn};
use super::versions::Versions;
use crate::ids::{LeaseId, ModRevision, Revision};
use crate::range::{KeyRange, RangeQuery};

/// The entries of the index that one step visits at most.
pub(super) const STEP: usize = if cfg!(test) { 3 } else { 512 };

/// A walk over a range that leaves out the keys which a request does not want, and ends after as
/// many as it needs.
#[derive(Clone, Debug)]
pub(super) struct Candidates {
    walk: Walk,
    filter: Option<Filter>,
    /// The number of keys after which the walk ends.
    left: usize,
}

/// The conditions on a key's version. Revisions are inclusive bounds, and 0 is no bound.
#[derive(Clone, Copy, Debug, Default)]
struct Filter {
    min_mod: Revision,
    max_mod: Revision,
    min_create: Revision,
    max_create: Revision,
    lease: Option<LeaseId>,
}

impl Filter {
    fn passes(&self, kv: &KvRef<'_>) -> bool {
        let within = |revision: Revision, min: Revision, max: Revision| {
            (min.0 == 0 || revision >= min) && (max.0 == 0 || revision <= max)
        };
        within(kv.mod_revision, self.min_mod, self.max_mod)
            && within(kv.create_revision, self.min_create, self.max_create)
            && self.lease.is_none_or(|lease| kv.lease == lease)
    }
}

impl Candidates {
    /// The first `most` keys that pass the filters of `query`.
    pub(super) fn of_query(
        query: &RangeQuery,
        before: ModRevision,
        direction: Direction,
        most: usize,
    ) -> Self {
        let filter = query.has_filters().then_some(Filter {
            min_mod: query.min_mod_revision,
            max_mod: query.max_mod_revision,
            min_create: query.min_create_revision,
            max_create: query.max_create_revision,
            lease: None,
        });
        Self { walk: Walk::new(query.range.clone(), before, direction), filter, left: most }
    }

    /// All keys that are attached to `lease`.
    pub(super) fn of_lease(lease: LeaseId, revision: Revision) -> Self {
        let before = ModRevision::after(revision);
        Self {
            walk: Walk::new(KeyRange::everything(), before, Direction::Ascending),
            filter: Some(Filter { lease: Some(lease), ..Filter::default() }),
            left: usize::MAX,
        }
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.left == 0 || self.walk.has_ended()
    }

    /// The next keys, which may be none before the end. After an error nothing has changed.
    pub(super) fn step(
        &mut self,
        versions: &Versions,
        turn: &mut Turn,
    ) -> Result<Vec<ModRevision>, Pause> {
        let most = if self.filter.is_some() { STEP } else { STEP.min(self.left) };
        let mut found = self.walk.step(versions, most, turn)?;
        if let Some(filter) = &self.filter {
            found.retain(|at| filter.passes(&versions.history.indexed(*at)));
        }
        if !self.walk.has_ended() {
            // The caller counts the keys that it gets, but a turn must also end among those that
            // are left out.
            turn.charge(most - found.len());
        }

        found.truncate(self.left);
        self.left -= found.len();
        Ok(found)
    }
}
