//! Carries out the verdicts of the failure detector: tells the members and the placement, and
//! writes the marks on other hosts into the catalogue.

use std::sync::Arc;

use account::place::DEFAULT;
use account::{Account, Change, Contents, Exclusions, Host, HostFault, Phase, Presence, placement};
use tokio::time::timeout;

use crate::catalogue::{CatalogueError, Hosts};
use crate::context::Context;
use crate::detector::times::{LONGEST_WAIT, SLOW_BEAT};
use crate::detector::{Mark, Resource, Verdicts};
use crate::tables::residents::send_if_new;

/// Has the detector judge at each tick, and when the list of hosts changes.
pub(crate) async fn keep_current(context: &Context) -> ! {
    let mut hosts = context.catalogue.subscribe_to_hosts();
    let mut known = hosts.borrow().clone();
    loop {
        update(context);
        tokio::select! {
            biased;
            _ = hosts.changed() => {
                let contents = context.catalogue.contents();
                log_departures(context, &known, &contents);
                known.clone_from(&contents.hosts);
            }
            () = context.health.tick() => {}
        }
    }
}

/// Has the detector judge now, and passes on what has changed.
pub(super) fn update(context: &Context) {
    // Two callers must not overtake each other between judging and telling.
    let _alone = context.telling_members.lock();
    let contents = context.catalogue.contents();
    let Some(before) = context.health.judge(&contents) else { return };
    let verdicts = context.health.verdicts().clone();
    log_changes(context, &before, &verdicts);

    send_if_new(&context.may_rest, !verdicts.is_on_alert);
    send_if_new(&context.catalogue_verdicts, verdicts.for_member(DEFAULT));
    for entry in context.residents.all() {
        if let Some(account) = contents.account_by_id(entry.id) {
            send_if_new(&entry.verdicts, verdicts.for_member(&account.place.backend));
        }
    }

    // A host of an earlier release would not agree, and would refuse the clients of the others.
    let is_agreed = context.catalogue.has_failover_level();
    context.catalogue.exclude(if is_agreed { verdicts.exclusions } else { Exclusions::new() });
    if verdicts.has_given_up != before.has_given_up {
        context.residents.nudge_all();
    }
}

fn log_changes(context: &Context, before: &Verdicts, now: &Verdicts) {
    tracing::debug!(own = ?now.own, peers = ?now.peers, "the failure detector has new verdicts");
    if let Some(fault) = now.own_fault().filter(|fault| before.own_fault() != Some(*fault)) {
        let error = context.health.check_error(&Resource::of(fault));
        let error = error.as_deref().unwrap_or(match fault {
            HostFault::Database => "the database does not answer",
            HostFault::Disk => "its disk does not answer",
        });
        tracing::warn!(error, "this host cannot serve, and another will take over if it can");
    }
    if now.has_given_up && !before.has_given_up {
        tracing::warn!("the other hosts have taken over; this one only forwards clients");
    }

    for (backend, hosts) in &now.exclusions {
        for host in hosts.iter().filter(|host| !before.exclusions_of(host).contains(backend)) {
            tracing::warn!(host, backend, "other hosts take over a host's accounts in a backend");
        }
    }
}

/// Says why hosts are down. This goes by the catalogue, because any host may have written the mark.
fn log_departures(context: &Context, before: &Hosts, contents: &Contents) {
    let others = contents.hosts.values().filter(|host| host.name != context.name());
    for host in others.filter(|host| host.presence == Presence::Down) {
        if before.get(&host.name).is_none_or(|known| known.presence == Presence::Down) {
            continue;
        }
        if let Some(ailment) = host.ailment {
            tracing::warn!(host = host.name, ?ailment, "a host cannot serve, and is down");
        } else if contents.load_of(host).is_some() {
            tracing::warn!(host = host.name, error = why_lost(context, host), "a host is down");
        } else {
            // A host that stops in order removes its load.
            tracing::info!(host = host.name, "a host has stopped");
        }
    }
}

fn why_lost(context: &Context, host: &Host) -> String {
    context.health.probe_error(host).unwrap_or_else(|| "it has not answered in time".to_owned())
}

/// Writes the marks that are due.
pub(crate) async fn keep_marking(context: &Context) -> ! {
    let marks = |verdicts: &Verdicts| {
        Vec::from_iter(verdicts.peers.values().filter_map(|peer| peer.mark.clone()))
    };
    loop {
        context.health.until(|verdicts| !marks(verdicts).is_empty()).await;

        // The detector judges again after the change's own read. A host that was cut off would
        // otherwise deliver all of its old verdicts on the others when it is back.
        let plan = |contents: &Contents| {
            update(context);
            let mut due = marks(&context.health.verdicts());
            due.retain(|mark| is_allowed(contents, mark));
            let changes = due.iter().map(|Mark { record, presence, fault }| {
                Change::Host(Host { presence: *presence, ailment: *fault, ..Host::clone(record) })
            });
            Ok::<_, CatalogueError>((changes.collect(), due))
        };
        let tried = marks(&context.health.verdicts());
        if let Ok(Ok(written)) = timeout(LONGEST_WAIT, context.catalogue.change(plan)).await {
            for Mark { record, .. } in
                written.iter().filter(|it| it.presence == Presence::Suspected)
            {
                let error = why_lost(context, record);
                tracing::warn!(host = record.name, error, "cannot reach a host");
            }
        }
        drop(timeout(SLOW_BEAT / 2, context.health.until(|now| marks(now) != tried)).await);
    }
}

fn is_allowed(contents: &Contents, Mark { record, fault, .. }: &Mark) -> bool {
    contents.hosts.get(&record.name).is_some_and(|listed| Arc::ptr_eq(listed, record))
        && (*fault != Some(HostFault::Disk) || is_replaceable(contents, record))
}

/// True if every account of `host` has another host that may lead it.
fn is_replaceable(contents: &Contents, host: &Host) -> bool {
    let has_leader = |hosts: Vec<&Arc<Host>>| hosts.first().is_some_and(|first| !first.is_observer);
    let is_stranded = |account: &Account| {
        has_leader(placement::hosts(contents, account))
            && !has_leader(placement::hosts_without(contents, account, &host.name))
    };
    !contents.accounts().any(|account| account.phase == Phase::Active && is_stranded(account))
}
