//! Finds an account's record in the catalogue, and makes that of a new one.

use std::sync::Arc;
use std::time::SystemTime;

use account::allotment::Rooms;
use account::place;
use account::{
    Account, AccountId, AccountKey, Contents, Document, KeyPair, Name, Phase, authority,
};

use crate::life::context::Life;
use crate::life::error::LifeError;

/// The most of a service. Every host keeps every record in memory, and a list has them all in one
/// answer. Deleted accounts count until they are erased.
pub const MAX_ACCOUNTS: usize = 10_000;

/// Unix seconds.
pub fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// Unix seconds in RFC 3339.
pub fn time_text(seconds: u64) -> String {
    tls::format_time(seconds.try_into().unwrap_or(i64::MAX))
}

/// The account of this name, in any phase.
pub fn find<'a>(contents: &'a Contents, name: &str) -> Result<&'a Arc<Account>, LifeError> {
    let name = name.parse::<Name>().map_err(|why| LifeError::invalid(why.to_string()))?;
    check_readable(contents, &name)?;
    contents.account(name.as_str()).ok_or_else(|| {
        LifeError::not_found(format!(
            "there is no account {name}: 'meridian account list' shows the names"
        ))
    })
}

/// Like [`find`], but with an `id` any other account of this name counts as missing.
pub fn find_expected<'a>(
    contents: &'a Contents,
    name: &str,
    id: Option<AccountId>,
) -> Result<&'a Arc<Account>, LifeError> {
    let account = find(contents, name)?;
    match id {
        Some(id) if id != account.id => Err(LifeError::not_found(format!(
            "there is no account {name} with the id {id}: the name belongs to another account, \
             whose id is {}",
            account.id
        ))),
        _ => Ok(account),
    }
}

/// Refuses an account that is deleted or being erased.
pub fn check_not_deleted(account: &Account) -> Result<(), LifeError> {
    let name = account.name();
    match account.phase {
        Phase::Active | Phase::Filling => Ok(()),
        Phase::Deleted { erase_at, .. } => Err(LifeError::conflict(format!(
            "the account {name} is deleted, and keeps its name until {}: bring it back with \
             'meridian account undelete {name}', or give up its data with \
             'meridian account delete {name} --erase'",
            time_text(erase_at)
        ))),
        Phase::Erasing => Err(LifeError::conflict(format!(
            "the account {name} is being erased, and cannot be brought back: its name is free \
             once 'meridian account list' no longer shows it"
        ))),
    }
}

/// Checks that an account of this name can be added.
pub fn check_vacancy(contents: &Contents, name: &Name) -> Result<(), LifeError> {
    check_readable(contents, name)?;
    if let Some(account) = contents.account(name.as_str()) {
        check_not_deleted(account)?;
        return Err(LifeError::conflict(format!(
            "the account {name} exists already: choose another name, or change it with \
             'meridian account apply'"
        )));
    }
    check_count(contents.accounts().len() + 1)
}

/// Checks that the service may have `count` accounts.
pub fn check_count(count: usize) -> Result<(), LifeError> {
    if count > MAX_ACCOUNTS {
        return Err(LifeError::conflict(format!(
            "the service would have {count} accounts, and can have {MAX_ACCOUNTS}: erase some, or \
             start a second service"
        )));
    }
    Ok(())
}

/// To write over a record that cannot be read would destroy the account's encryption key.
fn check_readable(contents: &Contents, name: &Name) -> Result<(), LifeError> {
    match contents.unreadable.get(&format!("{}{name}", Contents::ACCOUNTS)) {
        None => Ok(()),
        Some(why) => Err(LifeError::conflict(format!(
            "this host cannot read the record of the account {name} ({why}): if a later release \
             has written it, ask a host of that release"
        ))),
    }
}

/// The record of an active account, with a new id, its own CA and, if the catalogue can protect
/// one, its own encryption key. The change that adds it must take its place from [`rooms`].
pub fn new_account(life: &Life, document: Document) -> Result<Account, LifeError> {
    let mut account = Account::new(document, now());
    account.authorities = vec![new_authority(&account)?];
    account.key = life.host.is_encrypted().then(|| AccountKey::random(false));
    Ok(account)
}

/// Chooses the backends of new accounts, among those that answer and that all hosts have.
pub fn rooms(life: &Life, contents: &Contents) -> Rooms {
    let backends = life.site.backends();
    let outages = backends.outages();
    let mut capacities = backends.capacities().clone();
    capacities.retain(|name, _| {
        !outages.contains_key(name) && check_backend(life, contents, name).is_ok()
    });
    Rooms::new(contents, capacities)
}

/// Checks that every host that runs means the same backend by `name`, since any may get its
/// accounts.
pub fn check_backend(life: &Life, contents: &Contents, name: &str) -> Result<(), LifeError> {
    let addresses = life.site.backends().addresses();
    let Some(own) = addresses.get(name) else {
        return Err(LifeError::conflict(format!(
            "there is no backend {name}: name one of {:?}, or add it to the hosts' --backends",
            Vec::from_iter(addresses.keys())
        )));
    };
    if name != place::DEFAULT && life.host.admits_earlier_releases() {
        return Err(LifeError::conflict(
            "hosts of an earlier release can still join, and know only one backend: upgrade or \
             forget every host, and start none with --hold-level",
        ));
    }

    let mut others =
        contents.hosts.values().filter(|it| it.is_running() && it.name != life.host.name());
    match others.find(|host| host.backends.get(name) != Some(own)) {
        None => Ok(()),
        Some(other) => Err(LifeError::conflict(format!(
            "the backend {name} is {own} for the host {}, and {} for {}: give all hosts the same \
             --journal and --backends. After a move, that is the new --journal",
            life.host.name(),
            other.backends.get(name).map_or("unknown", String::as_str),
            other.name
        ))),
    }
}

/// Makes a CA for the clients of the account.
pub fn new_authority(account: &Account) -> Result<KeyPair, LifeError> {
    authority::of_account(account.id).map_err(|why| LifeError::internal(why.to_string()))
}

#[cfg(test)]
mod tests {
    use account::Change;

    use super::*;

    fn add(contents: &mut Contents, name: &str) {
        contents.apply(&Change::account(Account::new(Document::new(name.parse().unwrap()), 0)));
    }

    #[test]
    fn a_service_has_at_most_ten_thousand_accounts() {
        let mut contents = Contents::default();
        let name = "next".parse().unwrap();
        (1..10_000).for_each(|number| add(&mut contents, &format!("a{number}")));
        assert_eq!(check_vacancy(&contents, &name), Ok(()));

        add(&mut contents, "last");
        assert!(
            check_vacancy(&contents, &name).unwrap_err().to_string().contains("can have 10000")
        );
    }

    #[test]
    fn the_name_of_an_unreadable_record_is_not_free() {
        let mut contents = Contents::default();
        contents.set("accounts/shop", Some(b"{}"));
        let error = check_vacancy(&contents, &"shop".parse().unwrap()).unwrap_err();
        assert!(error.to_string().contains("cannot read the record"), "{error}");
    }
}
