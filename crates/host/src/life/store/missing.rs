//! Finds the stores that have no journal, without opening or creating any.

use std::collections::{BTreeMap, BTreeSet};

use offline::data_dir::DataDir;
use server::hosted::{Site, StoreName};
use tokio::task::spawn_blocking;

/// Those of `stores` that have no journal. On Cosmos DB and in a bucket it finds none, because
/// to look would take a paid request for each store. Nor does it ask a backend that is known to be
/// unavailable.
///
/// # Errors
/// If a database does not answer.
pub(crate) async fn among(site: &Site, stores: Vec<StoreName>) -> Result<Vec<StoreName>, String> {
    let backends = site.backends();
    let mut by_backend: BTreeMap<String, Vec<StoreName>> = BTreeMap::new();
    for store in stores {
        by_backend.entry(backends.of(store).unwrap_or_default()).or_default().push(store);
    }
    let outages = backends.outages();
    by_backend.retain(|backend, _| !outages.contains_key(backend));

    let mut missing = Vec::new();
    for (backend, mut stores) in by_backend {
        if let Some(pool) = backends.pool(&backend) {
            let logs = stores.iter().map(|store| store.token(site.service())).collect();
            let empty = pool.empty_logs(logs).await.map_err(|error| error.to_string())?;
            let empty = BTreeSet::from_iter(empty);
            missing.extend(stores.iter().filter(|it| empty.contains(&it.token(site.service()))));
        } else if backends.address(&backend).is_ok_and(|it| !it.place().is_shared()) {
            let site = site.clone();
            let look = move || {
                stores.retain(|store| lacks_file(&DataDir::at(&site.folder(*store))));
                stores
            };
            missing.extend(spawn_blocking(look).await.map_err(|error| error.to_string())?);
        }
    }
    Ok(missing)
}

/// The file goes with a move, a moment before the catalogue knows of that.
fn lacks_file(folder: &DataDir) -> bool {
    !folder.has_segments() && !folder.moves().is_ok_and(|moves| moves.is_some())
}

/// Says where a store is missing, and what to check before a restore.
#[must_use]
pub(crate) fn describe(site: &Site, store: StoreName) -> String {
    if !site.backends().is_shared(store) {
        return format!(
            "its store is missing: {} has no journal. Check that the disk of --data-dir is \
             mounted.",
            site.folder(store).display()
        );
    }
    let backend = match site.backends().of(store).unwrap_or_default().as_str() {
        account::place::DEFAULT | account::place::NEXT => "--journal".to_owned(),
        name => format!("the backend {name}"),
    };
    format!(
        "its store is missing: {backend} has nothing under {:?}. Check that {backend} names the \
         right place.",
        store.token(site.service())
    )
}
