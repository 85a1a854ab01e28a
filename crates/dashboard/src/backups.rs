//! The periods that the archive can restore, and the member's newest checkpoint.

use std::time::{Duration, Instant};

use backup::{Archiver, Catalog};
use engine::{Clock, SystemClock};
use grpc::Status;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::caller::Caller;

/// Listing a bucket costs money, so a listing is reused for this long.
const LISTING_INTERVAL: Duration = Duration::from_secs(30);
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

/// The last listing of the archive, or its error.
#[derive(Default)]
pub(super) struct Backups(Mutex<Option<(Instant, Value)>>);

impl Backups {
    pub(super) async fn describe(&self, caller: &Caller<'_>) -> Result<Value, Status> {
        caller.require_root().await?;
        let status = caller.services.engine.status();
        let metrics = &caller.services.metrics;
        let sees_host = caller.services.audience().sees_host();
        let mut archive = Value::Null;
        if let Some(archiver) = caller.services.archiver() {
            archive = self.listing(&archiver).await;
            if !sees_host && archive.get("error").is_some() {
                archive["error"] =
                    "the archive cannot be read; the service's operator sees why".into();
            }
            let stats = archiver.stats();
            let lag = archiver.lag().as_secs_f64();
            archive["lag"] = json!((status.leader == status.member).then_some(lag));
            archive["failures"] = stats.failures.into();
            let interval = archiver.options().proof_interval;
            archive["proofInterval"] = json!(interval.map(|interval| interval.as_secs_f64()));
            archive["proofFailures"] = stats.proof_failures.into();
            // The listing may be half a minute old.
            let proved = stats.proof.map(|proof| proof.time.0);
            archive["provedAt"] = json!(proved.max(archive["provedAt"].as_u64()));
        }
        let journal = if sees_host { caller.services.journal() } else { None };
        let encryption = if sees_host { metrics.encryption.lines() } else { String::new() };
        let encryption = encryption.lines().map(|line| line.trim_start_matches("[i]"));
        Ok(json!({
            "archive": archive,
            "checkpointAt": status.checkpoint_at.map(|at| at.0),
            "checkpointBytes": status.checkpoint_bytes,
            "journal": journal.map(|journal| journal.guarantee()),
            "encryption": encryption.collect::<Value>(),
        }))
    }

    async fn listing(&self, archiver: &Archiver) -> Value {
        let mut last = self.0.lock().await;
        if let Some((_, listing)) = last.as_ref().filter(|(at, _)| at.elapsed() < LISTING_INTERVAL)
        {
            return listing.clone();
        }
        let listing = match tokio::time::timeout(LISTING_TIMEOUT, archiver.catalog()).await {
            Ok(Ok(catalog)) => describe_catalog(&catalog),
            Ok(Err(error)) => json!({ "error": error.to_string() }),
            Err(_) => json!({ "error": format!("no response within {LISTING_TIMEOUT:?}") }),
        };
        *last = Some((Instant::now(), listing.clone()));
        listing
    }
}

fn describe_catalog(catalog: &Catalog) -> Value {
    let timelines = catalog.timelines().rev().map(|timeline| {
        let [start, end] = [timeline.start(), timeline.end()]
            .map(|point| json!({ "at": point.time.0, "revision": point.revision.0 }));
        let id = timeline.id().to_string();
        let checkpoints = timeline.checkpoints().len();
        json!({ "id": id, "start": start, "end": end, "checkpoints": checkpoints })
    });
    let proved = catalog.proof(SystemClock::new().wall()).map(|proof| proof.time.0);
    let timelines: Value = timelines.collect();
    json!({ "bytes": catalog.bytes(), "provedAt": proved, "timelines": timelines })
}
