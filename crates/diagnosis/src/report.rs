//! The findings of one examination of a server or a service, and their verdict.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use basics::without_error_numbers;
use wire::doctor::{Finding, Severity};

use crate::check::Check;
use crate::verdict::Verdict;

/// The result of one run.
pub struct Report {
    /// Such as "member m1" or "host h1". Empty if no member gave a diagnosis.
    pub examined: Vec<String>,
    /// The most urgent comes first, and a problem that was found several times appears once.
    pub findings: Vec<Finding>,
    /// `None` if too little is known.
    pub verdict: Option<Verdict>,
}

impl Report {
    /// Of equally urgent findings with one check and subject, the first is kept.
    pub fn new(mut examined: Vec<String>, mut findings: Vec<Finding>) -> Self {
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

    /// Takes the findings as complete although no member was examined, because the metrics of all
    /// endpoints have named theirs.
    pub(crate) fn trusting_metrics(self) -> Self {
        Self { verdict: Some(Verdict::of(self.causes())), ..self }
    }

    /// The findings that decide the verdict. Where no member was examined, the reason for that is
    /// not among them.
    pub fn causes(&self) -> Vec<&Finding> {
        let is_gap = |it: &Finding| self.examined.is_empty() && Check::NotExamined.has_found(it);
        self.findings.iter().filter(|it| it.severity() != Severity::Notice && !is_gap(it)).collect()
    }

    /// The word for the verdict, also for one that is not known.
    pub fn verdict_name(&self) -> &'static str {
        self.verdict.map_or("unknown", Verdict::name)
    }
}
