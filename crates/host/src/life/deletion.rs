//! Deletes accounts and brings them back. Both only set the phase, which the hosts then obey.

use account::{Account, AccountId, Change, Contents, Phase};

use super::context::Life;
use super::error::LifeError;
use super::records::{check_not_deleted, find_expected, now};

/// What an operator can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Stops the account, and keeps its data for its retention.
    Delete,
    /// Gives up its data.
    Erase,
    /// Brings a deleted account back.
    Undelete,
}

/// What an [`Action`] has left.
pub struct Applied {
    /// The account's record.
    pub account: Account,
    /// False if it had that phase already.
    pub is_changed: bool,
}

/// Gives the account of this name its next phase. With an `id`, any other one counts as missing.
pub async fn apply(
    life: &Life,
    name: &str,
    id: Option<AccountId>,
    action: Action,
) -> Result<Applied, LifeError> {
    let plan = |contents: &Contents| {
        let old = find_expected(contents, name, id)?;
        let new = Account { phase: next_phase(old, action)?, ..Account::clone(old) };
        let is_changed = new.phase != old.phase;
        let changes = if is_changed { vec![Change::account(new.clone())] } else { Vec::new() };
        Ok((changes, Applied { account: new, is_changed }))
    };
    life.host.catalogue().change(plan).await
}

fn next_phase(account: &Account, action: Action) -> Result<Phase, LifeError> {
    match action {
        Action::Delete => check_unprotected(account).and_then(|()| deleted(account)),
        Action::Erase => check_unprotected(account).map(|()| Phase::Erasing),
        // No data is removed before the phase is `Erasing`, so the time need not be looked at.
        Action::Undelete => match account.phase {
            Phase::Deleted { .. } => Ok(Phase::Active),
            _ => check_not_deleted(account).map(|()| account.phase.clone()),
        },
    }
}

/// An erasure that has begun cannot be stopped, so to ask for it again is no mistake.
fn check_unprotected(account: &Account) -> Result<(), LifeError> {
    if !account.document.is_protected || account.phase == Phase::Erasing {
        return Ok(());
    }
    Err(LifeError::conflict(format!(
        "the account {} is protected from deletion: first apply its document with \
         'protected: false'",
        account.name()
    )))
}

/// The phase after a deletion that keeps the data.
fn deleted(account: &Account) -> Result<Phase, LifeError> {
    match account.phase {
        Phase::Active => {
            let at = now();
            let erase_at = at.saturating_add(account.document.retention.deleted_seconds);
            Ok(Phase::Deleted { at, erase_at, waited: 0 })
        }
        // An unfinished branch has nothing that could be brought back.
        Phase::Filling if !account.is_founded => Ok(Phase::Erasing),
        // To undelete it later would serve a store that is half restored.
        Phase::Filling => Err(LifeError::conflict(format!(
            "the account {name} is being restored: let 'meridian account restore {name}' finish \
             first, or give up its data with --erase",
            name = account.name()
        ))),
        Phase::Deleted { .. } | Phase::Erasing => Ok(account.phase.clone()),
    }
}
