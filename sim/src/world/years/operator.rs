//! What the operator does: create, branch, move, restore, delete and bring back accounts.

use std::sync::Arc;

use account::place::DEFAULT;
use account::{Account, AccountId, Change, Contents, Document, KeyPair, Name, Phase, Secret};
use backup::Selection;
use futures::future::BoxFuture;
use host::CatalogueError;
use host::life::deletion::{self, Action};
use host::life::history::restore::UseOfJournal;
use host::life::history::{branch, restore};
use host::life::records::now;
use tokio::time::Instant;

use super::buckets::{JOURNALS, SECOND};
use super::checks;
use super::network::Running;
use super::service::{Finding, Service};
use super::tenant::{DELETED_RETENTION, Deletion, Habit, Tenant};

/// The eight steps of a retention, of which a restart may lose one.
const LEAPS_TO_ERASURE: u32 = 9;
/// The habits of the accounts that stay for the whole run, in their order.
pub(super) const LASTING: [Habit; 5] =
    [Habit::Busy, Habit::Resting, Habit::Visited, Habit::Unloaded, Habit::Suspended];

/// Starts the hosts, and creates the accounts that stay.
pub(super) async fn found(service: &mut Service) -> Result<(), Finding> {
    service.fleet.start_all();
    let authority = KeyPair { certificate: String::new(), key: Secret(String::new()) };
    let record = account::Service::new(authority);
    change(service, move |contents| {
        contents.service.is_none().then(|| Change::Service(record.clone()))
    })
    .await?;

    for habit in LASTING {
        let number = create(service, habit).await?;
        // The second write to some key leaves a value that has to expire.
        while service.tenants[number].overwritten.is_empty() {
            service.write(number).await?;
        }
        if habit == Habit::Suspended {
            edit(service, number, |account| account.is_suspended = true).await?;
        }
    }
    Ok(())
}

/// Returns the number of the new tenant.
pub(super) async fn create(service: &mut Service, habit: Habit) -> Result<usize, Finding> {
    let mut document = Document::new(new_name(service));
    document.retention.deleted_seconds = DELETED_RETENTION.as_secs();
    let id = AccountId(service.rng.number());
    service.say(format_args!("creates {} as {id}, {habit:?}", document.name));
    service.tenants.push(Tenant::new(id, document.name.clone(), habit));

    let account = Account { id, ..Account::new(document, now()) };
    let create = move |contents: &Contents| {
        contents.account_by_id(id).is_none().then(|| Change::account(account.clone()))
    };
    change(service, create).await?;
    Ok(service.tenants.len() - 1)
}

fn new_name(service: &mut Service) -> Name {
    format!("a{:08x}", service.rng.number() as u32).parse().expect("a name")
}

/// Makes a temporary copy of an account from its archive.
pub(super) async fn branch(service: &mut Service, source: usize) -> Result<(), Finding> {
    let name = new_name(service);
    let id = service.tenants[source].id;
    service.say(format_args!("branches {} as {name}", service.tenants[source].name));
    let network = Arc::clone(&service.fleet.network);
    let work = |Running { host, life, .. }| -> BoxFuture<'static, _> {
        let (name, network) = (name.clone(), Arc::clone(&network));
        Box::pin(async move {
            let made = || host.catalogue().contents().account(name.as_str()).cloned();
            if made().is_none_or(|made| made.phase != Phase::Active) {
                let source = host.catalogue().contents().account_by_id(id).cloned();
                let (source, now) = (source.ok_or("no source")?, Selection::default());
                let run = branch::run(&life, &*network, source, name.clone(), now, false);
                run.await.map_err(|why| why.to_string())?;
            }
            Ok(made().ok_or("no record")?.id)
        })
    };
    let copy = service.call("a branch", Some(id), work).await?;

    let content = service.tenants[source].content.clone();
    service.tenants.push(Tenant { content, ..Tenant::new(copy, name, Habit::Temporary) });
    service.counts.accounts_branched += 1;
    Ok(())
}

/// Declares that an account belongs in the other backend.
pub(super) async fn move_away(service: &mut Service, number: usize) -> Result<(), Finding> {
    let present = service.record(service.tenants[number].id).map(|it| it.place.backend.clone());
    let target = if present.as_deref() == Some(SECOND) { DEFAULT } else { SECOND };
    service.say(format_args!("moves {} to {target}", service.tenants[number].name));
    service.counts.backends_changed += 1;
    edit(service, number, move |account| account.document.backend = Some(target.to_owned())).await
}

/// Loses the journal of an account that is backed up and not loaded, and restores the account.
pub(super) async fn restore(service: &mut Service, number: usize) -> Result<(), Finding> {
    checks::settle(service).await?;
    let Tenant { id, ref name, is_damaged, .. } = service.tenants[number];
    if is_damaged || service.fleet.network.all().iter().any(|it| it.host.state_of(id).is_some()) {
        return Ok(());
    }
    service.say(format_args!("the journal of {name} is lost"));
    for bucket in [JOURNALS, SECOND] {
        for (key, _) in service.buckets.of_account(bucket, id) {
            service.buckets.lose(bucket, &key);
        }
    }

    let network = Arc::clone(&service.fleet.network);
    let work = |Running { host, life, .. }| -> BoxFuture<'static, _> {
        let network = Arc::clone(&network);
        Box::pin(async move {
            let account = host.catalogue().contents().account_by_id(id).cloned();
            let (account, now) = (account.ok_or("no record")?, Selection::default());
            let run = restore::run(&life, &*network, account, now, UseOfJournal::Compare, false);
            run.await.map(drop).map_err(|why| why.to_string())
        })
    };
    service.call("a restore", Some(id), work).await?;
    service.counts.accounts_restored += 1;
    Ok(())
}

/// Deletes, erases or brings back an account.
pub(super) async fn set_fate(
    service: &mut Service,
    number: usize,
    action: Action,
) -> Result<(), Finding> {
    let Tenant { id, ref name, .. } = service.tenants[number];
    service.say(format_args!("{action:?} {name}"));
    let began = Instant::now();
    let work = |Running { life, .. }| -> BoxFuture<'static, _> {
        let name = name.clone();
        Box::pin(async move {
            let applied = deletion::apply(&life, name.as_str(), Some(id), action).await;
            applied.map(drop).map_err(|why| why.to_string())
        })
    };
    service.call("a deletion or its undoing", None, work).await?;

    service.counts.accounts_undeleted += u64::from(action == Action::Undelete);
    service.tenants[number].deletion = match action {
        Action::Undelete => None,
        Action::Erase => Some(Deletion { kept_until: began, leaps_left: 0 }),
        Action::Delete => {
            Some(Deletion { kept_until: began + DELETED_RETENTION, leaps_left: LEAPS_TO_ERASURE })
        }
    };
    Ok(())
}

async fn edit(
    service: &Service,
    number: usize,
    edit: impl Fn(&mut Account) + Clone + Send + Sync + 'static,
) -> Result<(), Finding> {
    let id = service.tenants[number].id;
    let plan = move |contents: &Contents| {
        let mut account = Account::clone(contents.account_by_id(id)?);
        edit(&mut account);
        Some(Change::account(account))
    };
    change(service, plan).await
}

async fn change(
    service: &Service,
    plan: impl Fn(&Contents) -> Option<Change> + Clone + Send + Sync + 'static,
) -> Result<(), Finding> {
    let work = |Running { host, .. }| -> BoxFuture<'static, _> {
        let plan = plan.clone();
        Box::pin(async move {
            let plan = |it: &Contents| Ok::<_, CatalogueError>((Vec::from_iter(plan(it)), ()));
            host.catalogue().change(plan).await.map_err(|why| why.to_string())
        })
    };
    service.call("a change of the catalogue", None, work).await
}
