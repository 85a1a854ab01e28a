//! Begins a timeline by appending to a shared journal directly, whether members run or not.
//!
//! The command takes part like any member: it wins a slot or loses it, so it needs no lock and no
//! leader. The append is the one step that changes the store. All before it can be left lying, and
//! all after it only helps members to follow, so an interrupted command is simply run again.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use boxed::boxed;
use encryption::Encryption;
use engine::Clock;
use engine::append::append_and_apply;
use engine::incarnation::{self, Database};
use engine::recover;
use journal::{Journal, JournalError, Objects};
use state::{
    Base, Checkpoint, Command, FirstRevision, Identity, Level, Slot, State, Superseded, Timeline,
};
use storage::checkpoint::base::{self, Bases};
use storage::checkpoint::{self, Written, repaired};
use storage::entries::tail;
use storage::values::{ValueFolder, fetch_awaited};
use storage::{DiskPath, OpenError};

use crate::restore::StoreError;

/// How long the command competes with a running leader for a slot.
const CONTEST: Duration = Duration::from_secs(60);

/// A timeline that a subcommand has begun.
pub struct Begun {
    /// The slot of its entry.
    pub slot: Slot,
    /// The state just before the entry, with all that running members have written until then.
    pub before: Checkpoint,
}

/// The way to a store whose members share a journal.
#[derive(Clone)]
pub struct SharedStore {
    /// The journal, wrapped by `encryption`.
    pub journal: Arc<dyn Journal>,
    /// The objects beside it.
    pub objects: Arc<dyn Objects>,
    /// The store's keys.
    pub encryption: Encryption,
    /// The database below the journal, if it tells its incarnation.
    pub database: Option<Arc<dyn Database>>,
    /// The clock of the command.
    pub clock: Arc<dyn Clock>,
}

/// A shared store whose present state has been read. Nothing is changed until
/// [`OpenStore::begin_timeline`].
pub struct OpenStore {
    store: SharedStore,
    state: State,
    scratch: DiskPath,
}

impl OpenStore {
    /// Reads the store as a new member would. `scratch` is a folder for temporary files, which is
    /// created and removed.
    ///
    /// # Errors
    /// If the journal or its checkpoints cannot be read.
    #[boxed]
    pub async fn open(store: SharedStore, scratch: &Path) -> Result<Self, StoreError> {
        Ok(Self::read(store, scratch).await?)
    }

    /// As [`OpenStore::open`], for a caller that tells damage from other failures.
    ///
    /// # Errors
    /// The same.
    #[boxed]
    pub async fn read(store: SharedStore, scratch: &Path) -> Result<Self, OpenError> {
        let scratch = DiskPath::real(scratch);
        let state = read_state(&store, &scratch).await?;
        Ok(Self { store, state, scratch })
    }

    /// A second state like [`OpenStore::state`], with what members have appended since.
    ///
    /// # Errors
    /// As [`OpenStore::open`].
    #[boxed]
    pub async fn read_again(&self) -> Result<State, StoreError> {
        Ok(read_state(&self.store, &self.scratch).await?)
    }

    /// True if a shared checkpoint is of entries that the journal lacks, so that no member starts.
    ///
    /// # Errors
    /// If the database does not answer.
    #[boxed]
    pub async fn is_torn(&self) -> Result<bool, OpenError> {
        let SharedStore { journal, objects, .. } = &self.store;
        let names = objects.names().await?;
        match checkpoint::check_none_beyond_end(&**journal, &names, self.state.slot()).await {
            Err(OpenError::Journal(JournalError::Diverged(_))) => Ok(true),
            checked => checked.map(|()| false),
        }
    }

    /// The state of the newest shared checkpoint after [`OpenStore::state`], if there is one.
    ///
    /// # Errors
    /// If that checkpoint is damaged or incomplete.
    #[boxed]
    pub async fn later_checkpoint(&self) -> Result<Option<State>, StoreError> {
        let (objects, keys) = (&*self.store.objects, &self.store.encryption.for_other_store());
        let later = Slot(self.state.slot().0 + 1)..;
        let read = async {
            let values = ValueFolder::temporary();
            checkpoint::fetch(objects, &self.scratch, later, keys, &values).await?;
            fetch_awaited(objects, &self.scratch, keys).await?;
            let file = checkpoint::newest(&self.scratch).ok().flatten();
            file.map(|path| checkpoint::read(&path, keys)).transpose()
        };
        let read = read.await;
        clear(&self.scratch)?;
        Ok(read?)
    }

    /// Applies what running members have appended since the store was opened.
    ///
    /// # Errors
    /// If the journal cannot be read. This value is of no further use then.
    #[boxed]
    pub async fn catch_up(&mut self) -> Result<(), StoreError> {
        let journal = &*self.store.journal;
        if tail(journal).await?.0 > self.state.slot().0 + 1 {
            let state = std::mem::take(&mut self.state);
            let values = ValueFolder::temporary();
            let written = Written::default();
            let mut ignore = |_: &_, _: &_, _: &_| {};
            let replay =
                recover::replay(journal, state, values, written, Level::NEWEST, &mut ignore);
            self.state = replay.await.map_err(failed)?.state;
        }
        Ok(())
    }

    /// The state at the end of the journal, as it was when the store was opened.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The clock of the command.
    #[must_use]
    pub fn clock(&self) -> Arc<dyn Clock> {
        Arc::clone(&self.store.clock)
    }

    /// The objects beside the journal.
    #[must_use]
    pub fn objects(&self) -> Arc<dyn Objects> {
        Arc::clone(&self.store.objects)
    }

    /// Begins a timeline with `content`, or else with what the journal has. Can be repeated after
    /// an interruption.
    ///
    /// # Errors
    /// If the database does not answer, or running members leave no slot.
    #[boxed]
    pub async fn begin_timeline(
        mut self,
        content: Option<State>,
        chosen: FirstRevision,
    ) -> Result<Begun, StoreError> {
        let first = chosen.revision;
        let SharedStore { journal, objects, encryption, .. } = &self.store;

        // The base comes before the entry, since no member gets past the entry without it.
        if let Some(content) = &content {
            let bases = Bases::new(&self.scratch, Some(Arc::clone(objects)), encryption);
            let pinned = content.checkpoint();
            let stored = encryption::unblock(move || bases.store(first, &pinned)).await;
            stored.map_err(failed)?.map_err(failed)?;
        }

        // A shared checkpoint of lost entries has to go before their slots are filled again, after
        // which nothing would tell it from a valid one. It may be the source of the base.
        checkpoint::remove_beyond_end(&**journal, &**objects).await.map_err(failed)?;

        // A base brings its epoch. Without one, the leader goes on in an epoch above those of the
        // entries that the database has lost.
        let cluster = self.state.cluster();
        let mut members = cluster.leader().into_iter().chain(cluster.members().keys().copied());
        if content.is_none()
            && let Some(member) = members.find(|member| cluster.may_lead(*member))
        {
            self.append(Command::Claim { epoch: chosen.epoch(), member }).await?;
        }

        let timeline = Timeline { first, base: content.as_ref().map(|_| Base::Everything) };
        let before = self.append(Command::Timeline(timeline).by(Identity::Server)).await?;
        let slot = self.state.slot();
        self.finish(timeline, content).await?;
        Ok(Begun { slot, before })
    }

    /// Appends `command` after whatever running members append. Returns the state just before it.
    async fn append(&mut self, command: Command) -> Result<Checkpoint, StoreError> {
        let SharedStore { journal, clock, .. } = &self.store.clone();
        let deadline = clock.monotonic() + CONTEST;
        while clock.monotonic() < deadline {
            self.catch_up().await?;
            if self.state.superseded().is_some() {
                return Err(failed("another timeline has begun meanwhile"));
            }
            let before = self.state.checkpoint();
            let commands = vec![command.clone()];
            let appended =
                append_and_apply(&mut self.state, journal, &**clock, commands, Level::NEWEST);
            match appended.await.map_err(failed)?.as_deref() {
                Some([outcome]) if outcome.result.is_ok() => return Ok(before),
                Some(_) => return Err(failed("another timeline has begun meanwhile")),
                // Another entry has taken the slot.
                None => {}
            }
        }
        Err(StoreError(
            "nothing has changed, because a leader has taken every slot for a minute: stop the \
             members or their busiest clients, and run the command again"
                .to_owned(),
        ))
    }

    /// Does what members need that cannot reach the entry, or cannot read it.
    async fn finish(self, timeline: Timeline, content: Option<State>) -> Result<(), StoreError> {
        let SharedStore { journal, objects, encryption, database, .. } = &self.store;

        // Members of a lower level stop at the entry. They start from a checkpoint that lies behind
        // it.
        if self.state.cluster().level() < Command::Timeline(timeline).level() {
            let state = match content {
                Some(content) => Superseded::of(self.state).map(|rest| rest.continue_with(content)),
                None => Some(self.state),
            };
            let pinned = state.expect("a timeline with a base supersedes the state").checkpoint();
            let replaced =
                checkpoint::replace(&self.scratch, &pinned, &**journal, &**objects, encryption)
                    .await;
            clear(&self.scratch)?;
            replaced.map_err(unfinished)?;
        }

        // This timeline already answers for whatever the database has lost, so members need not
        // begin another one for its present incarnation.
        if let Some(present) = database.as_ref().and_then(|database| database.incarnation()) {
            incarnation::record(&**objects, present).await.map_err(unfinished)?;
        }

        repaired::announce(&**objects, timeline.first).await.map_err(unfinished)
    }
}

async fn read_state(store: &SharedStore, scratch: &DiskPath) -> Result<State, OpenError> {
    let clear = || clear(scratch).map_err(|error| OpenError::Io(error.0));
    clear()?;
    let found = recover::recover(
        &*store.journal,
        Some(scratch),
        Some(&*store.objects),
        Level::NEWEST,
        &store.encryption,
        &ValueFolder::temporary(),
    )
    .await;
    clear()?;
    Ok(found?.state)
}

fn clear(scratch: &DiskPath) -> Result<(), StoreError> {
    base::clear(scratch);
    if !scratch.exists() {
        return Ok(());
    }
    scratch.remove_tree().map_err(|error| StoreError::io(scratch, &error))
}

fn failed(error: impl std::fmt::Display) -> StoreError {
    StoreError(format!("no timeline has begun: {error}; run the command again"))
}

fn unfinished(error: impl std::fmt::Display) -> StoreError {
    StoreError(format!(
        "the new timeline has begun, but not all members can join it yet: {error}; run the command \
         again"
    ))
}
