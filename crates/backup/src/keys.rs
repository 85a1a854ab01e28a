//! Reports the encryption keys that an archive depends on, so that none of them is destroyed too
//! early.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use basics::Retention;
use encryption::ArchiveKeys;
use encryption::rotation::{KeyExpiries, StorageError};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::runtime::Handle;

use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::Name;
use crate::store::Store;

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
    fn keys(&self) -> BoxFuture<'_, Result<KeyExpiries, StorageError>> {
        let store = self.store.clone();
        let retention = self.retention;
        async move {
            // Listing a folder blocks.
            let task = tokio::task::spawn_blocking(move || {
                Handle::current().block_on(list(&store, retention))
            });
            task.await.map_err(StorageError::new)?.map_err(StorageError::new)
        }
        .boxed()
    }
}

async fn list(store: &Store, retention: Retention) -> Result<KeyExpiries, Error> {
    let catalog = store.catalog().await?;
    // Names come in order, so the last object of each key is the one that stays in the map.
    // Collecting would first copy all of them.
    let mut last_objects = BTreeMap::new();
    last_objects.extend(catalog.names().map(|name| (name.key, name)));
    let mut keys = KeyExpiries::new();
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
