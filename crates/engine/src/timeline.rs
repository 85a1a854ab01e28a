//! Begins a timeline through a running member, with the keys and leases of an earlier state.
//!
//! The content to go on with is stored as a *base*, and then one [`Timeline`] entry names it. Every
//! member obeys that entry when it reaches it, so safety does not depend on any member being
//! stopped. `offline::timeline` appends the same entry to the journal itself.

use basics::EngineError;
use futures::executor::block_on;
use state::{Base, Command, Epoch, Refusal, Reply, Revision, State, Timeline};
use storage::checkpoint::base::Bases;
use storage::values::ValueFolder;

use crate::engine::Engine;
use crate::level::check_command;

/// A member holds this many copies of the earlier state for a moment: the base, its own checkpoint
/// of it, and values that do not fit into memory.
const COPIES_ON_DISK: u64 = 3;

/// The reason why a rollback did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RollbackError {
    /// Nothing has changed. The text has the cause and the remedy.
    #[error("nothing was rolled back by this command: {0}")]
    Refused(String),
    /// Nothing has changed, because the cluster's level is too low for a new timeline.
    #[error("nothing was rolled back by this command: {0}")]
    HeldBack(String),
    /// Only some of the keys of a partial rollback may have been written, for this reason.
    #[error("not all keys have gone back: {0}")]
    Unfinished(String),
    /// The entry was offered to the journal, and may or may not be committed. If it is, the store's
    /// revision is `first` or more.
    #[error(
        "it is not known whether the rollback took effect: {cause}. It did if `etcdctl endpoint \
         status` shows revision {first} or more; otherwise run it again"
    )]
    Unknown {
        /// The first revision of the timeline.
        first: Revision,
        /// Why there is no outcome.
        cause: EngineError,
    },
}

/// Checks that this member's disk has room for a rollback to `earlier`.
///
/// # Errors
/// If it has not.
pub fn check_room(bases: &Bases, earlier: &State) -> Result<(), RollbackError> {
    let needed = earlier.sizes().in_use * COPIES_ON_DISK;
    match bases.available_bytes() {
        Some(available) if available < needed => Err(RollbackError::Refused(format!(
            "the data directory has {available} bytes free, and needs {needed}: make room on \
             every member"
        ))),
        _ => Ok(()),
    }
}

impl Engine {
    /// Checks that every member would obey a rollback, before its state is fetched.
    ///
    /// # Errors
    /// If a member's level is too low.
    pub fn check_rollback(&self) -> Result<(), RollbackError> {
        let command = Command::Timeline(Timeline { first: Revision::default(), base: None });
        let target = self.shared.options.levels().target;
        check_command(&command, &self.status().cluster, target).map_err(|why| {
            RollbackError::HeldBack(format!("{why}; upgrade all members, and remove --hold-level"))
        })
    }

    /// The place for the values of the earlier state while it is rebuilt. Only a second set of keys
    /// stays in memory, and the values that fill one file.
    #[must_use]
    pub fn rollback_scratch(&self, bases: &Bases) -> ValueFolder {
        let sizes = self.view().sizes();
        bases.scratch(sizes.keys + sizes.in_use / 32)
    }

    /// Makes the epoch one that is above all of any earlier store with this cluster id.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    pub async fn raise_epoch(&self) -> Result<(), EngineError> {
        let status = self.status();
        let least = state::first_revision(self.shared.clock.wall(), status.revision).epoch();
        let epoch = least.max(Epoch(status.epoch.0 + 1));

        // The claim names the present leader, and is refused if that has been removed meanwhile.
        let claim = Command::Claim { epoch, member: status.leader };
        self.commit_internal(claim).await?;
        if self.epoch() < least { Err(EngineError::Timeout) } else { Ok(()) }
    }

    /// Replaces the store's keys and leases by those of `earlier`, in a timeline that begins at
    /// `first`. Returns the last revision before it. Blocks, so the engine must run on other
    /// threads.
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
        first: Revision,
        is_wanted: impl FnOnce() -> bool,
    ) -> Result<Revision, RollbackError> {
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
            Ok(Ok(Reply::Timeline { last })) => Ok(last),
            Ok(Err(Refusal::Compacted)) => {
                refuse("another timeline has begun meanwhile; look at the store again".to_owned())
            }
            Ok(Err(Refusal::Importing)) => refuse("the store is being imported".to_owned()),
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
            Err(error @ EngineError::HeldBack(_)) => {
                block_on(bases.discard(first));
                Err(RollbackError::HeldBack(error.to_string()))
            }
            Err(error) => refuse(error.to_string()),
        }
    }
}
