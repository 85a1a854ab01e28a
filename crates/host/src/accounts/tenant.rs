//! Turns the catalogue's records into the settings of members.

use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId};
use budget::MemoryBudget;
use config::economy::LEAST_ARCHIVE_LAG;
use engine::AutoCompaction;
use server::hosted::{Continuity, Founding, Keys, StoreName, Tenant};

use crate::context::Context;
use crate::links::link::StoreNetwork;
use crate::tables::residents::{Entry, Orders};

/// Nobody reads the catalogue's history, and it has the keys of erased accounts.
const CATALOGUE_HISTORY: Duration = Duration::from_secs(10 * 60);

pub(crate) fn of_catalogue(context: &Context) -> Tenant {
    Tenant {
        store: StoreName::Catalogue,
        label: "(catalogue)".to_owned(),
        client_urls: context.parts.identity.client_urls.clone(),
        founding: Founding::Allowed,
        keys: if context.parts.is_encrypted { Keys::OfService } else { Keys::None },
        quota: None,
        budget: None,
        auto_compaction: AutoCompaction::Periodic(CATALOGUE_HISTORY),
        backup_retention: None,
        // The host's settings are for its accounts. A revocation waits for nothing.
        gather_writes: Some(Duration::ZERO),
        archive_lag: Some(LEAST_ARCHIVE_LAG),
        network: network(context, None),
        // The accounts can rest because this member does not: it finds out that the journal is
        // away, or that this host was taken for dead.
        may_rest: (!context.is_shared()).then(|| context.is_alone.subscribe()),
        verdicts: Some(context.catalogue_verdicts.subscribe()),
        level_limit: None,
        expected: Some(context.catalogue.subscribe_to_host_names()),
        defers: false,
        continuity: Continuity::default(),
    }
}

pub(crate) fn of_account(context: &Context, orders: &Orders, entry: &Entry) -> Tenant {
    let account = &orders.account;
    Tenant {
        store: StoreName::Account(account.id.0),
        label: account.name().to_string(),
        client_urls: context.client_urls(&context.parts.identity, account),
        founding: if account.is_founded { Founding::Refused } else { Founding::Allowed },
        keys: keys_of(account),
        quota: Some(account.document.quota_bytes),
        budget: Some(MemoryBudget::clone(&entry.budget)),
        auto_compaction: auto_compaction(account),
        backup_retention: account.document.retention.backup_seconds.map(Duration::from_secs),
        gather_writes: account.document.gather_writes_ms.map(Duration::from_millis),
        archive_lag: account.document.archive_lag_seconds.map(Duration::from_secs),
        network: network(context, Some(account.id)),
        may_rest: Some(context.may_rest.subscribe()),
        verdicts: Some(entry.verdicts.subscribe()),
        level_limit: Some(context.catalogue.subscribe_to_level()),
        expected: None,
        defers: orders.defers || entry.is_spare(),
        continuity: entry.continuity.clone(),
    }
}

/// True if a member that was started for `started` cannot follow `wanted` while it runs.
pub(crate) fn needs_restart(started: &Account, wanted: &Account) -> bool {
    let settings = |Account { document, .. }: &Account| {
        [document.retention.backup_seconds, document.gather_writes_ms, document.archive_lag_seconds]
    };
    started.key != wanted.key || settings(started) != settings(wanted)
}

pub(crate) fn auto_compaction(account: &Account) -> AutoCompaction {
    match account.document.retention.history_seconds {
        0 => AutoCompaction::Off,
        seconds => AutoCompaction::Periodic(Duration::from_secs(seconds)),
    }
}

/// The keys of an account's store.
#[must_use]
pub fn keys_of(account: &Account) -> Keys {
    match &account.key {
        Some(key) => Keys::Own { secret: key.bytes(), reads_plaintext: key.came_late },
        None => Keys::None,
    }
}

fn network(context: &Context, account: Option<AccountId>) -> Arc<StoreNetwork> {
    Arc::new(StoreNetwork { links: context.links.clone(), account })
}
