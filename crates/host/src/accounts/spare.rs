//! Takes the memory of warm followers back before any other account would miss it.

use std::cmp::Reverse;
use std::sync::Arc;

use futures::future::join_all;
use server::serve::DRAIN;
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::detector::times::BEAT;
use crate::tables::residents::{Entry, Tenure};

/// The followers on this host with their claims: first those that are leaving, then the largest.
fn followers(context: &Context) -> Vec<(Arc<Entry>, u64)> {
    let all = context.residents.all().into_iter().filter(|entry| entry.is_spare());
    let mut all = Vec::from_iter(all.map(|entry| (Arc::clone(&entry), entry.budget.claimed())));
    all.sort_by_cached_key(|(entry, bytes)| (!is_evicted(entry), Reverse(*bytes)));
    all
}

fn is_evicted(entry: &Entry) -> bool {
    *entry.tenure.borrow() == Tenure::Evicted
}

/// Does nothing if the account has been placed here meanwhile.
pub(super) fn evict(entry: &Entry) {
    entry.tenure.send_if_modified(|tenure| {
        let is_spare = *tenure == Tenure::Spare;
        if is_spare {
            *tenure = Tenure::Evicted;
        }
        is_spare
    });
}

/// The memory that followers have claimed.
pub(super) fn in_use(context: &Context) -> u64 {
    followers(context).iter().map(|(_, bytes)| bytes).sum()
}

/// Evicts followers when memory is no longer spare. Without any it has no timer.
pub(crate) async fn keep_free(context: &Context) -> ! {
    loop {
        let followers = followers(context);
        if followers.is_empty() {
            context.has_new_follower.notified().await;
        }

        let mut spare = context.pool.spare();
        for (entry, bytes) in followers {
            if is_evicted(&entry) || !spare.keeps_follower(bytes) {
                evict(&entry);
                spare = spare.without(bytes);
            }
        }
        sleep(2 * BEAT).await;
    }
}

/// Has followers leave until `needed` bytes are free, or none is left.
pub(super) async fn make_room(context: &Context, needed: u64) {
    let mut missing =
        context.pool.claimed().saturating_add(needed).saturating_sub(context.pool.room());
    if missing == 0 {
        return;
    }

    let mut leaving = Vec::new();
    for (entry, bytes) in followers(context) {
        if missing > 0 {
            evict(&entry);
            missing = missing.saturating_sub(bytes);
            leaving.push(entry);
        }
    }
    drop(timeout(DRAIN, join_all(leaving.iter().map(|it| context.residents.gone(it)))).await);
}
