//! Decides whether an administrator may make a request, by `--admin-grants`.

use account::{Account, Phase};
use config::grants::{Access, Grant};

use crate::error::ApiError;

/// What one caller may do.
#[derive(Clone, Debug)]
pub(crate) enum Rights {
    All,
    /// Only what these grants permit, which may be none.
    Granted(Vec<Grant>),
}

/// What a route acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The hosts, or all accounts.
    Service,
    /// The account in its path, or else in its parameter `account`. Without either, the service.
    Account,
    /// The account in its path, and [`Access::Manage`] is enough.
    Managed,
    /// Its handler checks each account that it shows or changes.
    Each,
}

impl Rights {
    /// The rights of a certificate with this common name. Once there are grants, a name that has
    /// none gets nothing, so that a mistyped one takes rights away and gives none.
    pub(crate) fn of(grants: &[Grant], name: &str) -> Self {
        if grants.is_empty() {
            return Self::All;
        }
        Self::Granted(grants.iter().filter(|grant| grant.name == name).cloned().collect())
    }

    /// `account` is `None` for the service as a whole.
    pub(crate) fn permit(&self, access: Access, account: Option<&str>) -> bool {
        match self {
            Self::All => true,
            Self::Granted(grants) => grants.iter().any(|grant| grant.permits(access, account)),
        }
    }

    /// As [`Rights::permit`], with the refusal.
    pub(crate) fn check(&self, access: Access, account: Option<&str>) -> Result<(), ApiError> {
        if self.permit(access, account) {
            return Ok(());
        }
        let verb = match access {
            Access::Read => "look at",
            Access::Write if self.permit(Access::Manage, account) => "do this to",
            Access::Manage | Access::Write => "act on",
        };
        let object = account.map_or("the whole service".into(), |it| format!("the account {it:?}"));
        Err(ApiError::forbidden(format!(
            "this certificate may not {verb} {object}: use another, or add the right to the \
             --admin-grants of the hosts"
        )))
    }

    /// Refuses the data of an account that the operator has closed to a caller who only manages it.
    pub(crate) fn check_open(&self, account: &Account) -> Result<(), ApiError> {
        let is_closed = account.is_suspended_by_operator || account.phase != Phase::Active;
        if !is_closed || self.permit(Access::Write, Some(account.name().as_str())) {
            return Ok(());
        }
        Err(ApiError::forbidden(format!(
            "the account {} is suspended, deleted or being restored: ask the service's operator",
            account.name()
        )))
    }

    /// Refuses a caller that has no right at all.
    pub(crate) fn check_any(&self) -> Result<(), ApiError> {
        match self {
            Self::Granted(grants) if grants.is_empty() => Err(ApiError::forbidden(
                "the common name of this certificate is not in the --admin-grants of the host: \
                 use another certificate, or add the name",
            )),
            _ => Ok(()),
        }
    }
}
