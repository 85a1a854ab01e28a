//! Opens a shared journal for a subcommand that begins a timeline in it.

use std::fs::File;
use std::sync::Arc;

use config::Config;
use encryption::Encryption;
use engine::SystemClock;
use observe::store::StoreMetrics;
use offline::repair::Repair;
use offline::timeline::SharedStore;

use super::journal::Context;
use super::store::check_directory;
use super::{StartError, backend, directory};
use crate::keys;

/// Opens the journal and the data directory of a stopped member for `meridian repair`. The returned
/// lock file prevents that member from starting.
///
/// # Errors
/// If the journal is not shared, or the database or the data directory cannot be read.
pub async fn repair(config: &Config) -> Result<(Repair, File), StartError> {
    if !config.journal.is_shared() {
        let why =
            "repair is for members that share a journal in a database: name it with --journal";
        return Err(StartError(why.to_owned()));
    }
    let lock = directory::open_shared(config)?.lock;
    let keys = keys::load(config.flags.encryption_config.as_deref())
        .map_err(|error| StartError(error.to_string()))?;

    let store = shared_store(config, &keys).await?;
    check_directory(config, &store).await?;
    let repair = Repair::open(store, &config.data_dir.join("checkpoints")).await;
    Ok((repair.map_err(|why| StartError(why.to_string()))?, lock))
}

/// Opens the shared journal that `config` names.
pub async fn shared_store(config: &Config, keys: &Encryption) -> Result<SharedStore, StartError> {
    let metrics = Arc::new(StoreMetrics::new(config.flags.warning_apply_duration));
    let opened = backend::open(config, Context::of_command(metrics)).await?;

    // Members may run, and may lack the first key of this command's list. They can read the key of
    // the newest entry.
    let encryption = keys.for_other_store();
    encryption.adopt_stored_key();
    Ok(SharedStore {
        journal: encryption.journal(opened.journal),
        objects: opened.objects.expect("a shared journal stores objects"),
        encryption,
        database: opened.database,
        clock: Arc::new(SystemClock::new()),
    })
}
