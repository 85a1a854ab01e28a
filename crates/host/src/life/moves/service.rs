//! Moves the default backend of a service: begins that, and ends it with the catalogue.
//!
//! From the beginning on, new accounts are made in the target, and the others go there one by one.
//! The catalogue follows when none is left. Whoever has it then finds all of them beside it. The
//! move ends once every running host has recorded the target as its own backend.

use account::place::{DEFAULT, NEXT, Relocation};
use account::{Account, Change, Contents, Host, Service, allotment};
use config::backends::JournalAddress;
use server::hosted::StoreName;

use super::store::{leads, move_store};
use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::records::check_backend;
use crate::life::schedule::{Attempt, has_trace_of_move};

/// The records that one change of the catalogue has. One can have 16 KiB of certificates.
pub(super) const RECORDS_AT_ONCE: usize = 32;

/// Checks that this host could take part in a move to `target`, which one host has reserved.
pub async fn prepare(life: &Life, target: &JournalAddress) -> Result<(), LifeError> {
    life.site.check_reservation(target).await?;
    life.peer_port.bind().map_err(|why| LifeError::conflict(why.to_string()))
}

/// Has the hosts move the service to `target`, unless they do or have. `prepare_all` calls
/// [`prepare`] on each of them.
pub async fn begin<E: From<LifeError>>(
    life: &Life,
    target: &JournalAddress,
    prepare_all: impl Future<Output = Result<(), E>>,
) -> Result<(), E> {
    let Some(relocation) = plan(life, &*life.fresh().await?, target)? else { return Ok(()) };
    life.site.reserve_for_catalogue(target).await.map_err(LifeError::from)?;
    prepare_all.await?;

    let write = |contents: &Contents| {
        let is_wanted = plan(life, contents, target)?.is_some();
        let change = with_relocation(contents, Some(relocation.clone())).filter(|_| is_wanted);
        Ok::<_, LifeError>((Vec::from_iter(change), ()))
    };
    Ok(life.host.catalogue().change(write).await?)
}

/// `None` if there is nothing to begin.
fn plan(
    life: &Life,
    contents: &Contents,
    target: &JournalAddress,
) -> Result<Option<Relocation>, LifeError> {
    let refuse = |why: String| Err(LifeError::conflict(why));
    let from = life.site.backends().home();
    if from == target.to_string() && target.place().is_shared() {
        return Ok(None);
    }
    check_target(life, target)?;

    let has_arrivals = contents.accounts().any(|account| has_trace_of_move(account));
    match contents.relocation() {
        Some(relocation) if relocation.to == target.text() => return Ok(None),
        Some(Relocation { to, .. }) if has_arrivals => {
            let to = to.split('?').next().unwrap_or_default();
            return refuse(format!(
                "the service is moving to {to} already, with that --to: let that move end first, \
                 or add --target-lost if that backend is lost for good"
            ));
        }
        None if has_arrivals => {
            return refuse("the last move is just ending: try again".to_owned());
        }
        _ => {}
    }

    if life.host.admits_earlier_releases() {
        return refuse(
            "hosts of an earlier release can still join, and cannot follow a move: upgrade or \
             forget every host, and start none with --hold-level"
                .to_owned(),
        );
    }
    check_backend(life, contents, DEFAULT)?;
    Ok(Some(Relocation { from, to: target.text().to_owned() }))
}

/// Refuses an address to which no service could move from here.
pub(super) fn check_target(life: &Life, target: &JournalAddress) -> Result<(), LifeError> {
    if !target.place().is_shared() {
        return Err(LifeError::conflict(
            "a service cannot move into files: name a database or a bucket",
        ));
    }
    if life.site.backends().default_address().place().to_string() == target.place().to_string() {
        return Err(LifeError::conflict(
            "a move needs another name: choose another database, or another prefix",
        ));
    }
    Ok(())
}

pub(super) fn with_relocation(
    contents: &Contents,
    relocation: Option<Relocation>,
) -> Option<Change> {
    Some(Change::Service(Service { relocation, ..Service::clone(contents.service.as_ref()?) }))
}

/// Takes the next step, if one is due and this host leads the catalogue.
pub(in crate::life) async fn advance(life: &Life, attempt: &Attempt) -> Result<(), LifeError> {
    let contents = &*life.host.catalogue().contents();
    let backends = life.site.backends();
    let is_at_source = contents.relocation().is_some_and(|it| it.from == backends.home());
    if is_at_source {
        life.peer_port.bind().map_err(|why| LifeError::conflict(why.to_string()))?;
        life.host.admit_others();
    }
    if !life.host.catalogue_door().is_some_and(|door| leads(&door)) {
        return Ok(());
    }

    let Some(relocation) = contents.relocation() else { return settle_accounts(life).await };
    let target = JournalAddress::parse("", &relocation.to);
    let target = target.map_err(|why| LifeError::internal(why.to_string()))?;

    if is_at_source {
        // An account that is created from now on is in the target, so this count only falls.
        if allotment::awaited(contents).next().is_none() {
            backends.reach(NEXT).await?;
            let pause_ms = move_store(life, attempt, &target).await?;
            tracing::info!(to = %target, pause_ms, "moved the catalogue");
        }
        return Ok(());
    }

    // A catalogue at neither end was copied or recovered during the move, and forgets it.
    if life.site.runs_in(StoreName::Catalogue, &target) {
        // The named backends learn where their catalogue is now, before a new host asks them.
        for name in backends.addresses().keys() {
            backends.reach(name).await?;
        }
    } else if backends.home() == target.to_string() {
        return Ok(());
    }

    // Such a host has yet to follow the seal, or has another address for this host's database.
    let has_source = |host: &Host| host.backends.get(DEFAULT) == Some(&relocation.from);
    if contents.hosts.values().any(|host| host.is_running() && has_source(host)) {
        return Ok(());
    }

    let end = |contents: &Contents| {
        let change =
            with_relocation(contents, None).filter(|_| contents.relocation() == Some(relocation));
        Ok::<_, LifeError>((Vec::from_iter(change), ()))
    };
    life.host.catalogue().change(end).await
}

/// Lists the accounts that have moved in the default backend again, which is the target now.
async fn settle_accounts(life: &Life) -> Result<(), LifeError> {
    let plan = |contents: &Contents| {
        let moved = contents
            .accounts()
            .filter(|it| contents.relocation().is_none() && has_trace_of_move(it));
        let changes = moved.take(RECORDS_AT_ONCE).map(|account| {
            let mut account = Account::clone(account);
            account.place.settle();
            Change::account(account)
        });
        Ok((changes.collect(), ()))
    };
    life.host.catalogue().change(plan).await
}
