//! The records that belong in a response, described instead of copied.

use crate::ids::{LeaseId, ModRevision, Revision};
use crate::range::RangeQuery;

/// Says which records a response has. Making one costs the same for one record and for millions,
/// and reads none of them, so apply can afford it on every member and at every replay. The member
/// whose client waits finds the records later, in a view: see [`Records`](crate::Records).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The result of a range request.
    Range {
        /// The request. Its revision has been checked and resolved to `before`.
        query: Box<RangeQuery>,
        /// The first change that the request does not see. In a transaction it may lie inside a
        /// revision.
        before: ModRevision,
    },
    /// The versions that consecutive changes of one revision have overwritten or deleted.
    Replaced {
        /// The first of the changes.
        first: ModRevision,
        /// Their number.
        count: u32,
    },
    /// The keys that are attached to a lease. Finding them visits all keys.
    Leased {
        /// The lease.
        lease: LeaseId,
        /// The revision at which they are.
        revision: Revision,
    },
}

impl Selection {
    /// The result of `query` at `revision`, which the caller has found readable.
    #[must_use]
    pub fn range(query: RangeQuery, revision: Revision) -> Self {
        Self::Range { query: Box::new(query), before: ModRevision::after(revision) }
    }

    /// The oldest revision that the records depend on. Any later view has them too, unless it is
    /// compacted above this.
    #[must_use]
    pub const fn oldest_revision(&self) -> Revision {
        match self {
            Self::Range { before: change, .. } | Self::Replaced { first: change, .. } => {
                Revision(change.main.0 - 1)
            }
            Self::Leased { revision, .. } => *revision,
        }
    }
}
