//! `meridian doctor`: prints every finding of an examination, for people or for a monitoring
//! system.

mod arguments;

use account::Name;
use admin::report::Diagnosis;
use admin::{AdminClient, Request};
use config::Config;
use diagnosis::{Check, Examination, Findings, Report, Subject, Verdict};
use remote::block_on;
use serde::Serialize;
use wire::doctor::Finding;
use wire::doctor::Severity::Critical;

pub(crate) use self::arguments::DoctorFlags;
use self::arguments::{Arguments, Target, UNKNOWN};
use super::contract::Job;
use super::findings::write_findings;
use super::layout::{self, Cell, Medium, Sheet, Wrap};
use super::output::Console;

/// The JSON of the command. `docs/reference/output.md` explains it to users.
#[derive(Serialize)]
struct Document<'a> {
    /// The exit code in words. It equals `verdict`, or is `unknown` if the command cannot judge.
    status: &'static str,
    /// `healthy`, `warning`, `critical` or `unknown`.
    verdict: &'static str,
    /// What was examined, such as `member m1`.
    examined: &'a [String],
    findings: &'a [Finding],
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match examine(&self.target) {
            Ok(report) => {
                console.result(&text(&report, Medium::of_stdout()), &document(&report));
                outcome(&report).map_or(UNKNOWN, |verdict| verdict as u8)
            }
            Err(why) => {
                console.error(&why);
                UNKNOWN
            }
        }
    }
}

fn examine(target: &Target) -> Result<Report, String> {
    match target {
        Target::Remote(scope) => block_on(async {
            let client = remote::Client::new(&scope.remote)?;
            Ok(Examination::run(&client, scope).await.report)
        }),
        Target::Local(config) => block_on(async { Ok(examine_local(config).await) }),
        Target::Service { admin, account } => examine_service(admin, account.as_ref()),
    }
}

fn examine_service(admin: &AdminClient, account: Option<&Name>) -> Result<Report, String> {
    let query = account.map_or_else(String::new, |name| format!("?account={name}"));
    let found: Diagnosis = admin.call(Request::get(format!("/v1/diagnosis{query}")))?;

    let mut report = found.report();
    if let Some(name) = account {
        report.examined = vec![format!("account {name}")];
    }
    Ok(report)
}

async fn examine_local(config: &Result<Config, String>) -> Report {
    let mut findings = Findings::default();
    let refusal = match config {
        Ok(config) => {
            // One after the other, because the examination counts the database's free connections.
            findings.all = diagnosis::examine_settings(config, server::backends::INSPECT).await;
            server::start::preflight(config).await.err().map(|why| why.to_string())
        }
        Err(why) => Some(why.clone()),
    };

    if let Some(why) = refusal {
        // A journal that is not this directory's lacks its entries too, and a repair would be the
        // wrong remedy. Only a start that gets past all its checks compares the two.
        findings.all.retain(|finding| !Check::LostEntries.has_found(finding));
        let problem = format!("A member cannot start with these settings: {why}");
        findings.about(&Subject::Other("settings".to_owned()));
        findings.add(Critical, Check::Settings, problem, "");
    }
    Report::new(vec!["the local settings".to_owned()], findings.all)
}

/// The verdict as the exit code tells it. A monitoring system must notice that its credentials have
/// stopped working, so a verdict from the metrics alone counts only if it is critical.
fn outcome(report: &Report) -> Option<Verdict> {
    if report.examined.is_empty() && report.verdict != Some(Verdict::Critical) {
        return None;
    }
    report.verdict
}

fn status(report: &Report) -> &'static str {
    outcome(report).map_or("unknown", Verdict::name)
}

/// In a pipe, a finding has a line each for its heading, its problem and its remedy.
fn text(report: &Report, medium: Medium) -> String {
    let mut sheet = Sheet::new(medium);
    write_findings(&Vec::from_iter(&report.findings), Wrap::OnTerminal, &mut sheet);

    let examined =
        if report.examined.is_empty() { "no member".into() } else { report.examined.join(", ") };
    let mut closing = format!("Examined {examined}. Status: {}.", status(report));
    if outcome(report) != report.verdict {
        closing += &format!(" The verdict in the metrics is: {}.", report.verdict_name());
    }
    sheet.entry(&Cell::new("", layout::PLAIN), &closing, Wrap::OnTerminal);
    sheet.finish()
}

fn document(report: &Report) -> Document<'_> {
    Document {
        status: status(report),
        verdict: report.verdict_name(),
        examined: &report.examined,
        findings: &report.findings,
    }
}
