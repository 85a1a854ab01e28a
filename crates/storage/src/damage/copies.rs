//! Rebuilds a member's state without its own files, and takes good values from the result.
//!
//! A value is identified by its revision, and only a replay assigns revisions. So even one value
//! takes a whole state.
//!
//! The state machine is deterministic, so a replay of the same history gives the same value at the
//! same revision. What has to be guarded against is a replay of another history: of a journal on a
//! state that it did not begin with, or of another timeline in the archive.

use std::sync::{Arc, Weak};

use futures::executor::block_on;
use journal::file::Reserve;
use journal::{Journal, JournalError, Objects, Record, Slot};
use state::{DamagedValue, KvRef, Revision, State, StoredValues, Value, View};

use crate::checkpoint;
use crate::disk_path::DiskPath;
use crate::entries::{check_origin, decode};
use crate::error::OpenError;
use crate::options::Options;
use crate::values::{ValueFolder, ValueOptions, fetch_awaited};

/// Bytes of entries read at a time.
const READ_BYTES: usize = 4 << 20;

/// The places other than a member's value files from which its state can be rebuilt. All methods
/// block.
#[derive(Clone)]
pub struct Copies {
    /// Weak, so that a long download does not keep the journal's files locked after the member has
    /// stopped.
    journal: Weak<dyn Journal>,
    objects: Option<Arc<dyn Objects>>,
    /// The member's checkpoints.
    folder: DiskPath,
    options: Options,
}

impl Copies {
    /// `folder` has the member's checkpoints, and `objects` are those beside its journal.
    pub fn new(
        journal: &Arc<dyn Journal>,
        objects: Option<Arc<dyn Objects>>,
        folder: &DiskPath,
        options: Options,
    ) -> Self {
        Self { journal: Arc::downgrade(journal), objects, folder: folder.to_owned(), options }
    }

    /// Writes good copies over the `damaged` values of `view`. After an error, some may have been
    /// written.
    ///
    /// Damage seldom comes alone, and reading all values costs less than the copy has. So once
    /// there is a copy, `find_all` replaces `damaged` by all damaged values.
    pub(super) fn heal(
        &self,
        view: &View,
        damaged: &mut Vec<DamagedValue>,
        find_all: impl FnOnce() -> Vec<DamagedValue>,
    ) -> Result<(), OpenError> {
        // Enough for a second set of keys, and for temporary files that are not too many.
        let sizes = view.sizes();
        let memory = ValueOptions::MIN_MEMORY_LIMIT + sizes.keys + sizes.on_disk / 32;

        // The copy goes as far as the value files, but no further: it could compact values that
        // `view` still has.
        let stored = StoredValues::of(view);
        let newest = stored.files().flat_map(|file| stored.in_file(file)).last();
        let copy = self.rebuild(None, newest.map(|kv| kv.mod_revision), Some(memory))?.view();

        *damaged = find_all();
        // One value that cannot be healed does not keep the others from it. The first error is
        // kept.
        let mut result = Ok(());
        for value in damaged {
            let Some(own) = view.record(value.at) else { continue };
            result = result.and(match StoredValues::of(&copy).retained(value.at) {
                Some(good) => repair(&own, &good),
                None => Err(OpenError::Io(format!("the copy lacks revision {}", value.at.main))),
            });
        }
        result
    }

    /// Replaces the checkpoint of a member that has not started yet by one of the state at the
    /// journal's end.
    pub fn replace_checkpoint(&self) -> Result<(), OpenError> {
        let listing = checkpoint::list(&self.folder).map_err(|error| {
            OpenError::Io(format!("cannot list {}: {error}", self.folder.display()))
        })?;
        let mut older = listing.checkpoints;
        let damaged = older.pop().and_then(|path| checkpoint::slot_of(&path));
        // A crash can have left an older checkpoint, along with the entries after it.
        let base = older.pop();

        let state = self.rebuild(base.as_ref(), None, self.options.memory_limit)?;
        // The damaged checkpoint proves that its slot was committed. A state from before it would
        // silently lack acknowledged writes.
        if damaged.is_some_and(|damaged| state.slot() < damaged) {
            return Err(OpenError::Io("the journal ends before the checkpoint".to_owned()));
        }

        // The damaged files go only after the new checkpoint is durable, the value files as
        // orphans.
        let encryption = &self.options.encryption;
        checkpoint::write_at_once(&self.folder, &state.checkpoint(), &mut |_| {}, encryption)
            .and_then(|_| {
                checkpoint::remove_before(&self.folder, state.slot(), &Reserve::default())
            })
            .map_err(|error| {
                OpenError::Io(format!("cannot save it in {}: {error}", self.folder.display()))
            })
    }

    /// Removes what an interrupted attempt has left.
    pub fn clear_scratch(&self) {
        // The folder is usually absent. Anything else shows when it is used.
        drop(self.scratch().remove_tree());
    }

    /// The folder for the rebuilt state, beside that of the checkpoints.
    fn scratch(&self) -> DiskPath {
        self.folder.with_extension("healing")
    }

    /// A state that has reached the revision `needed`, or else the end of the journal. The sources
    /// are tried from the nearest on: the member's own checkpoint `base`, the journal (from a
    /// shared checkpoint, if there is one) and the archive.
    fn rebuild(
        &self,
        base: Option<&DiskPath>,
        needed: Option<Revision>,
        memory: Option<u64>,
    ) -> Result<State, OpenError> {
        let values = ValueFolder::scratch(self.scratch(), memory);
        let finish = |state| self.advance(state, values.clone(), needed);

        let from_base = |path| {
            self.load(path, values.clone()).and_then(finish).and_then(checkpoint::verified).ok()
        };
        let mut rebuilt = match base.and_then(from_base) {
            Some(state) => Ok(state),
            None => self.journal_start(values.clone()).and_then(finish),
        };
        if let (Err(first), Some(archive)) = (&rebuilt, &self.options.archive) {
            tracing::debug!(error = %first, "turning to the archive for a copy");
            let entry_at = |slot| self.read(slot, 1).ok()?.into_iter().next();
            rebuilt = archive.newest_state(&entry_at, values.clone()).and_then(finish);
        }

        // Temporary value files have no name, so the state stays readable.
        self.clear_scratch();
        rebuilt.map_err(|error| match error {
            OpenError::Journal(JournalError::Trimmed { first }) => OpenError::Io(format!(
                "the journal begins at slot {first}, and no archive or shared checkpoint reaches it"
            )),
            error => error,
        })
    }

    /// The newest shared checkpoint, or else the state before the first entry.
    fn journal_start(&self, values: ValueFolder) -> Result<State, OpenError> {
        let Some(objects) = &journal::if_shared(self.objects.as_ref()) else {
            return self.empty_state();
        };
        let scratch = self.scratch();
        let encryption = &self.options.encryption.for_other_store();
        block_on(checkpoint::fetch(&**objects, &scratch, .., encryption, &values))?;
        block_on(fetch_awaited(&**objects, &scratch, encryption))?;

        let newest = checkpoint::newest(&scratch).map_err(|error| {
            OpenError::Io(format!("cannot list {}: {error}", scratch.display()))
        })?;
        newest.map_or_else(|| Ok(State::new()), |path| self.load(&path, values))
    }

    /// The state before the first entry of a single server, unless it is known to have been
    /// restored. The journal of a restored store continues its checkpoint at slot 0, and would give
    /// another state if it were replayed on an empty one.
    fn empty_state(&self) -> Result<State, OpenError> {
        let oldest =
            checkpoint::list(&self.folder).unwrap_or_default().checkpoints.into_iter().next();
        if oldest.and_then(|path| checkpoint::slot_of(&path)) == Some(Slot(0)) {
            return Err(OpenError::Io("the journal continues a restored store".to_owned()));
        }
        Ok(State::new())
    }

    fn load(&self, path: &DiskPath, mut values: ValueFolder) -> Result<State, OpenError> {
        // Reading an old checkpoint must not change the key that this member writes with.
        let encryption = self.options.encryption.for_other_store();
        Ok(checkpoint::load(path, &encryption, &mut values, &mut |_| {})?.state)
    }

    /// Applies the journal's entries to `state`, up to the revision `needed` or else to their end.
    fn advance(
        &self,
        mut state: State,
        mut values: ValueFolder,
        needed: Option<Revision>,
    ) -> Result<State, OpenError> {
        let is_done = |state: &State| needed.is_some_and(|needed| state.revision() >= needed);
        while !is_done(&state) {
            let records = self.read(state.slot().next(), READ_BYTES)?;
            if records.is_empty() {
                break;
            }

            for record in records {
                let entry = decode(record.slot, &record.body, self.options.level)?;
                check_origin(&state, &entry)?;
                state.apply(record.slot, &entry);
                OpenError::check_decided(&state)?;
                // A later entry could compact the value that this member still has to serve.
                if is_done(&state) {
                    break;
                }
            }

            while state.maintain(usize::MAX) {}
            values.make_room((&mut state).into())?;
        }
        Ok(state)
    }

    fn read(&self, from: Slot, limit: usize) -> Result<Vec<Record>, JournalError> {
        let stopped = || JournalError::Unavailable("the member has stopped".to_owned());
        let journal = self.journal.upgrade().ok_or_else(stopped)?;
        block_on(journal.read(from, limit))
    }
}

/// Writes the value of `good` over that of `own`.
///
/// An encrypted block has its offset as its nonce, so no other content may ever be written to the
/// same place. The copy comes from the same history, which gives a revision one content; the
/// comparison is a second line of defence.
fn repair(own: &KvRef<'_>, good: &KvRef<'_>) -> Result<(), OpenError> {
    let Value::OnDisk { file, offset, .. } = own.value else { return Ok(()) };
    let facts = |kv: &KvRef<'_>| (kv.create_revision, kv.version, kv.lease, kv.value.len());
    if own.key != good.key || facts(own) != facts(good) {
        let revision = own.mod_revision;
        return Err(OpenError::Io(format!("the copy has another record at revision {revision}")));
    }

    let value = good.read_value().map_err(|error| OpenError::Io(error.to_string()))?;
    if basics::planted("value-not-healed") {
        return Ok(());
    }
    file.repair(offset, &value).map_err(|error| OpenError::Io(error.to_string()))
}
