//! Puts the jobs of a service or a member into words, for `status` and `account show`.

use std::time::Duration;

use admin::jobs::JobView;
use basics::human_size;
use config::go_duration;
use wire::doctor::Job;

/// A job without its account, as in "move on h1 for 12s: copying, 1.0 MiB of 4.0 MiB".
pub(super) fn describe(job: &JobView) -> String {
    let JobView { host, step, done_bytes, total_bytes, obstacle, .. } = job;
    let task = job.task.replace('_', " ");
    let age = go_duration(Duration::from_secs(job.seconds));
    let when =
        if job.is_overdue { format!(", overdue after {age}") } else { format!(" for {age}") };

    let progress = Vec::from_iter(step.clone().into_iter().chain(bytes(*done_bytes, *total_bytes)));
    match obstacle {
        Some(why) if *done_bytes == 0 => format!("{task} on {host}{when}: {why}"),
        _ if progress.is_empty() => format!("{task} on {host}{when}"),
        _ => format!("{task} on {host}{when}: {}", progress.join(", ")),
    }
}

/// A job of a member, as in "restore test, running for 12s, 1.0 MiB of 4.0 MiB".
pub(super) fn describe_own(job: &Job) -> String {
    let mut facts = vec![job.task.replace('_', " ")];
    facts.extend(job.overdue.then(|| "overdue".to_owned()));
    let running = |seconds| format!("running for {}", go_duration(Duration::from_secs(seconds)));
    facts.extend(job.seconds.map(running));
    facts.extend(bytes(job.done_bytes, job.total_bytes));
    facts.join(", ")
}

fn bytes(done: u64, total: u64) -> Option<String> {
    match (done, total) {
        (0, 0) => None,
        (_, 0) => Some(format!("{} so far", human_size(done))),
        _ => Some(format!("{} of {}", human_size(done), human_size(total))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_tells_of_a_job_that_runs_or_is_overdue() {
        let late = Job { task: "restore_test".to_owned(), overdue: true, ..Job::default() };
        assert_eq!(describe_own(&late), "restore test, overdue");

        let task = "checkpoint".to_owned();
        let running = Job { task, seconds: Some(5), done_bytes: 1 << 20, ..Job::default() };
        let expected = format!("checkpoint, running for 5s, {} so far", human_size(1 << 20));
        assert_eq!(describe_own(&running), expected);
    }

    #[test]
    fn a_job_tells_its_progress_or_else_what_holds_it_up() {
        let waiting = JobView {
            account: None,
            host: "h1".to_owned(),
            task: "restore_test".to_owned(),
            seconds: 90,
            is_overdue: true,
            step: None,
            done_bytes: 0,
            total_bytes: 0,
            obstacle: None,
        };
        assert_eq!(describe(&waiting), "restore test on h1, overdue after 1m30s");

        let failed = JobView { obstacle: Some("no room".to_owned()), ..waiting.clone() };
        assert_eq!(describe(&failed), "restore test on h1, overdue after 1m30s: no room");

        let moving = JobView {
            task: "move".to_owned(),
            is_overdue: false,
            step: Some("copying".to_owned()),
            done_bytes: 1 << 20,
            total_bytes: 4 << 20,
            ..waiting
        };
        let sizes = format!("{} of {}", human_size(1 << 20), human_size(4 << 20));
        assert_eq!(describe(&moving), format!("move on h1 for 1m30s: copying, {sizes}"));
    }
}
