//! Loads the audit policy and opens its log.

use audit::{AuditLog, Policy};
use config::Config;
use journal::FailureSignal;
use services::Method;

use super::StartError;

/// Called before anything is created, so that an invalid policy leaves no files behind.
pub(crate) fn policy(config: &Config) -> Result<Option<Policy>, StartError> {
    let Some(path) = &config.flags.audit_policy else { return Ok(None) };
    let methods: Vec<_> = Method::ALL.iter().map(|method| method.audit_name()).collect();
    Policy::load(path, &methods).map(Some).map_err(StartError::part)
}

/// Called after the data directory is opened, because the log may be inside it.
pub(crate) fn open(
    policy: Option<Policy>,
    failure: &FailureSignal,
) -> Result<Option<AuditLog>, StartError> {
    policy
        .map(|policy| AuditLog::open(policy, failure.clone()))
        .transpose()
        .map_err(StartError::part)
}
