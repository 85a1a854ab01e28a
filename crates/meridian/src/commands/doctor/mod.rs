//! `meridian doctor`: prints every finding of an examination, for people or for a monitoring
//! system.

mod arguments;

use account::Name;
use admin::report::Diagnosis;
use admin::{AdminClient, Request};
use config::Config;
use diagnosis::{Check, Examination, Findings, Report, Verdict};
use remote::block_on;
use serde_json::{Value, json};
use wire::doctor::Severity::Critical;

pub(crate) use self::arguments::DoctorFlags;
use self::arguments::{Arguments, Target, UNKNOWN};
use super::contract::Job;
use super::findings::write_findings;
use super::layout::{self, Cell, Medium, Sheet, Wrap};
use super::output::Console;

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match examine(&self.target) {
            Ok((report, document)) => {
                console.result(&text(&report, Medium::of_stdout()), &document);
                outcome(&report).map_or(UNKNOWN, |verdict| verdict as u8)
            }
            Err(why) => {
                console.error(&why);
                UNKNOWN
            }
        }
    }
}

/// Returns the report, and the same as JSON.
fn examine(target: &Target) -> Result<(Report, Value), String> {
    let report = match target {
        Target::Remote(scope) => block_on(Examination::run(scope))?.report,
        Target::Local(config) => block_on(async { Ok(examine_local(config).await) })?,
        Target::Service { admin, account } => return examine_service(admin, account.as_ref()),
    };
    let document = document(&report);
    Ok((report, document))
}

fn examine_service(admin: &AdminClient, account: Option<&Name>) -> Result<(Report, Value), String> {
    let query = account.map_or_else(String::new, |name| format!("?account={name}"));
    let found: Diagnosis = admin.call(Request::get(format!("/v1/diagnosis{query}")))?;

    let mut report = found.report();
    if let Some(name) = account {
        report.examined = vec![format!("account {name}")];
    }
    let mut document = document(&report);
    // A subject names only the first few of a finding's hosts and accounts, and these have all.
    document["findings"] = json!(found.findings);
    Ok((report, document))
}

async fn examine_local(config: &Result<Config, String>) -> Report {
    let mut findings = Findings::default();
    let refusal = match config {
        Ok(config) => {
            // One after the other, because the examination counts the database's free connections.
            findings.all = diagnosis::examine_settings(config, server::backends::inspect).await;
            server::start::preflight(config).await.err().map(|why| why.to_string())
        }
        Err(why) => Some(why.clone()),
    };

    if let Some(why) = refusal {
        // A journal that is not this directory's lacks its entries too, and a repair would be the
        // wrong remedy. Only a start that gets past all its checks compares the two.
        findings.all.retain(|finding| finding.check != Check::LostEntries.name());
        let problem = format!("A member cannot start with these settings: {why}");
        findings.about("settings").add(Critical, "settings", problem, "");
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

fn document(report: &Report) -> Value {
    json!({
        "status": status(report),
        "verdict": report.verdict_name(),
        "examined": report.examined,
        "findings": report.findings.iter().map(diagnosis::finding_json).collect::<Value>(),
    })
}
