//! Keeps the catalogue's list of running hosts true.
//!
//! Each host writes that it is up, and probes every other. It cannot tell a dead host from one that
//! it merely cannot reach, so it first writes a suspicion. A host that lives sees that through the
//! journal, and answers by writing that it is up. One that does not answer is set down, and its
//! accounts belong to the others from that revision on.
//!
//! This file is a host's own part in that, and `probes` has its verdicts on the others.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use account::{Ailment, Change, Contents, Host, Presence};
use tokio::time::{Instant, timeout};

use crate::catalogue::CatalogueError;
use crate::context::{Context, Stage};
use crate::{checks, usage};

pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The pause before a host that has answered, and is still unreachable, is suspected again.
pub(crate) const SUSPICION_INTERVAL: Duration = Duration::from_secs(5);
/// How long members stay awake after a sign that another host may be writing to their journals. It
/// spans the time between two suspicions, so they stay awake for as long as a partition lasts.
pub(crate) const ALERT_TIME: Duration = Duration::from_secs(15);
/// A catalogue without a leader for this long is not just electing one.
const LEADERLESS_TIME: Duration = Duration::from_secs(2);

/// Publishes this host's record with the given presence.
pub(crate) async fn publish(context: &Context, presence: Presence) -> Result<(), CatalogueError> {
    let plan = |contents: &Contents| {
        let listed = contents.hosts.get(context.name());
        let is_drained = listed.is_some_and(|listed| listed.is_drained);
        let detour_ms = context.neighbours.own_detour_ms();
        let backends = context.parts.members.backend_addresses();
        let own =
            Host { presence, is_drained, detour_ms, backends, ..context.parts.identity.clone() };

        // Without a shared journal, any other host is this one under an earlier name.
        let mut changes = Vec::new();
        if !context.is_shared() {
            let others = contents.hosts.keys().filter(|name| **name != own.name);
            changes.extend(others.cloned().map(Change::RemoveHost));
        }

        // A process that stops must not overwrite the record of its successor, nor take back that
        // it is leaving.
        let is_allowed = match presence {
            Presence::Up => context.stage() < Stage::Leaving && !checks::stays_down(context),
            _ => listed.is_some_and(|listed| listed.process == own.process),
        };
        if !is_allowed {
            return Ok((changes, ()));
        }

        // The load goes in the same change as the host, because the placement tells the releases
        // apart by it.
        let load = contents.loads.get(context.name());
        if presence == Presence::Down {
            changes.push(Change::Load(own.name.clone(), None));
        } else if load.is_none_or(|load| load.process != own.process) {
            changes.push(Change::Load(own.name.clone(), Some(usage::memory_load(context))));
        }
        if listed.is_none_or(|listed| **listed != own) {
            changes.push(Change::Host(own));
        }
        Ok((changes, ()))
    };
    context.catalogue.change(plan).await
}

/// Registers this host, answers suspicions, and decides whether its members may rest. Once it has
/// tried to register, the host serves.
pub(crate) async fn stay_up(context: &Context) -> Infallible {
    // If the catalogue's member has started again, it may have missed a verdict on this host.
    let mut alert_until = Instant::now();
    if context.is_shared() && context.stage() == Stage::Serving {
        alert_until += ALERT_TIME;
    }

    if let Err(error) = publish(context, Presence::Up).await {
        tracing::warn!(%error, "cannot register this host yet");
    }
    context.advance(Stage::Serving);

    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut leader_seen = Instant::now();
    loop {
        let presence = hosts.borrow_and_update().get(context.name()).map(|own| {
            let is_this_process = own.process == context.parts.identity.process;
            if is_this_process { own.presence } else { Presence::Down }
        });
        let is_doubted = presence != Some(Presence::Up) && context.stage() == Stage::Serving;

        let door = context.catalogue.door();
        if door.is_some_and(|door| door.services().engine.cluster().has_leader()) {
            leader_seen = Instant::now();
        }
        if context.is_shared() && (is_doubted || leader_seen.elapsed() > LEADERLESS_TIME) {
            alert_until = Instant::now() + ALERT_TIME;
        }
        let may_rest = Instant::now() >= alert_until;
        context.may_rest.send_if_modified(|known| std::mem::replace(known, may_rest) != may_rest);

        let has_moved = |own: &Arc<Host>| own.backends != context.parts.members.backend_addresses();
        if presence == Some(Presence::Up)
            && hosts.borrow().get(context.name()).is_some_and(has_moved)
        {
            drop(publish(context, Presence::Up).await);
        }

        if is_doubted
            && !checks::stays_down(context)
            && publish(context, Presence::Up).await.is_ok()
        {
            tracing::warn!(
                "this host was not listed as up, and has registered again; if this repeats, check \
                 that the other hosts can reach its peer URL, and that it reaches the database"
            );
        } else if is_doubted || context.is_shared() {
            drop(timeout(PROBE_INTERVAL, hosts.changed()).await);
        } else {
            tokio::select! {
                biased;
                _ = hosts.changed() => {}
                () = context.shared() => {}
            }
        }
    }
}

/// Wakes the members of a host that cannot be reached, through the journal. This one runs a member
/// of an account that the other has too, and a resting member would not notice its writes.
pub(crate) async fn alert(context: &Context, host: &Host) {
    // Each answer changes the orders of the account, which then tries that host again at once.
    if context.neighbours.was_alerted_within(host, SUSPICION_INTERVAL) {
        return;
    }

    let is_up = |_: &Contents, listed: &Arc<Host>| listed.presence == Presence::Up;
    // If the catalogue is unavailable, that wakes them as well.
    if set_presence(context, host, Presence::Suspected, None, is_up).await == Ok(true) {
        context.neighbours.note_alert(host);
    }
}

/// Sets the presence of that very process of `host`, if its present record `allows` it. Returns
/// true if it did.
pub(crate) async fn set_presence(
    context: &Context,
    host: &Host,
    presence: Presence,
    ailment: Option<Ailment>,
    allows: impl Fn(&Contents, &Arc<Host>) -> bool + Send + Sync,
) -> Result<bool, CatalogueError> {
    let plan = |contents: &Contents| {
        let listed = contents.hosts.get(&host.name);
        let listed = listed.filter(|it| it.process == host.process && allows(contents, it));
        let change =
            listed.map(|listed| Change::Host(Host { presence, ailment, ..Host::clone(listed) }));
        Ok((change.into_iter().collect(), listed.is_some()))
    };
    context.catalogue.change(plan).await
}
