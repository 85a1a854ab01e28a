//! The one word that sums up a list of findings.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wire::doctor::{Finding, Severity};

/// The condition of a store or a service. Its number is the value of `meridian_verdict`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// There are notices at most.
    Healthy = 0,
    /// There is a warning.
    Warning = 1,
    /// There is a critical finding.
    Critical = 2,
}

impl Verdict {
    /// The verdict of the worst finding.
    #[must_use]
    pub fn of<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Self {
        match findings.into_iter().map(Finding::severity).max() {
            None | Some(Severity::Notice) => Self::Healthy,
            Some(Severity::Warning) => Self::Warning,
            Some(Severity::Critical) => Self::Critical,
        }
    }

    /// The word for people and for JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// The word for people, for JSON and for the label of a metric.
#[must_use]
pub const fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Notice => "notice",
        Severity::Warning => "warning",
        Severity::Critical => "critical",
    }
}
