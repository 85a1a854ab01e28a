//! Keeps a shared checkpoint from which a member with an empty disk can start.
//!
//! The journal may be trimmed up to the newest shared checkpoint. If that is missing, damaged or
//! outside the backend, the members' own disks are all that holds the store. Every member looks
//! for that at the beginning of an epoch and shows it in its status, and the leader shares another.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use journal::{Journal, JournalError, Objects};
use state::Command;
use storage::REPORTED;
use storage::checkpoint::can_rebuild;
use tokio::time::{Instant, sleep};

use super::handle::DriverSlot;
use super::membership::Membership;
use crate::commit::Shared;
use crate::status::Role;

/// The longest pause between two turns.
const PAUSE: Duration = Duration::from_secs(2);

/// Never ends.
pub(crate) async fn keep_shared_checkpoint(
    shared: Arc<Shared>,
    driver: DriverSlot,
    journal: Arc<dyn Journal>,
    objects: Arc<dyn Objects>,
) {
    let period = shared.options.look_for_reports_every;
    let mut sound_in = None;
    let mut next_look = Instant::now() + period;
    let mut next_remedy = Instant::now();
    let mut handovers = 0;

    loop {
        // While a store rests there are no ticks, so it makes no request for this.
        if sound_in.is_some() && !shared.status.lock().lacks_shared_checkpoint {
            shared.ticked.notified().await;
        }
        let (epoch, is_leader, has_packs, lacks_values) = {
            let status = shared.status.lock();
            let has_packs = status.checkpoint.0 > 0;
            (status.epoch, status.role == Role::Leader, has_packs, status.damage.damaged > 0)
        };

        if is_leader && has_packs && objects.is_shared() && Instant::now() >= next_look {
            next_look = Instant::now() + period;
            if has_damage_report(&*objects).await {
                sound_in = None;
            }
        }

        if sound_in != Some(epoch)
            && let Some(is_lacking) = lacks_checkpoint(&*journal, &*objects).await
        {
            shared.status.lock().lacks_shared_checkpoint = is_lacking;
            if !is_lacking {
                sound_in = Some(epoch);
            } else if is_leader && Instant::now() >= next_remedy {
                next_remedy = Instant::now() + period;
                if lacks_values {
                    hand_over(Membership { shared: &shared, driver: &driver }, handovers).await;
                    handovers += 1;
                } else {
                    share_another(&shared).await;
                }
            }
        }
        sleep(PAUSE.min(period)).await;
    }
}

/// True if a member has found a pack or a checkpoint damaged.
async fn has_damage_report(objects: &dyn Objects) -> bool {
    objects.names().await.is_ok_and(|names| names.iter().any(|name| name.ends_with(REPORTED)))
}

/// `None` if the backend does not answer.
async fn lacks_checkpoint(journal: &dyn Journal, objects: &dyn Objects) -> Option<bool> {
    if !objects.is_shared() {
        return Some(false);
    }
    match can_rebuild(journal, objects).await {
        Ok(is_whole) => Some(!is_whole),
        Err(JournalError::Damaged(_)) => Some(true),
        Err(_) => None,
    }
}

/// Has the commit loop share a checkpoint. Does not wait for the upload.
async fn share_another(shared: &Shared) {
    tracing::info!("the backend lacks a checkpoint that a new member can load; sharing one");

    // The useless checkpoint keeps its name, which is its slot. An idle store may still be at that
    // slot, so it first needs another entry. If that fails, any later entry will do.
    drop(shared.commit_internal(Command::LeaseRenew { ids: Vec::new() }).await);
    shared.lacks_shared_checkpoint.store(true, Ordering::Relaxed);
    shared.inbox.wake();
}

/// Makes another member the leader, because this one can neither heal its values from the shared
/// checkpoint nor share a new one without them. The successor may lack them too, so the members
/// take turns.
async fn hand_over(own: Membership<'_>, turn: usize) {
    let successor = {
        let status = own.shared.status.lock();
        let others = status.cluster.members().keys().filter(|id| **id != status.member);
        others.cycle().nth(turn).copied()
    };
    let Some(successor) = successor else { return };

    tracing::warn!(%successor, "the leader lacks values of a damaged pack, and hands over");
    if let Err(error) = own.transfer_leadership(Some(successor)).await {
        tracing::warn!(%successor, %error, "that member cannot lead; the next is tried later");
    }
}
