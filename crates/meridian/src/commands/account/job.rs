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

/// What a request may leave behind if its host stops in the middle of the work.
#[derive(Clone, Copy)]
pub(super) enum Leaves {
    Nothing,
    Filling,
    Rollback,
}

impl Leaves {
    /// The same, unless the request only asks what would happen.
    pub(super) const fn unless(self, is_dry_run: bool) -> Self {
        if is_dry_run { Self::Nothing } else { self }
    }
}

/// Sends `request`, which writes to `account`, and reports its steps to `err`.
pub(super) fn run<T: DeserializeOwned + Send>(
    admin: &AdminClient,
    account: &str,
    request: Request,
    leaves: Leaves,
    err: &mut dyn Write,
) -> Result<T, String> {
    watch(admin, account, || admin.call::<T>(request.within(TIMEOUT)), leaves, err)
}

/// As [`run`], for a request that `call` makes.
pub(super) fn watch<T: Send>(
    admin: &AdminClient,
    account: &str,
    call: impl FnOnce() -> Result<T, ClientError> + Send,
    leaves: Leaves,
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
        answer.map_err(|error| with_remedy(&error, leaves, account, admin.flags()))
    })
}

/// A host that stops in the middle of the work cannot say what it has left behind.
fn with_remedy(error: &ClientError, leaves: Leaves, account: &str, flags: &str) -> String {
    if matches!(error, ClientError::Refused(refusal) if refusal.code != Code::Unavailable) {
        return error.to_string();
    }

    let remedy = match leaves {
        Leaves::Nothing => "Nothing has changed. If a host has just failed, another takes over \
                            within seconds: try again."
            .to_owned(),
        Leaves::Filling => format!(
            "If `meridian account list{flags}` shows {account} as filling, its branch, restore or \
             creation is unfinished: run that command again."
        ),
        Leaves::Rollback => format!(
            "The rollback may have been made. `meridian account show {account}{flags}` tells: a \
             whole one has raised the revision far, and an interrupted one is reported. Otherwise \
             try again; if a host has failed, another takes over within seconds."
        ),
    };
    format!("{error}\n{remedy}")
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
            let says = |leaves, words| with_remedy(&error, leaves, "copy", "").contains(words);
            assert!(says(Leaves::Filling, "shows copy as filling"), "{error}");
            assert!(says(Leaves::Rollback, "`meridian account show copy`"), "{error}");
            assert!(says(Leaves::Rollback.unless(true), "Nothing has changed"), "{error}");
        }
        assert_eq!(with_remedy(&refused(Code::Conflict), Leaves::Filling, "copy", ""), "no");
    }
}
