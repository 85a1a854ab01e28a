//! Opens the journal backend that `--journal` selects.

use boxed::boxed;
use config::{Config, JournalPlace};

use super::journal::{Context, Opened, Supplier, check_checkpoints, file, known_by};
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

pub(crate) async fn open(config: &Config, context: Context) -> Result<Opened, StartError> {
    let mut opened = open_unchecked(config, context).await?;
    check_checkpoints(opened.unchecked.take()).await;
    Ok(opened)
}

/// Leaves [`check_checkpoints`] to the caller, which has other requests to make meanwhile.
#[boxed]
pub(super) async fn open_unchecked(
    config: &Config,
    context: Context,
) -> Result<Opened, StartError> {
    if let Some(supplier) = &context.supplier {
        return Ok(supplied(&**supplier, &config.journal));
    }
    match &config.journal {
        JournalPlace::File => file(config, context),
        JournalPlace::Postgres(address) => postgres::open(config, address, context).await,
        JournalPlace::Bucket(address) => bucket::open(config, address, context).await,
        JournalPlace::Cosmos(address) => cosmos::open(config, address, context).await,
    }
}

fn supplied(supplier: &dyn Supplier, place: &JournalPlace) -> Opened {
    Opened {
        journal: supplier.journal(place),
        shared: None,
        objects: Some(supplier.objects(place)),
        unchecked: None,
        database: Some(known_by(place)),
        is_new_file: false,
    }
}
