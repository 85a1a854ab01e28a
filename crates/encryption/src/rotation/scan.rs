//! Finds the keys that the journal's entries need, by reading their headers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use journal::{Journal, JournalError, Slot};

use super::store::StorageError;
use crate::blocking::yield_now;
use crate::entry::{Form, Sealed};
use crate::provider::IDENTITY;

const READ_BYTES: usize = 1 << 20;
/// The reads of one call. A longer journal takes several calls.
const MAX_READS: usize = 128;

/// An incremental scan. It reads only after a start or a change of the members' write keys, because
/// entries appended in between have one of those keys.
pub(super) struct JournalScan {
    journal: Arc<dyn Journal>,
    /// The journal is in a database, not in files.
    objects: Option<Arc<dyn journal::Objects>>,
    /// The scan has read the slots before `next`, and has to read those before `end`.
    next: Slot,
    end: Slot,
    /// The members' write keys when `end` was read.
    writing: Option<BTreeSet<String>>,
    /// The newest slot with each key.
    newest: BTreeMap<String, Slot>,
    /// Some entry had an anchor.
    pub(super) has_seen_anchors: bool,
}

impl JournalScan {
    pub(super) const fn new(
        journal: Arc<dyn Journal>,
        objects: Option<Arc<dyn journal::Objects>>,
    ) -> Self {
        Self {
            journal,
            objects,
            next: Slot(1),
            end: Slot(1),
            writing: None,
            newest: BTreeMap::new(),
            has_seen_anchors: false,
        }
    }

    /// The keys of the entries that are not trimmed, apart from the members' write keys. Returns
    /// `None` while the scan is incomplete or `writing` is not known.
    pub(super) async fn keys(
        &mut self,
        writing: Option<&BTreeSet<String>>,
    ) -> Result<Option<BTreeSet<String>>, StorageError> {
        let failed = |error| {
            StorageError::new(format!("cannot find the keys that the journal needs: {error}"))
        };
        let Some(writing) = writing else {
            self.writing = None;
            return Ok(None);
        };

        // Entries before the change may have a key that is no longer among `writing`. The tail is
        // read after the reports, so all of them are below it.
        if self.writing.as_ref() != Some(writing) {
            self.end = self.journal.tail().await.map_err(failed)?;
            self.writing = Some(writing.clone());
        }
        if !self.read_on().await.map_err(failed)? {
            return Ok(None);
        }

        // Trims go from the oldest entry on, so a key is gone with its newest entry.
        let mut keys = BTreeSet::new();
        for (key, slot) in self.newest.clone() {
            if writing.contains(&key) {
                continue;
            }
            // A database keeps the row before the first readable slot, so there the entry is gone
            // only when the one after it is trimmed too.
            let is_shared = journal::if_shared(self.objects.as_ref()).is_some();
            match self.journal.read(if is_shared { slot.next() } else { slot }, 1).await {
                Err(JournalError::Trimmed { .. }) => drop(self.newest.remove(&key)),
                Err(error) => return Err(failed(error)),
                Ok(_) => drop(keys.insert(key)),
            }
        }
        Ok(Some(keys))
    }

    /// Returns true once the scan has reached its end.
    async fn read_on(&mut self) -> Result<bool, JournalError> {
        for _ in 0..MAX_READS {
            if self.next >= self.end {
                return Ok(true);
            }
            // A read of a file journal never yields by itself.
            yield_now().await;
            let records = match self.journal.read(self.next, READ_BYTES).await {
                Err(JournalError::Trimmed { first }) => {
                    self.next = first;
                    continue;
                }
                Ok(records) if records.is_empty() => break,
                records => records?,
            };

            for record in &records {
                let damaged = |why| JournalError::Damaged(format!("slot {}: {why}", record.slot));
                let sealed = Sealed::parse(record).map_err(damaged)?;
                self.has_seen_anchors |= sealed.as_ref().is_some_and(|it| it.form != Form::Plain);
                let key = sealed.map_or(IDENTITY, |sealed| sealed.envelope.key_name);
                self.newest.insert(key.to_owned(), record.slot);
                self.next = record.slot.next();
            }
        }
        Ok(false)
    }
}
