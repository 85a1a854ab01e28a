//! The life of a process that serves, be it a single server or a host: its log, its signals, its
//! limits, and the last line and exit code that say why it stopped.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::time::Duration;

use config::{Config, Notice};
use journal::StoreFailure;
use observe::logs::{LAST, Terminals};
use server::member::{MemberError, PANICKED};
use server::start::StartError;
use storage::values::Scratch;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use crate::commands::memory;
use crate::signals::{Shutdown, Signals};

/// Limit on writing the last log line, which blocks on a suspended terminal.
const LOG_TIMEOUT: Duration = Duration::from_secs(1);

/// What a process runs.
pub(crate) trait Program: Send + 'static {
    /// Has the settings of the process, such as those of the log.
    fn config(&self) -> &Config;

    /// The sentence that names `meridian recover` with these settings.
    fn way_back(&self) -> String;

    /// Tells the log and the terminals what is about to run.
    fn announce(&self, terminals: &Terminals);

    /// Serves until `shutdown` is requested, and returns the reason for the stop.
    async fn run(
        &self,
        terminals: &Terminals,
        shutdown: Shutdown,
    ) -> Result<&'static str, MemberError>;
}

/// Runs `program` on other threads. This one only waits for that and for signals, so nothing can
/// block it.
pub(crate) fn supervise(program: impl Program, notices: Vec<Notice>) -> ExitCode {
    let terminals = match observe::logs::install(&program.config().log) {
        Ok(terminals) => terminals,
        Err(error) => {
            drop(writeln!(std::io::stderr(), "{}", StartError::Log(error)));
            return ExitCode::FAILURE;
        }
    };
    // A state that is restored or converted here shares the memory with the stores that run.
    let scratch = memory::of_server(program.config());
    Scratch { memory_limit: scratch.memory_limit.map(|limit| limit / 4), ..scratch }.choose();

    // Whether a panic ends a connection or the member is decided where it is caught.
    std::panic::set_hook(Box::new(|panic| {
        tracing::error!(severity = "panic", reason = %panic, "a thread panicked");
    }));

    let runtime = match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return failed(&format!("cannot receive signals: {error}")),
    };
    let exit_code = runtime.block_on(async {
        let signals = match Signals::install() {
            Ok(signals) => signals,
            Err(error) => return failed(&format!("cannot receive signals: {error}")),
        };

        let shutdown = signals.shutdown();
        let (done, exit_code) = oneshot::channel();
        let work = move || done.send(run(&program, &notices, &terminals, shutdown));
        if let Err(error) = std::thread::Builder::new().name("member".to_owned()).spawn(work) {
            return failed(&format!("cannot start threads: {error}"));
        }

        tokio::select! {
            exit_code = exit_code => exit_code.unwrap_or(PANICKED.into()),
            reason = signals.overdue() => {
                let line = tokio::task::spawn_blocking(move || log_abrupt_stop(&reason));
                drop(tokio::time::timeout(LOG_TIMEOUT, line).await);
                ExitCode::SUCCESS
            }
        }
    });
    runtime.shutdown_background();
    exit_code
}

fn log_abrupt_stop(reason: &str) {
    if server::member::archive_wait().is_some() {
        tracing::warn!("the archive may lack the last entries until a leader runs again");
    }
    tracing::warn!(target: LAST, reason, "stopped");
}

/// Prepares the process, runs the program, and logs why it stopped.
fn run(
    program: &impl Program,
    notices: &[Notice],
    terminals: &Terminals,
    shutdown: Shutdown,
) -> ExitCode {
    program.announce(terminals);
    for notice in notices {
        notice.log();
    }
    if program.config().flags.memory_mlock
        && let Err(error) = observe::process::lock_memory()
    {
        tracing::error!(
            target: LAST,
            severity = "fatal",
            %error,
            "cannot lock memory; raise RLIMIT_MEMLOCK (LimitMEMLOCK= in a systemd unit), or \
             start without --memory-mlock"
        );
        return ExitCode::FAILURE;
    }
    if let Err(error) = observe::process::raise_descriptor_limit() {
        tracing::warn!(%error, "cannot raise the open file limit; clients may exhaust it");
    }
    server::descriptors::limit_value_files();

    let runtime = match Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return failed(&format!("cannot start threads: {error}")),
    };
    let serve = AssertUnwindSafe(|| runtime.block_on(program.run(terminals, shutdown)));
    let ended = catch_unwind(serve).unwrap_or_else(|panic| {
        Err(MemberError::Failed(StoreFailure::of_panic("the main task", &*panic)))
    });
    // Do not wait for blocked threads, such as a DNS lookup.
    runtime.shutdown_background();
    conclude(ended, &program.way_back())
}

/// Writes the last line of the log, and returns the exit code.
fn conclude(ended: Result<&str, MemberError>, way_back: &str) -> ExitCode {
    match ended {
        Ok(why) => {
            tracing::info!(target: LAST, reason = why, "stopped");
            ExitCode::SUCCESS
        }
        Err(error) => {
            log_failure(&error, way_back);
            error.exit_code().into()
        }
    }
}

fn log_failure(error: &MemberError, way_back: &str) {
    match error {
        MemberError::Failed(StoreFailure::Disk(reason)) => {
            tracing::error!(
                target: LAST,
                severity = "fatal",
                reason,
                "stopping after a journal disk failure"
            );
        }
        MemberError::Failed(reason @ StoreFailure::Panic { .. }) => {
            tracing::error!(target: LAST, severity = "panic", %reason, "stopping after a panic");
        }
        error if error.calls_for_recovery() => {
            let error = format!("{error}. {way_back}");
            tracing::error!(target: LAST, severity = "fatal", error, "stopped");
        }
        error => tracing::error!(target: LAST, severity = "fatal", %error, "stopped"),
    }
}

fn failed(error: &str) -> ExitCode {
    tracing::error!(target: LAST, severity = "fatal", error, "stopped");
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use config::LogSettings;
    use observe::logs::LogLines;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    /// Asserts that the log ends with "the cause", although a task logs after `end`.
    fn assert_has_last_word(end: impl FnOnce() -> ExitCode) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = LogLines::to(&LogSettings::default(), vec![Box::new(file.reopen().unwrap())]);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines), || {
            tracing::error!(severity = "panic", "a connection has ended");
            let _code: ExitCode = end();
            tracing::warn!("a task still runs");
        });

        let log = std::fs::read_to_string(file).unwrap();
        assert!(log.lines().next_back().unwrap().contains("the cause"), "{log}");
    }

    #[test]
    fn nothing_is_logged_after_the_cause_of_the_end() {
        let cause = "the cause";
        assert_has_last_word(|| failed(cause));
        assert_has_last_word(|| conclude(Ok(cause), ""));
        for error in [
            StartError::Log(std::io::Error::other(cause)).into(),
            MemberError::Failed(StoreFailure::Disk(cause.to_owned())),
            MemberError::Failed(StoreFailure::of_panic("a task", &cause)),
        ] {
            assert_has_last_word(|| conclude(Err(error), ""));
        }
    }
}
