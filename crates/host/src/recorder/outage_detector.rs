//! Finds the accounts that cannot be served now, and tells the call log.

use std::collections::BTreeMap;
use std::sync::Arc;

use account::{Account, AccountId, Contents, Phase, placement};
use engine::replication::Role;
use state::Slot;
use tokio::time::Instant;

use crate::context::Context;
use crate::tables::residents::{Entry, ResidentState};

/// What the last look has found.
#[derive(Default)]
pub(super) struct OutageDetector {
    contents: Arc<Contents>,
    /// The accounts in trouble, each with the first look that found it so, and its member's slot.
    troubled: BTreeMap<AccountId, (Instant, Option<Slot>)>,
    /// The [shortages](budget::MemoryBudget::shortages) of each account that is loaded.
    shortages: BTreeMap<AccountId, u64>,
}

impl OutageDetector {
    pub(super) fn look(&mut self, context: &Context) {
        let now = Instant::now();
        let contents = context.catalogue.contents();
        let before = std::mem::take(&mut self.troubled);
        let mut note = |id, slot| {
            // A member that has applied an entry since is only busy.
            let since =
                before.get(&id).filter(|known| known.1 == slot).map_or(now, |known| known.0);
            self.troubled.insert(id, (since, slot));
            context.call_log.note_outage(id, since, now);
        };

        let shortages = std::mem::take(&mut self.shortages);
        for entry in context.residents.all() {
            // The trouble of one copy among several is an outage only for its clients.
            let is_felt = || {
                let account = contents.account_by_id(entry.id);
                *entry.clients.borrow() > 0
                    || account.is_some_and(|it| placement::hosts(&contents, it).len() == 1)
            };
            let has_failed = matches!(*entry.state.borrow(), ResidentState::Failed(_));
            let slot = waits_at(&entry);

            // A host that is full refuses what the account's own limits would allow.
            let count = entry.budget.shortages();
            self.shortages.insert(entry.id, count);
            let is_refused = shortages.get(&entry.id).is_some_and(|known| count > *known)
                || (entry.open_door().is_some() && entry.budget.is_starved());

            if is_refused && is_felt() {
                note(entry.id, None);
            } else if (has_failed || slot.is_some()) && is_felt() {
                note(entry.id, slot);
            }
            note_backup_age(context, &entry);
        }

        // No host has these accounts, so one speaks for all.
        let role = context.catalogue.door().map(|door| door.services().engine.cluster().role());
        if role == Some(Role::Leader) {
            let closed = contents.accounts().filter(|account| is_closed(&contents, account));
            closed.for_each(|account| note(account.id, None));
        }

        note_crashes(context, &self.contents, &contents);
        self.contents = contents;
    }
}

/// The newest slot of a member that is waiting for its journal or a leader.
fn waits_at(entry: &Entry) -> Option<Slot> {
    let door = entry.open_door()?;
    let status = door.services().engine.status();
    (status.pending > 0 || status.leader.0 == 0 || status.journal_is_full).then_some(status.applied)
}

fn note_backup_age(context: &Context, entry: &Entry) {
    let Some(door) = entry.open_door() else { return };
    let leads = door.services().engine.cluster().role() == Role::Leader;
    let age = door.services().archiver().filter(|_| leads).map(|archiver| archiver.lag());
    if let Some(age) = age.filter(|age| !age.is_zero()) {
        context.call_log.note_backup_age(entry.id, age);
    }
}

/// True while an account that has served is being restored, or no host of its regions runs.
fn is_closed(contents: &Contents, account: &Account) -> bool {
    let regions = &account.document.regions;
    let mut running = contents.hosts.values().filter(|host| host.is_running());
    match account.phase {
        Phase::Filling => contents.footprints.get(&account.id).is_some_and(|it| it.size.is_some()),
        Phase::Active => !regions.is_empty() && !running.any(|host| regions.contains(&host.region)),
        Phase::Deleted { .. } | Phase::Erasing => false,
    }
}

/// The accounts that this host has to load for a dead one had no host since that last answered.
fn note_crashes(context: &Context, before: &Contents, contents: &Contents) {
    for host in contents.hosts.values().filter(|host| placement::has_crashed(contents, host)) {
        let ran = before.hosts.get(&host.name).is_some_and(|it| it.is_running());
        if !ran {
            continue;
        }
        let Some(since) = context.health.last_answer(host) else { continue };

        for account in contents.accounts().filter(|account| account.phase == Phase::Active) {
            let is_only_on = |contents: &Contents, name: &str| {
                placement::hosts(contents, account).iter().map(|host| &*host.name).eq([name])
            };
            // A warm follower has gone on serving, and its own waits are noted above.
            let follower = context.residents.get(account.id).filter(|it| it.created < since);
            if follower.is_some_and(|it| it.open_door().is_some()) {
                continue;
            }
            if is_only_on(before, &host.name) && is_only_on(contents, context.name()) {
                context.call_log.note_outage(
                    account.id,
                    since,
                    context.catalogue.hosts_changed_at(),
                );
            }
        }
    }
}
