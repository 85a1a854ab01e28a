//! What one member knows about gaps in the store's history. No I/O: `gate` acts on it.
//!
//! When the database shows a new incarnation, that goes through up to four steps on each member,
//! and [`Continuity`] has a field for each:
//!
//! * *compared*: the database was found to have this member's last entry;
//! * *settled*: nothing is in doubt, because the database has ruled a loss out or the leader has
//!   begun a timeline;
//! * *admitted*: appends may reach it;
//! * *recorded*: the record beside the journal names it, so other members and later starts need not
//!   judge it again.

use std::sync::Arc;
use std::time::Duration;

use journal::{Continuation, Evidence};
use state::{Epoch, Level, Revision};

use crate::incarnation::{Database, Incarnation};

/// The pause between two attempts to begin a timeline, which the journal may refuse.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

/// From this level on, every member's process takes part in the database's own account of a change.
/// That account says nothing about the appends of an earlier release.
const ACCOUNTED_FROM: Level = Level::INTRODUCTIONS;

/// Why the leader must not give out a revision.
pub(super) enum Doubt {
    /// The database is still finding out whether it has lost anything, or the archive whether it
    /// has that.
    Pending,
    /// Entries are lost, and the archive has them. Only the operator may give them up.
    Outdated,
    /// Entries may be lost, for this reason, so a timeline must begin.
    Loss(String),
}

/// Whether the end of the journal is known to be the end of all that was acknowledged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Footing {
    /// It is, in this incarnation of the database, if that tells one.
    Sound(Option<Incarnation>),
    Doubtful,
}

/// The search in the archive for what one incarnation may have lost.
#[derive(Clone, Copy)]
pub(super) struct Search {
    pub(super) incarnation: Incarnation,
    pub(super) has_found_entries: bool,
}

/// Compares the database's present incarnation, and the archive's revision, with what the store has
/// accounted for.
pub(crate) struct Continuity {
    database: Option<Arc<dyn Database>>,
    /// The incarnation up to which nothing is in doubt. `None` if the store has never recorded one.
    settled: Option<Incarnation>,
    /// The cluster's level in the settled incarnation.
    level: Level,
    /// The incarnation that needs no further look at the record.
    recorded: Option<Incarnation>,
    /// The incarnation that appends may reach.
    pub(super) admitted: Option<Incarnation>,
    /// The newest incarnation that is known to have the member's last entry.
    pub(super) compared: Option<Incarnation>,
    /// The newest incarnation that the archive was compared with, and whether it has more.
    pub(super) searched: Option<Search>,
    /// This member was running in the settled incarnation, or has its last entry on disk.
    remembers_entry: bool,
    /// The archive has a history up to this revision. A store below it has gone back.
    pub(crate) archived: Revision,
    /// The epoch that this member has claimed for the present doubt, above those of a lost history.
    pub(super) raised: Option<Epoch>,
    /// In which epoch and when this member last appended something to end a doubt.
    attempted: Option<(Epoch, Duration)>,
}

impl Continuity {
    /// Starts with the incarnation that is `recorded` beside the journal.
    pub(crate) fn new(
        database: Option<Arc<dyn Database>>,
        recorded: Option<Incarnation>,
        remembers_entry: bool,
        level: Level,
    ) -> Self {
        let mut continuity = Self {
            database,
            settled: recorded,
            level,
            recorded,
            admitted: None,
            compared: None,
            searched: None,
            remembers_entry,
            archived: Revision::default(),
            raised: None,
            attempted: None,
        };

        if let Some(present) = continuity.present()
            && continuity.has_settled(present)
        {
            continuity.accept(present);
        }
        continuity
    }

    /// What keeps the leader from giving out the revision after `revision`.
    pub(super) fn doubt(&mut self, revision: Revision, has_archive: bool) -> Option<Doubt> {
        if revision < self.archived {
            let why = format!("the archive has revision {}, beyond the store's", self.archived);
            return Some(Doubt::Loss(why));
        }

        // A database that tells no incarnation gives no reason for doubt.
        let present = self.present()?;
        if let Some(settled) = self.settled
            && !self.has_settled(present)
        {
            match self.continuation(present) {
                Continuation::Lossless => {}
                Continuation::Pending => return Some(Doubt::Pending),
                Continuation::Unproven if has_archive && self.needs_search(present) => {
                    return Some(Doubt::Pending);
                }
                Continuation::Unproven if self.searched.is_some_and(|it| it.has_found_entries) => {
                    return Some(Doubt::Outdated);
                }
                Continuation::Unproven => {
                    let change = settled.change_to(present);
                    return Some(Doubt::Loss(format!("the journal's database {change}")));
                }
            }
        }

        self.accept(present);
        None
    }

    /// True if `present` may have lost entries, and the archive has yet to be searched for them.
    pub(super) fn needs_search(&self, present: Incarnation) -> bool {
        self.searched.is_none_or(|search| search.incarnation != present)
            && self.continuation(present) == Continuation::Unproven
    }

    /// The database's own account of the way from the settled incarnation to `present`.
    pub(super) fn continuation(&self, present: Incarnation) -> Continuation {
        if basics::planted("incarnation-ignored") {
            return Continuation::Lossless;
        }
        let Some((database, settled)) = self.database.as_ref().zip(self.settled) else {
            return Continuation::Unproven;
        };
        let evidence = Evidence {
            remembers_entry: self.remembers_entry,
            are_all_registered: self.level >= ACCOUNTED_FROM,
        };
        database.continuation(settled, present, evidence)
    }

    /// Notes the cluster's level, unless it may have risen only after a change of the database.
    pub(super) fn note_level(&mut self, level: Level) {
        if level != self.level && self.present().is_some_and(|present| self.has_settled(present)) {
            self.level = level;
        }
    }

    /// True if there is nothing to judge. Unlike [`Continuity::doubt`], this never settles a
    /// change, which only the leader may do.
    pub(super) fn is_free_of_doubt(&self, revision: Revision) -> bool {
        revision >= self.archived && self.present().is_none_or(|present| self.has_settled(present))
    }

    /// What a linearizable read can rely on. Any member may ask the database about a change, so
    /// followers need not wait for the leader's record of one that has lost nothing.
    pub(super) fn footing(&self, revision: impl FnOnce() -> Revision) -> Footing {
        if self.archived > Revision::default() && revision() < self.archived {
            return Footing::Doubtful;
        }

        let present = self.present();
        let may_have_lost = present.is_some_and(|present| {
            !self.has_settled(present) && self.continuation(present) != Continuation::Lossless
        });
        if may_have_lost {
            return Footing::Doubtful;
        }
        Footing::Sound(present)
    }

    /// True if the leader of `epoch` may append now to end a doubt, which then counts as an
    /// attempt.
    pub(super) fn may_attempt(&mut self, epoch: Epoch, now: Duration) -> bool {
        let is_due =
            self.attempted.is_none_or(|(of, at)| of != epoch || now >= at + ATTEMPT_INTERVAL);
        if is_due {
            self.attempted = Some((epoch, now));
        }
        is_due
    }

    /// Ends all doubts: this member has begun a timeline, or cannot.
    pub(super) fn settle(&mut self) {
        self.archived = Revision::default();
        self.raised = None;
        if let Some(present) = self.present() {
            self.accept(present);
        }
    }

    /// True if `present` is not in doubt. A store without any record has nothing to compare it
    /// with.
    pub(super) fn has_settled(&self, present: Incarnation) -> bool {
        let moved_to = || self.database.as_ref()?.moved_to();
        self.settled.is_none_or(|settled| settled == present) || moved_to() == Some(present)
    }

    /// The present incarnation, unless the record is known to have it.
    pub(super) fn unrecorded(&self) -> Option<Incarnation> {
        self.present().filter(|present| self.recorded != Some(*present))
    }

    /// The record names `present`, so a leader has accounted for it.
    pub(super) fn found_record(&mut self, present: Incarnation) {
        self.recorded = Some(present);
        self.accept(present);
    }

    /// Settles `present`. This member is running, so it meets the next change with its last entry.
    pub(super) fn accept(&mut self, present: Incarnation) {
        self.settled = Some(present);
        self.remembers_entry = true;
    }

    fn present(&self) -> Option<Incarnation> {
        self.database.as_ref()?.incarnation()
    }
}
