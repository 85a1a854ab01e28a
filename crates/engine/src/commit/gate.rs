//! Keeps a leader from giving out revisions that a forgotten part of the history may have had.
//!
//! `continuity` decides whether there is a doubt, and this module acts on it (`lost_entries.rs` has
//! the whole argument). A doubt must be caught at four places:
//!
//! * Before commands are ordered. The leader passes [`Node::may_order`], and in doubt first begins
//!   a timeline, which costs clients one list and is safe whether or not anything was lost. If the
//!   archive has what was lost, it stops instead. A detached member just waits.
//! * Between ordering and storing. The database may change while an entry is on its way, and a
//!   retry would deliver it to the new one. So appends reach only the incarnation that
//!   [`Node::admit_incarnation`] has admitted.
//! * At the next start. [`keep_incarnation_record`] notes beside the journal what has been
//!   accounted for, and only after it has been, so that a crash in between leaves the doubt to the
//!   next leader.
//! * Before a linearizable read is answered. The end of a journal that has lost entries lies below
//!   revisions that clients have seen, so [`Shared::catch_up_beyond_doubt`] waits for the timeline.

use std::sync::Arc;
use std::time::Duration;

use basics::EngineError;
use journal::{Continuation, Journal, JournalError, Objects};
use state::{Command, Epoch, Level, Timeline};

use super::backlog::Batch;
use super::continuity::{Doubt, Footing, Search};
use super::node::Node;
use super::shared::Shared;
use crate::incarnation::{self, Incarnation};
use crate::level::{check_command, next_level};
use crate::status::{PossibleLoss, Role, StopReason};

/// How often a member compares the database's incarnation with the recorded one. That needs no
/// request if they agree.
const RECORD_INTERVAL: Duration = Duration::from_millis(250);
/// How often a read looks whether a doubt has ended.
const DOUBT_POLL: Duration = Duration::from_millis(20);
/// The pause after the database has failed to answer.
const RETRY: Duration = Duration::from_secs(1);

/// The steps of the commit loop that guard against a gap in the history.
impl Node {
    /// True if the leader may order commands. Otherwise it begins a timeline as soon as its
    /// pipeline has drained.
    pub(crate) fn may_order(&mut self) -> bool {
        let epoch = self.state().epoch();
        let revision = self.state().revision();
        let has_archive = self.shared.options.start_check.is_some();
        let doubt = self.shared.continuity.lock().doubt(revision, has_archive);
        let doubt = match doubt {
            None => return true,
            Some(Doubt::Pending) => return false,
            Some(Doubt::Loss(why)) => why,
            Some(Doubt::Outdated) => {
                let why = "the journal's database has lost entries that the archive has";
                let error = self.stop(StopReason::Overtaken, why.to_owned());
                self.abort(&error);
                return false;
            }
        };

        // Nobody knows how far the lost history went, so the first revision comes from the clock.
        // The timeline has no base: it keeps the keys that the database has.
        let shared = Arc::clone(&self.shared);
        let highest = revision.max(shared.continuity.lock().archived);
        let now = shared.clock.wall();
        let first = state::first_revision(now, highest);
        let command = Command::Timeline(Timeline { first: first.revision, base: None });
        let cause = doubt.as_str().into();
        let loss = PossibleLoss { time: now, cause, revision, begins_timeline: true };

        let cluster = self.state().cluster();
        let target = shared.options.levels().target;
        if let Err(held_back) = check_command(&command, cluster, target) {
            if next_level(cluster, target).is_some() {
                // The leader raises the level at its next tick.
                return false;
            }

            // A member could not apply the entry. Waiting for its upgrade would stop all writes
            // for a mere doubt, so the operator is told and the store goes on.
            tracing::error!(
                doubt,
                %held_back,
                "acknowledged writes may have been lost, and no new timeline can begin: run \
                 `meridian repair --keep=database`, or restart the API servers and every other \
                 client that keeps a cache"
            );
            shared.status.lock().possible_loss =
                Some(PossibleLoss { begins_timeline: false, ..loss });
            shared.continuity.lock().settle();
            return true;
        }

        // The doubt ends only when the timeline's entry is applied. Until then the member is not at
        // the tail, so it appends no second one; if the entry loses its slot, it gets here again.
        let mut continuity = shared.continuity.lock();
        if !self.is_at_tail() || !continuity.may_attempt(epoch, shared.clock.monotonic()) {
            return false;
        }

        // The lost history may have had later epochs too. The claim comes first, so that a crash
        // between the two entries leaves the doubt to the next leader.
        if continuity.raised != Some(epoch) {
            let raised = first.epoch().max(Epoch(epoch.0 + 1));
            continuity.raised = Some(raised);
            drop(continuity);
            let member = shared.status.lock().member;
            self.append(Batch::internal(vec![Command::Claim { epoch: raised, member }]));
            return false;
        }

        drop(continuity);
        tracing::warn!(
            doubt,
            last_revision = %revision,
            first_revision = %first.revision,
            clock_is_wrong = first.is_clock_wrong,
            "acknowledged writes may have been lost: beginning a new timeline, so that clients \
             list again"
        );
        shared.status.lock().possible_loss = Some(loss);
        self.append(Batch::internal(vec![shared.internal(command)]));
        false
    }

    /// True if a member that is not the leader may append. It leaves a doubt to the leader.
    pub(crate) fn may_append_detached(&self) -> bool {
        self.shared.continuity.lock().is_free_of_doubt(self.state().revision())
    }

    /// Lets appends reach the database's present incarnation, unless one in flight could give out a
    /// revision that is in doubt. Such an append cannot be taken back, so the member then stops,
    /// and begins a timeline after its next start.
    pub(crate) fn admit_incarnation(&mut self) {
        let shared = Arc::clone(&self.shared);
        let Some(database) = &shared.options.database else { return };
        let Some(present) = database.incarnation() else { return };
        let mut continuity = shared.continuity.lock();
        continuity.note_level(self.state().cluster().level());
        if continuity.admitted == Some(present) {
            return;
        }

        // Only the entries in flight matter here, because later ones pass the checks above. Claims
        // and timelines must get through in spite of a doubt, or nobody could ever end it.
        let continuation = continuity.continuation(present);
        let is_harmless = !self.pipeline.may_change_keys()
            || continuation == Continuation::Lossless
            || continuity.has_settled(present);
        if is_harmless || basics::planted("append-outlives-failover") {
            continuity.admitted = Some(present);
            return database.append_only_to(present);
        }

        // The member stops only when the new incarnation is known to have its last entry. If that
        // entry is lost, the member must end as diverged instead, because it then saves its state.
        if continuity.compared == Some(present) && continuation == Continuation::Unproven {
            drop(continuity);
            let why = "the journal's database has changed while an entry was on its way, and may \
                       have lost others";
            let error = self.stop(StopReason::Overtaken, why.to_owned());
            self.abort(&error);
        }
    }
}

/// The step of a linearizable read that guards against a gap in the history.
impl Shared {
    /// Repeats `catch_up` until it has run from beginning to end on a history that is not in doubt.
    /// The caller sets the time-out.
    pub(crate) async fn catch_up_beyond_doubt<F: Future<Output = Result<(), EngineError>>>(
        &self,
        catch_up: impl Fn() -> F,
    ) -> Result<(), EngineError> {
        loop {
            // A look afterwards is not enough: the doubt may have ended by a timeline whose entry
            // was appended after the journal had answered. A look before is not either, because it
            // may be this very request that finds the database changed.
            let before = self.footing();
            catch_up().await?;
            if before != Footing::Doubtful && before == self.footing() {
                return Ok(());
            }

            while self.footing() == Footing::Doubtful {
                // A member that rests would not judge the change until its next write.
                self.inbox.wake();
                tokio::time::sleep(DOUBT_POLL).await;
                self.check_not_diverged()?;
                if self.inbox.is_closed() {
                    return Err(EngineError::Stopped);
                }
            }
        }
    }

    /// See [`Engine::is_in_doubt`](crate::Engine::is_in_doubt).
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.footing() == Footing::Doubtful
    }

    fn footing(&self) -> Footing {
        let footing = self.continuity.lock().footing(|| self.view().revision());

        // No timeline can begin below this level, so a wait would gain nothing.
        if footing == Footing::Doubtful && self.status.lock().cluster.level() < Level::TIMELINES {
            return Footing::Sound(None);
        }
        footing
    }
}

/// Keeps the record of the incarnation current, and lets a follower learn from it. Never ends.
pub(crate) async fn keep_incarnation_record(
    shared: Arc<Shared>,
    journal: Arc<dyn Journal>,
    objects: Arc<dyn Objects>,
) {
    if shared.options.database.is_none() {
        return std::future::pending().await;
    }
    loop {
        if let Err(error) = update_record(&shared, &*journal, &*objects).await {
            tracing::debug!(%error, "cannot compare the database's incarnation with its record");
            tokio::time::sleep(RETRY).await;
        }

        let is_recorded = shared.continuity.lock().unrecorded().is_none();
        if is_recorded && shared.options.may_rest.is_some() {
            shared.ticked.notified().await;
        } else {
            tokio::time::sleep(RECORD_INTERVAL).await;
        }
    }
}

/// Does nothing while the record is known to name the present incarnation.
async fn update_record(
    shared: &Shared,
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<(), JournalError> {
    let Some(present) = shared.continuity.lock().unrecorded() else { return Ok(()) };
    let is_leader = shared.status.lock().role == Role::Leader;
    let is_settled = shared.continuity.lock().has_settled(present);

    if is_leader && is_settled {
        // The change was settled on the assumption that the journal has the leader's last entry.
        // This request fails if it does not, so a false account is never recorded.
        journal.tail().await?;
        incarnation::record(objects, present).await?;
        tracing::info!(
            place = present.place,
            branch = present.branch,
            run = present.run,
            "recorded the database's incarnation"
        );
        shared.continuity.lock().found_record(present);
    } else if is_settled {
        // Only a leader writes the record. This member looks at it again when it leads, because it
        // may not exist.
        shared.continuity.lock().accept(present);
    } else {
        // This member has a doubt, or has not judged the change because it does not lead. It checks
        // its own last entry, and then looks whether a leader has accounted for the change.
        journal.tail().await?;
        shared.continuity.lock().compared = Some(present);
        if incarnation::recorded(objects, present).await? == Some(present) {
            shared.continuity.lock().found_record(present);
        } else if is_leader {
            search_archive(shared, present).await;
        }
    }
    Ok(())
}

/// Has the owner look for the entries that `present` may have lost, unless that is done.
async fn search_archive(shared: &Shared, present: Incarnation) {
    let Some(check) = &shared.options.start_check else { return };
    if !shared.continuity.lock().needs_search(present) {
        return;
    }

    let has_found_entries = check.finds_lost_entries(&shared.view()).await;
    shared.continuity.lock().searched = Some(Search { incarnation: present, has_found_entries });
    shared.inbox.wake();
}
