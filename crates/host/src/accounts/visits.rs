//! The ways to an account's member on this host. The first visitor starts its `residence`.

use std::sync::Arc;

use account::{AccountId, Throughput};

use super::{followers, residence};
use crate::context::{Context, Stage};
use crate::tables::residents::{Entry, Orders, ResidentState, Tenure, Unavailable, Visit, Visitor};

/// Waits until the account serves on this host, and loads it if necessary.
pub(crate) async fn open(context: &Arc<Context>, id: AccountId) -> Result<Visit, Unavailable> {
    loop {
        let visitor = arrive(context, id)?;
        let entry = Arc::clone(&visitor.0);
        if let Some(visit) = enter(visitor).await? {
            return Ok(visit);
        }
        // The next member needs the folder of this one.
        context.residents.gone(&entry).await;
    }
}

/// Visits the account's warm follower on this host, and has one loaded if there may be one.
pub(crate) fn follower(context: &Arc<Context>, orders: &Orders) -> Option<Visitor> {
    if !followers::is_allowed(context, orders) || context.has_given_up(orders) {
        return None;
    }
    // A host that is cut off from all would not learn that the client's certificate is revoked.
    let lacks_catalogue = context.health.verdicts().own_fault().is_some();
    if lacks_catalogue && context.health.is_lost(&orders.hosts[0]) {
        return None;
    }

    let account = &orders.account;
    let is_possible = match context.residents.get(account.id) {
        Some(entry) => *entry.tenure.borrow() != Tenure::Evicted,
        None => followers::may_start(context, orders),
    };
    let throughput = account.document.throughput;
    is_possible
        .then(|| visit(context, account.id, throughput, ResidentState::Loading, Tenure::Spare))
}

/// Waits until the member serves. `None` if it leaves instead.
pub(crate) async fn enter(visitor: Visitor) -> Result<Option<Visit>, Unavailable> {
    let mut states = visitor.0.state.subscribe();
    loop {
        let state = states.borrow_and_update().clone();
        match (state, visitor.0.open_door()) {
            (_, Some(door)) => return Ok(Some(Visit::new(door, visitor))),
            (ResidentState::Failed(why), _) => return Err(Unavailable::Failed(why)),
            (ResidentState::Waiting(why), _) => return Err(Unavailable::Waiting(why)),
            (ResidentState::Leaving, _) => return Ok(None),
            _ => drop(states.changed().await),
        }
    }
}

fn arrive(context: &Arc<Context>, id: AccountId) -> Result<Visitor, Unavailable> {
    if context.stage() == Stage::Closing {
        return Err(Unavailable::Stopping);
    }
    let orders = context.orders(&context.catalogue.contents(), id).ok_or(Unavailable::Inactive)?;
    if orders.hosts.is_empty() {
        return Err(Unavailable::NoHost);
    }
    if context.has_given_up(&orders) {
        return Err(Unavailable::Stopping);
    }
    Ok(visit(context, id, orders.account.document.throughput, ResidentState::Loading, Tenure::Owed))
}

/// Removes the folder of an account that belongs elsewhere or is erased. It goes through the
/// table, so that a client that arrives meanwhile waits for it.
pub(crate) async fn evict(context: &Arc<Context>, id: AccountId) {
    let unused = Throughput { floor: 0, ceiling: None };
    let visitor = visit(context, id, unused, ResidentState::Leaving, Tenure::Owed);
    let entry = Arc::clone(&visitor.0);
    drop(visitor);
    if entry.is_leaving() {
        context.residents.gone(&entry).await;
    }
}

/// Visits an account. If it has no entry, it gets one in this `state`, and a task.
fn visit(
    context: &Arc<Context>,
    id: AccountId,
    throughput: Throughput,
    state: ResidentState,
    tenure: Tenure,
) -> Visitor {
    let budget = context.budget_of(id);
    context.residents.visit(id, || {
        let entry =
            Arc::new(Entry::new(id, context.scheduler.share(throughput), budget, state, tenure));
        residence::spawn(context, &entry);
        entry
    })
}
