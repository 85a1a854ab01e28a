//! The audit trails of a host: one file for each account, in the policy's `output` directory.
//!
//! They lie outside the members' folders, so they outlast a move, and the account itself.

use audit::{AuditError, AuditLog, Policy};
use config::Config;
use journal::FailureSignal;

use super::tenant::{StoreName, Tenant};
use crate::start::{self, StartError};

/// The host's `--audit-policy`, as it was when the host started.
pub(super) struct Trails(Option<Policy>);

impl Trails {
    /// Reads the policy and checks that its directory can be written. Creates nothing.
    pub(super) fn load(config: &Config) -> Result<Self, StartError> {
        let policy = start::audit::policy(config)?;
        if let Some(policy) = &policy {
            let example = policy.for_account("NAME.ID.log").map_err(failed)?;
            AuditLog::check(&example).map_err(failed)?;
        }
        Ok(Self(policy))
    }

    /// Opens an account's trail. The catalogue has none, because it has no clients.
    pub(super) fn open(
        &self,
        tenant: &Tenant,
        failure: &FailureSignal,
    ) -> Result<Option<AuditLog>, StartError> {
        let (Some(policy), StoreName::Account(_)) = (&self.0, tenant.store) else {
            return Ok(None);
        };

        // The name of an erased account can be given to another customer. The id keeps the two
        // trails apart.
        let policy = policy.for_account(&format!("{}.{}.log", tenant.label, tenant.store));
        let log = AuditLog::open_for_account(policy.map_err(failed)?, failure.clone());
        log.map(Some).map_err(failed)
    }
}

fn failed(error: AuditError) -> StartError {
    StartError::part(error)
}
