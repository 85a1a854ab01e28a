//! Takes a client's connection to a member of its account, here or on another host.
//!
//! A connection for which there is no member yet is held, not refused: a gRPC client waits
//! patiently for a connection to become ready, but after a refusal it backs off for up to two
//! minutes.
//!
//! Forwarding copies bytes. So the GOAWAY of a member that moves reaches its clients through any
//! host, and their next connection is routed anew. The calls for a host that is silent wait here
//! (`links::relay`).
//!
//! A host on which the account is not placed loads a warm follower if it can, and forwards only if
//! that takes long. Such a client gets a GOAWAY when the follower serves.
//!
//! A client belongs with a copy in the region at which it enters. While that copy is loading, one
//! in another region serves the client, and sends it a GOAWAY when the nearer one has caught up.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::{AccountId, Host, Presence, placement};
use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use grpc::Peer;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::strangers;
use crate::accounts::visits;
use crate::catalogue::Hosts;
use crate::context::{Context, Stage};
use crate::detector::Verdicts;
use crate::links::link::{self, Entrance, LinkError, Purpose, Stream};
use crate::links::relay::Relay;
use crate::tables::call_log::Waiting;
use crate::tables::logins::Place;
use crate::tables::refusals::RefusalReason;
use crate::tables::residents::{CountedClient, Entry, FollowerSeat, Orders, Tenure, Visit};

/// The memory of a connection with its TLS, whether from a client or to another host.
pub(crate) const CONNECTION_BYTES: usize = 40 << 10;
/// How long a connection is held. gRPC's clients give up on one after 20 s, and open another.
const HOLD_LIMIT: Duration = Duration::from_secs(30);
/// The first and the longest pause between two attempts. A change of the hosts ends it early.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// A dead host is set down sooner than this. One that is still unreachable then is cut off from
/// this host, no third one helps, and this one runs a member of its own for the clients that it
/// has.
const STAND_IN_AFTER: Duration = Duration::from_secs(6);
/// The time that a region gets to accept a client, besides the round trips, before the next one is
/// asked as well. A copy that serves takes much less, and one that must be loaded mostly more.
const HEAD_START: Duration = Duration::from_millis(250);
/// The same for a warm follower.
const FOLLOWER_HEAD_START: Duration = Duration::from_secs(1);
/// How often a forwarded connection looks whether it could have a follower by now.
const FOLLOWER_POLL: Duration = Duration::from_secs(3);
/// How long a host in another region must stay lost before its connections are cut. One that was
/// only busy has answered again by then.
const LOST_TIME: Duration = Duration::from_millis(1500);
/// How long a client stays with a far copy if the one in its region has failed it.
const STRANDED_TIME: Duration = Duration::from_secs(5 * 60);

enum Destination {
    Here(Visit),
    There(Arc<Host>, Stream),
}

/// Why an attempt has found no member.
enum Miss {
    /// None of the account's hosts has answered.
    Unreachable,
    /// The account has failed, has no host, or is on its way to another.
    NotServing,
}

/// Serves a connection until it ends.
pub(crate) async fn serve_client(
    context: &Arc<Context>,
    id: AccountId,
    client: Stream,
    peer: Peer,
) {
    let Ok(mut place) = place_for(context, id, &peer) else { return };
    let budget = context.budget_of(id);
    let Some(mut charge) = budget.charge(budget::Purpose::Connection, CONNECTION_BYTES) else {
        return context.counters.refusals.note(id, RefusalReason::Connections);
    };

    let found = tokio::select! {
        biased;
        Some(()) = OptionFuture::from(place.as_mut().map(Place::evicted)) => return,
        found = Box::pin(timeout(HOLD_LIMIT, find(context, id, &peer))) => found,
    };
    match found {
        Ok(Some(Destination::Here(visit))) => {
            let entry = visit.entry();
            let _counted = CountedClient::new(&entry.direct_clients);
            serve_here(visit, place, client, peer, pending()).await;
        }
        Ok(Some(Destination::There(host, link))) => {
            // Only the other host sees the login, and closes the link if there is none.
            drop(place);
            charge.force(2 * CONNECTION_BYTES);
            let counted = Counted::new(&context.counters.forwarded);
            let mut relay = Relay::new(client);
            let is_silent = |it: &Verdicts| it.is_silent(&host.name);
            tokio::select! {
                biased;
                _ = relay.run(link, context.health.subscribe(), is_silent) => {}
                () = replaced(context, id, &host) => {}
                () = context.health.way_changed(&host) => {}
                () = other_way_opens(context, id, &host) => {}
                () = region_lost(context, id, &host, &peer) => {}
                never = ask_for_follower(context, id) => match never {},
            }
            Box::pin(relay.close(|| drop(counted))).await;
        }
        Ok(None) | Err(_) => {}
    }
}

/// The account has all the connections that may wait for their login.
struct NoPlace;

/// The place of a client that has to log in, and `None` for one with a certificate.
fn place_for(context: &Context, id: AccountId, peer: &Peer) -> Result<Option<Place>, NoPlace> {
    if peer.certificate.is_some() {
        return Ok(None);
    }
    context.logins.take(id, peer.address.map(|address| address.ip())).map(Some).ok_or(NoPlace)
}

async fn serve_here(
    visit: Visit,
    place: Option<Place>,
    stream: Stream,
    peer: Peer,
    shutdown: impl Future<Output = ()> + Send,
) {
    match place {
        Some(place) => Box::pin(strangers::serve(visit, place, stream, peer, shutdown)).await,
        None => visit.serve_client(stream, peer, shutdown).await,
    }
}

/// Returns `None` if the account is not active, or this host is closing.
async fn find(context: &Arc<Context>, id: AccountId, peer: &Peer) -> Option<Destination> {
    let _waiting = Waiting::new(&context.call_log, id);
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let began = Instant::now();
    let mut last_answer = began;
    let mut pause = FIRST_PAUSE;
    while context.stage() < Stage::Closing {
        hosts.mark_unchanged();
        let orders = context.orders(&context.catalogue.contents(), id)?;
        let is_cut_off = orders.hosts.iter().all(|host| context.health.is_cut_off(host));
        let is_unreachable = is_cut_off || last_answer.elapsed() > STAND_IN_AFTER;
        let stands_in = is_unreachable && may_stand_in(context, &orders);

        let attempt = async {
            if let Some(visit) = enter_follower(context, &orders).await {
                return Ok(Destination::Here(visit));
            }
            if stands_in {
                return open_here(context, id).await;
            }
            ask_regions(context, &orders, peer).await
        };
        tokio::select! {
            biased;
            attempt = attempt => match attempt {
                Ok(Destination::Here(visit)) if is_retired(context, &visit).await => {}
                Ok(destination) => return Some(destination),
                Err(Miss::NotServing) => last_answer = Instant::now(),
                Err(Miss::Unreachable) => {}
            },
            _ = hosts.changed() => continue,
        }

        // Each attempt may cost a handshake, and an account that waits may have many clients.
        let longest = LONGEST_PAUSE.max(began.elapsed() / 8);
        tokio::select! {
            biased;
            _ = hosts.changed() => {}
            () = sleep(pause) => pause = (pause * 2).min(longest),
        }
    }
    None
}

/// The members of a host that was frozen may have been retired, and find that out only by a read.
async fn is_retired(context: &Context, visit: &Visit) -> bool {
    let engine = &visit.door().services().engine;
    if context.is_shared() && context.health.freezes.has_just_thawed() {
        drop(Box::pin(engine.linearizable_view()).await);
    }
    engine.status().stop_reason.is_some()
}

/// `None` unless this host has a warm follower of the account, or gets one quickly.
async fn enter_follower(context: &Arc<Context>, orders: &Orders) -> Option<Visit> {
    let visitor = visits::follower(context, orders)?;
    let deadline = visitor.0.created + FOLLOWER_HEAD_START;
    timeout_at(deadline, visits::enter(visitor)).await.ok()?.ok()?
}

/// Has a warm follower loaded for a forwarded connection, as soon as there may be one.
async fn ask_for_follower(context: &Arc<Context>, id: AccountId) -> ! {
    loop {
        sleep(FOLLOWER_POLL).await;
        let orders = context.orders(&context.catalogue.contents(), id);
        drop(orders.and_then(|orders| visits::follower(context, &orders)));
    }
}

/// True if this host may serve an account whose hosts it cannot reach.
fn may_stand_in(context: &Context, orders: &Orders) -> bool {
    // A host that defers would take the lead from one that is alive and better placed.
    context.may_stand_in(&orders.account)
        && !orders.defers
        && !context.health.verdicts().has_failed_for(&orders.account.place.backend)
}

async fn open_here(context: &Arc<Context>, id: AccountId) -> Result<Destination, Miss> {
    visits::open(context, id).await.map(Destination::Here).map_err(|_| Miss::NotServing)
}

/// Asks the account's regions, the nearest first, and takes the first that accepts. A region that
/// is slow to answer stays in the race, because all of them may still have to load the account.
async fn ask_regions(
    context: &Arc<Context>,
    orders: &Orders,
    peer: &Peer,
) -> Result<Destination, Miss> {
    let mut miss = if orders.hosts.is_empty() { Miss::NotServing } else { Miss::Unreachable };
    let regions = by_nearness(context, orders);
    let own = regions.first().filter(|first| first.hosts[0].region == context.region());
    let has_own = own.is_some();
    let mut is_stranded =
        own.is_some_and(|own| own.hosts.iter().all(|host| context.health.is_lost(host)));

    let mut regions = regions.into_iter();
    let mut attempts = FuturesUnordered::new();
    loop {
        let mut patience = HEAD_START;
        if let Some(Region { round_trip, hosts }) = regions.next() {
            patience += link::ROUND_TRIPS * round_trip;
            let process = context.parts.identity.process;
            let entrance = Entrance { name: context.name().to_owned(), process, is_stranded };
            attempts.push(ask_hosts(context, orders, hosts, entrance, peer));
        }

        let has_more = regions.len() > 0;
        tokio::select! {
            biased;
            attempt = attempts.next() => match attempt {
                Some(Ok(destination)) => return Ok(destination),
                Some(Err(Miss::NotServing)) => miss = Miss::NotServing,
                Some(Err(Miss::Unreachable)) => {}
                None => return Err(miss),
            },
            () = sleep(patience), if has_more => {}
        }
        is_stranded |= has_own && attempts.is_empty();
    }
}

/// The hosts of an account in one region.
struct Region {
    /// Zero for this host's own.
    round_trip: Duration,
    /// In the order of the placement.
    hosts: Vec<Arc<Host>>,
}

fn by_nearness(context: &Context, orders: &Orders) -> Vec<Region> {
    // A copy that defers may have to wait long, so it must not hide the others of its region.
    let is_apart = |host: &Host| orders.defers && host.name == context.name();

    let mut regions: Vec<Region> = Vec::new();
    for host in orders.hosts.iter().filter(|host| !is_apart(host)) {
        if let Some(region) = regions.iter_mut().find(|it| it.hosts[0].region == host.region) {
            region.hosts.push(Arc::clone(host));
            continue;
        }
        let is_own = host.region == context.region();
        let round_trip = if is_own { Duration::ZERO } else { context.health.round_trip(host) };
        regions.push(Region { round_trip, hosts: vec![Arc::clone(host)] });
    }

    regions.sort_by_key(|region| (region.hosts[0].region != context.region(), region.round_trip));
    if let Some(own) = orders.hosts.iter().find(|host| is_apart(host)) {
        regions.insert(0, Region { round_trip: Duration::ZERO, hosts: vec![Arc::clone(own)] });
    }
    regions
}

async fn ask_hosts(
    context: &Arc<Context>,
    orders: &Orders,
    hosts: Vec<Arc<Host>>,
    entrance: Entrance,
    peer: &Peer,
) -> Result<Destination, Miss> {
    if hosts.iter().any(|host| host.name == context.name()) {
        return open_here(context, orders.account.id).await;
    }

    let mut miss = Miss::Unreachable;
    let is_hopeless =
        |host: &Host| host.region == context.region() && context.health.is_cut_off(host);
    for host in hosts.iter().filter(|host| !is_hopeless(host)) {
        let entrance = entrance.clone();
        let purpose = Purpose::Client { account: orders.account.id, entrance, client: peer.into() };
        match context.link(host, purpose).await {
            Ok(link) => return Ok(Destination::There(Arc::clone(host), link)),
            Err(LinkError::Refused(_)) => miss = Miss::NotServing,
            Err(LinkError::Unreachable(_)) => {}
        }
    }
    Err(miss)
}

/// Completes when others have the account of `host`, and it cannot tell its clients so. A machine
/// that has lost its power closes no connection, and they would wait for their keep-alive to fail.
async fn replaced(context: &Context, id: AccountId, host: &Host) {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    loop {
        let has_failed = {
            let contents = context.catalogue.contents();
            let listed = contents.hosts.get(&host.name).filter(|it| it.process == host.process);
            let Some(listed) = listed.filter(|it| !it.has_ended()) else { return };
            let account = contents.account_by_id(id);
            listed.presence == Presence::Down
                || account.is_some_and(|it| placement::is_excluded(&contents, it, &host.name))
        };
        // A host of an earlier release leaves its calls waiting.
        if has_failed && !context.catalogue.has_failover_level() {
            return;
        }
        tokio::select! {
            biased;
            _ = hosts.changed() => {}
            () = context.health.until(|it| it.is_lost(&host.name)), if has_failed => return,
        }
    }
}

/// Completes when `host` is cut off from this one, and the client would be served if it connected
/// again. Its watches would otherwise stay open, and silent, until TCP gives up.
async fn other_way_opens(context: &Context, id: AccountId, host: &Host) {
    let mut verdicts = context.health.subscribe();
    while verdicts.changed().await.is_ok() {
        if !context.health.is_cut_off(host) {
            continue;
        }
        let Some(orders) = context.orders(&context.catalogue.contents(), id) else { return };
        let mut reachable = orders.hosts.iter().filter(|it| !context.health.is_cut_off(it));
        if may_stand_in(context, &orders) || reachable.any(|it| it.region == host.region) {
            return;
        }
    }
}

/// Completes when `host` is in another region and is lost, and a copy in a third region or in this
/// one would take the client. If the database was lost with that region, nobody can set the host
/// down until the database is back, and the client should be with the other copy by then.
async fn region_lost(context: &Arc<Context>, id: AccountId, host: &Host, peer: &Peer) {
    if host.region == context.region() {
        return pending().await;
    }
    loop {
        context.health.loss(host).await;
        sleep(LOST_TIME).await;

        while context.health.is_lost(host) {
            let Some(mut orders) = context.orders(&context.catalogue.contents(), id) else { break };
            orders.hosts.retain(|other| other.region != host.region);
            let found = Box::pin(timeout(HOLD_LIMIT, ask_regions(context, &orders, peer))).await;
            if matches!(found, Ok(Ok(_))) && context.health.is_lost(host) {
                return;
            }
            sleep(LOST_TIME).await;
        }
    }
}

/// Serves a connection that another host has forwarded, until it ends or that host does.
pub(crate) async fn serve_forwarded(
    context: &Context,
    visit: Visit,
    entrance: &Entrance,
    link: Stream,
    peer: Peer,
) {
    let entry = visit.entry();
    let Ok(place) = place_for(context, entry.id, &peer) else { return };
    let go_away = async {
        tokio::select! {
            biased;
            () = entrance_closing(context, &entrance.name) => {}
            () = entrance_has_copy(context, &entry, entrance) => {}
            () = entrance_has_follower(&entry, entrance) => {}
            () = demoted(&entry) => {}
        }
    };
    tokio::select! {
        biased;
        () = serve_here(visit, place, link, peer, go_away) => {}
        () = entrance_gone(context, entrance) => {}
    }
}

/// Completes when the host at which a connection has entered has got a warm follower.
async fn entrance_has_follower(entry: &Entry, entrance: &Entrance) {
    // That host may have chosen to forward a moment before its follower began to serve.
    let began = Instant::now();
    let is_new = |seat: &FollowerSeat| {
        seat.host == entrance.name && seat.serves_since.is_some_and(|at| at + HEAD_START > began)
    };
    drop(entry.seats.subscribe().wait_for(|seats| seats.iter().any(is_new)).await);
}

/// Completes when the account has moved, and its member stays only for this host's own clients.
async fn demoted(entry: &Entry) {
    let mut tenure = entry.tenure.subscribe();
    drop(tenure.wait_for(|tenure| *tenure == Tenure::Owed).await);
    drop(tenure.wait_for(|tenure| *tenure != Tenure::Owed).await);
}

/// Completes when the connection has come from another region, and a copy there has caught up.
///
/// Only news from after the connection's start counts, so that no client is sent away as fast as it
/// comes.
async fn entrance_has_copy(context: &Context, entry: &Entry, entrance: &Entrance) {
    if entrance.is_stranded {
        sleep(STRANDED_TIME).await;
    }

    let host = context.catalogue.contents().hosts.get(&entrance.name).cloned();
    match host {
        // A release that publishes no detour does not route by region either.
        Some(host) if host.region != context.region() && host.detour_ms.is_some() => {
            entry.caught_up(&host.region).await;
        }
        _ => pending().await,
    }
}

/// Completes when the host at which a forwarded connection has entered is shutting down. That host
/// cannot send a GOAWAY of its own.
async fn entrance_closing(context: &Context, entrance: &str) {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let is_leaving = |host: &Arc<Host>| host.presence == Presence::Leaving;
    drop(hosts.wait_for(|hosts| hosts.get(entrance).is_some_and(is_leaving)).await);
}

/// Completes when that host is set down or starts again. If it has lost its power, its links stay
/// open, and would keep their accounts loaded.
///
/// Only a change of its record counts, because it forwards even if it cannot write that it is up.
async fn entrance_gone(context: &Context, entrance: &Entrance) {
    let running = |hosts: &Hosts| {
        let host = hosts.get(&entrance.name)?;
        (!host.has_ended()).then_some(host.process)
    };
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut known = running(&hosts.borrow_and_update());
    while hosts.changed().await.is_ok() {
        let present = running(&hosts.borrow_and_update());
        if present != known && present != Some(entrance.process) {
            return;
        }
        known = present;
    }
}

/// Adds one to a gauge for as long as it exists.
struct Counted<'a>(&'a AtomicU64);

impl<'a> Counted<'a> {
    fn new(gauge: &'a AtomicU64) -> Self {
        gauge.fetch_add(1, Relaxed);
        Self(gauge)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}
