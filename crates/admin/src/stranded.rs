//! Loads the accounts that lack a shared checkpoint in the backend, or a backup.
//!
//! A member that runs stores both by itself. An account that nobody uses has no member, and would
//! lack them until its next client: after an earlier release has left its checkpoints in the
//! archive's folder, or after the archive was replaced or has lost it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, placement};
use backup::{Catalog, Timeline};
use config::ArchiveUrl;
use server::hosted::StoreName;
use tokio::time::{Instant, sleep, timeout};

use crate::api::{Api, Lack};
use crate::missing::needs_store;

/// How long one account is kept loaded before the next has its turn, and the pause between two
/// looks at it.
const TURN: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(500);
/// The pause before whatever has failed is tried again.
const RETRY: Duration = Duration::from_secs(10);
/// The pause between two listings of the catalogue's archive, which a bucket charges for.
const ARCHIVE_INTERVAL: Duration = Duration::from_secs(60);
/// The pause between two looks at all accounts in a bucket, which take a listing for each.
const BUCKET_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// What every account should have.
#[derive(Clone, Copy)]
enum Need<'a> {
    Checkpoint,
    /// With the listing of the catalogue's archive. A backup that ends in the time of one of its
    /// abandoned timelines may be that of a drill, and does not count.
    Backup(&'a Catalog),
}

impl Need<'_> {
    const fn lack(self) -> Lack {
        match self {
            Self::Checkpoint => Lack::Checkpoint,
            Self::Backup(_) => Lack::Backup,
        }
    }
}

/// Looks for stranded accounts, and loads them.
pub(crate) async fn rescue(api: &Api) -> Infallible {
    api.host.ready().await;
    tokio::join!(bring_checkpoints(api), make_backups(api)).0
}

/// The number of this host's accounts that are known to lack that.
pub(crate) fn count(api: &Api, lack: Lack) -> usize {
    api.stranded.lock().iter().filter(|it| it.0 == lack).count()
}

/// Looks at every account once, and then works until none lacks a checkpoint.
async fn bring_checkpoints(api: &Api) -> Infallible {
    if api.host.is_shared() && has_had_folder(api).await {
        // The host that has an account's cache may be the only one that can load it.
        let mut open = accounts(api, &BTreeSet::from_iter(api.site.local_stores()));
        while !open.is_empty() {
            open = mend(api, Need::Checkpoint, open).await;
            sleep(RETRY).await;
        }
    }
    pending().await
}

/// Looks at every account at the start, whenever the catalogue's backup has begun anew, and from
/// time to time.
async fn make_backups(api: &Api) -> Infallible {
    let interval = match api.config.archive.as_ref().map(|archive| &archive.url) {
        None => return pending().await,
        Some(ArchiveUrl::Folder(_)) => ARCHIVE_INTERVAL,
        Some(ArchiveUrl::Bucket(_)) => BUCKET_INTERVAL,
    };

    let began = Instant::now();
    let mut due = began;
    let mut known = None;
    let mut open = Vec::new();
    loop {
        // Until the catalogue has a timeline that counts, this host may not write to the archive.
        if let Some(catalogue) = api.site.catalogue_backups().await
            && let Some(newest) = catalogue.timelines().next_back().map(Timeline::start)
            && !catalogue.was_astray_at(newest.time)
        {
            if known.replace(newest) != Some(newest) || due <= Instant::now() {
                due = Instant::now() + interval;
                open = accounts(api, &BTreeSet::new());
            }
            open = mend(api, Need::Backup(&catalogue), open).await;
        }
        // A start that finds an empty archive begins a timeline within seconds.
        sleep(began.elapsed().clamp(POLL, ARCHIVE_INTERVAL)).await;
    }
}

async fn has_had_folder(api: &Api) -> bool {
    loop {
        match api.site.has_had_archive_folder().await {
            Ok(answer) => return answer,
            Err(_) => sleep(RETRY).await,
        }
    }
}

/// The accounts that are placed first on this host, or are among `cached`.
fn accounts(api: &Api, cached: &BTreeSet<StoreName>) -> Vec<AccountId> {
    let contents = api.host.catalogue().contents();
    let concerns_host = |account: &&Arc<Account>| {
        let hosts = placement::hosts(&contents, account);
        hosts.first().is_some_and(|first| first.name == api.host.name())
            || cached.contains(&StoreName::Account(account.id.0))
    };
    contents.accounts().filter(concerns_host).map(|it| it.id).collect()
}

/// Looks at the `open` accounts, and gives each stranded one a turn. Returns those that need
/// another look.
async fn mend(api: &Api, need: Need<'_>, open: Vec<AccountId>) -> Vec<AccountId> {
    let mut left = Vec::new();
    for id in open {
        if !look_at(api, need, id).await {
            left.push(id);
        }
    }

    let stranded = api.stranded.lock().clone();
    for (_, id) in stranded.into_iter().filter(|it| it.0 == need.lack()) {
        drop(timeout(TURN, load_until_whole(api, need, id)).await);
    }
    left
}

/// Notes whether the account is stranded. Returns true if it is known not to be.
async fn look_at(api: &Api, need: Need<'_>, id: AccountId) -> bool {
    let is_wanted =
        api.host.catalogue().contents().account_by_id(id).is_some_and(|it| needs_store(it));
    let store = StoreName::Account(id.0);
    let is_whole = match need {
        _ if !is_wanted => Some(true),
        Need::Checkpoint => api.site.is_whole_in_backend(store).await.ok(),
        Need::Backup(catalogue) => {
            let end = api.site.end_of_backup(store).await;
            Some(end.is_some_and(|end| !catalogue.was_astray_at(end)))
        }
    };
    match is_whole {
        Some(true) => api.stranded.lock().remove(&(need.lack(), id)),
        Some(false) => api.stranded.lock().insert((need.lack(), id)),
        None => false,
    };
    is_whole == Some(true)
}

async fn load_until_whole(api: &Api, need: Need<'_>, id: AccountId) {
    if look_at(api, need, id).await {
        return;
    }
    let Ok(visit) = api.host.open(id).await else { return };
    let engine = &visit.door().services().engine;
    if need.lack() == Lack::Backup {
        // This moves the end of a backup that exists to the present.
        drop(engine.commit_nothing().await);
    }
    while !engine.stopping() && !look_at(api, need, id).await {
        sleep(POLL).await;
    }
}
