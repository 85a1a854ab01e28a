//! Loads the accounts whose shared checkpoints an earlier release has left in the archive's folder.
//!
//! A member that runs stores a checkpoint in the backend by itself. An account that nobody uses has
//! no member, and would depend on that folder, or on one host's cache, until its next client.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, placement};
use server::hosted::StoreName;
use tokio::time::{sleep, timeout};

use crate::api::Api;
use crate::missing::needs_store;

/// How long one account is kept loaded before the next has its turn, and the pause between two
/// looks at it.
const TURN: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(500);
/// The pause before whatever has failed is tried again.
const RETRY: Duration = Duration::from_secs(10);

/// Looks at every account once, and then works until none is stranded.
pub(crate) async fn rescue(api: &Api) -> Infallible {
    api.host.ready().await;
    if !api.host.is_shared() || !has_had_folder(api).await {
        return pending().await;
    }

    // The host that has an account's cache may be the only one that can load it.
    let contents = api.host.catalogue().contents();
    let cached = BTreeSet::from_iter(api.site.local_stores());
    let concerns_host = |account: &&Arc<Account>| {
        let hosts = placement::hosts(&contents, account);
        hosts.first().is_some_and(|first| first.name == api.host.name())
            || cached.contains(&StoreName::Account(account.id.0))
    };
    let mut open: Vec<AccountId> =
        contents.accounts().filter(concerns_host).map(|it| it.id).collect();

    loop {
        let mut left = Vec::new();
        for id in open {
            if !look_at(api, id).await {
                left.push(id);
            }
        }
        if left.is_empty() {
            return pending().await;
        }

        let stranded = api.stranded.lock().clone();
        for id in stranded {
            drop(timeout(TURN, load_until_whole(api, id)).await);
        }
        sleep(RETRY).await;
        open = left;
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

/// Notes whether the account is stranded. Returns true if it is known not to be.
async fn look_at(api: &Api, id: AccountId) -> bool {
    let is_wanted =
        api.host.catalogue().contents().account_by_id(id).is_some_and(|it| needs_store(it));
    let is_whole = if is_wanted {
        api.site.is_whole_in_backend(StoreName::Account(id.0)).await.ok()
    } else {
        Some(true)
    };
    match is_whole {
        Some(true) => api.stranded.lock().remove(&id),
        Some(false) => api.stranded.lock().insert(id),
        None => false,
    };
    is_whole == Some(true)
}

async fn load_until_whole(api: &Api, id: AccountId) {
    let Ok(visit) = api.host.open(id).await else { return };
    while !visit.door().services().engine.stopping() && !look_at(api, id).await {
        sleep(POLL).await;
    }
}
