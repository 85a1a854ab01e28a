//! Opens the journal in PostgreSQL and exposes its metrics.

use std::sync::Arc;

use engine::{Database, Incarnation};
use postgres_journal::{Address, Lifetime, PostgresJournal};

use super::StartError;
use super::journal::{Context, Opened, archive};
use crate::config::Config;
use crate::observe::exposition::{Exposition, Type};
use crate::observe::journal::SharedJournal;

pub(super) async fn open(
    config: &Config,
    address: &Address,
    context: Context,
) -> Result<Opened, StartError> {
    let options = postgres_journal::Options {
        log: config.initial_cluster_token.clone(),
        cluster: format!("{:x}", config.identity.cluster_id),
        unsafe_no_fsync: config.unsafe_no_fsync,
        appends_from: Some(context.commit_runtime),
        failure: context.failure,
        ..postgres_journal::Options::default()
    };
    tracing::info!(journal = %address, log = options.log, "opening the journal");
    let journal = PostgresJournal::open(address.clone(), options)
        .await
        .map_err(|why| StartError(format!("--journal={address}: {why}")))?;
    let guarantee = journal.guarantee();
    if guarantee.survives_a_machine() {
        tracing::info!(%guarantee, "opened the journal");
    } else {
        tracing::warn!(%guarantee, "opened the journal: one machine's death can lose data");
    }
    let journal = Arc::new(journal);
    let objects = archive(config, Arc::<PostgresJournal>::clone(&journal)).await?;
    let shared = Arc::new(Postgres(Arc::clone(&journal)));
    let database = Arc::clone(&shared);
    Ok(Opened { journal, shared: Some(shared), objects: Some(objects), database: Some(database) })
}

/// The status and the metrics of a journal in PostgreSQL.
#[derive(Debug)]
struct Postgres(Arc<PostgresJournal>);

impl Database for Postgres {
    fn incarnation(&self) -> Option<Incarnation> {
        // In this order, a guarantee is never newer than the lifetime that it goes with.
        let is_replicated = self.0.is_replicated();
        let Lifetime { tables, timeline, started } = self.0.lifetime()?;
        Some(Incarnation { place: tables, branch: timeline, run: started, is_replicated })
    }

    fn append_only_to(&self, Incarnation { place, branch, run, .. }: Incarnation) {
        self.0.append_only_to(Lifetime { tables: place, timeline: branch, started: run });
    }
}

impl SharedJournal for Postgres {
    fn guarantee(&self) -> String {
        let guarantee = self.0.guarantee();
        let weak = if guarantee.survives_a_machine() {
            ""
        } else {
            " (one machine's death can lose data)"
        };
        format!("{guarantee}{weak}")
    }

    fn expose(&self, out: &mut Exposition) {
        let stats = self.0.stats();
        for (name, help, latency) in [
            (
                "meridian_postgres_append_duration_seconds",
                "From sending an append to the database's answer.",
                &stats.append,
            ),
            (
                "meridian_postgres_barrier_duration_seconds",
                "From sending a round of reads to the end of its barrier.",
                &stats.barrier,
            ),
        ] {
            let sum = latency.sum().as_secs_f64();
            out.foreign_histogram(name, help, &latency.buckets(), sum, latency.count());
        }
        let counters = [
            (
                "meridian_postgres_appended_bytes_total",
                "Bytes of entries that this member has appended.",
                stats.appended_bytes(),
            ),
            (
                "meridian_postgres_reconnects_total",
                "Connections to the database that had to be made again.",
                stats.reconnects(),
            ),
            (
                "meridian_postgres_doubts_total",
                "Warnings of the server that an answer is not to be relied on.",
                stats.warnings(),
            ),
            (
                "meridian_postgres_unknown_outcomes_total",
                "Appends whose outcome was unknown at first.",
                stats.unknown_outcomes(),
            ),
            (
                "meridian_postgres_weakened_total",
                "Times the database stopped keeping acknowledged writes on a second machine.",
                stats.weakenings(),
            ),
        ];
        for (name, help, value) in counters {
            out.single(name, Type::Counter, help, value);
        }
    }
}
