//! What one member knows about gaps in the store's history. No I/O.

use std::sync::Arc;
use std::time::Duration;

use state::{Epoch, Revision};

use crate::incarnation::{Database, Incarnation, Witness};

/// The pause between two attempts to begin a timeline, which the journal may refuse.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

/// Compares the database's present incarnation, and the archive's revision, with what the store has
/// accounted for.
pub(crate) struct Continuity {
    database: Option<Arc<dyn Database>>,
    /// The incarnation up to which nothing is in doubt. `None` if the store has never recorded one.
    settled: Option<Incarnation>,
    /// The incarnation that needs no further look at the record.
    recorded: Option<Incarnation>,
    /// The incarnation that appends may reach.
    pub(super) admitted: Option<Incarnation>,
    /// The newest incarnation that is known to have the member's last entry.
    pub(super) compared: Option<Incarnation>,
    witness: Witness,
    /// The epoch in which this member has led the settled incarnation.
    led: Option<Epoch>,
    /// A store below this revision has gone back.
    pub(crate) archived: Revision,
    attempted_at: Option<Duration>,
}

impl Continuity {
    pub(crate) fn new(
        database: Option<Arc<dyn Database>>,
        recorded: Option<Incarnation>,
        witness: Witness,
    ) -> Self {
        let mut continuity = Self {
            database,
            settled: recorded,
            recorded,
            admitted: None,
            compared: None,
            witness,
            led: None,
            archived: Revision::default(),
            attempted_at: None,
        };
        if let Some(present) = continuity.present()
            && continuity.has_settled(present)
        {
            continuity.accept(present);
        }
        continuity
    }

    /// The reason why the leader of `epoch` must begin a timeline before it gives out the revision
    /// after `revision`.
    pub(super) fn doubt(
        &mut self,
        epoch: Epoch,
        revision: Revision,
        is_followed_by_all: impl FnOnce() -> bool,
    ) -> Option<String> {
        if revision < self.archived {
            return Some(format!("the archive has revision {}, beyond the store's", self.archived));
        }

        let present = self.present()?;
        if let Some(settled) = self.settled.filter(|settled| !settled.is_same(present)) {
            let has_led = self.led == Some(epoch) && is_followed_by_all();
            let witness = if has_led { Witness::Complete } else { self.witness };
            if let Some(event) = settled.doubt(present, witness) {
                // Members that connect later do not make up for the time without them.
                self.led = None;
                return Some(format!("the journal's database {event}"));
            }
        }
        self.accept(present);
        self.led = Some(epoch);
        None
    }

    pub(super) fn is_free_of_doubt(&self, revision: Revision) -> bool {
        revision >= self.archived && self.present().is_none_or(|present| self.has_settled(present))
    }

    pub(super) fn may_attempt(&mut self, now: Duration) -> bool {
        let is_due = self.attempted_at.is_none_or(|at| now >= at + ATTEMPT_INTERVAL);
        if is_due {
            self.attempted_at = Some(now);
        }
        is_due
    }

    /// Ends all doubts: this member has begun a timeline, or cannot.
    pub(super) fn settle(&mut self) {
        self.archived = Revision::default();
        if let Some(present) = self.present() {
            self.accept(present);
        }
    }

    pub(super) fn has_settled(&self, present: Incarnation) -> bool {
        self.settled.is_none_or(|settled| settled.is_same(present))
    }

    /// The present incarnation, unless the record is known to have it.
    pub(super) fn unrecorded(&self) -> Option<Incarnation> {
        self.present().filter(|present| self.recorded != Some(*present))
    }

    pub(super) fn found_record(&mut self, present: Incarnation) {
        self.recorded = Some(present);
        self.accept(present);
    }

    pub(super) fn accept(&mut self, present: Incarnation) {
        self.settled = Some(present);
        self.witness = Witness::Recent;
    }

    fn present(&self) -> Option<Incarnation> {
        self.database.as_ref()?.incarnation()
    }
}
