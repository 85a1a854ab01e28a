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
use journal::stored;
use offline::restore::StoreError;
use offline::timeline::{Begun, OpenStore, SharedStore};
use state::{Revision, Slot, State};
use storage::DiskPath;
use storage::checkpoint::preserved::holds;
use storage::checkpoint::{self, repaired};

use crate::difference::Difference;
use crate::install::{Installed, install};
use crate::plan::{Plan, Present, Revisions, plan};
use crate::remains::{Origin, Remains, common};
use crate::sources::member::{applied_state, last_timeline};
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
    /// The first revision of the member's timeline, which is known also without its state.
    member_timeline: Revision,
    is_journal_behind: bool,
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
        let member_timeline = last_timeline(folder);
        let folder = &DiskPath::real(folder);
        let last = checkpoint::read_applied(folder);
        let member = applied_state(folder, last, &store.encryption.for_other_store())?;

        // Every revision of a timeline is above all earlier ones, so a state below the last
        // repair's first revision is from before it.
        let last_repair = repaired::last(&*store.objects).await;
        let last_repair = last_repair.map_err(|error| StoreError(error.to_string()))?;
        let is_repaired = member.as_ref().is_some_and(|state| Some(state.revision()) < last_repair);

        let is_in_database = match last {
            Some(last) => {
                holds(&*store.journal, last).await.map_err(|it| StoreError(it.to_string()))?
            }
            None => None,
        };
        let is_journal_behind = is_in_database == Some(false) && !is_repaired;
        let database = OpenStore::open(store, &folder.join(SCRATCH)).await?;

        let theirs = database.state().checkpoint();
        let member_side = match (&member, last) {
            (Some(state), _) => MemberSide::Whole {
                side: side(state),
                common: common(theirs.view(), &state.view()),
                difference: Difference::between(&theirs, &state.checkpoint()),
            },
            (None, Some(last)) => MemberSide::SlotOnly { applied: last.slot, is_in_database },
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
        Ok(Self { database, member, member_timeline, is_journal_behind, comparison })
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
        let origin = match keep {
            // An empty journal is far more often a wrong address than a store that has lost
            // everything.
            Keep::Database if self.comparison.database.slot == Slot(0) => return Err(empty()),
            Keep::Database => Origin::Journal,
            Keep::Member if self.comparison.is_repaired => return Err(already_repaired()),
            Keep::Member => Origin::Member,
        };

        let present = self.database.state().checkpoint();
        let remains = Remains {
            journal: Some(present.clone()),
            member: self.member,
            is_journal_behind: self.is_journal_behind,
            highest: self.member_timeline,
            ..Remains::default()
        };
        let source = remains.choose(origin).ok_or_else(not_whole)?;
        let plan = plan(source, Present::Stored(present), Revisions::NewTimeline)?;
        Ok(PlannedRepair { plan, database: self.database })
    }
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
         applied. Run the command on a member that was running when the entries were lost, or \
         run `meridian recover`, which also looks at the archive and at older checkpoints, or use \
         --keep=database. If the store \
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
