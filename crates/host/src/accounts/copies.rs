//! Has the copies of an account on other hosts loaded, and in the right order.
//!
//! A member that starts and finds no leader takes the lead. So a copy that is far from the journal,
//! or on an observer, *defers* to the account's first host: it starts only once the account serves
//! there or on another near host, and keeps it loaded there for as long as it runs itself.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use account::Host;
use futures::future::join_all;
use tokio::sync::SemaphorePermit;
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::detector::Interest;
use crate::links::link::{LinkError, Purpose};
use crate::tables::residents::{Entry, Orders};

/// How long a host waits for another to load an account. That host goes on loading after it, so a
/// large account merely takes several attempts.
pub(crate) const LOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time for which a copy may be missing on a host that is up.
const COPY_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after the near hosts have not answered, or have refused.
const PAUSE: Duration = Duration::from_secs(1);

/// Has the account's other hosts load it and keep it, for as long as it has clients here.
pub(crate) async fn keep(context: &Context, entry: &Entry, orders: &Orders) -> ! {
    let others = orders.hosts.iter().enumerate().filter(|(_, host)| host.name != context.name());
    let backend = &orders.account.place.backend;
    let interest = |(_, host): (_, &Arc<Host>)| context.health.take_interest(&host.name, backend);
    let _interests: Vec<Interest> = others.clone().map(interest).collect();

    // A follower's seat keeps the account loaded on the first host.
    let keepers = others.filter(|(rank, _)| *rank > 0 || context.is_placed_here(orders)).map(
        |(rank, host)| {
            let need = if rank == 0 && orders.defers { Need::Always } else { Need::WithClients };
            keep_at(context, entry, host, need)
        },
    );
    join_all(keepers).await;
    pending().await
}

/// When the copy on another host is needed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Always,
    WithClients,
}

/// Each host has a loop of its own, so that one that is slow or cut off holds up no other.
async fn keep_at(context: &Context, entry: &Entry, host: &Host, need: Need) -> ! {
    let interval = context.parts.unload_after / 3;

    // Only clients count. The request of another copy is a visitor too, and the copies would keep
    // each other loaded for ever. The first host defers to none, so `Always` makes no such circle.
    let mut clients = entry.clients.subscribe();
    loop {
        if need == Need::WithClients {
            drop(clients.wait_for(|count| *count > 0).await);
        }
        match timeout(LOAD_TIMEOUT, context.link(host, Purpose::Load(entry.id))).await {
            Ok(Ok(_)) => entry.note_caught_up(&host.region),
            Ok(Err(_)) => {}
            Err(_) => continue,
        }

        // Without clients nobody waits for the copy, and it must only not be unloaded.
        let has_clients = *clients.borrow() > 0;
        sleep(if has_clients { interval.min(COPY_INTERVAL) } else { interval }).await;
    }
}

/// Makes one attempt to load the account on a host to which this one defers. Returns the turn in
/// which its own copy may start, or `None` if none of them has answered.
///
/// A host that cannot be reached may well be serving. If it is not, it is soon set down, and the
/// account has other hosts.
pub(crate) async fn await_leader<'a>(
    context: &'a Context,
    orders: &Orders,
) -> Option<SemaphorePermit<'a>> {
    let contents = context.catalogue.contents();
    let mut is_refused = false;
    for host in &orders.hosts {
        if !context.defers_to(&contents, host) {
            continue;
        }
        match timeout(LOAD_TIMEOUT, context.link(host, Purpose::Load(orders.account.id))).await {
            Ok(Ok(_)) => return context.far_loads.acquire().await.ok(),
            Ok(Err(LinkError::Refused(_))) => is_refused = true,
            Ok(Err(LinkError::Unreachable(_))) | Err(_) => {}
        }
    }

    // After a refusal, either the account has failed there, and this copy is all that its clients
    // have. Or the orders are out of date, and the caller gets new ones during the pause.
    sleep(PAUSE).await;
    if is_refused { context.far_loads.acquire().await.ok() } else { None }
}
