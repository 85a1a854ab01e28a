//! Opens the journal in Azure Cosmos DB.

use std::sync::Arc;

use config::Config;
use cosmos_journal::{Address, CosmosJournal, Options};

use super::StartError;
use super::connections::Connected;
use super::journal::{Context, Opened, known_by, objects};
use crate::backends::Status;

/// Opens the journal. Waits up to a minute for an account that does not answer.
pub(super) async fn open(
    config: &Config,
    address: &Address,
    shared: Connected,
    context: Context,
) -> Result<Opened, StartError> {
    let options = Options {
        log: config.initial_cluster_token.clone(),
        cluster: config.journal_owner(),
        appends_from: Some(context.commit_runtime),
        failure: context.failure,
        ..Options::default()
    };
    tracing::info!(journal = %address, log = options.log, "opening the journal");
    let journal = match &shared {
        Connected::Cosmos(client) => client.journal(options, context.clients.charges()).await,
        _ => CosmosJournal::open(address.clone(), options).await,
    };
    let journal = journal.map_err(|why| StartError::Journal {
        address: address.to_string(),
        cause: why.to_string(),
        is_damage: why.kind == cosmos_journal::FailureKind::Damaged,
    })?;
    let guarantee = journal.guarantee();
    let throughput = journal.throughput();
    // A host warns once, with its catalogue, and not with every account that it loads.
    let is_account = context.clients.connections.is_some() && !context.clients.reports_charges;
    if guarantee.survives_a_region() || is_account {
        tracing::info!(%guarantee, %throughput, "opened the journal");
    } else {
        tracing::warn!(%guarantee, %throughput, "opened the journal");
    }
    let journal = Arc::new(journal);
    let objects = objects(config, Arc::<CosmosJournal>::clone(&journal));
    let shared = Arc::new(Status(Arc::clone(&journal)));
    let database = Some(known_by(&address.container_name()));
    Ok(Opened { journal, shared: Some(shared), objects: Some(objects), database, log: None })
}
