//! Inspects the journal's database, and turns what it shows into findings.

mod cosmos;
mod postgres;
#[cfg(test)]
mod tests;

use boxed::boxed;
use config::{Config, JournalPlace};
use diagnosis::{Database, Findings, INSPECTION_TIMEOUT};
use journal::remote::EntryId;

/// Returns `None` for a file, and for a bucket, which can be tested only by writing to it.
#[boxed]
pub(super) async fn inspect(config: &Config, applied: Option<EntryId>) -> Option<Database> {
    match &config.journal {
        JournalPlace::File | JournalPlace::Bucket(_) => None,
        JournalPlace::Cosmos(address) => Some(of_cosmos(address).await),
        JournalPlace::Postgres(address) => Some(of_postgres(address, config, applied).await),
    }
}

async fn of_cosmos(address: &cosmos_journal::Address) -> Database {
    match cosmos_journal::inspect(address, INSPECTION_TIMEOUT).await {
        Ok(found) => {
            let mut findings = Findings::default();
            cosmos::check(&found, &mut findings);
            Database::Inspected { findings, is_empty: false }
        }
        Err(failure) => Database::Failed(failure.text),
    }
}

async fn of_postgres(
    address: &postgres_journal::Address,
    config: &Config,
    applied: Option<EntryId>,
) -> Database {
    let options = postgres_journal::Options {
        log: config.initial_cluster_token.clone(),
        cluster: config.journal_owner(),
        unsafe_no_fsync: config.flags.unsafe_no_fsync,
        ..postgres_journal::Options::default()
    };
    match postgres_journal::inspect(address, &options, applied).await {
        Ok(found) => {
            let mut findings = Findings::default();
            postgres::check(&found, &mut findings);
            Database::Inspected { findings, is_empty: found.is_empty }
        }
        Err(failure) => Database::Failed(failure.text),
    }
}
