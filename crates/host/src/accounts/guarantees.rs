//! Keeps memory for accounts to grow into, whatever their neighbours do.
//!
//! An account that declares its `memory` gets all of it on each host where it belongs, loaded or
//! not, or else none. What is kept is never taken back. So nothing is kept that the other accounts
//! of the host would need in order to be loaded at their present sizes.
//!
//! Every other account that is loaded has an equal share of the last eighth of the room.

use std::collections::BTreeMap;
use std::time::Duration;

use account::{AccountId, Contents};
use tokio::time::timeout;

use crate::context::{Context, Stage};

/// The pause between two attempts for memory that was not free.
const INTERVAL: Duration = Duration::from_secs(5);
/// So many quarters of the room can be guaranteed. Clients and the other accounts need the rest.
const QUARTERS: u64 = 3;

pub(crate) async fn keep_granted(context: &Context) -> ! {
    if !context.pool.has_limit() {
        std::future::pending::<!>().await;
    }
    context.reached(Stage::Serving).await;
    loop {
        let contents = context.catalogue.contents();
        grant(context);
        context.residents.all().iter().for_each(|entry| entry.budget.renew_share());
        drop(timeout(INTERVAL, context.catalogue.records_changed(&contents)).await);
    }
}

/// Brings the guarantees into line with the documents and the placement.
pub(crate) fn grant(context: &Context) {
    if !context.pool.has_limit() {
        return;
    }
    let contents = context.catalogue.contents();
    let declaring = contents.accounts().filter(|it| it.document.memory_bytes.is_some());
    let ids = declaring.map(|it| it.id).filter(|id| belongs_here(context, &contents, *id));
    let budgets = BTreeMap::from_iter(ids.map(|id| (id, context.budget_of(id))));

    let before = std::mem::replace(&mut *context.declared.lock(), budgets.clone());
    for (id, budget) in before {
        let kept = if budgets.contains_key(&id) { budget.limit() } else { 0 };
        budget.guarantee(budget.guaranteed().min(kept));
    }

    let mut lacking = Vec::from_iter(budgets.iter().filter(|(_, it)| it.guaranteed() < it.limit()));
    if lacking.is_empty() {
        return;
    }
    lacking.sort_by_key(|(_, budget)| budget.limit());

    let room = context.pool.room();
    let mut guaranteed: u64 = budgets.values().map(|budget| budget.guaranteed()).sum();
    let mut needs = needs(context, &contents);
    let mut needed: u64 = needs.values().sum();
    for (id, budget) in lacking {
        let had = budget.guaranteed();
        let more_needed = budget.limit().saturating_sub(needs.remove(id).unwrap_or(0));
        if guaranteed - had + budget.limit() > room / 4 * QUARTERS || needed + more_needed > room {
            continue;
        }

        budget.guarantee(budget.limit());
        guaranteed += budget.guaranteed() - had;
        needed += more_needed;
    }
}

fn belongs_here(context: &Context, contents: &Contents, id: AccountId) -> bool {
    context.orders(contents, id).is_some_and(|orders| context.is_placed_here(&orders))
}

/// What each account that belongs here needs for its data, or has been guaranteed.
fn needs(context: &Context, contents: &Contents) -> BTreeMap<AccountId, u64> {
    let sizes = contents.footprints.iter().map(|(id, footprint)| (*id, footprint.data_memory));
    let mut needs =
        BTreeMap::from_iter(sizes.filter(|(id, _)| belongs_here(context, contents, *id)));
    for (id, budget) in context.declared.lock().iter() {
        let need = needs.entry(*id).or_default();
        *need = budget.guaranteed().max(*need);
    }
    needs
}
