//! Opens the journal backend that `--journal` selects.

use boxed::boxed;
use config::{Config, JournalPlace};

use super::connections::Connected;
use super::journal::{Context, Opened, file, known_by};
use super::supplier::Supplied;
use super::{StartError, bucket, cosmos, postgres};
use crate::http::WaitsFor;

/// What [`open`] may wait for.
pub(super) fn waits_for(config: &Config) -> WaitsFor {
    match &config.journal {
        JournalPlace::File => WaitsFor::DataDirectory,
        JournalPlace::Postgres(_) | JournalPlace::Cosmos(_) => WaitsFor::Database,
        JournalPlace::Bucket(_) => WaitsFor::Bucket,
    }
}

#[boxed]
pub(crate) async fn open(config: &Config, context: Context) -> Result<Opened, StartError> {
    if let Some(supplier) = &context.clients.supplier {
        let Supplied { journal, objects, database } =
            supplier.open(&config.journal, context.failure.clone()).await?;
        let database = database.or_else(|| Some(known_by(&config.journal)));
        return Ok(Opened { journal, shared: None, objects: Some(objects), database, log: None });
    }

    let shared = match &context.clients.connections {
        Some(connections) => connections.of_store(config).await?,
        None => Connected::None,
    };
    match &config.journal {
        JournalPlace::File => file(config, context),
        JournalPlace::Postgres(address) => postgres::open(config, address, shared, context).await,
        JournalPlace::Bucket(address) => bucket::open(config, address, shared, context).await,
        JournalPlace::Cosmos(address) => cosmos::open(config, address, shared, context).await,
    }
}
