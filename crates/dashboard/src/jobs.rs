//! Describes jobs to the page, and makes jobs of the work that the engine only counts.

use std::time::Instant;

use observe::jobs::{Job, JobStatus, Jobs, Unit};
use observe::metrics::Metrics;
use serde::Serialize;
use state::Timestamp;

/// A job as the page gets it. Durations are in seconds.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JobJson {
    name: &'static str,
    /// `running`, `finished` or `stopped`.
    state: &'static str,
    /// `done` and `total` count bytes.
    in_bytes: bool,
    done: u64,
    /// 0 while it is unknown.
    total: u64,
    /// For how long it has run.
    took: f64,
    /// The time since its end; 0 while it runs.
    ago: f64,
    /// An estimate of the time until its end.
    left: Option<f64>,
}

pub(super) fn describe(jobs: &Jobs) -> Vec<JobJson> {
    let now = Instant::now();
    let describe = |job: JobStatus| {
        let ended = if job.finished { "finished" } else { "stopped" };
        JobJson {
            name: job.name,
            state: job.ended.map_or("running", |_| ended),
            in_bytes: job.unit == Unit::Bytes,
            done: job.estimate.done,
            total: job.estimate.total,
            took: (job.ended.unwrap_or(now) - job.started).as_secs_f64(),
            ago: (now - job.ended.unwrap_or(now)).as_secs_f64(),
            left: job.estimate.left(now).map(|left| left.as_secs_f64()),
        }
    };
    jobs.list().into_iter().map(describe).collect()
}

/// The engine's work in progress, as seen by sampling. Work that begins and ends
/// between two samples is not listed.
#[derive(Default)]
pub(super) struct EngineJobs {
    checkpoint: Option<Job>,
    /// The time of the newest durable checkpoint at the last sample.
    checkpoint_at: Option<Timestamp>,
    /// No checkpoint was being written at the last sample.
    was_idle: bool,
    compaction: Countdown,
    conversion: Countdown,
    download: Countdown,
    rotation: Countdown,
}

impl EngineJobs {
    /// `written` is the size so far of the checkpoint in progress.
    pub(super) fn follow(
        &mut self,
        metrics: &Metrics,
        status: &engine::Status,
        written: Option<u64>,
    ) {
        self.follow_checkpoint(metrics, status, written);
        let jobs = &metrics.jobs;
        let to_rewrite = metrics.encryption.bytes_to_rewrite();
        self.compaction.follow(jobs, "compacting", Unit::Revisions, status.compaction_left);
        self.conversion.follow(jobs, "moving values to disk", Unit::Bytes, status.values.to_move);
        self.download.follow(jobs, "fetching value files", Unit::Bytes, status.values.awaited);
        self.rotation.follow(jobs, "rewriting data for a new key", Unit::Bytes, to_rewrite);
    }

    /// True if the last sample has left a job unfinished.
    pub(super) fn is_running(&self) -> bool {
        let countdowns = [&self.compaction, &self.conversion, &self.download, &self.rotation];
        self.checkpoint.is_some() || countdowns.iter().any(|countdown| countdown.0.is_some())
    }

    fn follow_checkpoint(
        &mut self,
        metrics: &Metrics,
        status: &engine::Status,
        written: Option<u64>,
    ) {
        if let Some(job) = self.checkpoint.take_if(|_| status.checkpoint_at != self.checkpoint_at) {
            job.finish();
        }
        self.checkpoint_at = status.checkpoint_at;
        if let Some(written) = written {
            let start = || metrics.jobs.start("writing a checkpoint", Unit::Bytes);
            // The size is a guess, and unknown once the checkpoint has outgrown it.
            let expected = status.in_use_bytes.saturating_sub(status.values.on_disk);
            let total = if written <= expected { expected } else { 0 };
            self.checkpoint.get_or_insert_with(start).update(written, total);
        } else if self.was_idle {
            // The status follows the last write by a moment, so a failure takes two samples.
            self.checkpoint = None;
        }
        self.was_idle = written.is_none();
    }
}

/// A job of which only the remaining work is known.
#[derive(Default)]
struct Countdown(Option<Job>);

impl Countdown {
    fn follow(&mut self, jobs: &Jobs, name: &'static str, unit: Unit, left: u64) {
        if left > 0 {
            let job = self.0.get_or_insert_with(|| jobs.start(name, unit));
            let total = job.estimate().total.max(left);
            job.update(total - left, total);
        } else if let Some(job) = self.0.take() {
            job.finish();
        }
    }
}

#[cfg(test)]
mod tests {
    use observe::metrics::Settings;

    use super::*;
    use crate::call::to_json;

    #[test]
    fn a_conversion_counts_down_from_its_first_sample() {
        let metrics = Metrics::new(std::iter::empty(), Settings::default());
        let mut jobs = EngineJobs::default();
        let mut status = engine::Status::default();
        let [idle, _, running, ended] = [0, 100, 70, 0].map(|left| {
            status.values.to_move = left;
            jobs.follow(&metrics, &status, None);
            to_json(&describe(&metrics.jobs))[0].clone()
        });
        assert!(idle.is_null());
        assert_eq!([&running["done"], &running["total"]], [30, 100]);
        assert_eq!(ended["state"], "finished");
    }

    #[test]
    fn a_checkpoint_is_finished_only_if_it_became_durable() {
        let metrics = Metrics::new(std::iter::empty(), Settings::default());
        let mut jobs = EngineJobs::default();
        let mut sample = |durable_at, written| {
            let checkpoint_at = Some(Timestamp(durable_at));
            let status = engine::Status { checkpoint_at, in_use_bytes: 10, ..Default::default() };
            jobs.follow(&metrics, &status, written);
            to_json(&describe(&metrics.jobs))
        };
        assert_eq!(sample(1, Some(4))[0]["done"], 4);
        assert_eq!(sample(1, None)[0]["state"], "running");
        assert_eq!(sample(2, Some(1))[0]["state"], "finished");
        sample(2, None);
        assert_eq!(sample(2, None)[1]["state"], "stopped");
    }
}
