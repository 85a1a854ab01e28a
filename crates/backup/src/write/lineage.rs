//! Finds out which timeline of the archive a journal continues, and whether it is behind another.
//!
//! Slots and revisions cannot tell: a store that was put back from an old copy uses the same
//! numbers for other entries. An entry's nonce is random, so a journal that has the same [`Link`]
//! as the archive has the same history up to there. When in doubt, as after a trim, the answer is
//! no. That costs a checkpoint, while a wrong yes would join two histories into one that never was.

use std::collections::BTreeMap;

use engine::StoreId;
use journal::{Journal, JournalError, Record, Slot};
use state::Revision;

use crate::catalog::{Catalog, Timeline};
use crate::error::Error;
use crate::heritage::Ends;
use crate::name::{Link, TimelineId};
use crate::succession::Succession;

/// Whether a journal has an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overlap {
    Has,
    /// It has had some entry in that slot.
    Trimmed,
    Lacks,
}

/// A store, as far as its place in the archive depends on it.
#[derive(Clone, Copy)]
pub(crate) struct Position<'a> {
    pub(crate) writer: Option<StoreId>,
    pub(crate) revision: Revision,
    pub(crate) compacted: Revision,
    pub(crate) restored_beside: &'a Ends,
}

/// The place of a store in its archive.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Lineage {
    /// The newest timeline whose whole history is that of the journal.
    pub(crate) own: Option<TimelineId>,
    /// The store may add to `own`. Otherwise it needs a new timeline.
    pub(crate) continues: bool,
    /// The timelines that a new one comes after, with the slots for its
    /// [`Ending`](crate::note::Ending)s.
    pub(crate) follows: BTreeMap<TimelineId, Slot>,
    /// The timelines with a later state of this store, newest first. The store is *behind* its
    /// archive if there are any.
    pub(crate) missing: Vec<TimelineId>,
    /// It would be behind if the operator had abandoned nothing.
    pub(crate) has_lost_history: bool,
}

impl Lineage {
    /// Compares `journal` with `catalog`, which must have been listed first. Whatever a running
    /// member has archived is then in the journal, unless that has lost it.
    pub(super) async fn find(
        catalog: &Catalog,
        journal: &dyn Journal,
        position: Position<'_>,
    ) -> Result<Self, Error> {
        let mut overlaps = BTreeMap::new();
        for timeline in catalog.timelines().rev() {
            let overlap = overlap_with(journal, timeline).await?;
            overlaps.insert(timeline.id(), overlap);
            if overlap == Overlap::Has && !catalog.succession().is_abandoned(timeline.id()) {
                break;
            }
        }
        Ok(Self::of(catalog, &overlaps, position))
    }

    /// `overlaps` says of each timeline whether the journal has its last entry. No I/O.
    pub(crate) fn of(
        catalog: &Catalog,
        overlaps: &BTreeMap<TimelineId, Overlap>,
        position: Position<'_>,
    ) -> Self {
        let judge = Judge { catalog, overlaps, position };
        let succession = catalog.succession();
        let own = judge.own(succession);
        let last = judge.last_of_line(succession);
        let missing = judge.missing(succession.clone());

        // A store that goes on although it was replaced makes that replacement void.
        let is_last = |own| last == [own] || !missing.is_empty();
        let continues =
            own.is_some_and(|own| is_last(own) && succession.may_be_of(own, position.writer));

        let follows = last.iter().chain(&own).map(|id| (*id, judge.ended_at(*id))).collect();
        let has_lost_history = !judge.missing(succession.without_abandonments()).is_empty();
        Self { own, continues, follows, missing, has_lost_history }
    }
}

struct Judge<'a> {
    catalog: &'a Catalog,
    overlaps: &'a BTreeMap<TimelineId, Overlap>,
    position: Position<'a>,
}

impl Judge<'_> {
    fn overlap(&self, timeline: TimelineId) -> Overlap {
        self.overlaps.get(&timeline).copied().unwrap_or(Overlap::Lacks)
    }

    fn own(&self, succession: &Succession) -> Option<TimelineId> {
        succession.kept().rfind(|timeline| self.overlap(*timeline) == Overlap::Has)
    }

    fn is_writer_of(&self, timeline: TimelineId) -> bool {
        let noted = self.catalog.succession().writer(timeline);
        noted.is_some() && noted == self.position.writer
    }

    /// The timeline to which this store's line has led. The other side of a fork is none of its
    /// business. A store that has never written to the archive answers for all that are current.
    fn last_of_line(&self, succession: &Succession) -> Vec<TimelineId> {
        let written = || succession.kept().rfind(|timeline| self.is_writer_of(*timeline));
        match self.own(succession).or_else(written) {
            Some(timeline) => Vec::from_iter(succession.line_from(timeline).last()),
            None => succession.current().collect(),
        }
    }

    /// The timelines that would have to be abandoned, so that the store has passed all others.
    fn missing(&self, mut succession: Succession) -> Vec<TimelineId> {
        let mut missing = Vec::new();
        loop {
            let last = self.last_of_line(&succession);
            let Some(next) = last.into_iter().rfind(|id| !self.has_passed(*id)) else {
                return missing;
            };
            missing.push(next);
            succession.abandon([next]);
        }
    }

    /// True if the store has all of a timeline, or has left it behind on purpose.
    fn has_passed(&self, id: TimelineId) -> bool {
        let Position { writer, revision, compacted, restored_beside } = self.position;
        if self.overlap(id) == Overlap::Has {
            return true;
        }

        // A restore leaves behind what it has found, but nothing that was archived later. With slot
        // 0 it has left the other side of a fork.
        let end = self.catalog.timeline(id).map(Timeline::end).unwrap_or_default();
        if restored_beside.0.get(&id).is_some_and(|seen| *seen == Slot(0) || *seen >= end.link.slot)
        {
            return true;
        }

        // A repair or a rollback compacts all earlier revisions. A store that has run without its
        // archive has trimmed the entry that would show the rest.
        let end = end.revision;
        let has_outrun = self.overlap(id) == Overlap::Trimmed && end <= revision;
        self.catalog.succession().may_be_of(id, writer) && (end < compacted || has_outrun)
    }

    /// The slot with which a timeline has ended, as far as this store can say; zero if it cannot.
    fn ended_at(&self, id: TimelineId) -> Slot {
        if !self.has_passed(id) {
            return Slot(0);
        }

        // Whatever another store has added since the restore shows that it is alive.
        let is_foreign = self.overlap(id) != Overlap::Has && !self.is_writer_of(id);
        match self.position.restored_beside.0.get(&id) {
            Some(seen) if is_foreign => *seen,
            _ => self.catalog.timeline(id).map(|it| it.end().link.slot).unwrap_or_default(),
        }
    }
}

/// Whether the journal has the last entry of `timeline`.
pub(super) async fn overlap_with(
    journal: &dyn Journal,
    timeline: &Timeline,
) -> Result<Overlap, Error> {
    // A checkpoint can be ahead of the segments, with entries that the journal has lost since.
    let head = timeline.head().link;
    let end = timeline.end().link;
    match overlap(journal, head).await? {
        Overlap::Has if end != head => overlap(journal, end).await,
        overlap => Ok(overlap),
    }
}

/// True if the journal has this entry, and so continues the history that ends with it.
pub(super) async fn has(journal: &dyn Journal, entry: Link) -> Result<bool, Error> {
    Ok(overlap(journal, entry).await? == Overlap::Has)
}

async fn overlap(journal: &dyn Journal, entry: Link) -> Result<Overlap, Error> {
    // Usually the journal has the entry, and one round trip shows that.
    if link_at(journal, entry.slot).await == Ok(entry) {
        return Ok(Overlap::Has);
    }

    // A read may lag, so only the tail can tell that the slot is free.
    if entry.slot >= journal.tail().await? {
        return Ok(Overlap::Lacks);
    }
    match link_at(journal, entry.slot).await {
        Err(JournalError::Trimmed { .. }) => Ok(Overlap::Trimmed),
        found => Ok(if found? == entry { Overlap::Has } else { Overlap::Lacks }),
    }
}

/// The link of an occupied slot.
pub(super) async fn link_at(journal: &dyn Journal, slot: Slot) -> Result<Link, JournalError> {
    record_at(journal, slot).await.map(|record| Link::from(&record))
}

/// The entry in an occupied slot.
pub(super) async fn record_at(journal: &dyn Journal, slot: Slot) -> Result<Record, JournalError> {
    let records = journal.read(slot, 1).await?;
    records.into_iter().next().ok_or_else(|| not_readable_yet(slot))
}

/// A read may lag behind the journal's tail.
pub(super) fn not_readable_yet(slot: Slot) -> JournalError {
    JournalError::Unavailable(format!("slot {slot} of the journal cannot be read yet"))
}
