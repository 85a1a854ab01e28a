//! Collects the findings of rules.

use basics::without_error_numbers;
use wire::doctor::{Finding, Severity};

use crate::check::Check;
use crate::subject::Subject;

/// Who has a finding in a service.
#[derive(Clone, Copy, Debug)]
pub enum Owner<'a> {
    /// No host or account in particular.
    Service,
    /// The host of this name.
    Host(&'a str),
    /// The account of this name.
    Account(&'a str),
    /// An account whose own data or clients are the cause.
    Tenant(&'a str),
}

/// A list of findings under construction. Each gets the owner and the subject that were set last.
#[derive(Debug, Default)]
pub struct Findings {
    /// The owner and the subject of the next finding.
    next: Finding,
    /// The findings, in the order in which they were added.
    pub all: Vec<Finding>,
}

impl Findings {
    /// Sets the owner of the following findings, which are about the whole of it until
    /// [`Findings::about`] names a part. The findings of a single server have no owner.
    pub fn of(&mut self, owner: Owner<'_>) -> &mut Self {
        let caused_by_tenant = matches!(owner, Owner::Tenant(_));
        self.next = Finding { caused_by_tenant, ..Finding::default() };
        match owner {
            Owner::Service => {}
            Owner::Host(name) => self.next.hosts.push(name.to_owned()),
            Owner::Account(name) | Owner::Tenant(name) => self.next.accounts.push(name.to_owned()),
        }
        self.about(&Subject::Whole)
    }

    /// Sets the subject of the following findings.
    pub fn about(&mut self, subject: &Subject) -> &mut Self {
        subject.assign_to(&mut self.next);
        self
    }

    /// Adds a finding. `check` names the rule that found it.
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
            problem: without_error_numbers(&problem.into()),
            remedy: remedy.into(),
            ..self.next.clone()
        });
    }

    /// Adds a finding that was made elsewhere. It keeps its subject, if it has one.
    pub fn include(&mut self, finding: Finding) {
        if finding.subject.is_empty() {
            return self.add(finding.severity(), finding.check, finding.problem, finding.remedy);
        }
        let Finding { hosts, accounts, caused_by_tenant, .. } = self.next.clone();
        self.all.push(Finding { hosts, accounts, caused_by_tenant, ..finding });
    }

    /// True if one of `checks` has found something critical.
    pub(super) fn has_critical(&self, checks: &[Check]) -> bool {
        let is_wanted = |finding: &Finding| checks.iter().any(|check| check.has_found(finding));
        self.all.iter().any(|it| it.severity() == Severity::Critical && is_wanted(it))
    }
}
