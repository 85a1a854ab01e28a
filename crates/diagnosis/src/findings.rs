//! Collects the findings of rules.

use wire::doctor::{Finding, Severity};

/// A list of findings under construction. Each is about the subject that was set last.
#[derive(Debug, Default)]
pub struct Findings {
    subject: String,
    /// The findings, in the order in which they were added.
    pub all: Vec<Finding>,
}

impl Findings {
    /// Sets the subject of the following findings.
    pub fn about(&mut self, subject: impl Into<String>) -> &mut Self {
        self.subject = subject.into();
        self
    }

    /// Adds a finding about the current subject. `check` names the rule that found it.
    pub fn add(
        &mut self,
        severity: Severity,
        check: &str,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.all.push(Finding {
            severity: severity.into(),
            check: check.to_owned(),
            subject: self.subject.clone(),
            problem: problem.into(),
            remedy: remedy.into(),
        });
    }
}
