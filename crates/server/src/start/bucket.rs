//! Opens the journal in an object store.

use std::sync::Arc;

use config::{Config, InitialClusterState};
use object_journal::{Address, BucketJournal};
use offline::data_dir::DataDir;

use super::connections::Connected;
use super::journal::{Context, Opened, known_by, objects};
use super::{StartError, remedy};
use crate::backends::Status;

/// Checks the bucket and opens the journal. Waits up to a minute for a store that does not answer.
pub(super) async fn open(
    config: &Config,
    address: &Address,
    shared: Connected,
    context: Context,
) -> Result<Opened, StartError> {
    tracing::info!(journal = %address, "opening the journal");
    // Opening reserves an unused prefix for this token, which would lock the right one out if this
    // one is mistyped.
    let must_exist = config.initial_cluster_state == InitialClusterState::Existing;
    if must_exist && !DataDir::at(&config.data_dir).has_role() {
        let exists = BucketJournal::exists(address).await;
        if !exists.map_err(|error| StartError::of_journal(address, error))? {
            return Err(StartError::Flags(remedy::nothing_to_join(config)));
        }
    }

    let cluster = config.journal_owner();
    let opened = match &shared {
        Connected::Bucket(prefix) => prefix.journal(&cluster, context.failure).await,
        _ => BucketJournal::open_for(address, &cluster, context.failure).await,
    };
    let journal = opened.map_err(|error| StartError::Journal {
        address: address.to_string(),
        cause: error.to_string(),
        is_damage: matches!(error, journal::JournalError::Damaged(_)),
    })?;
    tracing::info!(store = journal.store_name(), "opened the journal");
    let journal = Arc::new(journal);
    let objects = objects(config, Arc::<BucketJournal>::clone(&journal));
    let shared = Arc::new(Status(Arc::clone(&journal)));
    Ok(Opened {
        journal,
        shared: Some(shared),
        objects: Some(objects),
        database: Some(known_by(address)),
        log: None,
    })
}
