//! Collects the findings of rules.

use basics::without_error_numbers;
use wire::doctor::{Finding, Severity};

use crate::check::Check;
use crate::subject::Subject;

/// A list of findings under construction. Each is about the subject that was set last.
#[derive(Debug, Default)]
pub struct Findings {
    subject: String,
    /// The findings, in the order in which they were added.
    pub all: Vec<Finding>,
}

impl Findings {
    /// Sets the subject of the following findings.
    pub fn about(&mut self, subject: &Subject) -> &mut Self {
        self.subject = subject.to_string();
        self
    }

    /// Adds a finding about the current subject. `check` names the rule that found it.
    pub fn add(
        &mut self,
        severity: Severity,
        check: impl AsRef<str>,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.all.push(Finding {
            severity: severity.into(),
            check: check.as_ref().to_owned(),
            subject: self.subject.clone(),
            problem: without_error_numbers(&problem.into()),
            remedy: remedy.into(),
        });
    }

    /// Adds the findings of `other`. Those that have no subject get the current one.
    pub(super) fn include(&mut self, other: &Self) {
        for mut finding in other.all.iter().cloned() {
            if finding.subject.is_empty() {
                finding.subject.clone_from(&self.subject);
            }
            self.all.push(finding);
        }
    }

    /// True if one of `checks` has found something critical.
    pub(super) fn has_critical(&self, checks: &[Check]) -> bool {
        let is_wanted = |finding: &Finding| checks.iter().any(|it| it.name() == finding.check);
        self.all.iter().any(|it| it.severity() == Severity::Critical && is_wanted(it))
    }
}
