//! Keeps a leader from giving out revisions that a forgotten part of the history may have had.
//!
//! The leader passes [`may_order`] before it orders any command. If the database's incarnation or
//! the archive leaves a doubt, it first begins a timeline, which costs clients one list and is safe
//! whether or not anything was lost.

use std::sync::Arc;
use std::time::Duration;

use journal::{Journal, JournalError, Objects};
use state::{Command, Timeline};

use super::backlog::Batch;
use super::node::Node;
use super::shared::Shared;
use crate::incarnation::{self, Incarnation};
use crate::level::{check_command, next_level};
use crate::status::{Role, StopReason};

/// How often a member compares the database's incarnation with the recorded one. That needs no
/// request if they agree.
const RECORD_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after the database has failed to answer.
const RETRY: Duration = Duration::from_secs(1);

/// True if the leader may order commands. Otherwise it begins a timeline as soon as its pipeline
/// has drained.
///
/// `is_followed_by_all` tells whether every other member is connected to this one.
pub(crate) fn may_order(node: &mut Node, is_followed_by_all: impl FnOnce() -> bool) -> bool {
    let (epoch, revision) = (node.state().epoch(), node.state().revision());
    let doubt = node.shared.continuity.lock().doubt(epoch, revision, is_followed_by_all);
    let Some(doubt) = doubt else { return true };

    let shared = Arc::clone(&node.shared);
    let highest = revision.max(shared.continuity.lock().archived);
    let first = state::first_revision(shared.clock.wall(), highest);
    let command = Command::Timeline(Timeline { first: first.revision, base: None });
    if let Err(held_back) = check_command(&command, node.state().cluster(), shared.options.level) {
        if next_level(node.state().cluster(), shared.options.level).is_some() {
            // The leader raises the level at its next tick.
            return false;
        }
        tracing::error!(
            doubt,
            %held_back,
            "acknowledged writes may have been lost, and no new timeline can begin: run `meridian repair \
             --keep=database`, or restart the API servers and every other client that keeps a cache"
        );
        shared.continuity.lock().settle();
        return true;
    }

    if node.is_at_tail() && shared.continuity.lock().may_attempt(shared.clock.monotonic()) {
        tracing::warn!(
            doubt,
            last_revision = %revision,
            first_revision = %first.revision,
            clock_is_wrong = first.is_clock_wrong,
            "acknowledged writes may have been lost: beginning a new timeline, so that clients list again"
        );
        node.append(Batch::internal(vec![shared.internal(command)]));
    }
    false
}

/// True if a member that is not the leader may append. It leaves a doubt to the leader.
pub(crate) fn may_append_detached(node: &Node) -> bool {
    node.shared.continuity.lock().is_free_of_doubt(node.state().revision())
}

/// Lets appends reach the database's present incarnation, unless one in flight could give out a
/// revision that is in doubt. Such an append cannot be taken back, so the member then stops, and
/// begins a timeline after its next start.
pub(crate) fn admit_incarnation(node: &mut Node, is_followed_by_all: impl FnOnce() -> bool) {
    let shared = Arc::clone(&node.shared);
    let Some(database) = &shared.options.database else { return };
    let Some(present) = database.incarnation() else { return };
    let is_present = |known: Option<Incarnation>| known.is_some_and(|it| it.is_same(present));
    let mut continuity = shared.continuity.lock();
    if is_present(continuity.admitted) {
        return;
    }

    let (epoch, revision) = (node.state().epoch(), node.state().revision());
    let is_harmless = !node.pipeline.may_change_keys()
        || continuity.has_settled(present)
        || (node.role == Role::Leader
            && continuity.doubt(epoch, revision, is_followed_by_all).is_none());
    if is_harmless {
        continuity.admitted = Some(present);
        return database.append_only_to(present);
    }

    // A member that finds its own entries lost must end for that reason instead, because it then
    // saves its state.
    if is_present(continuity.compared) {
        drop(continuity);
        let why = "the journal's database has changed while an entry was on its way, and may have lost others";
        let error = node.stop(StopReason::Overtaken, why.to_owned());
        node.abort(&error);
    }
}

/// Keeps the record of the incarnation current, and lets a follower learn from it. Never ends.
pub(crate) async fn keep_record(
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
        tokio::time::sleep(RECORD_INTERVAL).await;
    }
}

async fn update_record(
    shared: &Shared,
    journal: &dyn Journal,
    objects: &dyn Objects,
) -> Result<(), JournalError> {
    let Some(present) = shared.continuity.lock().unrecorded() else { return Ok(()) };
    let is_leader = shared.status.lock().role == Role::Leader;
    let is_settled = shared.continuity.lock().has_settled(present);

    if is_leader && is_settled {
        // This fails if the journal lacks the member's last entry, which its account relies on.
        journal.tail().await?;
        incarnation::record(objects, present).await?;
        tracing::info!(?present, "recorded the database's incarnation");
        shared.continuity.lock().found_record(present);
    } else if is_settled {
        // Only a leader writes the record. This member looks at it again when it leads, because it
        // may not exist.
        shared.continuity.lock().accept(present);
    } else {
        journal.tail().await?;
        shared.continuity.lock().compared = Some(present);
        if incarnation::recorded(objects, present).await?.is_some_and(|it| it.is_same(present)) {
            shared.continuity.lock().found_record(present);
        }
    }
    Ok(())
}
