//! Answers the links that other hosts open.

use std::io;
use std::sync::Arc;

use account::{AccountId, Contents};
use futures::future::OptionFuture;
use server::hosted::Door;
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;

use crate::accounts::{seats, visits};
use crate::context::{Context, Stage};
use crate::health::probes;
use crate::links::link::{self, Answer, Entrance, Processes, Purpose, Request, Stream};
use crate::links::pass_through::pass_through;
use crate::routing::route;
use crate::routing::route::CONNECTION_BYTES;
use crate::tables::refusals::RefusalReason;
use crate::tables::residents::Visit;

/// What is done with a link that is accepted.
enum Accepted {
    /// The answer was all.
    Done,
    Probes,
    Peer(Door),
    Follower(Visit),
    Client {
        visit: Visit,
        entrance: Entrance,
        peer: grpc::Peer,
    },
    Admin,
    Bypass(Stream),
}

/// Serves one link until it ends. Those for the admin API are sent to `admin`.
pub(crate) async fn serve(
    context: &Arc<Context>,
    admin: &mpsc::Sender<Stream>,
    mut stream: Stream,
) -> io::Result<()> {
    let request = link::request(&mut stream).await?;

    // A link counts from here on, because it may wait long for its account to load.
    let Some(account) = request.purpose.client_of() else {
        let _reserved = context.link_shares.reserve();
        return Box::pin(answer(context, admin, stream, request)).await;
    };

    // Each entrance limits only the connections that it has itself. Those of several entrances
    // together could take all links of this host.
    let budget = context.budget_of(account);
    let connections = if matches!(request.purpose, Purpose::Bypass { .. }) { 3 } else { 1 };
    let charge = budget.charge(budget::Purpose::Connection, connections * CONNECTION_BYTES);
    let Some(place) = charge.as_ref().and_then(|_| context.link_shares.take(account).ok()) else {
        context.counters.refusals.note(account, RefusalReason::Connections);
        let why = "the account has too many connections on that host".to_owned();
        return link::send(&mut stream, &Answer::Refused(why)).await;
    };
    tokio::select! {
        biased;
        () = place.evicted() => Ok(()),
        served = Box::pin(answer(context, admin, stream, request)) => served,
    }
}

async fn answer(
    context: &Arc<Context>,
    admin: &mpsc::Sender<Stream>,
    mut stream: Stream,
    request: Request,
) -> io::Result<()> {
    let caller = request.processes.map(|processes| processes.caller);

    // The other host sends nothing before the answer, so a read ends only if it has given up. It
    // asks again and again while a large account loads, and those links must not pile up.
    let accepted = tokio::select! {
        biased;
        accepted = Box::pin(accept(context, request)) => accepted,
        _ = stream.read_u8() => return Ok(()),
    };
    let accepted = match accepted {
        Ok(accepted) => accepted,
        Err(why) => return link::send(&mut stream, &Answer::Refused(why)).await,
    };
    link::send(&mut stream, &Answer::Accepted).await?;

    match accepted {
        Accepted::Done => {}
        Accepted::Probes => probes::answer_probes(context, stream, caller).await?,
        Accepted::Peer(door) => {
            // The members of an account leave it to their hosts to notice that a link has broken.
            let caller = context.host_of(caller);
            let in_doubt = caller.as_ref().map(|caller| context.health.link_in_doubt(caller));
            tokio::select! {
                biased;
                () = Box::pin(door.serve_peer(stream)) => {}
                Some(()) = OptionFuture::from(in_doubt) => {}
            }
        }
        Accepted::Follower(visit) => {
            if let Some(follower) = context.host_of(caller) {
                Box::pin(seats::serve(context, visit, &follower, stream)).await?;
            }
        }
        Accepted::Client { visit, entrance, peer } => {
            route::serve_forwarded(context, visit, &entrance, stream, peer).await;
        }
        Accepted::Admin => drop(admin.send(stream).await),
        Accepted::Bypass(mut onward) => pass_through(&mut stream, &mut onward).await?,
    }
    Ok(())
}

/// The error is the reason for the other host's log.
async fn accept(context: &Arc<Context>, request: Request) -> Result<Accepted, String> {
    if let Some(meant) = request.to
        && meant != context.name()
    {
        return Err(format!("the host at this address is {}, not {meant}", context.name()));
    }

    if let Some(processes) = request.processes {
        check_same_catalogue(context, processes).await?;
    } else if !matches!(request.purpose, Purpose::CataloguePeer)
        && context.catalogue.requires_introductions()
    {
        return Err("the service is at a level that the caller's release does not have".to_owned());
    }

    let not_running = || "the store has no running member on that host".to_owned();
    match request.purpose {
        Purpose::Probe => Ok(Accepted::Probes),
        Purpose::Admin => Ok(Accepted::Admin),
        Purpose::Bypass { to, .. } => {
            let host = context.catalogue.contents().hosts.get(&to).cloned();
            let host = host.ok_or_else(|| format!("it knows no host {to}"))?;
            context.links.connect(&host).await.map(Accepted::Bypass).map_err(|it| it.to_string())
        }
        Purpose::CataloguePeer => {
            context.catalogue.door().map(Accepted::Peer).ok_or_else(not_running)
        }
        Purpose::AccountPeer(id) => {
            let door = context.residents.get(id).and_then(|entry| entry.peer_door.lock().clone());
            door.map(Accepted::Peer).ok_or_else(not_running)
        }
        Purpose::Client { account, entrance, client } => {
            let visit = open_if_placed(context, account).await?;
            Ok(Accepted::Client { visit, entrance, peer: client.into() })
        }
        Purpose::Load(id) => {
            // The asking host has a member too, and may have appended without reaching this one.
            // A member that rests finds that out only by a read.
            let visit = open_if_placed(context, id).await?;
            let caught_up = visit.door().services().engine.linearizable_view().await;
            caught_up.map(|_| Accepted::Done).map_err(|error| error.to_string())
        }
        Purpose::Follow(id) => open_if_placed(context, id).await.map(Accepted::Follower),
        Purpose::AwaitEnforced(revision) => {
            drop(context.enforced.subscribe().wait_for(|enforced| *enforced >= revision).await);
            Ok(Accepted::Done)
        }
        Purpose::AwaitUnloaded(id) => {
            // After this read no new member starts, because the account is not active.
            context.catalogue.fresh().await.map_err(|error| error.to_string())?;
            if let Some(entry) = context.residents.get(id) {
                context.residents.gone(&entry).await;
            }
            Ok(Accepted::Done)
        }
    }
}

/// Refuses a caller that does not read and write the same catalogue as this host.
async fn check_same_catalogue(context: &Context, processes: Processes) -> Result<(), String> {
    if processes.callee != context.parts.identity.process {
        return Err("another process has that host's name and address now".to_owned());
    }

    let lists_caller =
        |contents: &Contents| contents.hosts.values().any(|it| it.process == processes.caller);
    if lists_caller(&context.catalogue.contents()) {
        return Ok(());
    }
    // The caller may have registered a moment ago.
    if lists_caller(&*context.catalogue.fresh().await.map_err(|error| error.to_string())?) {
        return Ok(());
    }
    Err("its catalogue does not list this host, which has not registered or runs on a copy"
        .to_owned())
}

/// One of the two hosts may be behind in the catalogue. If it is this one, it catches up. If it is
/// the other, that one is refused, and asks the right host a moment later.
async fn open_if_placed(context: &Arc<Context>, id: AccountId) -> Result<Visit, String> {
    let is_placed = || {
        let orders = context.orders(&context.catalogue.contents(), id);
        context.stage() < Stage::Leaving && orders.is_some_and(|it| context.is_placed_here(&it))
    };
    let mut hosts = context.catalogue.subscribe_to_hosts();
    if !is_placed() {
        // While the catalogue is unavailable, the news can only come from the failure detector.
        tokio::select! {
            biased;
            fresh = context.catalogue.fresh() => drop(fresh.map_err(|error| error.to_string())?),
            () = async { while hosts.changed().await.is_ok() && !is_placed() {} } => {}
        }
    }
    if !is_placed() {
        return Err("the account does not belong on that host".to_owned());
    }
    visits::open(context, id).await.map_err(|why| why.to_string())
}
