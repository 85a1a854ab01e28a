//! `meridian drill`: rehearses the recovery of a store or a service from its archive, and reports.

mod arguments;
mod json;

use std::path::Path;
use std::time::Instant;

use account::Phase;
use backup::{Store, timestamp};
use basics::{counted, human_size, shell_word};
use diagnosis::period;
use engine::{Clock, SystemClock};
use host::drill::{self, Service};
use observe::progress::Lines;
use offline::restore::Destination;
use recovery::drill::{Drill, Recovered};
use server::{archive, keys};
use state::Timestamp;
use tokio::runtime::Runtime;

use self::arguments::Arguments;
pub(crate) use self::arguments::DrillFlags;
use self::json::{AccountJson, AccountOutcome, Document, Recency, RecoveredJson};
use super::contract::Job;
use super::output::Console;
use super::progress;

/// Production may be down, and its clients must not find the copy at their address.
const OWN_ADDRESS: &str = "http://127.0.0.1:32379";
const OWN_PEER_ADDRESS: &str = "http://127.0.0.1:32380";

/// The result of a drill that has got to its end.
struct Outcome {
    lines: Vec<String>,
    json: Document,
    /// Names the accounts that were not recovered.
    error: Option<String>,
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        self.scratch.clone().choose();
        let outcome = progress::open("drill", console.err, &self.dashboard)
            .and_then(|mut lines| self.rehearse(&mut lines));
        match outcome {
            Ok(Outcome { lines, json, error: None }) => {
                console.result(&lines.join("\n"), &json);
                return 0;
            }
            Ok(Outcome { lines, json, error: Some(error) }) => {
                console.say(&lines.join("\n"));
                console.error_with(&error, &json);
            }
            Err(why) => console.error(&why),
        }
        1
    }
}

impl Arguments {
    fn rehearse(&self, lines: &mut Lines<'_>) -> Result<Outcome, String> {
        let folder = self.data_dir.as_deref();
        folder.map(Destination::check).transpose().map_err(|error| error.0)?;
        let keys = keys::load(self.encryption_config.as_deref()).map_err(|it| it.to_string())?;
        let runtime = Runtime::new().map_err(|error| format!("cannot start threads: {error}"))?;
        let drill = Drill { runtime: &runtime, keys: &keys, is_catalogue: host::is_catalogue };

        let failed = |error: backup::Error| format!("{}: {error}", self.url);
        if let Some(service) =
            Service::find(&drill, &self.url, self.service.as_deref()).map_err(failed)?
        {
            return self.rehearse_service(&drill, &service, lines).map_err(failed);
        }

        let found = archive::find(&self.url).map_err(|error| {
            format!("{}\nif this is the archive of a service, add its --service", failed(error))
        })?;
        let archive = Store::new(found, keys.clone());
        let recovered = drill.recover(&archive, self.selection, folder, lines);
        let recovered = recovered.map_err(|error| format!("{}: {error}", self.url))?;

        let mut lines = describe("the store", &recovered);
        let start = folder.map(|folder| self.start(folder));
        lines.extend(start.as_ref().map(|start| format!("to look at it: {start}")));
        let json = Document::Store { recovered: recovered_json(recovered), start };
        Ok(Outcome { lines, json, error: None })
    }

    /// One account that cannot be recovered does not keep the others from it.
    fn rehearse_service(
        &self,
        drill: &Drill<'_>,
        service: &Service<'_>,
        progress: &mut Lines<'_>,
    ) -> Result<Outcome, backup::Error> {
        let began = Instant::now();
        let (catalogue, contents) = service.read_catalogue(drill, self.selection, progress)?;
        let mut lines = vec![format!("recovered the catalogue: {}", recency(catalogue.time))];
        let warnings = catalogue.warnings(SystemClock::new().wall());
        lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));

        let mut accounts = Vec::new();
        let mut failed = Vec::new();
        let mut last_kept = None;
        for account in drill::accounts(&contents) {
            let name = account.name().as_str();
            let folder = self.data_dir.as_ref().map(|folder| folder.join(name));
            let deleted = matches!(account.phase, Phase::Deleted { .. });
            let label = if deleted { format!("{name} (deleted)") } else { name.to_owned() };
            progress.say(&format!("recovering {label}"));
            let recovered =
                service.recover(drill, account, self.selection.target, folder.as_deref(), progress);
            let outcome = match recovered {
                Ok(Some(recovered)) => {
                    lines.extend(describe(&label, &recovered));
                    last_kept = folder;
                    AccountOutcome::Recovered(recovered_json(recovered))
                }
                Ok(None) => {
                    lines.push(format!("{label} had never been used"));
                    AccountOutcome::Unused { unused: true }
                }
                Err(why) => {
                    lines.push(format!("{label} was NOT recovered: {why}"));
                    failed.push(name);
                    AccountOutcome::Failed { error: why.0 }
                }
            };
            accounts.push(AccountJson { name: name.to_owned(), deleted, outcome });
        }

        let seconds = began.elapsed().as_secs_f64();
        lines.push(format!(
            "the drill of {} took {seconds:.1} s",
            counted(accounts.len(), "account")
        ));
        lines.extend(last_kept.map(|folder| format!("to look at one: {}", self.start(&folder))));
        let error = (!failed.is_empty()).then(|| {
            format!(
                "{} could not be recovered: {}",
                counted(failed.len(), "account"),
                failed.join(", ")
            )
        });
        let catalogue = recency_json(catalogue.time);
        let json = Document::Service { catalogue, accounts, seconds, warnings };
        Ok(Outcome { lines, json, error })
    }

    /// The command that serves the result in `folder`, to this machine only.
    fn start(&self, folder: &Path) -> String {
        let mut command = format!(
            "meridian --data-dir {} --listen-client-urls {OWN_ADDRESS} --advertise-client-urls \
             {OWN_ADDRESS} --listen-peer-urls {OWN_PEER_ADDRESS}",
            shell_word(&folder.to_string_lossy())
        );
        if let Some(file) = &self.encryption_config {
            command += &format!(" --encryption-config {}", shell_word(&file.to_string_lossy()));
        }
        command
    }
}

fn describe(name: &str, recovered: &Recovered) -> Vec<String> {
    let Recovered { revision, time, timeline, keys, bytes, took, warnings, .. } = recovered;
    let mut lines = vec![
        format!(
            "recovered {name} in {:.1} s: {} in {}, at revision {revision} of timeline {timeline}",
            took.as_secs_f64(),
            counted(keys, "key"),
            human_size(*bytes)
        ),
        format!("  {}", recency(*time)),
    ];
    lines.extend(warnings.iter().map(|warning| format!("  warning: {warning}")));
    lines
}

fn recency(time: Timestamp) -> String {
    format!("its data is as of {}, {} ago", timestamp::format(time), period(age(time)))
}

fn age(time: Timestamp) -> u64 {
    SystemClock::new().wall().0.saturating_sub(time.0) / 1_000
}

fn recency_json(time: Timestamp) -> Recency {
    Recency { time: timestamp::format(time), age_seconds: age(time) }
}

fn recovered_json(recovered: Recovered) -> RecoveredJson {
    RecoveredJson {
        revision: recovered.revision.0,
        recency: recency_json(recovered.time),
        timeline: recovered.timeline,
        keys: recovered.keys,
        size_bytes: recovered.bytes,
        cluster_id: format!("{:016x}", recovered.cluster_id),
        seconds: recovered.took.as_secs_f64(),
        warnings: recovered.warnings,
    }
}
