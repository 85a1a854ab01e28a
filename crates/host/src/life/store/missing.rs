//! Finds the stores that have no journal, without opening or creating any.

use std::collections::BTreeSet;

use offline::data_dir::DataDir;
use server::hosted::{Site, StoreName};
use tokio::task::spawn_blocking;

/// Those of `stores` that have no journal. On Cosmos DB and in a bucket it finds none, because
/// to look would take a paid request for each store.
///
/// # Errors
/// If the database does not answer.
pub(crate) async fn among(
    site: &Site,
    mut stores: Vec<StoreName>,
) -> Result<Vec<StoreName>, String> {
    if let Some(pool) = site.pool() {
        let logs = stores.iter().map(|store| store.token(site.service())).collect();
        let empty = pool.empty_logs(logs).await.map_err(|error| error.to_string())?;
        let empty = BTreeSet::from_iter(empty);
        stores.retain(|store| empty.contains(&store.token(site.service())));
        return Ok(stores);
    }
    if site.store_config(StoreName::Catalogue).journal.is_shared() {
        return Ok(Vec::new());
    }

    let site = site.clone();
    let look = move || {
        stores.retain(|store| !DataDir::at(&site.folder(*store)).has_segments());
        stores
    };
    spawn_blocking(look).await.map_err(|error| error.to_string())
}

/// Says where a store is missing, and what to check before a restore.
#[must_use]
pub(crate) fn describe(site: &Site, store: StoreName) -> String {
    let (place, check) = if site.pool().is_some() {
        let token = store.token(site.service());
        (format!("--journal has nothing under {token:?}"), "--journal names the right place")
    } else {
        let folder = site.folder(store);
        (format!("{} has no journal", folder.display()), "the disk of --data-dir is mounted")
    };
    format!("its store is missing: {place}. Check that {check}.")
}
