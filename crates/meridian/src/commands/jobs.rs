//! Puts the jobs of a service into words, for `status` and `account show`.

use std::time::Duration;

use admin::jobs::JobView;
use basics::human_size;
use config::go_duration;

/// A job without its account, as in "move on h1 for 12s: copying, 1.0 MiB of 4.0 MiB".
pub(super) fn describe(job: &JobView) -> String {
    let JobView { host, step, done_bytes, total_bytes, obstacle, .. } = job;
    let task = job.task.replace('_', " ");
    let age = go_duration(Duration::from_secs(job.seconds));
    let when =
        if job.is_overdue { format!(", overdue after {age}") } else { format!(" for {age}") };

    let mut facts = Vec::from_iter(step.clone());
    if *total_bytes > 0 {
        facts.push(format!("{} of {}", human_size(*done_bytes), human_size(*total_bytes)));
    }
    match (obstacle, facts.is_empty()) {
        (Some(why), _) if *total_bytes == 0 => format!("{task} on {host}{when}: {why}"),
        (_, true) => format!("{task} on {host}{when}"),
        (_, false) => format!("{task} on {host}{when}: {}", facts.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
