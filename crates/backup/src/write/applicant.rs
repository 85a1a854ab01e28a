//! Decides whether a process may write to its archive.
//!
//! A copy of a store has every id of the original, and if that is idle, the archive's last entry
//! too. Only something fresh tells them apart. So before its first write a process issues a
//! [challenge], and watches the archive for a moment:
//!
//! * An entry arrives that its journal has got since it started. The writer shares that journal,
//!   and the process is *cleared*.
//! * An entry of the same store arrives that its journal lacks. The writer is the original, and the
//!   process is *refused*.
//! * Nothing arrives. Nobody else writes, and the process is cleared.
//!
//! A clearance lasts for as long as the process, so a copy never stops a running original. If the
//! original could not answer in time, each of the two gets a timeline, and the archive has forked.

use std::collections::BTreeMap;

use journal::Slot;
use parking_lot::Mutex;
use state::Revision;
use tokio::time::{Instant, sleep};

use super::clearance::Refusal;
use super::context::Context;
use super::lineage::{self, Lineage, Overlap};
use crate::catalog::{Catalog, Timeline};
use crate::challenge;
use crate::error::Error;
use crate::name::{Point, TimelineId};

/// More revisions than a store can commit between being told to begin a timeline and doing so.
const WRITES_UNTIL_TIMELINE: i64 = 1_000_000;

/// The attempts of one member to get its process cleared.
pub(super) struct Applicant {
    /// The member's state before it served.
    applied: Slot,
    revision: Revision,
    compacted: Revision,
    /// Kept here so that a stop, which cancels the wait, does not begin it anew.
    pending: Mutex<Option<Pending>>,
}

/// A challenge that has had no answer yet.
#[derive(Clone)]
struct Pending {
    /// The end of each timeline in the last listing.
    ends: BTreeMap<TimelineId, Point>,
    /// The timeline that the journal continued when the challenge was issued.
    own: Option<TimelineId>,
    deadline: Instant,
}

impl Applicant {
    /// Call it before the member serves.
    pub(super) fn new(context: &Context) -> Self {
        let view = context.engine.view();
        skip_lost_revisions(context);
        Self {
            applied: Slot(context.engine.status().applied.0),
            revision: view.revision(),
            compacted: view.compact_revision(),
            pending: Mutex::default(),
        }
    }

    /// Returns once the process is cleared.
    ///
    /// # Errors
    /// If the archive or the journal does not answer, or the process is refused. The engine is
    /// stopped then.
    pub(super) async fn obtain(&self, context: &Context) -> Result<(), Error> {
        let clearance = &context.binding.clearance;
        if !clearance.is_cleared() && clearance.refusal().is_none() {
            let found = self.investigate(context).await;
            *self.pending.lock() = None;
            clearance.decide(found?);
            if !clearance.is_cleared() {
                context.engine.stop();
            }
        }
        clearance.decided().await
    }

    /// Stops the store if `error` shows the archive to be that of one with more. An unrelated
    /// archive stops only a store that this process has founded, or has not compared with its own
    /// yet.
    pub(super) async fn yield_to_owner(&self, context: &Context, error: &Error) {
        let binding = &context.binding;
        let cluster_id = context.options.cluster_id;
        let mut refusal = binding.check_later_self(error, self.revision, cluster_id).await;
        let is_unproven = self.revision <= Revision::FIRST || binding.clearance.is_unchecked();
        if refusal.is_none() && is_unproven {
            refusal = binding.check_foreign(error, context.engine.status().revision).await;
        }

        if refusal.is_some() {
            binding.clearance.decide(refusal);
            context.engine.stop();
        }
    }

    async fn investigate(&self, context: &Context) -> Result<Option<Refusal>, Error> {
        let binding = &context.binding;
        let pending = self.pending.lock().clone();
        if let Some(pending) = pending {
            return self.await_answer(context, pending).await;
        }
        if let Some(service) = &binding.service {
            service.decided().await?;
            if !binding.clearance.is_unchecked() {
                return Ok(None);
            }
        }

        let catalog = context.list().await?;
        let position = binding.position(self.revision, self.compacted);
        let lineage = Lineage::find(&catalog, &*context.journal, position).await?;
        context.date_lag(&catalog, &lineage).await;
        if binding.clearance.is_unchecked() {
            // A store that has all of its own timeline, and has served since, goes on beside one
            // that was meant to replace it.
            let refusal = Refusal::behind(&catalog, &lineage, self.revision);
            if refusal.is_some() && lineage.own.is_none() {
                return Ok(refusal);
            }
            binding.pass(&catalog, &lineage);
            skip_lost_revisions(context);
        }

        let own = lineage.own.and_then(|own| catalog.timeline(own));
        let is_unused = catalog.timelines().next().is_none();
        if binding.service.is_some() || is_unused || own.is_some_and(|own| self.is_fresh(own)) {
            return Ok(None);
        }

        challenge::issue(&binding.store, &catalog).await?;
        let deadline = Instant::now() + challenge::patience(context.options.interval);
        let pending = Pending { ends: ends_of(&catalog), own: lineage.own, deadline };
        drop(catalog);
        self.await_answer(context, pending).await
    }

    /// True if no copy that was made before this start can have the timeline's last entry.
    fn is_fresh(&self, timeline: &Timeline) -> bool {
        timeline.end().link.slot > self.applied
    }

    async fn await_answer(
        &self,
        context: &Context,
        mut pending: Pending,
    ) -> Result<Option<Refusal>, Error> {
        let store = &context.binding.store;
        let interval = context.options.interval;
        loop {
            *self.pending.lock() = Some(pending.clone());
            sleep(interval / 2).await;
            let is_last_look = Instant::now() >= pending.deadline;
            let catalog = store.catalog().await?;

            let mut is_busy = false;
            for timeline in catalog.timelines() {
                let id = timeline.id();
                if pending.ends.get(&id) == Some(&timeline.end()) {
                    continue;
                }
                let writer = catalog.succession().writer(id);
                let is_same_store =
                    pending.own == Some(id) || (writer.is_some() && writer == store.writer());

                match lineage::overlap_with(&*context.journal, timeline).await? {
                    Overlap::Has if self.is_fresh(timeline) => return Ok(None),
                    // The writer has a backlog, at the end of which its answer comes.
                    Overlap::Has | Overlap::Trimmed => is_busy |= is_same_store,
                    Overlap::Lacks if is_same_store => return Ok(Some(Refusal::Copy(id))),
                    Overlap::Lacks => {}
                }
            }

            if is_busy {
                pending.deadline = Instant::now() + challenge::patience(interval);
            } else if is_last_look {
                return Ok(None);
            }
            pending.ends = ends_of(&catalog);
        }
    }
}

fn ends_of(catalog: &Catalog) -> BTreeMap<TimelineId, Point> {
    catalog.timelines().map(|timeline| (timeline.id(), timeline.end())).collect()
}

/// Has the store begin a timeline if the check of its start has found a history that it has lost.
/// It may have passed those revisions since, with other contents, and its clients must list again
/// all the same.
fn skip_lost_revisions(context: &Context) {
    let Some(lost) = context.binding.lost_revision.lock().take() else { return };
    if context.engine.view().compact_revision() > lost {
        return;
    }
    let ahead = Revision(context.engine.status().revision.0 + WRITES_UNTIL_TIMELINE);
    context.engine.stay_above(lost.max(ahead));
    context.set_floor(lost);
}
