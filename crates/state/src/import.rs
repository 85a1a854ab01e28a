//! Builds a state from the contents of another store: records, leases, alarms, users and roles. A
//! compaction that the other store has not finished is finished here. As in etcd, the members are
//! not taken over, because a restored store starts a cluster of its own.

use std::sync::Arc;

use crate::command::ImportedAuth;
use crate::ids::{Epoch, LeaseId, ModRevision, Revision};
use crate::intake::auth_of;
use crate::mvcc::{KeyHash, KvRef, Layout, LoadError, Loader, Sizes};
use crate::outcome::Alarm;
use crate::state::{RevisionOverflow, State};

/// The reason for which the contents are not a valid state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// A record has an invalid revision.
    #[error(transparent)]
    Record(#[from] LoadError),
    /// A record has no key.
    #[error("record {}_{} has no key", .0.main, .0.sub)]
    NoKey(ModRevision),
    /// A lease exists twice, or has an invalid id or time to live.
    #[error("lease {:016x} is invalid or exists twice", .0.0)]
    Lease(LeaseId),
    /// The revision is too large.
    #[error("{0}")]
    Revision(RevisionOverflow),
}

/// Receives the contents. Records, leases and the rest may be added in any order.
pub struct Import {
    keys: Loader,
    /// The revision up to which the other store has finished its compaction.
    compacted: Revision,
    state: State,
    /// The revisions of all versions with a lease.
    leased: Vec<ModRevision>,
}

impl Import {
    /// Begins an import from a store that has finished its compaction up to `compacted`. `hash` is
    /// for [`Loader::with_hash`].
    #[must_use]
    pub fn new(compacted: Revision, hash: KeyHash) -> Self {
        // The last record has the newest revision.
        let keys = Loader::with_hash(Revision(i64::MAX), compacted, hash);
        Self { keys, compacted, state: State::new(), leased: Vec::new() }
    }

    /// Adds the next records in revision order. Faster with many at a time.
    ///
    /// # Errors
    /// [`ImportError::Record`] or [`ImportError::NoKey`].
    pub fn records(&mut self, records: &[KvRef<'_>]) -> Result<(), ImportError> {
        if let Some(record) = records.iter().find(|record| record.key.is_empty()) {
            return Err(ImportError::NoKey(record.at()));
        }
        self.keys.push(records)?;
        let leased = records.iter().filter(|record| record.lease != LeaseId::NONE);
        self.leased.extend(leased.map(KvRef::at));
        Ok(())
    }

    /// Lets the caller move the values so far to disk if they are `too_large`. That makes the rest
    /// slower.
    pub fn layout_if(&mut self, too_large: impl FnOnce(Sizes) -> bool) -> Option<Layout<'_>> {
        self.keys.layout_if(too_large)
    }

    /// Adds a lease.
    ///
    /// # Errors
    /// [`ImportError::Lease`].
    pub fn lease(&mut self, id: LeaseId, ttl: i64) -> Result<(), ImportError> {
        self.state.keyspace.leases.grant(id, ttl).map_err(|_| ImportError::Lease(id))
    }

    /// Adds an active alarm.
    pub fn alarm(&mut self, alarm: Alarm) {
        self.state.alarms.restore(alarm);
    }

    /// Sets users and roles. Clients have to authenticate again, since tokens are not taken over.
    pub fn auth(&mut self, imported: ImportedAuth) {
        self.state.auth = Arc::new(auth_of(imported));
    }

    /// The state before the first entry of a journal, with the current epoch `epoch`, and the
    /// number of keys whose lease does not exist. `at_least` is a revision that the other store has
    /// reached, whether or not a record has it. `scheduled` is the revision of its newest
    /// compaction, finished or not.
    ///
    /// # Errors
    /// [`ImportError::Revision`].
    pub fn finish(
        mut self,
        at_least: Revision,
        scheduled: Revision,
        epoch: Epoch,
    ) -> Result<(State, u64), ImportError> {
        let last = self.keys.last().main;
        let floors = [at_least, scheduled, self.compacted, Revision::FIRST];
        let revision = floors.into_iter().fold(last, Revision::max);
        if revision == Revision(i64::MAX) {
            return Err(ImportError::Revision(RevisionOverflow(revision)));
        }

        self.state.keyspace.mvcc = self.keys.finish_at(revision);
        self.state.epoch = epoch;
        let without_lease = self.state.keyspace.restore_leases(&self.leased);

        if scheduled > self.compacted {
            let compacted = self.state.keyspace.mvcc.compact(scheduled);
            assert!(compacted.is_ok(), "the scheduled revision is valid");
            while self.state.maintain(usize::MAX) {}
        }
        Ok((self.state, without_lease))
    }
}

#[cfg(test)]
#[path = "import_tests.rs"]
mod tests;
