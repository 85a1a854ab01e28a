//! The figures, charts, leader changes and jobs of the overview, and the task that samples them.
//!
//! An operator opens the page after the trouble has begun, so samples are taken whether or not
//! anybody looks. But they are taken only while the store is in use: an idle member has no timer.

use std::time::SystemTime;

use encryption::Encryption;
use engine::LeaderChange;
use grpc::Status;
use serde::Serialize;
use serde_json::Value;
use services::Services;

use super::call::to_json;
use super::caller::Caller;
use super::continuity::Continuity;
use super::jobs::{self, EngineJobs, JobJson};
use super::sample::{Counters, Sample};
use super::series::SAMPLE_INTERVAL;

/// What the overview remembers of a member's past.
pub(super) struct Overview {
    continuity: Continuity,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer<'a> {
    /// The member's time, in milliseconds since 1970.
    at: u64,
    keys: usize,
    revision: i64,
    /// The revision of the last compaction.
    compacted: i64,
    /// What counts against the quota.
    bytes: u64,
    quota: Option<u64>,
    leases: usize,
    /// The watchers on this member.
    watches: usize,
    /// The streams that carry them.
    streams: usize,
    /// Those that the page does not have yet.
    samples: Vec<Sample>,
    leader_changes: Vec<ChangeJson<'a>>,
    jobs: Vec<JobJson>,
}

#[derive(Serialize)]
struct ChangeJson<'a> {
    /// In milliseconds since 1970.
    at: u64,
    epoch: u64,
    /// The former leader, if it is known.
    from: Option<&'a str>,
    to: &'a str,
}

impl Overview {
    pub(super) const fn new(continuity: Continuity) -> Self {
        Self { continuity }
    }

    /// Extends the charts and follows the engine's jobs. Never completes.
    pub(super) async fn sample(&self, services: &Services, encryption: &Encryption) {
        let metrics = &services.metrics;
        let mut jobs = EngineJobs::default();
        let mut before = Counters::read(services);
        let sample = || {
            let now = Counters::read(services);
            let status = services.engine.status();
            let sample = Sample::between(&before, &now, wall_ms(), status.in_use_bytes);
            self.continuity.series().lock().push(sample);
            before = now;
            services.sample_for_diagnosis();
            metrics.usage.activity.note();

            jobs.follow(metrics, &status, encryption.checkpoint_progress());

            // A job, or a watcher that catches up, goes on without any request or entry.
            if jobs.is_running() || sample.has_events() {
                metrics.store.activity.note();
            }
        };
        metrics.store.activity.pace(SAMPLE_INTERVAL, sample).await;
    }

    /// `since` is the time of the newest sample that the page has.
    pub(super) async fn describe(&self, caller: &Caller<'_>, since: u64) -> Result<Value, Status> {
        caller.require_user().await?;
        let engine = &caller.services.engine;
        let metrics = &caller.services.metrics;

        // The charts of an open page go on, also if the store is idle.
        metrics.store.activity.note();

        let status = engine.status();
        let view = engine.view();
        let watches = engine.hub().counts();
        let leader_changes = status.leader_history.iter().map(describe_change).collect();
        Ok(to_json(&Answer {
            at: wall_ms(),
            keys: view.len(),
            revision: view.revision().0,
            compacted: view.compact_revision().0,
            bytes: status.in_use_bytes,
            quota: status.quota,
            leases: status.leases,
            watches: watches.watchers,
            streams: watches.streams,
            samples: self.continuity.series().lock().since(since),
            leader_changes,
            jobs: jobs::describe(&metrics.jobs),
        }))
    }
}

fn describe_change(change: &LeaderChange) -> ChangeJson<'_> {
    ChangeJson {
        at: change.at.0,
        epoch: change.epoch.0,
        from: change.from.as_deref(),
        to: &change.to,
    }
}

fn wall_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
