//! Replaces a shared checkpoint from which no empty member could start.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use journal::Objects;
use state::Command;

use super::handle::DriverSlot;
use super::membership::Membership;
use crate::checkpoint::is_newest_lost;
use crate::commit::Shared;
use crate::status::Role;
use crate::values::REPORTED;

/// Has the commit loop share a checkpoint if the newest one, or a pack of it, is lost or damaged.
pub(crate) async fn replace_lost_checkpoint(shared: &Shared, objects: &dyn Objects) {
    if !is_newest_lost(objects).await {
        return;
    }
    tracing::info!("the newest shared checkpoint cannot be read; sharing a new one");

    // The lost checkpoint keeps its name, which is its slot. An idle store may still be at that
    // slot, so it first needs another entry. If that fails, any later entry will do.
    drop(shared.commit_internal(Command::LeaseRenew { ids: Vec::new() }).await);
    shared.lacks_shared_checkpoint.store(true, Ordering::Relaxed);
    shared.inbox.wake();
}

/// Lets a leader act on the damage that members find in the packs. Never ends.
pub(crate) async fn follow_damage_reports(
    shared: Arc<Shared>,
    driver: DriverSlot,
    objects: Arc<dyn Objects>,
) {
    let mut handovers = 0;
    loop {
        tokio::time::sleep(shared.options.look_for_reports_every).await;
        // While a store rests there are no ticks, so it makes no request for this.
        shared.ticked.notified().await;

        let (has_packs, lacks_values) = {
            let status = shared.status.lock();
            (status.role == Role::Leader && status.values.on_disk > 0, status.damage.damaged > 0)
        };
        let Some(objects) = journal::if_shared(Some(&objects)).filter(|_| has_packs) else {
            continue;
        };
        let names = objects.names().await.unwrap_or_default();
        if !names.iter().any(|name| name.ends_with(REPORTED)) {
            continue;
        }

        if !lacks_values {
            replace_lost_checkpoint(&shared, &*objects).await;
        } else if is_newest_lost(&*objects).await {
            hand_over(Membership { shared: &shared, driver: &driver }, handovers).await;
            handovers += 1;
        }
    }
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
