//! Opens the journal in an object store and exposes its metrics.

use std::sync::Arc;

use journal::JournalError;
use object_journal::{Address, BucketJournal, Operation};

use super::journal::{Context, Opened, archive, known_by};
use super::{StartError, directory, store};
use crate::config::Config;
use crate::observe::exposition::{Exposition, Type};
use crate::observe::journal::SharedJournal;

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

    let cluster = format!("{:x}", config.identity.cluster_id);
    let opened = BucketJournal::open_for(address, &cluster, context.failure).await;
    let journal = opened.map_err(|error| match error {
        JournalError::Occupied(why) => StartError(format!("--journal={address}: {why}")),
        error => StartError(format!("--journal={address}: {error}")),
    })?;
    tracing::info!(store = journal.store_name(), "opened the journal");
    let journal = Arc::new(journal);
    let objects = archive(config, Arc::<BucketJournal>::clone(&journal)).await?;
    let shared = Arc::<BucketJournal>::clone(&journal);
    Ok(Opened {
        journal,
        shared: Some(shared),
        objects: Some(objects),
        database: Some(known_by(address)),
    })
}

impl SharedJournal for BucketJournal {
    fn guarantee(&self) -> String {
        format!("object store at {}: a write is as durable as the bucket", self.store_name())
    }

    fn expose(&self, out: &mut Exposition) {
        let stats = self.stats();
        for (name, help, latency) in [
            (
                "meridian_bucket_append_duration_seconds",
                "Time to append an entry.",
                &stats.client.append,
            ),
            (
                "meridian_bucket_tail_duration_seconds",
                "Time to find the end of the journal for linearizable reads.",
                &stats.client.tail,
            ),
        ] {
            let sum = latency.sum().as_secs_f64();
            out.foreign_histogram(name, help, &latency.buckets(), sum, latency.count());
        }
        let name = "meridian_bucket_requests_total";
        out.head(name, Type::Counter, "Requests to the bucket of the journal.");
        for operation in Operation::ALL {
            out.value(name, &[("operation", operation.name())], stats.requests(operation));
        }
        for (name, help, value) in [
            ("meridian_bucket_failed_requests_total", "Requests that failed.", stats.failures()),
            (
                "meridian_bucket_appended_bytes_total",
                "Bytes of entries that this member has appended.",
                stats.client.appended_bytes(),
            ),
            (
                "meridian_bucket_unknown_outcomes_total",
                "Appends whose outcome was unknown at first.",
                stats.client.unknown_outcomes(),
            ),
        ] {
            out.single(name, Type::Counter, help, value);
        }
    }
}
