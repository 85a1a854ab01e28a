//! Loads the accounts that lack a shared checkpoint in the backend, or a backup.
//!
//! A member that runs stores both by itself. An account that nobody uses has no member, and would
//! lack them until its next client: after an earlier release has left its checkpoints in the
//! archive's folder, after a host has died before it had archived the last writes, or after the
//! archive was replaced or put back.
//!
//! A deleted account can still be brought back, so it is counted too. No member may run for it.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, Phase, placement};
use backup::{Catalog, Link, Point, Timeline};
use config::ArchiveUrl;
use parking_lot::Mutex;
use server::hosted::StoreName;
use tokio::time::{Instant, sleep, timeout};

use crate::api::{Api, Lack};

/// How long one account is kept loaded before the next has its turn, and the pause between two
/// looks at it.
const TURN: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(500);
/// The shortest and the longest pause before whatever has failed is tried again.
const RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(60);
/// The pause between two listings of the catalogue's archive, which a bucket charges for.
const ARCHIVE_INTERVAL: Duration = Duration::from_secs(60);
/// The pause between two looks at the journals of all accounts, and at their backups in a bucket.
/// Each takes requests that may be charged for.
const THOROUGH_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// What every account should have.
#[derive(Clone, Copy)]
enum Need<'a> {
    Checkpoint,
    /// One that ends where its journal does, and at a time at which the `catalogue` was on no
    /// timeline that is abandoned now. A restore would take that for a drill's.
    Backup {
        catalogue: &'a Catalog,
        comparisons: &'a Comparisons,
    },
}

/// The last comparison of each idle account. It stands until the account has been loaded, or its
/// backup has changed.
type Comparisons = Mutex<BTreeMap<AccountId, Comparison>>;

struct Comparison {
    ends_of_backup: Vec<Link>,
    is_equal: bool,
}

impl Need<'_> {
    const fn lack(self) -> Lack {
        match self {
            Self::Checkpoint => Lack::Checkpoint,
            Self::Backup { .. } => Lack::Backup,
        }
    }
}

/// Looks for stranded accounts, and loads them.
pub(crate) async fn rescue(api: &Api) -> Infallible {
    api.host.ready().await;
    tokio::join!(bring_checkpoints(api), make_backups(api)).0
}

/// The names of this host's accounts that are known to lack that.
pub(crate) fn names(api: &Api, lack: Lack) -> Vec<String> {
    let contents = api.host.catalogue().contents();
    let stranded = api.stranded.lock();
    let accounts = stranded.iter().filter(|it| it.0 == lack);
    accounts.filter_map(|(_, id)| Some(contents.account_by_id(*id)?.name().to_string())).collect()
}

/// Sleeps for `duration`, or until a stranded account is no longer deleted, and can be loaded.
async fn pause(api: &Api, duration: Duration) {
    let is_deleted = |id: &AccountId| {
        let contents = api.host.catalogue().contents();
        contents.account_by_id(*id).is_some_and(|it| matches!(it.phase, Phase::Deleted { .. }))
    };
    let mut deleted = Vec::from_iter(api.stranded.lock().iter().map(|it| it.1));
    deleted.retain(is_deleted);
    if deleted.is_empty() {
        return sleep(duration).await;
    }

    let deadline = Instant::now() + duration;
    while Instant::now() < deadline && deleted.iter().all(is_deleted) {
        sleep(POLL).await;
    }
}

/// Looks at every account once, and then works until none lacks a checkpoint.
async fn bring_checkpoints(api: &Api) -> Infallible {
    if api.host.is_shared() && has_had_folder(api).await {
        // The host that has an account's cache may be the only one that can load it.
        let mut open = accounts(api, &BTreeSet::from_iter(api.site.local_stores()));
        let began = Instant::now();
        while !open.is_empty() {
            open = mend(api, Need::Checkpoint, open).await;
            pause(api, began.elapsed().clamp(RETRY, LAST_RETRY)).await;
        }
    }
    pending().await
}

/// Looks at every account at the start, whenever the catalogue's backup has begun anew, and from
/// time to time. One that was unloaded gets a look too, because its archive may have been away.
async fn make_backups(api: &Api) -> Infallible {
    let interval = match api.config.archive.as_ref().map(|archive| &archive.url) {
        None => return pending().await,
        Some(ArchiveUrl::Folder(_)) => ARCHIVE_INTERVAL,
        Some(ArchiveUrl::Bucket(_)) => THOROUGH_INTERVAL,
    };

    let began = Instant::now();
    let mut due = began;
    let mut thorough_due = began;
    let comparisons = Comparisons::default();
    let mut known = None;
    let mut open = Vec::new();
    loop {
        // Until the catalogue has a timeline that counts, this host may not write to the archive.
        if let Some(catalogue) = api.site.catalogue_backups().await
            && let Some(newest) = catalogue.timelines().next_back().map(Timeline::start)
            && !catalogue.was_astray_at(newest.time)
        {
            let now = Instant::now();
            let is_new = known.replace(newest) != Some(newest);
            if is_new || thorough_due <= now {
                thorough_due = now + THOROUGH_INTERVAL;
                comparisons.lock().clear();
            }
            let is_due = is_new || due <= now;
            if is_due {
                due = now + interval;
            }

            let mut wanted = api.host.take_departed();
            comparisons.lock().retain(|id, _| !wanted.contains(id));
            wanted.extend(open);
            open = accounts(api, &BTreeSet::new());
            open.retain(|id| is_due || wanted.contains(id));

            let need = Need::Backup { catalogue: &catalogue, comparisons: &comparisons };
            open = mend(api, need, open).await;
        }
        // A start that finds an empty archive begins a timeline within seconds.
        pause(api, began.elapsed().clamp(POLL, ARCHIVE_INTERVAL)).await;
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
    let contents = api.host.catalogue().contents();
    let is_wanted = contents.account_by_id(id).is_some_and(|account| {
        account.is_founded && matches!(account.phase, Phase::Active | Phase::Deleted { .. })
    });
    let is_whole = match need {
        _ if !is_wanted => Some(true),
        Need::Checkpoint => api.site.is_whole_in_backend(StoreName::Account(id.0)).await.ok(),
        Need::Backup { catalogue, comparisons } => {
            is_backed_up(api, catalogue, comparisons, id).await
        }
    };
    match is_whole {
        Some(true) => api.stranded.lock().remove(&(need.lack(), id)),
        Some(false) => api.stranded.lock().insert((need.lack(), id)),
        None => false,
    };
    is_whole == Some(true)
}

/// `None` if the account's journal cannot be read.
async fn is_backed_up(
    api: &Api,
    catalogue: &Catalog,
    comparisons: &Comparisons,
    id: AccountId,
) -> Option<bool> {
    // A member sees to its backup itself, and reports what goes wrong.
    if api.host.has_resident(id) {
        return Some(true);
    }

    let store = StoreName::Account(id.0);
    let mut ends = api.site.ends_of_backup(store).await.unwrap_or_default();
    ends.retain(|end| !catalogue.was_astray_at(end.time));
    let ends_of_backup = Vec::from_iter(ends.iter().map(|end| end.link));
    let earlier = comparisons.lock().remove(&id);
    let is_equal = match earlier {
        Some(earlier) if earlier.ends_of_backup == ends_of_backup => earlier.is_equal,
        _ => api.site.ends_with(store, &ends_of_backup).await.ok()?,
    };
    comparisons.lock().insert(id, Comparison { ends_of_backup, is_equal });
    Some(is_equal)
}

async fn load_until_whole(api: &Api, need: Need<'_>, id: AccountId) {
    if look_at(api, need, id).await {
        return;
    }
    let Ok(visit) = api.host.open(id).await else { return };
    let engine = &visit.door().services().engine;

    if need.lack() == Lack::Backup {
        // This entry also shows that the account has gone on beside an abandoned timeline.
        drop(engine.commit_nothing().await);
        let applied = engine.status().applied.0;
        let has_all = |ends: Vec<Point>| ends.iter().any(|end| end.link.slot.0 >= applied);
        let store = StoreName::Account(id.0);
        while !engine.stopping() && !api.site.ends_of_backup(store).await.is_some_and(has_all) {
            sleep(POLL).await;
        }
    }
    while !engine.stopping() && !look_at(api, need, id).await {
        sleep(POLL).await;
    }
}
