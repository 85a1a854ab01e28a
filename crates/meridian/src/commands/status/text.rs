//! A status for people: the verdict and its causes, then the members, then the store.
//!
//! `testdata/` has examples of the layout.

use anstyle::Style;
use basics::{counted, human_size, without_error_numbers};
use diagnosis::{Attempt, Check, Report, Verdict, period};
use remote::Failure;
use wire::doctor::{Backup, Finding, Journal, Summary};

use super::members;
use super::view::View;
use crate::commands::findings::{write_findings, write_went_back};
use crate::commands::jobs;
use crate::commands::layout::{BAD, Cell, DOUBTFUL, GOOD, HEADING, Medium, PLAIN, Sheet, Wrap};

/// The longest label, `encryption`, and two spaces.
const LABEL_WIDTH: usize = 12;

pub(super) fn text(view: &View<'_>, medium: Medium) -> String {
    let mut sheet = Sheet::new(medium);
    let report = view.report;

    let causes = report.causes();
    let others = report.findings.iter().filter(|finding| !causes.contains(finding));
    let (gaps, notices): (Vec<_>, Vec<_>) = others.partition(|it| Check::NotExamined.has_found(it));

    headline(report, &mut sheet);
    refused_credentials(view, &mut sheet);
    write_findings(&causes, Wrap::Always, &mut sheet);
    if !view.members.is_empty() {
        members::table(view, &mut sheet);
        sheet.gap();
    }
    if let Some(source) = view.source {
        for attempt in view.attempts {
            readiness(attempt, &mut sheet);
        }
        if let [only] = &view.members[..]
            && !only.member.region.is_empty()
        {
            row("region", &only.member.region, &mut sheet);
        }
        if let Some(summary) = source.summary() {
            store(summary, clock_ms(source), &mut sheet);
        }
        if let Some(went_back) = view.went_back() {
            let label = |name: &str| label(name, HEADING);
            write_went_back(&went_back, clock_ms(source), label, &mut sheet);
        }
    }
    notice_names(&notices, &mut sheet);

    sheet.gap();
    limits(view, &gaps, &mut sheet);
    sheet.finish()
}

pub(super) fn headline(report: &Report, sheet: &mut Sheet) {
    let label = match report.verdict {
        Some(Verdict::Healthy) => Cell::new("✓ healthy  ", GOOD),
        Some(Verdict::Warning) => Cell::new("! warning  ", DOUBTFUL),
        Some(Verdict::Critical) => Cell::new("✗ critical  ", BAD),
        None => Cell::new("? unknown  ", HEADING),
    };
    let text = match (report.verdict, report.causes().len()) {
        (None, _) => "too little is known for a verdict".to_owned(),
        (Some(_), 0) => "no problems found".to_owned(),
        (Some(_), count) => format!("{} found", counted(count, "problem")),
    };
    sheet.entry(&label, &text, Wrap::Always);
}

/// Whoever has given credentials expects a full examination, and must not overlook that the verdict
/// comes from the metrics alone. Where another member was examined, this is a finding instead.
fn refused_credentials(view: &View<'_>, sheet: &mut Sheet) {
    if let Some(failure) = refusal(view)
        && view.report.examined.is_empty()
    {
        sheet.entry(&Cell::new("! refused  ", DOUBTFUL), &failure.to_string(), Wrap::Always);
    }
}

fn refusal<'a>(view: &View<'a>) -> Option<&'a Failure> {
    let mut failures = view.attempts.iter().filter_map(|attempt| attempt.result.as_ref().err());
    failures.find(|failure| failure.refuses_credentials())
}

fn readiness(attempt: &Attempt, sheet: &mut Sheet) {
    let mut text = match attempt.diagnosis() {
        Some(diagnosis) => format!("{} at {}", diagnosis.name, attempt.endpoint),
        None => attempt.endpoint.clone(),
    };
    let Some(summary) = attempt.summary() else {
        let label = if attempt.diagnosis().is_some() { "examined" } else { "not ready" };
        return styled_row(label, DOUBTFUL, &text, sheet);
    };
    if summary.since_ms > 0 {
        text += &format!(", up {}", age(summary.since_ms, clock_ms(attempt)));
    }

    if !summary.ready {
        styled_row("not ready", BAD, &text, sheet);
    } else if summary.alarms.is_empty() {
        row("ready", &text, sheet);
    } else {
        // It stays ready so that it can take the deletes that end the alarm.
        styled_row("ready", DOUBTFUL, &format!("{text}, but refuses writes"), sheet);
    }
}

fn store(summary: &Summary, now_ms: i64, sheet: &mut Sheet) {
    let used = human_size(summary.size_bytes);
    let size = match summary.quota_bytes {
        0 => format!("{used} (no quota)"),
        quota => {
            let percent = summary.size_bytes.saturating_mul(100) / quota;
            format!("{used} of {} ({percent} %)", human_size(quota))
        }
    };
    row("size", &size, sheet);

    let leases = match summary.leases {
        0 => String::new(),
        leases => format!(" ({})", counted(leases, "lease")),
    };
    row("keys", &format!("{}{leases}", summary.keys), sheet);
    let compacted = match summary.compact_revision {
        ..=0 => String::new(),
        revision => format!(" (compacted at {revision})"),
    };
    row("revision", &format!("{}{compacted}", summary.revision), sheet);

    if summary.alarms.is_empty() {
        row("alarms", "none", sheet);
    } else {
        styled_row("alarms", BAD, &summary.alarms.join(", "), sheet);
    }

    // etcd has neither a journal nor an archive.
    if let Some(found) = &summary.journal {
        journal(found, sheet);
        backup(summary.backup.as_ref(), now_ms, sheet);
    }
    for detail in &summary.encryption {
        encryption_row(&detail.name, &detail.text, sheet);
    }
}

pub(super) fn encryption_row(name: &str, text: &str, sheet: &mut Sheet) {
    // Scripts wait for phrases such as "may be destroyed", which a line break would hide.
    sheet.entry(&label(name, HEADING), &without_error_numbers(text), Wrap::OnTerminal);
}

fn journal(journal: &Journal, sheet: &mut Sheet) {
    match journal.place.as_str() {
        "" => row("journal", &journal.backend, sheet),
        place if journal.backend == "file" => row("journal", &format!("file in {place}"), sheet),
        place => row("journal", &format!("{} at {place}", journal.backend), sheet),
    }
    if let Some(seconds) = journal.append_seconds {
        row("latency", &format!("{:.2} ms for an append", seconds * 1000.0), sheet);
    }
    for detail in &journal.details {
        row(&detail.name, &detail.text, sheet);
    }
}

fn backup(backup: Option<&Backup>, now_ms: i64, sheet: &mut Sheet) {
    let Some(backup) = backup else { return row("backup", "none", sheet) };

    let lag = match backup.lag_seconds {
        None => "only the leader knows how far it has come".to_owned(),
        Some(..1.0) => "up to date".to_owned(),
        Some(seconds) => format!("{} behind", period(seconds as u64)),
    };
    match backup.place.as_str() {
        "" => row("backup", &lag, sheet),
        place => row("backup", &format!("{place}, {lag}"), sheet),
    }

    let restored = format!("restored and compared {} ago", age(backup.proven_ms, now_ms));
    match (backup.proven_ms, backup.proven_revision) {
        (0, _) if backup.lag_seconds.is_none() => {}
        (0, _) => row("tested", "not yet", sheet),
        (_, 0) => row("tested", &restored, sheet),
        (_, revision) => row("tested", &format!("{restored}, at revision {revision}"), sheet),
    }
    backup.jobs.iter().for_each(|job| row("job", &jobs::describe_own(job), sheet));
}

pub(super) fn notice_names(notices: &[&Finding], sheet: &mut Sheet) {
    let mut checks: Vec<&str> = notices.iter().map(|notice| notice.check.as_str()).collect();
    checks.dedup();
    if !checks.is_empty() {
        row("notices", &format!("{} (see `meridian doctor`)", checks.join(", ")), sheet);
    }
}

/// Says what this status does not know, and how to learn it. `gaps` are the findings about that.
fn limits(view: &View<'_>, gaps: &[&Finding], sheet: &mut Sheet) {
    let mut notes = Vec::new();
    if view.report.examined.is_empty() {
        notes.extend(gaps.iter().map(|gap| format!("{} {}", gap.problem, gap.remedy)));
        notes.dedup();
        // A refusal of the credentials stands at the top already.
        if let Some(failure) = refusal(view) {
            notes.retain(|note| *note != failure.to_string());
        }
        if view.source.is_some() {
            notes.insert(0, "Less is known than usual: this is from /readyz and /metrics.".into());
        }
    } else {
        let is_older = |source: &Attempt| source.diagnosis().is_some_and(|it| it.summary.is_none());
        if view.source.is_some_and(is_older) {
            notes.push("This member runs an older release, which tells less.".to_owned());
        }
        if !gaps.is_empty() {
            notes.push("Add --cluster to examine the other members too.".to_owned());
        }
    }
    for note in notes {
        sheet.entry(&Cell::new("", PLAIN), &note, Wrap::Always);
    }
}

/// The time of the answer by the member's own clock, from which its other times come too.
fn clock_ms(attempt: &Attempt) -> i64 {
    attempt.diagnosis().map_or(attempt.received_ms, |diagnosis| diagnosis.finished_ms)
}

fn age(then_ms: i64, now_ms: i64) -> String {
    period(u64::try_from(now_ms.saturating_sub(then_ms) / 1000).unwrap_or(0))
}

pub(super) fn row(name: &str, text: &str, sheet: &mut Sheet) {
    styled_row(name, HEADING, text, sheet);
}

pub(super) fn styled_row(name: &str, style: Style, text: &str, sheet: &mut Sheet) {
    sheet.entry(&label(name, style), text, Wrap::Always);
}

fn label(name: &str, style: Style) -> Cell {
    Cell::new(&format!("{name} "), style).padded(LABEL_WIDTH)
}
