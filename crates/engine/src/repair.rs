//! Repairs a shared journal whose database has lost entries. The database's state is compared with that of a stopped
//! member, and the operator chooses the one that all members start from.
//!
//! That state becomes the shared checkpoint of a slot after all that any member has applied, and the journal is trimmed up
//! to it. The revision jumps forward and is compacted, so that clients that saw the lost history list again.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use encryption::Encryption;
use futures::future::join_all;
use journal::{Journal, Objects, Slot};
use state::{Entry, Level, Position, Revision, State, Timestamp, View};

use crate::append::{AppendOutcome, append_until_known, random_nonce};
use crate::checkpoint::{self, PRESERVED};
use crate::entries::tail;
use crate::recover;
use crate::restore::StoreError;
use crate::values::ValueFolder;

/// The temporary folder for the database's state, beside the checkpoints.
const SCRATCH: &str = "repair";
/// Slots to skip after this member's last: other members may have applied a few more.
const MARGIN: u64 = 100;
/// Concurrent appends.
const CONCURRENT_APPENDS: usize = 32;
/// Revisions to skip, for the same reason.
const JUMP: u64 = 1_000_000;

/// The state to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// The database's state. Entries that only members had applied are lost.
    Database,
    /// The member's state. Entries that only the database has are lost.
    Member,
}

/// One of the two states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Side {
    /// The newest entry in it.
    pub position: Position,
    /// The newest revision.
    pub revision: Revision,
    /// How many keys there are.
    pub keys: u64,
}

/// The differences between the two states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// The database's state.
    pub database: Side,
    /// The member's state.
    pub member: Side,
    /// The last revision of their common history.
    pub common: Revision,
    /// Keys that are not the same in both.
    pub differing: u64,
}

impl Comparison {
    /// How many revisions are lost if the other side is kept.
    #[must_use]
    pub fn lost(&self, keep: Keep) -> u64 {
        let other = match keep {
            Keep::Database => self.member,
            Keep::Member => self.database,
        };
        u64::try_from(other.revision.0 - self.common.0).unwrap_or_default()
    }
}

/// A journal that is to be repaired. Nothing is changed until [`Repair::keep`].
pub struct Repair {
    journal: Arc<dyn Journal>,
    objects: Arc<dyn Objects>,
    folder: PathBuf,
    own: Level,
    encryption: Encryption,
    database: State,
    member: State,
}

/// The result of a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repaired {
    /// The slot of the checkpoint that all members start from.
    pub position: Position,
    /// The newest revision: all before is compacted.
    pub revision: Revision,
}

impl Repair {
    /// Reads both sides. `folder` is where the member has its checkpoints; the member is stopped.
    ///
    /// # Errors
    /// [`StoreError`] if one of the two cannot be read.
    pub async fn open(
        journal: Arc<dyn Journal>,
        objects: Arc<dyn Objects>,
        folder: &Path,
        own: Level,
        encryption: &Encryption,
    ) -> Result<Self, StoreError> {
        let member = newest_of(folder, &encryption.for_other_store())?;
        let scratch = folder.join(SCRATCH);
        clear(&scratch)?;
        let found = recover::recover(
            &*journal,
            Some(&scratch),
            Some(&*objects),
            own,
            encryption,
            &ValueFolder::temporary(),
        )
        .await;
        clear(&scratch)?;
        let database = found?.state;
        let (folder, encryption) = (folder.to_path_buf(), encryption.clone());
        Ok(Self { journal, objects, folder, own, encryption, database, member })
    }

    /// Compares the two states.
    #[must_use]
    pub fn compare(&self) -> Comparison {
        let (database, member) = (self.database.view(), self.member.view());
        let side = |state: &State, view: &View| Side {
            position: state.position(),
            revision: state.revision(),
            keys: view.len() as u64,
        };
        Comparison {
            database: side(&self.database, &database),
            member: side(&self.member, &member),
            common: common(&database, &member),
            differing: differing(&database, &member),
        }
    }

    /// Makes one side the state that all members start from. No member may run. Can be repeated after an interruption.
    ///
    /// # Errors
    /// [`StoreError`] if a member is at work, or the database does not answer.
    pub async fn keep(self, keep: Keep) -> Result<Repaired, StoreError> {
        let known = checkpoint::read_applied(&self.folder).map_or(0, |mark| mark.slot.0);
        let newest = self.member.revision().max(self.database.revision());
        let last = self.member.position().0.max(known) + MARGIN;
        let free = tail(&*self.journal).await?;
        // The trim below must remove every earlier entry, or a member could replay them instead of
        // loading the repaired state. It would keep those with an anchor that is this near.
        let last = last.max(free.0 + encryption::ANCHOR_REACH);
        let mut state = match keep {
            Keep::Database => self.database,
            Keep::Member => self.member,
        };
        let nothing = Entry {
            epoch: state.epoch(),
            clock: Timestamp::default(),
            commands: Vec::new(),
            origins: Vec::new(),
        };
        for from in (free.0..=last).step_by(CONCURRENT_APPENDS) {
            let slots = (from..=last).take(CONCURRENT_APPENDS).map(Slot);
            let fill = |slot| {
                let (journal, body) = (Arc::clone(&self.journal), nothing.encode());
                append_until_known(journal, (slot, random_nonce()), body, self.own)
            };
            for settled in join_all(slots.map(fill)).await {
                if !matches!(settled, AppendOutcome::Committed) {
                    return Err(StoreError(
                        "the journal takes no entries, or a member is at work: stop all members"
                            .to_owned(),
                    ));
                }
            }
        }
        for position in state.position().0 + 1..=last {
            state.apply(Position(position), &nothing);
        }
        let by = newest.0.saturating_sub(state.revision().0).unsigned_abs() + JUMP;
        state.bump_revision(by).map_err(|error| StoreError(error.to_string()))?;
        let scratch = self.folder.join(SCRATCH);
        let done = checkpoint::replace(
            &scratch,
            &state.checkpoint(),
            &*self.journal,
            &*self.objects,
            &self.encryption,
        )
        .await;
        clear(&scratch)?;
        done.map_err(StoreError)?;
        Ok(Repaired { position: state.position(), revision: state.revision() })
    }
}

/// The state that a member kept when its journal had lost entries, or its newest checkpoint if that is newer.
fn newest_of(folder: &Path, encryption: &Encryption) -> Result<State, StoreError> {
    let folders = [folder.join(PRESERVED), folder.to_path_buf()];
    let mut found = Vec::new();
    for folder in folders {
        found.extend(checkpoint::newest(&folder).map_err(|error| StoreError::io(&folder, &error))?);
    }
    let newest = found.into_iter().max_by_key(|path| checkpoint::position_of(path));
    let newest = newest.ok_or_else(|| {
        StoreError(format!(
            "{} holds no state of a member: name another --data-dir",
            folder.display()
        ))
    })?;
    Ok(checkpoint::read(&newest, encryption)?)
}

fn clear(folder: &Path) -> Result<(), StoreError> {
    if !folder.exists() {
        return Ok(());
    }
    std::fs::remove_dir_all(folder).map_err(|error| StoreError::io(folder, &error))
}

/// The newest revision up to which both have the same events, as far as neither has compacted them.
fn common(one: &View, other: &View) -> Revision {
    let shorter = one.revision().min(other.revision());
    let compacted = one.compact_revision().max(other.compact_revision()).max(Revision(0));
    let from = Revision(compacted.0 + 1);
    let (Ok(mut ours), Ok(mut theirs)) = (one.events(from), other.events(from)) else {
        return shorter;
    };
    loop {
        let (our, their) = (ours.next(), theirs.next());
        let same = match (&our, &their) {
            (None, None) => return shorter,
            (Some(our), Some(their)) => {
                (our.at(), our.key, our.value, our.tombstone)
                    == (their.at(), their.key, their.value, their.tombstone)
            }
            _ => false,
        };
        if !same {
            let first = [our, their].into_iter().flatten().map(|event| event.mod_revision).min();
            return first.map_or(shorter, |first| shorter.min(Revision(first.0 - 1)));
        }
    }
}

/// How many keys are in one of them alone, or have another value.
fn differing(one: &View, other: &View) -> u64 {
    let (mut ours, mut theirs, mut count) = (0, 0, 0);
    loop {
        let (our, their) = (one.nth(ours), other.nth(theirs));
        let order = match (&our, &their) {
            (None, None) => return count,
            (Some(our), Some(their)) => our.key.cmp(their.key),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
        };
        let same = our.zip(their).is_some_and(|(our, their)| our.value == their.value);
        count += u64::from(order != Ordering::Equal || !same);
        ours += usize::from(order != Ordering::Greater);
        theirs += usize::from(order != Ordering::Less);
    }
}

/// The last entry that the member with this checkpoint folder has recorded as applied.
#[must_use]
pub fn last_applied(folder: &Path) -> Option<journal::remote::Mark> {
    checkpoint::read_applied(folder)
}
