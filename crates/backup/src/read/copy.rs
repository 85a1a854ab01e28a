//! Gives a running member the archived state, from which it heals damaged values.

use std::fmt;

use journal::{Record, Slot};
use state::State;
use storage::values::ValueFolder;
use storage::{Archive, OpenError};
use tokio::runtime::Handle;

use super::restore::restore_into;
use super::target::{Selection, Target};
use crate::catalog::Timeline;
use crate::error::Error;
use crate::name::Link;
use crate::store::Store;

/// A member's archive as a source of good copies. It only reads.
pub struct ArchiveCopy {
    store: Store,
    /// Drives the timers and connections while a thread of the engine waits for the archive.
    runtime: Handle,
}

impl ArchiveCopy {
    /// Makes no request.
    #[must_use]
    pub const fn new(store: Store, runtime: Handle) -> Self {
        Self { store, runtime }
    }

    fn rebuild(
        &self,
        entry_at: &dyn Fn(Slot) -> Option<Record>,
        values: &ValueFolder,
    ) -> Result<State, Error> {
        let catalog = self.runtime.block_on(self.store.catalog())?;

        // The newest timeline may be that of a restore drill, with other values at the same
        // revisions. Only one that ends with an entry of this member's journal is its own.
        let is_own = |timeline: &&Timeline| {
            let head = timeline.head().link;
            entry_at(head.slot).is_some_and(|record| Link::from(&record) == head)
        };
        let timeline = catalog.timelines().rev().find(is_own).ok_or_else(|| {
            Error::Refused("it has no checkpoint of the history that the journal continues".into())
        })?;

        let selection = Selection { target: Target::Latest, timeline: Some(timeline.id()) };
        let mut progress = |_, _| {};
        let restoring = restore_into(&self.store, selection, values, &mut progress);
        Ok(self.runtime.block_on(restoring)?.state)
    }
}

impl Archive for ArchiveCopy {
    fn newest_state(
        &self,
        entry_at: &dyn Fn(Slot) -> Option<Record>,
        values: ValueFolder,
    ) -> Result<State, OpenError> {
        let rebuilt = self.rebuild(entry_at, &values);
        rebuilt.map_err(|error| OpenError::Io(format!("the archive cannot be used: {error}")))
    }
}

impl fmt::Debug for ArchiveCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ArchiveCopy").finish_non_exhaustive()
    }
}
