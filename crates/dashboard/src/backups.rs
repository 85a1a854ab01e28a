//! The periods that the archive can restore, the rollbacks, and the member's newest checkpoint.

use std::time::{Duration, Instant};

use backup::{Archiver, Catalog};
use config::Config;
use engine::{Clock, SystemClock};
use grpc::Status;
use serde::Serialize;
use serde_json::Value;
use services::{Destination, PastRollback, RollbackLog};
use state::Revision;
use tokio::sync::Mutex;

use super::call::to_json;
use super::caller::Caller;

/// Listing a bucket costs money, so a listing is reused for this long.
const LISTING_INTERVAL: Duration = Duration::from_secs(30);
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers the calls of the view of backups.
pub(super) struct Backups {
    /// The URL of the archive, as commands take it.
    archive_url: Option<String>,
    /// The name of the store, if it is an account.
    account: Option<String>,
    log: RollbackLog,
    /// The last listing of the archive, or its error.
    last: Mutex<Option<(Instant, Listing)>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer<'a> {
    /// Null without an archive.
    archive: Option<Archive>,
    /// Null for a tenant, and without an archive.
    archive_url: Option<&'a str>,
    /// The name of the store, if it is an account.
    account: Option<&'a str>,
    /// The client URLs of this member.
    endpoints: &'a [String],
    /// When the newest checkpoint was written, in milliseconds since 1970.
    checkpoint_at: Option<u64>,
    checkpoint_bytes: u64,
    /// What the journal promises; null for a tenant.
    journal: Option<String>,
    /// Lines about the keys; none for a tenant.
    encryption: Vec<&'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Archive {
    #[serde(flatten)]
    listing: Listing,
    /// In seconds. Only the leader knows it.
    lag: Option<f64>,
    /// The failed operations since the member's start.
    failures: u64,
    /// The seconds between restore tests; null if they are off.
    proof_interval: Option<f64>,
    proof_failures: u64,
    /// The time of the last restore test, in milliseconds since 1970.
    proved_at: Option<u64>,
}

#[derive(Clone, Serialize)]
#[serde(untagged)]
enum Listing {
    Read {
        bytes: u64,
        /// The newest first.
        timelines: Vec<Timeline>,
        /// The newest first.
        rollbacks: Vec<Rollback>,
        /// The page gets [`Archive::proved_at`], which may be later.
        #[serde(skip)]
        proved_at: Option<u64>,
    },
    Failed {
        error: String,
    },
}

#[derive(Clone, Serialize)]
struct Timeline {
    id: String,
    start: Point,
    end: Point,
    /// How many it has.
    checkpoints: usize,
}

/// A [`PastRollback`].
#[derive(Clone, Serialize)]
struct Rollback {
    /// In milliseconds since 1970.
    at: u64,
    from: i64,
    to: Option<Point>,
    partial: bool,
    undo: Option<String>,
    finish: Option<String>,
}

/// A state of the store.
#[derive(Clone, Serialize)]
pub(super) struct Point {
    /// In milliseconds since 1970.
    at: u64,
    revision: i64,
}

impl From<Destination> for Point {
    fn from(destination: Destination) -> Self {
        Self { at: destination.time.0, revision: destination.revision.0 }
    }
}

impl From<PastRollback> for Rollback {
    fn from(rollback: PastRollback) -> Self {
        Self {
            at: rollback.time.0,
            from: rollback.from.0,
            to: rollback.to.map(Point::from),
            partial: rollback.is_partial,
            undo: rollback.undo,
            finish: rollback.finish,
        }
    }
}

impl Backups {
    pub(super) fn new(config: &Config, account: Option<&str>, log: RollbackLog) -> Self {
        let archive = config.archive.as_ref();
        Self {
            archive_url: archive.map(|archive| format!("{}{}", archive.url, archive.query)),
            account: account.map(str::to_owned),
            log,
            last: Mutex::default(),
        }
    }

    pub(super) async fn describe(&self, caller: &Caller<'_>) -> Result<Value, Status> {
        caller.require_root().await?;
        let status = caller.services.engine.status();
        let metrics = &caller.services.metrics;
        let sees_host = caller.services.audience().sees_host();
        let mut archive = None;
        if let Some(archiver) = caller.services.archiver() {
            let mut listing = self.listing(&archiver, status.revision).await;
            if !sees_host && let Listing::Failed { error } = &mut listing {
                *error = "the archive cannot be read; the service's operator sees why".into();
            }

            // The listing may be half a minute old, so the member may know of a later test.
            let listed_proof = match listing {
                Listing::Read { proved_at, .. } => proved_at,
                Listing::Failed { .. } => None,
            };
            let stats = archiver.stats();
            archive = Some(Archive {
                listing,
                lag: (status.leader == status.member).then_some(archiver.lag().as_secs_f64()),
                failures: stats.failures,
                proof_interval: archiver.options().proof_interval.map(|it| it.as_secs_f64()),
                proof_failures: stats.proof_failures,
                proved_at: stats.proof.map(|proof| proof.time.0).max(listed_proof),
            });
        }
        let journal = if sees_host { caller.services.journal() } else { None };
        let encryption = if sees_host { metrics.encryption.lines() } else { String::new() };
        let encryption = encryption.lines().map(|line| line.trim_start_matches("[i]"));
        Ok(to_json(&Answer {
            archive,
            archive_url: self.archive_url.as_deref().filter(|_| sees_host),
            account: self.account.as_deref(),
            endpoints: &caller.services.identity.client_urls,
            checkpoint_at: status.checkpoint_at.map(|at| at.0),
            checkpoint_bytes: status.checkpoint_bytes,
            journal: journal.map(|journal| journal.guarantee()),
            encryption: encryption.collect(),
        }))
    }

    async fn listing(&self, archiver: &Archiver, revision: Revision) -> Listing {
        let mut last = self.last.lock().await;
        if let Some((_, listing)) = last.as_ref().filter(|(at, _)| at.elapsed() < LISTING_INTERVAL)
        {
            return listing.clone();
        }

        let read = async {
            let catalog = archiver.catalog().await?;
            let account = self.account.as_deref();
            let rollbacks = self.log.list(archiver.store(), &catalog, revision, account).await;
            Ok::<_, backup::Error>(describe_catalog(&catalog, rollbacks))
        };
        let listing = match tokio::time::timeout(LISTING_TIMEOUT, read).await {
            Ok(Ok(listing)) => listing,
            Ok(Err(error)) => Listing::Failed { error: error.to_string() },
            Err(_) => Listing::Failed { error: format!("no response within {LISTING_TIMEOUT:?}") },
        };
        *last = Some((Instant::now(), listing.clone()));
        listing
    }
}

fn describe_catalog(catalog: &Catalog, rollbacks: Vec<PastRollback>) -> Listing {
    let timelines = catalog.timelines().rev().map(|timeline| {
        let [start, end] = [timeline.start(), timeline.end()]
            .map(|point| Point { at: point.time.0, revision: point.revision.0 });
        let id = timeline.id().to_string();
        let checkpoints = timeline.checkpoints().len();
        Timeline { id, start, end, checkpoints }
    });
    let proved = catalog.proof(SystemClock::new().wall()).map(|proof| proof.time.0);
    Listing::Read {
        bytes: catalog.bytes(),
        proved_at: proved,
        timelines: timelines.collect(),
        rollbacks: rollbacks.into_iter().map(Rollback::from).collect(),
    }
}
