//! The findings of one examination, their verdict, and the form in which they are printed.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use basics::without_error_numbers;
use diagnosis::Verdict;
use wire::doctor::{Finding, Severity};

use crate::commands::layout::{self, Cell, Sheet, Wrap};

/// The check of a finding that says what was left out, and not what is wrong.
pub(in crate::commands) const NOT_EXAMINED: &str = "not-examined";

/// The result of one run.
pub(in crate::commands) struct Report {
    /// Such as "member m1". Empty if no member gave a diagnosis.
    pub(in crate::commands) examined: Vec<String>,
    /// The most urgent comes first, and a problem that was found several times appears once.
    pub(in crate::commands) findings: Vec<Finding>,
    /// `None` if too little is known.
    pub(in crate::commands) verdict: Option<Verdict>,
}

impl Report {
    /// Of equally urgent findings with one check and subject, the first is kept.
    pub(in crate::commands) fn new(mut examined: Vec<String>, mut findings: Vec<Finding>) -> Self {
        examined.sort();
        examined.dedup();

        findings.sort_by_key(|finding| (Reverse(finding.severity), finding.check.clone()));
        let mut seen = BTreeSet::new();
        findings.retain(|finding| seen.insert((finding.check.clone(), finding.subject.clone())));
        for finding in &mut findings {
            finding.problem = without_error_numbers(&finding.problem);
        }

        // One critical finding is enough for that verdict. Any other needs a look at everything.
        let verdict = Verdict::of(&findings);
        let is_known = verdict == Verdict::Critical || !examined.is_empty();
        Self { examined, findings, verdict: is_known.then_some(verdict) }
    }

    /// The host that was asked has sorted and merged the findings already.
    pub(in crate::commands) fn of_service(found: &admin::report::Diagnosis) -> Self {
        let answered = found.hosts.iter().filter(|host| host.loaded.is_some());
        let names: BTreeSet<_> =
            answered.map(|host| &host.name).chain([&found.examined_by]).collect();
        let mut findings: Vec<Finding> =
            found.findings.iter().map(admin::report::Finding::plain).collect();
        for finding in &mut findings {
            finding.problem = without_error_numbers(&finding.problem);
        }

        let examined = names.iter().map(|name| format!("host {name}")).collect();
        Self { examined, findings, verdict: Some(found.verdict) }
    }

    /// Takes the findings as complete although no member was examined, because the metrics of all
    /// endpoints have named theirs.
    pub(super) fn trusting_metrics(self) -> Self {
        let findings = self.findings.iter().filter(|finding| finding.check != NOT_EXAMINED);
        let findings: Vec<Finding> = findings.cloned().collect();
        Self { verdict: Some(Verdict::of(&findings)), ..self }
    }

    pub(in crate::commands) fn verdict_name(&self) -> &'static str {
        self.verdict.map_or("unknown", Verdict::name)
    }
}

/// Writes a paragraph for each finding. Those that differ only in their subject share one.
pub(in crate::commands) fn write_findings(findings: &[&Finding], wrap: Wrap, sheet: &mut Sheet) {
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
