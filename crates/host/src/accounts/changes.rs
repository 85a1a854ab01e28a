//! Passes changes of the catalogue on to the accounts that they concern, and removes the folders of
//! accounts that have left.

use std::sync::Arc;
use std::time::Duration;

use account::{AccountId, Contents, Presence};
use server::hosted::StoreName;
use tokio::time::sleep;

use crate::accounts::visits;
use crate::context::Context;

/// The time from a change to the next look at the folders. A host that returns within it finds the
/// others' folders as they were.
const TIDY_DELAY: Duration = Duration::from_secs(10);

/// Wakes only the accounts whose record or placement has changed, unless the hosts or the service
/// have.
pub(crate) async fn pass_on_changes(context: &Context) -> ! {
    let mut changes = context.catalogue.subscribe();
    let mut known = Arc::new(Contents::default());
    loop {
        let contents = Arc::clone(&changes.borrow_and_update());
        let concerns_all = contents.hosts != known.hosts
            || contents.exclusions != known.exclusions
            || contents.service != known.service;
        for entry in context.residents.all() {
            let record = |contents: &Contents| contents.account_by_id(entry.id).map(Arc::as_ptr);
            // An account that is in neither may have come and gone between the two.
            let is_same = record(&contents).is_some() && record(&contents) == record(&known);
            let declined_by = |contents: &Contents| contents.footprint(entry.id).declined_by;
            let has_new_footprint = contents.footprints.get(&entry.id).map(Arc::as_ptr)
                != known.footprints.get(&entry.id).map(Arc::as_ptr);
            let is_declined = has_new_footprint && declined_by(&contents) != declined_by(&known);
            if concerns_all || !is_same || is_declined {
                entry.nudge.send_replace(());
            }
        }

        known = contents;
        drop(changes.changed().await);
    }
}

/// With a shared journal, a folder is only a cache. It is of no use once its account belongs to
/// another host, and must not outlast the erasure of its account.
pub(crate) async fn tidy_folders(context: &Arc<Context>) -> ! {
    let mut changes = context.catalogue.subscribe();
    loop {
        sleep(TIDY_DELAY).await;
        changes.mark_unchanged();

        let mut is_done = false;
        if let Ok(contents) = context.catalogue.fresh().await {
            is_done = true;
            for store in context.parts.members.local_stores() {
                let StoreName::Account(id) = store else { continue };
                if !has_left(context, &contents, AccountId(id)) {
                    continue;
                }
                match context.residents.get(AccountId(id)) {
                    Some(_) => is_done = false,
                    None => visits::evict(context, AccountId(id)).await,
                }
            }
        }
        if is_done {
            drop(changes.changed().await);
        }
    }
}

fn has_left(context: &Context, contents: &Contents, id: AccountId) -> bool {
    // The folder of an account that is merely not listed stays. If the catalogue has gone back in
    // time, it may be all that is left of that account.
    if contents.is_erased(id) {
        return true;
    }

    if context.parts.members.keeps_lost_entries(StoreName::Account(id.0)) {
        return false;
    }

    // A host that was taken for dead gets its accounts back in a moment.
    let is_up = contents.hosts.get(context.name()).is_some_and(|own| own.presence == Presence::Up);
    let is_elsewhere = context.orders(contents, id).is_some_and(|it| !context.is_placed_here(&it));
    is_up && is_elsewhere
}
