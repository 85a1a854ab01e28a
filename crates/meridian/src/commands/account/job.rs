//! Sends a long request about an account's history, and shows its progress meanwhile.

use std::io::Write;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use admin::history::model::{Job, Progress, Step, TIMEOUT};
use admin::{AdminClient, ClientError, Code, Request};
use observe::progress::Lines;
use serde::de::DeserializeOwned;

use crate::commands::progress;

/// The pause between two questions for the progress. Work that takes less shows none.
const POLL: Duration = Duration::from_secs(1);

/// Sends `request`, which writes to `account`, and reports its steps to `err`.
pub(super) fn run<T: DeserializeOwned + Send>(
    admin: &AdminClient,
    account: &str,
    request: Request,
    err: &mut dyn Write,
) -> Result<T, String> {
    watch(admin, account, || admin.call::<T>(request.within(TIMEOUT)), err)
}

/// As [`run`], for a request that `call` makes.
pub(super) fn watch<T: Send>(
    admin: &AdminClient,
    account: &str,
    call: impl FnOnce() -> Result<T, ClientError> + Send,
    err: &mut dyn Write,
) -> Result<T, String> {
    let mut lines = progress::open("account", err, &[])?;
    let (sender, answered) = mpsc::channel();

    std::thread::scope(|scope| {
        scope.spawn(move || drop(sender.send(call())));

        let mut answer = None;
        let mut next = || match answered.recv_timeout(POLL) {
            Err(RecvTimeoutError::Timeout) => Poll::Running(job_of(admin, account)),
            ended => {
                answer = ended.ok();
                Poll::Ended
            }
        };

        let mut poll = next();
        while let Poll::Running(job) = poll {
            poll = match job {
                Some(job) => show_step(job, &mut lines, &mut next),
                None => next(),
            };
        }
        let answer = answer.ok_or("the request has ended without an answer")?;
        answer.map_err(|error| with_remedy(&error, account, admin.flags()))
    })
}

/// A host that stops in the middle of the work cannot say what it has left behind.
fn with_remedy(error: &ClientError, account: &str, flags: &str) -> String {
    match error {
        ClientError::Refused(refusal) if refusal.code != Code::Unavailable => error.to_string(),
        _ => format!(
            "{error}\nIf `meridian account list{flags}` shows {account} as filling, its branch, \
             restore or creation is unfinished: run that command again."
        ),
    }
}

/// The state of the request after a pause.
enum Poll {
    /// With its job, if a host has told of one.
    Running(Option<Job>),
    Ended,
}

/// Shows the progress for as long as the job stays at its step, and returns what came then.
fn show_step(mut job: Job, lines: &mut Lines<'_>, next: &mut dyn FnMut() -> Poll) -> Poll {
    let step = job.step;
    // An `Err` ends the phase without the line that says 100 %, which nobody has reported.
    let ended: Result<(), Poll> = lines.phase(words(step), |report| {
        loop {
            if job.total_bytes > 0 {
                report(job.done_bytes, job.total_bytes);
            }
            match next() {
                Poll::Running(Some(later)) if later.step == step => job = later,
                other => return Err(other),
            }
        }
    });
    ended.err().unwrap_or(Poll::Ended)
}

/// A failure here only hides the progress. The request itself tells how the work has ended.
fn job_of(admin: &AdminClient, account: &str) -> Option<Job> {
    let request = Request::get(format!("/v1/accounts/{account}/progress")).within(POLL * 3);
    admin.call::<Progress>(request).ok()?.job
}

const fn words(step: Step) -> &'static str {
    match step {
        Step::Waiting => "waiting for the account and its archive",
        Step::Reading => "reading the state",
        Step::Writing => "storing the state",
        Step::Loading => "loading the account",
    }
}

#[cfg(test)]
mod tests {
    use admin::ApiError;

    use super::*;

    #[test]
    fn only_an_interruption_gets_the_advice_to_repeat() {
        let refused =
            |code| ClientError::Refused(ApiError { code, message: "no".into(), account: None });
        for error in [ClientError::Unanswered("closed".into()), refused(Code::Unavailable)] {
            assert!(with_remedy(&error, "copy", "").contains("shows copy as filling"), "{error}");
        }
        assert_eq!(with_remedy(&refused(Code::Conflict), "copy", ""), "no");
    }
}
