//! Keeps `clients.of` pointing at the account that it was written for.
//!
//! The field has a name, and a name can pass to another customer. Two rules prevent that from
//! opening an account: the field can be given only the name of an account that exists, and no
//! account is created under a name that such a field still has.

use account::{Account, Contents, Document, Name, Phase};

use crate::life::error::LifeError;

/// Refuses a `clients.of` that names no account. `is_coming` tells the names that the same request
/// creates.
pub fn check_target(
    contents: &Contents,
    document: &Document,
    is_coming: impl Fn(&Name) -> bool,
) -> Result<(), LifeError> {
    let Some(target) = &document.clients.of else { return Ok(()) };
    let exists = contents.account(target.as_str()).is_some_and(|it| it.phase != Phase::Erasing);
    if exists || is_coming(target) {
        return Ok(());
    }
    Err(LifeError::conflict(format!(
        "the account {} would admit the clients of {target}, and there is no such account: \
         correct clients.of, or create {target} first",
        document.name
    )))
}

/// Refuses to create an account whose clients one of `accounts` would admit. `is_new` tells the
/// names that are to be created.
pub fn check_unclaimed<'a>(
    accounts: impl Iterator<Item = &'a Account>,
    is_new: impl Fn(&Name) -> bool,
) -> Result<(), LifeError> {
    for account in accounts.filter(|account| account.phase != Phase::Erasing) {
        let Some(name) = account.document.clients.of.as_ref().filter(|name| is_new(name)) else {
            continue;
        };
        let other = account.name();
        let remedy = match account.phase {
            Phase::Deleted { .. } => format!("erase {other}, which is deleted"),
            _ => format!("first apply the document of {other} without clients.of"),
        };
        let message = format!(
            "the account {other} still has 'clients.of: {name}', so the clients of a new account \
             {name} would get into it: choose another name, or {remedy}"
        );
        return Err(LifeError::NameClaimed { name: name.clone(), message });
    }
    Ok(())
}
