//! Repairs a shared journal whose database has lost entries. The database's state is compared with
//! that of a stopped member, and the operator chooses the one with which a new
//! timeline begins.
//!
//! The two cannot be merged: the database may have gone on and given the lost revisions to other
//! writes. Nor may the store simply continue with either, because clients have cached what the
//! other side had. So even keeping the database's state begins a timeline, above the revisions of
//! both sides, and every client lists again.

use std::path::Path;

use boxed::boxed;
use encryption::Encryption;
use journal::remote::EntryId;
use journal::stored;
use journal::{Journal, JournalError};
use offline::restore::StoreError;
use offline::timeline::{Begun, OpenStore, SharedStore};
use state::{KvRef, Revision, Slot, State, View};
use storage::DiskPath;
use storage::checkpoint::{self, PRESERVED, repaired};

use crate::difference::Difference;
use crate::install::{Installed, install};
use crate::plan::{Content, Plan, Present, Revisions, Source, plan};
use crate::targets::Cluster;

/// The temporary folder for the database's state, among the member's checkpoints.
const SCRATCH: &str = stored::REPAIR;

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
    pub slot: Slot,
    /// The newest revision.
    pub revision: Revision,
    /// How many keys there are.
    pub keys: u64,
    /// Whether authentication is on.
    pub has_authentication: bool,
    /// How many users there are.
    pub users: usize,
    /// How many roles there are.
    pub roles: usize,
}

/// What the member's data directory can say about the entries that the member had applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberSide {
    /// It holds the state after the last of them.
    Whole {
        /// That state.
        side: Side,
        /// The last revision that both histories have in common; `None` if a compaction hides it.
        common: Option<Revision>,
        /// What keeping the member's state does to the database's keys.
        difference: Difference,
    },
    /// It holds only the slot of the last one. A member saves its state when it notices a loss, so
    /// this one has stopped before.
    SlotOnly {
        /// That slot.
        applied: Slot,
        /// Whether the database has that entry; `None` if it was trimmed or its nonce is not known.
        is_in_database: Option<bool>,
    },
    /// It does not tell.
    Empty,
}

/// The two states, and what tells them apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// The database's state.
    pub database: Side,
    /// The member's.
    pub member: MemberSide,
    /// The store was repaired after the member's state was saved. The member only needs to be
    /// started.
    pub is_repaired: bool,
    /// The two differ in users, roles or whether authentication is on. Such changes take no
    /// revision, so the keys do not show them.
    pub differ_in_access: bool,
}

/// A repair whose side has been chosen.
pub struct PlannedRepair {
    /// What it does.
    pub plan: Plan,
    database: OpenStore,
}

impl PlannedRepair {
    /// Begins the timeline. Other members may run. Can be repeated after an interruption.
    ///
    /// # Errors
    /// If the database does not answer.
    #[boxed(local)]
    pub async fn install(self) -> Result<Installed<Begun>, StoreError> {
        let clock = self.database.clock();
        install(self.plan, Cluster(self.database), &*clock, &mut |_, _| {}).await
    }
}

/// A journal that is to be repaired. Nothing is changed until [`PlannedRepair::install`].
pub struct Repair {
    database: OpenStore,
    /// Present only if it is the state after the member's last applied entry.
    member: Option<State>,
    comparison: Comparison,
}

impl Repair {
    /// Reads and compares both sides. `folder` is where the member has its checkpoints; that member
    /// is stopped.
    ///
    /// # Errors
    /// [`StoreError`] if one of the two cannot be read.
    #[boxed]
    pub async fn open(store: SharedStore, folder: &Path) -> Result<Self, StoreError> {
        let folder = &DiskPath::real(folder);
        let last = checkpoint::read_applied(folder);
        let member = applied_state(folder, last, &store.encryption.for_other_store())?;

        // Every revision of a timeline is above all earlier ones, so a state below the last
        // repair's first revision is from before it.
        let last_repair = repaired::last(&*store.objects).await;
        let last_repair = last_repair.map_err(|error| StoreError(error.to_string()))?;
        let is_repaired = member.as_ref().is_some_and(|state| Some(state.revision()) < last_repair);

        let journal = store.journal.clone();
        let database = OpenStore::open(store, &folder.join(SCRATCH)).await?;

        let theirs = database.state().checkpoint();
        let member_side = match (&member, last) {
            (Some(state), _) => MemberSide::Whole {
                side: side(state),
                common: common(theirs.view(), &state.view()),
                difference: Difference::between(&theirs, &state.checkpoint()),
            },
            (None, Some(last)) => MemberSide::SlotOnly {
                applied: last.slot,
                is_in_database: holds(&*journal, last).await?,
            },
            (None, None) => MemberSide::Empty,
        };
        let differ_in_access = match &member_side {
            MemberSide::Whole { difference, .. } => {
                difference.rest.is_some_and(|it| it.changes_access())
            }
            MemberSide::SlotOnly { .. } | MemberSide::Empty => false,
        };
        let comparison = Comparison {
            database: side(database.state()),
            member: member_side,
            is_repaired,
            differ_in_access,
        };
        Ok(Self { database, member, comparison })
    }

    /// The two states, as they were when the repair was opened.
    #[must_use]
    pub const fn comparison(&self) -> &Comparison {
        &self.comparison
    }

    /// Plans a timeline with one side.
    ///
    /// # Errors
    /// [`StoreError`] if the member's state is not whole or is from before another repair, or if
    /// the database's is empty.
    pub fn plan(self, keep: Keep) -> Result<PlannedRepair, StoreError> {
        // Whichever side is kept, the member's clients may have seen this revision.
        let highest = self.member.as_ref().map(State::revision).unwrap_or_default();
        let content = match (keep, self.member) {
            // An empty journal is far more often a wrong address than a store that has lost
            // everything.
            (Keep::Database, _) if self.comparison.database.slot == Slot(0) => return Err(empty()),
            (Keep::Database, _) => Content::OfTarget,
            (Keep::Member, _) if self.comparison.is_repaired => return Err(already_repaired()),
            (Keep::Member, None) => return Err(not_whole()),
            (Keep::Member, Some(state)) => Content::Whole(state),
        };

        let source = Source { highest, ..Source::of(content) };
        let present = Present::Stored(self.database.state().checkpoint());
        let plan = plan(source, present, Revisions::NewTimeline)?;
        Ok(PlannedRepair { plan, database: self.database })
    }
}

/// The state that [`Keep::Member`] would keep, of the stopped member with this checkpoint folder.
///
/// # Errors
/// If the folder or the file with that state cannot be read.
pub fn member_state(folder: &Path, keys: &Encryption) -> Result<Option<State>, StoreError> {
    let folder = &DiskPath::real(folder);
    applied_state(folder, checkpoint::read_applied(folder), &keys.for_other_store())
}

/// The state after the last entry that the member has applied, if a file has it.
///
/// That is the copy which the member kept when it noticed the loss, or a checkpoint after which it
/// applied nothing. An older checkpoint will not do: the operator would be told that the member's
/// state is kept, and lose the acknowledged writes after it.
fn applied_state(
    folder: &DiskPath,
    last: Option<EntryId>,
    encryption: &Encryption,
) -> Result<Option<State>, StoreError> {
    // Without that record, nothing tells whether the member has applied more after its checkpoint.
    let own = last.map(|_| folder.to_owned());
    let mut files = Vec::new();
    for folder in own.into_iter().chain([folder.join(PRESERVED)]) {
        let listing = checkpoint::list(&folder).map_err(|error| StoreError::io(&folder, &error))?;
        files.extend(listing.checkpoints);
    }

    let applied = last.map(|last| last.slot);
    let applied = if basics::planted("repair-takes-old-checkpoint") { None } else { applied };
    files.retain(|path| checkpoint::slot_of(path) >= applied);
    files.sort_by_key(|path| checkpoint::slot_of(path));

    for path in files.iter().rev() {
        let state = checkpoint::read(path, encryption)?;
        // A copy from an earlier loss can have a later slot, because the journal has gone back
        // since.
        if state.revision() >= repaired::entered(folder) {
            return Ok(Some(state));
        }
    }
    Ok(None)
}

fn already_repaired() -> StoreError {
    StoreError(
        "nothing has changed, because the cluster has been repaired already: just start this \
         member. To give up all that was written since and go back to this member's state, run \
         `meridian restore --replace` on the file in checkpoints/lost of its data directory"
            .to_owned(),
    )
}

fn empty() -> StoreError {
    StoreError(
        "nothing has changed, because the journal is empty. Check --journal and \
         --initial-cluster-token: if the store has moved, start the member with the new --journal. \
         If they are right, use --keep=member or `meridian restore`, or start a new store with \
         empty data directories"
            .to_owned(),
    )
}

fn not_whole() -> StoreError {
    StoreError(
        "nothing has changed, because this data directory does not hold all that its member had \
         applied. Run the command on a member that was running when the entries were lost, restore \
         from the archive with `meridian restore --replace`, or use --keep=database. If the store \
         has moved, just start the member with the new --journal"
            .to_owned(),
    )
}

fn side(state: &State) -> Side {
    let auth = state.auth();
    Side {
        slot: state.slot(),
        revision: state.revision(),
        keys: state.view().len() as u64,
        has_authentication: auth.is_enabled(),
        users: auth.users().count(),
        roles: auth.roles().count(),
    }
}

/// Whether the journal has the entry `last`, if that can be told.
async fn holds(journal: &dyn Journal, last: EntryId) -> Result<Option<bool>, StoreError> {
    match journal.read(last.slot, 1).await {
        Ok(records) => Ok(match records.first() {
            Some(record) => last.nonce.map(|nonce| nonce == record.nonce),
            None => Some(false),
        }),
        Err(JournalError::Trimmed { .. }) => Ok(None),
        Err(error) => Err(StoreError(error.to_string())),
    }
}

/// The newest revision up to which both have the same events.
///
/// What a compaction has removed cannot be compared, and the histories may part there. So after a
/// compaction, the answer needs at least one revision that both have.
fn common(one: &View, other: &View) -> Option<Revision> {
    let compacted = one.compact_revision().max(other.compact_revision()).max(Revision::FIRST);
    let mut ours = one.events(compacted.next()).ok()?;
    let mut theirs = other.events(compacted.next()).ok()?;

    let mut last_same = compacted;
    let common = loop {
        match (ours.next(), theirs.next()) {
            (Some(our), Some(their)) if is_same_event(&our, &their) => last_same = our.mod_revision,
            // If either has a further event of the same revision, the histories part within it.
            (our, their) => {
                let parts = our.iter().chain(&their).any(|event| event.mod_revision == last_same);
                break Revision(last_same.0 - i64::from(parts));
            }
        }
    };
    (common > compacted || compacted == Revision::FIRST).then_some(common)
}

fn is_same_event(our: &KvRef<'_>, their: &KvRef<'_>) -> bool {
    (our.at(), our.key, our.value, our.tombstone)
        == (their.at(), their.key, their.value, their.tombstone)
}
