//! Tries the address of a backend before a store is trusted to it: the rights, the journal's
//! contract under racing writers, the latency and the cost. All of it happens in a log of its own,
//! which is removed afterwards.

mod checks;
mod scratch;

use boxed::boxed;
use config::JournalPlace;

pub use self::checks::Measurement;
use self::scratch::Scratch;

/// A step of a trial, and how it has ended.
#[derive(Debug)]
pub struct Outcome {
    /// Identifies the step in JSON.
    pub name: &'static str,
    /// What has been shown, or the cause of the failure and its remedy.
    pub result: Result<String, String>,
}

/// The result of a trial.
#[derive(Debug, Default)]
pub struct Report {
    /// The steps up to the first that has failed, and the removal of the log.
    pub outcomes: Vec<Outcome>,
    /// Those of the measurements that were reached.
    pub measurements: Vec<Measurement>,
}

impl Report {
    /// True if the backend may be used.
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.outcomes.iter().all(|outcome| outcome.result.is_ok())
    }
}

/// A trial under way.
struct Trial<'a> {
    report: Report,
    progress: &'a mut (dyn FnMut(&Outcome) + Send),
}

impl Trial<'_> {
    /// Returns `None` if the step has failed, and so the trial ends.
    fn note(&mut self, name: &'static str, result: Result<String, String>) -> Option<()> {
        let outcome = Outcome { name, result };
        (self.progress)(&outcome);
        let has_passed = outcome.result.is_ok();
        self.report.outcomes.push(outcome);
        has_passed.then_some(())
    }

    fn require<T>(&mut self, name: &'static str, result: Result<T, String>) -> Option<T> {
        result.map_err(|why| self.note(name, Err(why))).ok()
    }

    async fn check(&mut self, scratch: &Scratch) -> Option<()> {
        let clients = self.require("open", scratch.clients().await)?;
        self.note("open", Ok(format!("opened the scratch log {}", scratch.log)))?;
        if let Some(guarantee) = &clients.guarantee {
            self.note("durability", Ok(guarantee.clone()))?;
        }
        if let Some(rights) = scratch.rights().await {
            self.note("rights", rights)?;
        }

        self.note("race", checks::race(&clients).await)?;
        self.note("large-entry", checks::large_entry(&clients).await)?;
        self.note("objects", checks::objects(&clients).await)?;
        for operation in [checks::Operation::Append, checks::Operation::Read] {
            let name = operation.name();
            let measurement = self.require(name, checks::measure(&clients, operation).await)?;
            self.note(name, Ok(measurement.to_string()))?;
            self.report.measurements.push(measurement);
        }
        self.note("trim", checks::trim(&clients).await)
    }
}

/// Runs a trial, and tells `progress` of each step as it ends. If `interrupted` completes first,
/// the trial fails, and its log is still removed.
#[boxed]
pub async fn run(
    place: &JournalPlace,
    interrupted: futures::future::BoxFuture<'_, ()>,
    progress: &mut (dyn FnMut(&Outcome) + Send),
) -> Report {
    let mut trial = Trial { report: Report::default(), progress };
    let mut interrupted = interrupted;
    let scratch = tokio::select! {
        scratch = Scratch::connect(place) => scratch,
        () = &mut interrupted => Err("interrupted".to_owned()),
    };
    let Some(scratch) = trial.require("connect", scratch) else { return trial.report };

    let is_interrupted = tokio::select! {
        _ = trial.check(&scratch) => false,
        () = interrupted => true,
    };
    if is_interrupted {
        trial.note("interrupted", Err("the trial has not ended".to_owned()));
    }

    let log = &scratch.log;
    let removed = scratch.erase().await.map(|()| "removed the scratch log".to_owned());
    let left = |why| format!("the scratch log {log} is left, and may be deleted: {why}");
    trial.note("remove", removed.map_err(left));
    trial.report
}
