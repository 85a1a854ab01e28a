//! `meridian test-backend`: tries the address of a backend in a scratch log.

use std::collections::BTreeMap;

use config::JournalPlace;
use futures::FutureExt;
use serde::Serialize;
use server::backends::trial::{self, Measurement, Outcome, Report};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian test-backend 'postgres://meridian@db/meridian?password_file=password'
  meridian test-backend 's3://bucket/prod?endpoint=https://storage.example.org'";

/// Try a backend before you trust a store to it
///
/// Does what members would do, in a scratch log beside the stores that are there: writers race for
/// its slots, and entries and objects are stored, read and deleted. It then measures the latency
/// and the cost of an append and of a linearizable read, and removes the log. In PostgreSQL it
/// creates the journal's tables if they are missing. The tables stay. So do a few small rows that
/// record the command's connections, until members remove them after a day.
///
/// Run it on a member's machine, with that member's credentials.
///
/// Exit code: 0 if the backend has passed, 1 if not, 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct TestBackendFlags {
    /// The address, as for --journal: postgres://, cosmos://, s3://, az:// or gs://
    address: String,
}

/// The backend to try.
#[derive(Debug)]
pub(crate) struct Arguments(JournalPlace);

/// The JSON of the command.
#[derive(Serialize)]
struct Document<'a> {
    /// `passed` or `failed`.
    status: &'static str,
    /// The address, without credentials.
    journal: String,
    /// In the order in which they were tried.
    steps: Vec<StepJson<'a>>,
    measurements: Vec<MeasurementJson>,
}

#[derive(Serialize)]
struct StepJson<'a> {
    /// Identifies the step for scripts.
    name: &'static str,
    passed: bool,
    /// What has been shown, or the cause of the failure and its remedy.
    text: &'a str,
}

#[derive(Serialize)]
struct MeasurementJson {
    /// `append` or `read`.
    operation: &'static str,
    /// Half of the requests were at least as quick.
    median_seconds: f64,
    /// The longest time that one has taken.
    slowest_seconds: f64,
    /// The mean cost of one, in each unit that the backend charges by.
    cost: BTreeMap<&'static str, f64>,
}

impl Subcommand for TestBackendFlags {
    type Job = Arguments;

    fn resolve(self, _: &Sources<'_>) -> Result<Arguments, UsageError> {
        let place = JournalPlace::parse_as("the address ", &self.address);
        match place.map_err(|error| error.to_string())? {
            JournalPlace::File => Err("a file journal has no address to try: give that of \
                                       PostgreSQL, Cosmos DB or a bucket"
                .into()),
            place => Ok(Arguments(place)),
        }
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let Self(place) = self;
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        let report = match runtime.and_then(|runtime| runtime.block_on(test(place, console))) {
            Ok(report) => report,
            Err(error) => {
                console.error(&format!("cannot start the trial: {error}"));
                return 1;
            }
        };

        let status = if report.has_passed() { "passed" } else { "failed" };
        console.say(&format!("the backend has {status}"));
        let document = Document {
            status,
            journal: place.to_string(),
            steps: report.outcomes.iter().map(step).collect(),
            measurements: report.measurements.iter().map(measurement).collect(),
        };
        console.result("", &document);
        u8::from(!report.has_passed())
    }
}

/// Runs the trial, and prints each step as it ends.
async fn test(place: &JournalPlace, console: &mut Console<'_>) -> std::io::Result<Report> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    let interrupted = async move {
        tokio::select! {
            _ = hang_up.recv() => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };

    console.say(&format!("trying {place}"));
    let (lines, mut printed) = mpsc::unbounded_channel();
    let trying = async move {
        let mut progress = |outcome: &Outcome| lines.send(line(outcome)).unwrap_or(());
        trial::run(place, interrupted.boxed(), &mut progress).await
    };
    let printing = async {
        while let Some(line) = printed.recv().await {
            console.say(&line);
        }
    };
    Ok(tokio::join!(trying, printing).0)
}

fn line(Outcome { name, result }: &Outcome) -> String {
    match result {
        Ok(shown) => format!("ok      {name}: {shown}"),
        Err(why) => format!("FAILED  {name}: {why}"),
    }
}

fn step(Outcome { name, result }: &Outcome) -> StepJson<'_> {
    let (Ok(text) | Err(text)) = result;
    StepJson { name, passed: result.is_ok(), text }
}

fn measurement(measurement: &Measurement) -> MeasurementJson {
    MeasurementJson {
        operation: measurement.operation,
        median_seconds: measurement.median.as_secs_f64(),
        slowest_seconds: measurement.slowest.as_secs_f64(),
        cost: measurement.cost.iter().copied().collect(),
    }
}
