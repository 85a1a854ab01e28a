//! The form in which findings and rollbacks are printed, for a server and for a service.

use backup::timestamp;
use diagnosis::{WentBackJson, period};
use wire::doctor::{Finding, Severity};

use super::layout::{self, Cell, Sheet, Wrap};

/// Writes a paragraph for each finding. Those that differ only in their subject share one.
pub(super) fn write_findings(findings: &[&Finding], wrap: Wrap, sheet: &mut Sheet) {
    let same = |a: &&Finding, b: &&Finding| {
        (a.severity, &a.check, &a.problem, &a.remedy)
            == (b.severity, &b.check, &b.problem, &b.remedy)
    };
    for group in findings.chunk_by(same) {
        let Finding { check, problem, remedy, .. } = group[0];
        let severity = group[0].severity();
        let style = match severity {
            Severity::Critical => layout::BAD,
            Severity::Warning => layout::DOUBTFUL,
            Severity::Notice => layout::HEADING,
        };
        let subjects: Vec<_> = group.iter().map(|finding| finding.subject.as_str()).collect();

        sheet.gap();
        let label = Cell::new(&format!("{} [{check}] ", severity.as_str_name()), style);
        sheet.entry(&label, &subjects.join(", "), wrap);
        for sentence in [problem, remedy].into_iter().filter(|text| !text.is_empty()) {
            sheet.entry(&Cell::new("  ", layout::PLAIN), sentence, wrap);
        }
    }
    sheet.gap();
}

/// Writes when a store last went back, and the commands that finish or undo that. `label` makes the
/// first cell of a line.
pub(super) fn write_went_back(
    went_back: &WentBackJson,
    now_ms: i64,
    label: impl Fn(&str) -> Cell,
    sheet: &mut Sheet,
) {
    let WentBackJson { time, from_revision, partial, undo, finish } = went_back;
    let then_ms = timestamp::parse(time).unwrap_or_default().0;
    let age = period(now_ms.unsigned_abs().saturating_sub(then_ms) / 1000);
    let what = if *partial { "some keys" } else { "the store" };
    let text = format!("{what} from revision {from_revision}, {age} ago, at {time}");
    sheet.entry(&label("went back"), &text, Wrap::Always);

    if let Some(finish) = finish {
        let text = "not all are written: that is under way, or was interrupted";
        sheet.entry(&label(""), text, Wrap::Always);
        sheet.command(&label("to finish"), finish);
    }
    if let Some(undo) = undo {
        sheet.command(&label("to undo"), undo);
    }
}
