//! Reports the encryption keys that an archive depends on, so that none of them is destroyed too
//! early.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use encryption::ArchiveKeys;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::Handle;

use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::Name;
use crate::retention::Retention;
use crate::store::Store;

/// The name of each key, and when its last object expires if that is known.
type Keys = BTreeMap<String, Option<SystemTime>>;

/// Finds the keys in use by listing the archive. It works on any member.
pub struct KeyInventory {
    store: Store,
    retention: Retention,
}

impl KeyInventory {
    /// Makes no request.
    #[must_use]
    pub fn new(store: Store, retention: Retention) -> Self {
        Self { store, retention }
    }
}

impl ArchiveKeys for KeyInventory {
    fn keys(&self) -> BoxFuture<'_, Result<Keys, String>> {
        let (store, retention) = (self.store.clone(), self.retention);
        async move {
            // Listing a folder blocks.
            let task = tokio::task::spawn_blocking(move || {
                Handle::current().block_on(list(&store, retention))
            });
            task.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
        }
        .boxed()
    }
}

async fn list(store: &Store, retention: Retention) -> Result<Keys, Error> {
    let catalog = store.catalog().await?;
    let last_objects: BTreeMap<_, _> = catalog.names().map(|name| (name.key, name)).collect();
    let mut keys = Keys::new();
    for (key, last) in last_objects {
        keys.insert(store.key_name(key).await?, expiry(&catalog, last, retention));
    }
    Ok(keys)
}

/// The objects of a key expire when the first checkpoint after them reaches the retention age, or
/// later by the time in which no leader has run.
fn expiry(catalog: &Catalog, last: Name, retention: Retention) -> Option<SystemTime> {
    let Retention::Age(age) = retention else { return None };
    let mut checkpoints = catalog.timelines().flat_map(|timeline| timeline.checkpoints());
    let next = checkpoints.find(|next| next.end >= last.end && next.key != last.key)?;
    UNIX_EPOCH.checked_add(Duration::from_millis(next.end.time.max(last.end.time).0) + age)
}
