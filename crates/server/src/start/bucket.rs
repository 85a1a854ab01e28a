//! Opens the journal in an object store.

use std::sync::Arc;

use config::Config;
use journal::JournalError;
use object_journal::{Address, BucketJournal};

use super::journal::{Context, Opened, archive, known_by};
use super::{StartError, directory, store};
use crate::backends::Status;

/// Checks the bucket and opens the journal. Waits up to a minute for a store that does not answer.
pub(super) async fn open(
    config: &Config,
    address: &Address,
    context: Context,
) -> Result<Opened, StartError> {
    tracing::info!(journal = %address, "opening the journal");
    // Opening reserves an unused prefix for this token, which would lock the right one out if this
    // one is mistyped.
    if directory::must_join(config) {
        let exists = BucketJournal::exists(address).await;
        if !exists.map_err(|error| StartError(format!("--journal={address}: {error}")))? {
            return Err(store::nothing_to_join(config));
        }
    }

    let cluster = config.journal_owner();
    let opened = match &context.clients.journal {
        Some(prefix) => prefix.journal(&cluster, context.failure).await,
        None => BucketJournal::open_for(address, &cluster, context.failure).await,
    };
    let journal = opened.map_err(|error| match error {
        JournalError::Occupied(why) => StartError(format!("--journal={address}: {why}")),
        error => StartError(format!("--journal={address}: {error}")),
    })?;
    tracing::info!(store = journal.store_name(), "opened the journal");
    let journal = Arc::new(journal);
    let objects = archive(config, Arc::<BucketJournal>::clone(&journal)).await?;
    let shared = Arc::new(Status(Arc::clone(&journal)));
    Ok(Opened {
        journal,
        shared: Some(shared),
        objects: Some(Arc::new(objects.clone())),
        unchecked: Some(objects),
        database: Some(known_by(address)),
        is_new_file: false,
    })
}
