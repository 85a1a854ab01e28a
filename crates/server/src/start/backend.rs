//! Opens the journal backend that `--journal` selects.

use std::sync::Arc;

use tokio::runtime::Handle;

use super::journal::{Opened, file};
use super::{StartError, bucket, cosmos, postgres};
use crate::config::{Config, JournalPlace};
use crate::observe::store::StoreMetrics;

pub(super) async fn open(
    config: &Config,
    store: Arc<StoreMetrics>,
    commit_runtime: Handle,
) -> Result<Opened, StartError> {
    match &config.journal {
        JournalPlace::File => file(config, store),
        JournalPlace::Postgres(address) => postgres::open(config, address, commit_runtime).await,
        JournalPlace::Bucket(address) => bucket::open(config, address).await,
        JournalPlace::Cosmos(address) => cosmos::open(config, address, commit_runtime).await,
    }
}
