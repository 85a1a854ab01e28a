//! Gives up the damaged values of a stopped member with a file journal.
//!
//! A revision never gets a second content. A key whose current value is lost is deleted at a new
//! revision, and history is compacted just far enough that no request can ask for a lost value.
//! Both are ordinary entries of the journal, so watchers, caches and the archive learn of them as
//! of any other change.
//!
//! It is harder if the replay itself needs a lost value, for a comparison or a put with
//! `ignore_value`. What that command did the first time is then unknown, and so is everything after
//! it. The operator supplies an [`Assumption`], and its result may differ from what clients have
//! seen. So that result replaces the history as a checkpoint, above every revision that the old one
//! can have reached.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use boxed::boxed;
use bytes::Bytes;
use encryption::Encryption;
use engine::SystemClock;
use engine::append::{AppendOutcome, append_and_apply, append_until_known, random_nonce};
use engine::recover;
use journal::{FileJournal, FileOptions, Journal, Record};
use state::{
    Assumption, Command, DamagedValue, DeleteRange, Entry, Identity, KeyRange, Level, Op, Outcome,
    Revision, State, StoredValues, Txn, Undecided,
};
use storage::checkpoint::salvaged;
use storage::damage::spare;
use storage::entries::check_stored;
use storage::values::{DAMAGED, FailedReads, ValueFolder};
use storage::{DiskPath, OpenError, REPLACE};

use crate::data_dir::DataDir;
use crate::restore::StoreError;

/// The keys that one entry deletes. So many keys of the greatest usual length still fit into it.
const KEYS_PER_ENTRY: usize = 32;

/// What [`Salvage::give_up`] removes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// The damaged values that are their key's current one. These keys are deleted.
    pub current: Vec<DamagedValue>,
    /// The damaged values that have been replaced or deleted since. Their keys stay as they are.
    pub old: Vec<DamagedValue>,
    /// The keys that were written again with `ignore_value` after their value was damaged. They are
    /// deleted too.
    pub rewritten: Vec<Bytes>,
    /// The first command that cannot be replayed. Without an assumption, the lists end there.
    pub undecided: Option<Undecided>,
    /// The revision at which history is compacted; `None` if nothing is lost.
    pub compact: Option<Revision>,
}

/// A locked data directory whose values have all been read. Nothing is given up until
/// [`Salvage::give_up`].
pub struct Salvage {
    journal: Arc<dyn Journal>,
    /// The same journal without encryption.
    files: Arc<dyn Journal>,
    folder: DiskPath,
    encryption: Encryption,
    state: State,
    failed_reads: FailedReads,
    /// A revision above all that the store can have given out, whatever the outcome of the replayed
    /// commands was.
    unused: Revision,
    loss: Loss,
}

impl Salvage {
    /// Recovers the state as a start would. If a command cannot be replayed, `comparisons_hold`
    /// decides it.
    ///
    /// # Errors
    /// The directory is in use, or has damage to something other than values.
    #[boxed]
    pub async fn open(
        dir: &Path,
        encryption: &Encryption,
        comparisons_hold: Option<bool>,
    ) -> Result<Self, StoreError> {
        let data_dir = DataDir::at(dir);
        data_dir.of_file_store()?;
        if !data_dir.has_segments() {
            let why = format!("{} is no data directory with a file journal", dir.display());
            return Err(StoreError(why));
        }
        let opened = FileJournal::open(&data_dir.folder(), FileOptions::default());
        let (journal, _) = opened.map_err(|error| StoreError(error.to_string()))?;
        finish_interrupted(dir, &journal).await?;

        encryption.adopt_stored_key();
        let files: Arc<dyn Journal> = Arc::new(journal);
        let mut salvage = Self {
            journal: encryption.journal(Arc::clone(&files)),
            files,
            folder: DiskPath::real(data_dir.checkpoints()),
            encryption: encryption.clone(),
            state: State::new(),
            failed_reads: FailedReads::default(),
            unused: Revision::FIRST,
            loss: Loss::default(),
        };

        // Each replay is tried only if the one before leaves a need: first as the files are, then
        // with the spare copies written back, then with the assumption.
        salvage.replay(None).await.map_err(beyond_salvage)?;
        if spare::repair(&salvage.folder, encryption, &salvage.state.view()) > 0 {
            salvage.replay(None).await?;
        }
        salvage.loss.undecided = salvage.state.undecided().cloned();
        if let (Some(_), Some(comparisons_hold)) = (&salvage.loss.undecided, comparisons_hold) {
            salvage.replay(Some(Assumption { comparisons_hold, emptied: Vec::new() })).await?;
        }

        salvage.find_loss()?;
        Ok(salvage)
    }

    /// Builds the state anew from the checkpoint and the journal.
    async fn replay(&mut self, assumption: Option<Assumption>) -> Result<(), OpenError> {
        // The memory may not hold two states.
        self.state = State::new();
        let mut values = ValueFolder::temporary();
        self.failed_reads = values.failed_reads().clone();
        let folder = Some(&self.folder);
        let (mut state, written) =
            recover::from_checkpoint(folder, &self.encryption, &mut values, &mut |_, _| {})?;
        check_stored(state.cluster().level(), Level::NEWEST, "the checkpoint")?;
        state.set_assumption(assumption);

        // A command takes at most one revision.
        let mut unused = state.revision().next();
        let mut count = |_: &Record, entry: &Entry, _: &State| {
            unused.0 += entry.commands.len() as i64;
        };
        let replay =
            recover::replay(&*self.journal, state, values, written, Level::NEWEST, &mut count);
        self.state = replay.await?.state;
        self.unused = unused;
        Ok(())
    }

    /// Reads all values, and works out what has to be deleted and compacted.
    fn find_loss(&mut self) -> Result<(), StoreError> {
        let view = self.state.view();
        let stored = StoredValues::of(&view);
        for value in stored.damaged() {
            // A read that has failed for lack of a descriptor must not cost a key.
            if !stored.retained(value.at).is_some_and(|kv| self.failed_reads.is_damage(&kv)) {
                return Err(StoreError(format!("{value}; raise the limit of open files")));
            }
            // An old version is out of reach once the revision that replaced it is compacted.
            match stored.replaced_at(&value.key, value.at) {
                Some(replaced) => {
                    self.loss.compact = self.loss.compact.max(Some(replaced));
                    self.loss.old.push(value);
                }
                None => self.loss.current.push(value),
            }
        }

        // Under an assumption, a put with `ignore_value` has written an empty value in place of the
        // lost one. A key that still has it must not be served with it.
        let emptied = self.state.take_assumption().map(|assumed| assumed.emptied);
        let is_empty = |key: &Bytes| view.get(key).is_some_and(|kv| kv.value.is_empty());
        let rewritten: BTreeSet<Bytes> = emptied.into_iter().flatten().filter(is_empty).collect();
        self.loss.rewritten = rewritten.into_iter().collect();

        // The deletions turn the current values into old ones, so the compaction goes up to the
        // last of them.
        let deletions = self.deletions().len() as i64;
        if self.loss.undecided.is_some() {
            self.loss.compact = Some(Revision(self.unused.0 + deletions));
        } else if deletions > 0 {
            self.loss.compact = Some(Revision(view.revision().0 + deletions));
        }
        Ok(())
    }

    /// What is lost.
    #[must_use]
    pub const fn loss(&self) -> &Loss {
        &self.loss
    }

    /// True if the replay has stopped at a command for which [`Salvage::open`] was given no
    /// assumption.
    #[must_use]
    pub fn needs_assumption(&self) -> bool {
        self.state.undecided().is_some()
    }

    /// Carries out [`Salvage::loss`] durably, unless it rests on an assumption. The state that
    /// follows from that is returned, and is still to be installed. Can be repeated after an
    /// interruption.
    ///
    /// # Errors
    /// If the directory cannot be written, an alarm forbids the changes, or an assumption is
    /// needed.
    #[boxed]
    pub async fn give_up(mut self) -> Result<Option<Assumed>, StoreError> {
        if let Some(undecided) = self.state.undecided() {
            return Err(StoreError(undecided.to_string()));
        }
        let Some(revision) = self.loss.compact else { return Ok(None) };
        if self.loss.undecided.is_some() {
            return self.assume(revision).map(Some);
        }

        // The deletions come first: a compaction never removes the current value of a key.
        for command in self.deletions() {
            self.commit(vec![command]).await?;
        }
        self.commit(vec![self.as_server(Command::Compact { revision })]).await?;
        forget_damage(&self.folder);
        Ok(None)
    }

    /// The deletions follow from the assumption, so they go into the state only, and the journal
    /// gets an empty entry in their slot.
    fn assume(mut self, revision: Revision) -> Result<Assumed, StoreError> {
        let empty = Entry {
            epoch: self.state.epoch(),
            clock: self.state.clock(),
            commands: Vec::new(),
            origins: Vec::new(),
        };
        let deletions = Entry { commands: self.deletions(), ..empty.clone() };
        check(&self.state.apply(self.state.slot().next(), &deletions))?;

        let Self { journal, files, folder, encryption, state, .. } = self;
        let history = History { journal, files, folder, encryption, empty };
        Ok(Assumed { state, revision, history })
    }

    /// The transactions that delete the keys without a value. Each takes one revision.
    fn deletions(&self) -> Vec<Command> {
        let current = self.loss.current.iter().map(|value| &value.key);
        let keys: Vec<&Bytes> = current.chain(&self.loss.rewritten).collect();
        let delete = |key: &&Bytes| {
            Op::DeleteRange(DeleteRange { range: KeyRange::point((*key).clone()), prev_kv: false })
        };
        let transaction = |keys: &[&Bytes]| {
            let success = keys.iter().map(delete).collect();
            self.as_server(Command::Txn(Txn { success, ..Txn::default() }))
        };
        keys.chunks(KEYS_PER_ENTRY).map(transaction).collect()
    }

    fn as_server(&self, command: Command) -> Command {
        if self.state.auth().is_enabled() { command.by(Identity::Server) } else { command }
    }

    async fn commit(&mut self, commands: Vec<Command>) -> Result<(), StoreError> {
        let clock = SystemClock::new();
        let appended =
            append_and_apply(&mut self.state, &self.journal, &clock, commands, Level::NEWEST);
        let taken = || StoreError("another process writes to the journal".to_owned());
        check(&appended.await?.ok_or_else(taken)?)
    }
}

/// The state of a store under an [`Assumption`].
pub struct Assumed {
    /// It has no damaged value.
    pub state: State,
    /// It must go on at this revision, which no client has seen, with all before it compacted. The
    /// revisions up to it may have had other contents.
    pub revision: Revision,
    /// What it replaces.
    pub history: History,
}

/// The journal and the checkpoints of a locked data directory, which cannot be replayed.
pub struct History {
    journal: Arc<dyn Journal>,
    files: Arc<dyn Journal>,
    folder: DiskPath,
    encryption: Encryption,
    /// The entry for the last slot of the assumed state.
    empty: Entry,
}

impl History {
    /// Makes the assumed `state` the checkpoint from which the store goes on.
    ///
    /// # Errors
    /// If the directory cannot be written.
    #[boxed]
    pub async fn replace_by(self, state: &State) -> Result<(), StoreError> {
        // The entry has a segment of its own, so that all before it can be trimmed. If the command
        // ends here, it has changed nothing.
        self.journal.start_segment();
        let body = self.empty.encode();
        let append =
            append_until_known(self.journal, state.slot(), random_nonce(), body, Level::NEWEST);
        if !matches!(append.await, AppendOutcome::Committed) {
            return Err(StoreError("the journal takes no entry; check the disk".to_owned()));
        }

        // An archive that no longer finds its last entry in the journal begins a new timeline.
        salvaged::write(&self.folder, &state.checkpoint(), &self.encryption).map_err(|error| {
            let needed = state.sizes().in_use.div_ceil(1 << 20) + 1;
            StoreError(format!("{error}; nothing was given up, and this needs {needed} MiB there"))
        })?;
        salvaged::install(&self.folder, &*self.files).await?;
        forget_damage(&self.folder);
        Ok(())
    }
}

/// A start that still finds the file only reads some values once more.
fn forget_damage(folder: &Path) {
    drop(std::fs::remove_file(folder.join(DAMAGED)));
}

/// Completes a [`History::replace_by`] that was interrupted after it had stored the new history, if
/// there was one in `dir`. The store does not open before.
///
/// # Errors
/// If the directory cannot be written.
pub async fn finish_interrupted(dir: &Path, journal: &FileJournal) -> Result<(), OpenError> {
    salvaged::install(&DiskPath::real(DataDir::at(dir).checkpoints()), journal).await
}

/// Explains damage after which the store's keys are not known.
fn beyond_salvage(error: OpenError) -> StoreError {
    let OpenError::Checkpoint(fault) = error else { return error.into() };
    StoreError(format!(
        "{}; this command cannot tell which keys that loses. Start the server, which rebuilds the \
         file if its journal or its --archive still has everything. If it cannot, {REPLACE}",
        fault.cause
    ))
}

fn check(outcomes: &[Outcome]) -> Result<(), StoreError> {
    match outcomes.iter().find_map(|outcome| outcome.result.as_ref().err()) {
        None => Ok(()),
        Some(refusal) => Err(StoreError(format!(
            "the store refuses the change ({refusal:?}); start it, run `etcdctl alarm disarm`, \
             stop it and run this command again"
        ))),
    }
}
