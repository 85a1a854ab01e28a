//! Opens the journal in PostgreSQL.

use std::sync::Arc;

use config::Config;
use engine::{Database, Incarnation};
use journal::{Continuation, Evidence};
use postgres_journal::{Address, Lifetime, PostgresJournal};

use super::StartError;
use super::connections::Connected;
use super::journal::{Context, Opened, objects};
use crate::backends::Status;

pub(super) async fn open(
    config: &Config,
    address: &Address,
    shared: Connected,
    context: Context,
) -> Result<Opened, StartError> {
    let options = postgres_journal::Options {
        log: config.initial_cluster_token.clone(),
        cluster: config.journal_owner(),
        unsafe_no_fsync: config.flags.unsafe_no_fsync,
        appends_from: Some(context.commit_runtime),
        failure: context.failure,
        ..postgres_journal::Options::default()
    };
    tracing::info!(journal = %address, log = options.log, "opening the journal");
    let journal = match &shared {
        Connected::Postgres(pool) => pool.journal(options).await,
        _ => PostgresJournal::open(address.clone(), options).await,
    };
    let journal = journal.map_err(|why| StartError::of_journal(address, why))?;
    // The backend logs what an acknowledged write survives, now and whenever that changes.
    tracing::info!("opened the journal");
    let journal = Arc::new(journal);
    let objects = objects(config, Arc::<PostgresJournal>::clone(&journal));
    let shared = Arc::new(Status(Arc::clone(&journal)));
    let database = Arc::new(Postgres(Arc::clone(&journal)));
    Ok(Opened {
        journal,
        shared: Some(shared),
        objects: Some(objects),
        database: Some(database),
        log: None,
    })
}

/// Tells the engine when the database is no longer the one that it was.
#[derive(Debug)]
struct Postgres(Arc<PostgresJournal>);

impl Database for Postgres {
    fn incarnation(&self) -> Option<Incarnation> {
        let Lifetime { tables, timeline, started } = self.0.lifetime()?;
        Some(Incarnation { place: tables, branch: timeline, run: started })
    }

    fn append_only_to(&self, incarnation: Incarnation) {
        self.0.append_only_to(lifetime(incarnation));
    }

    fn continuation(
        &self,
        earlier: Incarnation,
        present: Incarnation,
        evidence: Evidence,
    ) -> Continuation {
        self.0.continuation(lifetime(earlier), lifetime(present), evidence)
    }
}

const fn lifetime(Incarnation { place, branch, run }: Incarnation) -> Lifetime {
    Lifetime { tables: place, timeline: branch, started: run }
}
