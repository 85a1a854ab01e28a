//! Replaces a shared checkpoint from which no empty member could start.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use journal::Objects;
use state::Command;

use super::Shared;
use crate::status::Role;
use crate::values::REPORTED;

/// How often a leader looks for reports of damaged packs. Each look lists the objects.
const INTERVAL: Duration = Duration::from_secs(60);

/// Has the commit loop share a checkpoint if the newest one, or a pack of it, is lost or damaged.
pub(crate) async fn replace_lost_checkpoint(shared: &Shared, objects: &dyn Objects) {
    if !crate::checkpoint::is_newest_lost(objects).await {
        return;
    }
    tracing::info!("the newest shared checkpoint cannot be read; sharing a new one");

    // The lost checkpoint keeps its name, which is its slot. An idle store may still be at that
    // slot, so it first needs another entry. If that fails, any later entry will do.
    drop(shared.commit_internal(Command::LeaseRenew { ids: Vec::new() }).await);
    shared.lacks_shared_checkpoint.store(true, Ordering::Relaxed);
    shared.inbox.wake();
}

/// Lets a leader act on the damage that other members find in its packs. Never ends.
pub(crate) async fn follow_damage_reports(shared: Arc<Shared>, objects: Arc<dyn Objects>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        // While a store rests there are no ticks, so it makes no request for this.
        shared.ticked.notified().await;

        let has_packs = {
            let status = shared.status.lock();
            status.role == Role::Leader && status.values.on_disk > 0
        };
        let Some(objects) = journal::if_shared(Some(&objects)).filter(|_| has_packs) else {
            continue;
        };
        let names = objects.names().await.unwrap_or_default();
        if names.iter().any(|name| name.ends_with(REPORTED)) {
            replace_lost_checkpoint(&shared, &*objects).await;
        }
    }
}
