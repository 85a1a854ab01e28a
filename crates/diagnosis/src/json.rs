//! Findings and details as JSON, for the commands and the dashboard alike.
//!
//! Scripts read these fields from `meridian status` and `doctor`, so none may be renamed or
//! dropped.

use serde::Serialize;
use wire::doctor::{Detail, Finding};

use crate::verdict::severity_name;

/// A [`Finding`] in a JSON document.
#[derive(Debug, Serialize)]
pub struct FindingJson<'a> {
    /// `notice`, `warning` or `critical`.
    severity: &'static str,
    /// The code of the rule that has found it.
    check: &'a str,
    /// What it is about, such as a member.
    subject: &'a str,
    /// What is wrong.
    problem: &'a str,
    /// What to do. It is empty if `problem` says that too.
    remedy: &'a str,
}

impl<'a> From<&'a Finding> for FindingJson<'a> {
    fn from(finding: &'a Finding) -> Self {
        Self {
            severity: severity_name(finding.severity()),
            check: &finding.check,
            subject: &finding.subject,
            problem: &finding.problem,
            remedy: &finding.remedy,
        }
    }
}

/// A [`Detail`] in a JSON document: one line about the journal or about encryption.
#[derive(Debug, Serialize)]
pub struct DetailJson<'a> {
    /// The label of the line.
    name: &'a str,
    /// The rest of it, for people.
    text: &'a str,
}

impl<'a> From<&'a Detail> for DetailJson<'a> {
    fn from(Detail { name, text }: &'a Detail) -> Self {
        Self { name, text }
    }
}
