//! Takes a client's connection to a member of its account, here or on another host.
//!
//! A connection for which there is no member yet is held, not refused: a gRPC client waits
//! patiently for a connection to become ready, but after a refusal it backs off for up to two
//! minutes.
//!
//! Forwarding copies bytes, and knows nothing of HTTP/2. So the GOAWAY of a member that moves
//! reaches its clients through any host, and their next connection is routed anew.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::{AccountId, Host, Presence};
use grpc::Peer;
use tokio::time::{Instant, sleep, timeout};

use crate::catalogue::Hosts;
use crate::context::{Context, Stage};
use crate::link::{Entrance, LinkError, Purpose, Stream};
use crate::relay::relay;
use crate::residence;
use crate::residents::{Orders, Visit};

/// How long a connection is held. gRPC's clients give up on one after 20 s, and open another.
const HOLD_LIMIT: Duration = Duration::from_secs(30);
/// The first and the longest pause between two attempts. A change of the hosts ends it early.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// A dead host is set down sooner than this. One that is still unreachable then is cut off from
/// this host only, and this one runs a member of its own for the clients that it has.
const STAND_IN_AFTER: Duration = Duration::from_secs(6);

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
    match Box::pin(timeout(HOLD_LIMIT, find(context, id, &peer))).await {
        Ok(Some(Destination::Here(visit))) => {
            visit.serve_client(client, peer, std::future::pending()).await;
        }
        Ok(Some(Destination::There(host, link))) => forward(context, &host, client, link).await,
        Ok(None) | Err(_) => {}
    }
}

/// Returns `None` if the account is not active, or this host is closing.
async fn find(context: &Arc<Context>, id: AccountId, peer: &Peer) -> Option<Destination> {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut last_answer = Instant::now();
    let mut pause = FIRST_PAUSE;
    while context.stage() < Stage::Closing {
        hosts.mark_unchanged();
        let orders = context.orders(&context.catalogue.contents(), id)?;
        let stands_in =
            last_answer.elapsed() > STAND_IN_AFTER && context.may_stand_in(&orders.account);

        let attempt = async {
            if context.is_placed_here(&orders) || stands_in {
                let visit = residence::open(context, id).await;
                return visit.map(Destination::Here).map_err(|_| Miss::NotServing);
            }
            ask_hosts(context, &orders, peer).await
        };
        tokio::select! {
            biased;
            attempt = attempt => match attempt {
                Ok(destination) => return Some(destination),
                Err(Miss::NotServing) => last_answer = Instant::now(),
                Err(Miss::Unreachable) => {}
            },
            _ = hosts.changed() => continue,
        }

        tokio::select! {
            biased;
            _ = hosts.changed() => {}
            () = sleep(pause) => pause = (pause * 2).min(LONGEST_PAUSE),
        }
    }
    None
}

async fn ask_hosts(context: &Context, orders: &Orders, peer: &Peer) -> Result<Destination, Miss> {
    let mut miss = if orders.hosts.is_empty() { Miss::NotServing } else { Miss::Unreachable };
    for host in &orders.hosts {
        let process = context.parts.identity.process;
        let entrance = Entrance { name: context.name().to_owned(), process };
        let purpose = Purpose::Client { account: orders.account.id, entrance, client: peer.into() };
        match context.link(host, purpose).await {
            Ok(link) => return Ok(Destination::There(Arc::clone(host), link)),
            Err(LinkError::Refused(_)) => miss = Miss::NotServing,
            Err(LinkError::Unreachable(_)) => {}
        }
    }
    Err(miss)
}

async fn forward(context: &Context, host: &Host, mut client: Stream, mut link: Stream) {
    let _counted = Counted::new(&context.counters.forwarded);

    // A machine that has lost its power closes no connection, and the client would wait for its
    // own keep-alive to fail.
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let is_gone =
        |listed: &Arc<Host>| listed.process != host.process || listed.presence == Presence::Down;
    let gone = async {
        drop(hosts.wait_for(|hosts| hosts.get(&host.name).is_none_or(is_gone)).await);
    };

    tokio::select! {
        biased;
        _ = relay(&mut client, &mut link) => {}
        () = gone => {}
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
    tokio::select! {
        biased;
        () = visit.serve_client(link, peer, entrance_closing(context, &entrance.name)) => {}
        () = entrance_gone(context, entrance) => {}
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
        (host.presence != Presence::Down).then_some(host.process)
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
