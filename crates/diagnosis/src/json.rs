//! Findings and details as JSON, for the commands and the dashboard alike.
//!
//! Scripts read these fields from `meridian status` and `doctor`, so none may be renamed or
//! dropped.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wire::doctor::{Detail, Finding, Job};

use crate::verdict::severity_name;

/// A [`Finding`] in a JSON document.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FindingJson<'a> {
    /// `notice`, `warning` or `critical`.
    #[schemars(extend("enum" = ["notice", "warning", "critical"]))]
    severity: Cow<'a, str>,
    /// The code of the rule that has found it. It is stable, while the sentences may change.
    check: Cow<'a, str>,
    /// What it is about, such as a member.
    subject: Cow<'a, str>,
    /// What is wrong.
    problem: Cow<'a, str>,
    /// What to do. It is empty if `problem` says that too.
    remedy: Cow<'a, str>,
}

impl<'a> From<&'a Finding> for FindingJson<'a> {
    fn from(finding: &'a Finding) -> Self {
        Self {
            severity: Cow::Borrowed(severity_name(finding.severity())),
            check: Cow::Borrowed(&finding.check),
            subject: Cow::Borrowed(&finding.subject),
            problem: Cow::Borrowed(&finding.problem),
            remedy: Cow::Borrowed(&finding.remedy),
        }
    }
}

/// Gives a field of the type [`Finding`] the form of [`FindingJson`], by `#[serde(with)]`.
pub mod finding_as_json {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use wire::doctor::Finding;
    use wire::doctor::Severity::{Critical, Notice, Warning};

    use super::FindingJson;
    use crate::verdict::severity_name;

    /// Writes a finding.
    ///
    /// # Errors
    /// Those of `serializer`.
    pub fn serialize<S: Serializer>(finding: &Finding, serializer: S) -> Result<S::Ok, S::Error> {
        FindingJson::from(finding).serialize(serializer)
    }

    /// Reads a finding.
    ///
    /// # Errors
    /// A field is missing, or the severity is unknown.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Finding, D::Error> {
        let json = FindingJson::deserialize(deserializer)?;
        let mut severities = [Notice, Warning, Critical].into_iter();
        let Some(severity) = severities.find(|it| severity_name(*it) == json.severity) else {
            return Err(D::Error::custom(format!("unknown severity `{}`", json.severity)));
        };

        Ok(Finding {
            severity: severity.into(),
            check: json.check.into_owned(),
            subject: json.subject.into_owned(),
            problem: json.problem.into_owned(),
            remedy: json.remedy.into_owned(),
        })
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

/// A long job of a member.
#[derive(Serialize)]
pub struct JobJson<'a> {
    task: &'a str,
    seconds: Option<u64>,
    overdue: bool,
    done_bytes: u64,
    total_bytes: u64,
}

impl<'a> From<&'a Job> for JobJson<'a> {
    fn from(job: &'a Job) -> Self {
        let Job { ref task, seconds, overdue, done_bytes, total_bytes } = *job;
        Self { task, seconds, overdue, done_bytes, total_bytes }
    }
}
