//! The form in which findings are printed.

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
