//! Begins a timeline through a running member, with the keys and leases of an earlier state.

use std::fmt;

use futures::executor::block_on;
use state::{Base, Command, Refusal, Reply, Revision, State, Timeline};

use crate::checkpoint::base::Bases;
use crate::engine::Engine;
use crate::error::EngineError;
use crate::level::check_command;
use crate::values::{ValueFolder, ValueOptions};

/// A member holds this many copies of the earlier state for a moment: the base, its own checkpoint
/// of it, and values that do not fit into memory.
const COPIES_ON_DISK: u64 = 3;

/// A rollback whose entry is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RolledBack {
    /// The last revision before it, to which a second rollback can return.
    pub last: Revision,
    /// The first revision of the new timeline.
    pub first: Revision,
    /// True if that revision could not be taken from the clock; see [`state::FirstRevision`].
    pub is_clock_wrong: bool,
}

/// The reason why a rollback did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RollbackError {
    /// Nothing has changed. The text has the cause and the remedy.
    Refused(String),
    /// The entry was offered to the journal, and may or may not be committed. If it is, the store's
    /// revision is `first` or more.
    Unknown {
        /// The first revision of the timeline.
        first: Revision,
        /// Why there is no outcome.
        cause: EngineError,
    },
}

impl fmt::Display for RollbackError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(why) => write!(f, "nothing was rolled back by this command: {why}"),
            Self::Unknown { first, cause } => write!(
                f,
                "it is not known whether the rollback took effect: {cause}. It did if `etcdctl \
                 endpoint status` shows revision {first} or more; otherwise run it again"
            ),
        }
    }
}

impl std::error::Error for RollbackError {}

impl Engine {
    /// Checks that every member would obey a rollback, before its state is fetched.
    ///
    /// # Errors
    /// If a member's level is too low.
    pub fn check_rollback(&self) -> Result<(), RollbackError> {
        let command = Command::Timeline(Timeline { first: Revision::default(), base: None });
        check_command(&command, &self.status().cluster, self.cluster().level()).map_err(|why| {
            RollbackError::Refused(format!("{why}; upgrade all members, and remove --hold-level"))
        })
    }

    /// The place for the values of the earlier state while it is rebuilt. Only a second set of keys
    /// stays in memory.
    #[must_use]
    pub fn rollback_scratch(&self, bases: &Bases) -> ValueFolder {
        let sizes = self.view().sizes();
        bases.scratch(ValueOptions::MIN_MEMORY_LIMIT + sizes.keys + sizes.in_use / 32)
    }

    /// Replaces the store's keys and leases by those of `earlier`. Blocks, so the engine must run
    /// on other threads.
    ///
    /// Clients are served until the entry is committed. Then every member's engine stops with
    /// [`Overtaken`](crate::StopReason::Overtaken), and has the new timeline when it is opened
    /// again. `is_wanted` is asked just before the entry is appended.
    ///
    /// # Errors
    /// [`RollbackError`] tells whether the rollback may have taken effect.
    pub fn roll_back(
        &self,
        bases: &Bases,
        earlier: &State,
        is_wanted: impl FnOnce() -> bool,
    ) -> Result<RolledBack, RollbackError> {
        let needed = earlier.sizes().in_use * COPIES_ON_DISK;
        if let Some(available) = bases.available_bytes().filter(|available| *available < needed) {
            return Err(RollbackError::Refused(format!(
                "the data directory has {available} bytes free, and needs {needed}: make room on \
                 every member"
            )));
        }

        let highest = self.view().revision().max(earlier.revision());
        let chosen = state::first_revision(self.shared.clock.wall(), highest);
        let first = chosen.revision;
        let refuse = |why: String| {
            block_on(bases.discard(first));
            Err(RollbackError::Refused(why))
        };

        // The base must be stored before the entry is appended. Once that is committed, every
        // member needs the base in order to go on.
        if let Err(error) = bases.store(first, &earlier.checkpoint()) {
            // Nothing is discarded here. A base of this name may belong to a rollback that another
            // member has begun in the same millisecond.
            return Err(RollbackError::Refused(format!(
                "the earlier state cannot be stored: {error}"
            )));
        }
        if !is_wanted() {
            return refuse("the command was interrupted".to_owned());
        }

        let command = Command::Timeline(Timeline { first, base: Some(Base::Keys) });
        match block_on(self.commit_internal(command)).map(|outcome| outcome.result) {
            Ok(Ok(Reply::Timeline { last })) => {
                Ok(RolledBack { last, first, is_clock_wrong: chosen.is_clock_wrong })
            }
            Ok(Err(Refusal::Compacted)) => {
                refuse("another timeline has begun meanwhile; look at the store again".to_owned())
            }
            Ok(_) => refuse(format!("revision {first} is beyond the limit of 2^53")),
            // The base stays, because the entry may still arrive.
            Err(cause @ (EngineError::Timeout | EngineError::Unavailable(_))) => {
                Err(RollbackError::Unknown { first, cause })
            }
            Err(EngineError::Stopped) => refuse(
                "the member is stopping, perhaps because another rollback has come first; look at \
                 the store again with --dry-run"
                    .to_owned(),
            ),
            Err(error) => refuse(error.to_string()),
        }
    }
}
