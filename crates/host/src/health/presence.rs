//! Keeps this host's own record in the catalogue true.
//!
//! Another host cannot tell a dead host from one that it merely cannot reach, so it first writes a
//! suspicion. This one sees that through the journal, and answers by writing that it is up.

use std::sync::Arc;

use account::{Change, Contents, Host, Presence};
use tokio::time::timeout;

use super::verdicts;
use crate::accounts::{claims, guarantees, usage};
use crate::catalogue::CatalogueError;
use crate::context::{Context, Stage};
use crate::detector::Observation;
use crate::detector::times::SLOW_BEAT;

/// Publishes this host's record with the given presence.
pub(crate) async fn publish(context: &Context, presence: Presence) -> Result<(), CatalogueError> {
    let plan = |contents: &Contents| {
        let listed = contents.hosts.get(context.name());
        let is_drained = listed.is_some_and(|listed| listed.is_drained);
        let detour_ms = context.health.own_extra_rtt_ms();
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
            Presence::Up => context.stage() < Stage::Leaving && !stays_down(context),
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

/// The detector is asked anew, because it may not have seen the newest mark on this host.
fn stays_down(context: &Context) -> bool {
    verdicts::update(context);
    context.health.verdicts().stays_down
}

/// Registers this host and answers suspicions. Once it has tried to register, the host serves.
pub(crate) async fn stay_up(context: &Context) -> ! {
    // If the catalogue's member has started again, it may have missed a mark on this host.
    if context.is_shared() && context.stage() == Stage::Serving {
        context.health.observe(Observation::Doubted);
    }

    if let Err(error) = publish(context, Presence::Up).await {
        tracing::warn!(%error, "cannot register this host yet");
    }
    if context.stage() == Stage::Starting {
        claims::keep(context);
        guarantees::grant(context);
    }
    context.advance(Stage::Serving);

    let mut hosts = context.catalogue.subscribe_to_hosts();
    loop {
        let presence = hosts.borrow_and_update().get(context.name()).map(|own| {
            let is_this_process = own.process == context.parts.identity.process;
            if is_this_process { own.presence } else { Presence::Down }
        });
        let is_doubted = presence != Some(Presence::Up) && context.stage() == Stage::Serving;

        if is_doubted && context.is_shared() {
            context.health.observe(Observation::Doubted);
        }

        let has_moved = |own: &Arc<Host>| own.backends != context.parts.members.backend_addresses();
        if presence == Some(Presence::Up)
            && hosts.borrow().get(context.name()).is_some_and(has_moved)
        {
            drop(publish(context, Presence::Up).await);
        }

        if is_doubted && !stays_down(context) && publish(context, Presence::Up).await.is_ok() {
            tracing::warn!(
                "this host was not listed as up, and has registered again; if this repeats, check \
                 that the other hosts can reach its peer URL, and that it reaches the database"
            );
        } else if is_doubted || context.is_shared() {
            drop(timeout(SLOW_BEAT / 2, hosts.changed()).await);
        } else {
            tokio::select! {
                biased;
                _ = hosts.changed() => {}
                () = context.shared() => {}
            }
        }
    }
}
