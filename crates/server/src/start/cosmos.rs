//! Opens the journal in Azure Cosmos DB and exposes its metrics.

use std::sync::Arc;

use cosmos_journal::{Address, CosmosJournal, Options, Purpose, Throughput};

use super::StartError;
use super::journal::{Context, Opened, archive, known_by};
use crate::config::Config;
use crate::observe::exposition::{Exposition, Type};
use crate::observe::journal::SharedJournal;

/// Opens the journal. Waits up to a minute for an account that does not answer.
pub(super) async fn open(
    config: &Config,
    address: &Address,
    context: Context,
) -> Result<Opened, StartError> {
    let options = Options {
        log: config.initial_cluster_token.clone(),
        cluster: format!("{:x}", config.identity.cluster_id),
        appends_from: Some(context.commit_runtime),
        failure: context.failure,
        ..Options::default()
    };
    tracing::info!(journal = %address, log = options.log, "opening the journal");
    let journal = CosmosJournal::open(address.clone(), options)
        .await
        .map_err(|why| StartError(format!("--journal={address}: {why}")))?;
    let (guarantee, throughput) = (journal.guarantee(), journal.throughput());
    if guarantee.survives_a_region() {
        tracing::info!(%guarantee, %throughput, "opened the journal");
    } else {
        tracing::warn!(%guarantee, %throughput, "opened the journal");
    }
    let journal = Arc::new(journal);
    let objects = archive(config, Arc::<CosmosJournal>::clone(&journal)).await?;
    let shared = Arc::new(Cosmos(Arc::clone(&journal)));
    let database = Some(known_by(&address.container_name()));
    Ok(Opened { journal, shared: Some(shared), objects: Some(objects), database })
}

/// The status and the metrics of a journal in Azure Cosmos DB.
struct Cosmos(Arc<CosmosJournal>);

impl SharedJournal for Cosmos {
    fn guarantee(&self) -> String {
        let stats = self.0.stats();
        format!(
            "Azure Cosmos DB: {}; throughput {}, of which this member spends {:.1} RU/s",
            self.0.guarantee(),
            self.0.throughput(),
            stats.spent_recently()
        )
    }

    fn expose(&self, out: &mut Exposition) {
        self.latencies(out);
        self.charges(out);
        self.limits(out);
    }
}

impl Cosmos {
    fn latencies(&self, out: &mut Exposition) {
        let stats = self.0.stats();
        for (name, help, latency) in [
            (
                "meridian_cosmos_append_duration_seconds",
                "From sending an append to the service's answer.",
                &stats.append,
            ),
            (
                "meridian_cosmos_tail_duration_seconds",
                "From asking where the log ends to the answer, which linearizable reads wait for.",
                &stats.tail,
            ),
        ] {
            let sum = latency.sum().as_secs_f64();
            out.foreign_histogram(name, help, &latency.buckets(), sum, latency.count());
        }
    }

    fn charges(&self, out: &mut Exposition) {
        let stats = self.0.stats();
        let name = "meridian_cosmos_requests_total";
        out.head(name, Type::Counter, "Requests to the service, by what they were for.");
        for purpose in Purpose::ALL {
            out.value(name, &[("for", purpose.name())], stats.requests(purpose));
        }
        let name = "meridian_cosmos_request_units_total";
        out.head(name, Type::Counter, "Request units that the service charged for them.");
        for purpose in Purpose::ALL {
            out.value(name, &[("for", purpose.name())], stats.charge(purpose));
        }
        let counters = [
            (
                "meridian_cosmos_throttled_total",
                "Answers that the container's throughput is spent (429).",
                stats.throttles(),
            ),
            (
                "meridian_cosmos_appended_bytes_total",
                "Bytes of entries that this member has appended.",
                stats.appended_bytes(),
            ),
            (
                "meridian_cosmos_unknown_outcomes_total",
                "Appends whose outcome was unknown at first.",
                stats.unknown_outcomes(),
            ),
        ];
        for (name, help, value) in counters {
            out.single(name, Type::Counter, help, value);
        }
        out.single(
            "meridian_cosmos_throttled_seconds_total",
            Type::Counter,
            "Total wait that responses 429 asked for.",
            stats.throttled_for().as_secs_f64(),
        );
    }

    fn limits(&self, out: &mut Exposition) {
        out.single(
            "meridian_cosmos_spent_request_units",
            Type::Gauge,
            "Request units a second that this member has spent over the last seconds.",
            self.0.stats().spent_recently(),
        );
        let throughput = self.0.throughput();
        let Some(most) = throughput.max_rate() else { return };
        let name = "meridian_cosmos_throughput_request_units";
        out.head(name, Type::Gauge, "Request units a second that the container may spend.");
        let kind =
            if matches!(throughput, Throughput::Autoscale(_)) { "autoscale" } else { "manual" };
        out.value(name, &[("kind", kind)], most);
    }
}
