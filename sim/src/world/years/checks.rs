//! Waits until the service has done what is due, and finds what it must never do meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use account::{AccountId, Contents, Phase, allotment};
use backup::{Selection, Store};
use encryption::Encryption;
use host::ResidentState;
use host::life::schedule::Task;
use object_journal::Address;
use server::hosted::StoreName;
use state::{Timestamp, View};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::buckets::{ARCHIVE, JOURNALS, SECOND};
use super::network::Running;
use super::process::SERVICE;
use super::service::{BOUND, Finding, LOOK, Service};
use super::tenant::Tenant;
use crate::runtime::capture;

/// The long leaps after which an overwritten value is gone. A checkpoint without it has to be
/// written and then to grow old, and each of the two ages counts from a listing in a later round.
const LEAPS_TO_EXPIRY: u32 = 5;
/// The time for which the service must be at rest before a round goes on.
const CALM: Duration = Duration::from_secs(12);
/// The time within which a backup that cannot be written is reported.
const REPORT_BOUND: Duration = Duration::from_mins(2);

/// Why the service is not at rest yet.
type Pending = String;

/// Waits until no host has anything due, and every promise is kept.
pub(super) async fn settle(service: &mut Service) -> Result<(), Finding> {
    let began = Instant::now();
    let mut calm_since = began;
    loop {
        sleep(LOOK).await;
        if let Some(failure) = capture::take_failures().into_iter().next() {
            return Err(failure);
        }
        service.tenants.iter().try_for_each(|tenant| check_kept(service, tenant))?;

        let pending = match at_rest(service) {
            Err(pending) => {
                calm_since = Instant::now();
                pending
            }
            Ok(_) if calm_since.elapsed() < CALM => continue,
            Ok(contents) => match is_done(service, &contents).await {
                Ok(()) => break,
                Err(pending) => pending,
            },
        };
        if began.elapsed() >= BOUND {
            return Err(format!("{BOUND:?} after the last event, {pending}"));
        }
    }
    service.say(format_args!("the service is at rest after {:?}", began.elapsed()));
    forget_what_is_gone(service);
    Ok(())
}

/// Nothing goes before its retention has passed.
fn check_kept(service: &Service, tenant: &Tenant) -> Result<(), Finding> {
    let Tenant { id, name, .. } = tenant;
    let now = Instant::now();
    if tenant.deletion.is_some_and(|deletion| deletion.kept_until <= now) {
        return Ok(());
    }

    let is_erased = |it: &Running| it.host.catalogue().contents().is_erased(*id);
    if service.fleet.network.all().iter().any(is_erased) {
        return Err(format!("{name} is erased before its retention has passed"));
    }
    let mut kept = tenant.overwritten.iter().filter(|old| old.kept_until > Some(now));
    match kept.find(|old| !service.archive_has(*id, &old.value)) {
        Some(old) => Err(format!("{} of {name} has expired within its retention", old.value)),
        None => Ok(()),
    }
}

/// The catalogue, if all hosts are up and none has work that it could do.
fn at_rest(service: &Service) -> Result<Arc<Contents>, Pending> {
    let contents = service.fleet.contents().ok_or("the hosts are not all up and in step")?;
    let is_active = |id| contents.account_by_id(id).is_some_and(|it| it.phase == Phase::Active);
    for Running { host, life, .. } in service.fleet.network.all() {
        let mut jobs = life.jobs().into_iter().filter(|job| match job.task {
            Task::Survey(_) => job.age > LOOK,
            task => !Task::OF_MEMBER.contains(&task) || job.id.is_some_and(is_active),
        });
        if let Some(job) = jobs.next() {
            return Err(format!("{} still has to do {job:?}", host.name()));
        }
    }
    Ok(contents)
}

/// Judges by the buckets and the catalogue alone, and not by what the hosts believe.
async fn is_done(service: &Service, contents: &Contents) -> Result<(), Pending> {
    for tenant in &service.tenants {
        let Tenant { id, name, .. } = tenant;
        let Some(record) = contents.account_by_id(*id) else {
            check_erased(service, tenant)?;
            continue;
        };
        if let Some(deletion) = tenant.deletion {
            if deletion.leaps_left == 0 {
                return Err(format!("{name} is not erased, and is {:?}", record.phase));
            }
            if !is_reported(service, *id) {
                check_backup(service, tenant).await?;
            }
            continue;
        }

        if allotment::destination(contents, record).is_some() || !record.place.others.is_empty() {
            return Err(format!("{name} has not ended its move: {:?}", record.place));
        }
        let former = if record.place.backend == SECOND { JOURNALS } else { SECOND };
        if let Some((key, _)) = service.buckets.of_account(former, *id).first() {
            return Err(format!("{name} has left {key} in its former backend"));
        }
        if !tenant.is_damaged {
            check_backup(service, tenant).await?;
            check_tested(service, tenant, record.created).await?;
        }
        let mut expired = tenant.overwritten.iter().filter(|it| it.long_leaps >= LEAPS_TO_EXPIRY);
        if let Some(old) = expired.find(|old| service.archive_has(*id, &old.value)) {
            let habit = tenant.habit;
            return Err(format!("{} is still in the archive of {name} ({habit:?})", old.value));
        }
    }
    Ok(())
}

fn archive_of(service: &Service, id: AccountId) -> Store {
    let token = StoreName::Account(id.0).token(SERVICE);
    let address = Address::parse(&format!("s3://{ARCHIVE}/a")).expect("an address");
    let prefix = service.buckets.open(&address, &Handle::current()).join(&token).join("backup");
    Store::new(Arc::new(prefix.objects()), Encryption::default())
}

/// The archive alone restores every acknowledged write.
async fn check_backup(service: &Service, tenant: &Tenant) -> Result<(), Pending> {
    let Tenant { id, name, habit, content, .. } = tenant;
    let restored = backup::restore(&archive_of(service, *id), Selection::default(), &mut |_, _| {})
        .await
        .map_err(|why| format!("the archive of {name} ({habit:?}) cannot be restored: {why}"))?;
    let found = content_of(&restored.state.view());
    if found != *content {
        return Err(format!("the archive of {name} ({habit:?}) has {found:?}, not {content:?}"));
    }

    // Otherwise the search for an expired value could find nothing.
    assert!(content.values().all(|value| service.archive_has(*id, value)), "values can be found");
    Ok(())
}

fn content_of(view: &View) -> BTreeMap<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes.trim_ascii_end()).into_owned();
    let records = (0..view.len()).filter_map(|nth| view.nth(nth)).map(|record| record.to_owned());
    records.map(|record| (text(&record.key), text(&record.value))).collect()
}

/// A restore test has passed within its interval, or the account is younger than that.
async fn check_tested(service: &Service, tenant: &Tenant, created: u64) -> Result<(), Pending> {
    let Some(interval) = service.fleet.test_interval else { return Ok(()) };
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    let catalog = archive_of(service, tenant.id).catalog().await.map_err(|why| why.to_string())?;
    let proof = catalog.proof(Timestamp(now.as_millis() as u64));
    let last = proof.map_or(Duration::from_secs(created), |it| Duration::from_millis(it.time.0));
    match now.saturating_sub(last) {
        age if age > interval => Err(format!("{} is untested for {age:?}", tenant.name)),
        _ => Ok(()),
    }
}

/// No bucket and no host has anything of an account whose record is gone.
fn check_erased(service: &Service, Tenant { id, name, .. }: &Tenant) -> Result<(), Pending> {
    for bucket in [JOURNALS, SECOND, ARCHIVE] {
        if let Some((key, _)) = service.buckets.of_account(bucket, *id).first() {
            return Err(format!("{name} is erased, and the bucket {bucket} still has {key}"));
        }
    }
    let has_folder = |it: &Running| it.site.local_stores().contains(&StoreName::Account(id.0));
    match service.fleet.network.all().into_iter().find(has_folder) {
        Some(it) => Err(format!("{name} is erased, and {} still has its folder", it.host.name())),
        None => Ok(()),
    }
}

fn forget_what_is_gone(service: &mut Service) {
    for mut tenant in std::mem::take(&mut service.tenants) {
        if tenant.deletion.is_some() && service.record(tenant.id).is_none() {
            service.counts.accounts_erased += 1;
            continue;
        }
        let is_gone = |value: &str| !service.archive_has(tenant.id, value);
        let gone = tenant.overwritten.extract_if(.., |old| is_gone(&old.value)).count();
        service.counts.values_expired += gone as u64;
        service.tenants.push(tenant);
    }
}

/// While the archive refuses writes, some host must say of each account that lacks a backup that
/// it does.
pub(super) async fn await_reports(service: &mut Service) -> Result<(), Finding> {
    // By now, the accounts whose clients have left are unloaded.
    sleep(Duration::from_secs(30)).await;
    let began = Instant::now();
    for tenant in service.tenants.iter().filter(|it| it.deletion.is_none() && !it.is_damaged) {
        let Err(lack) = check_backup(service, tenant).await else { continue };
        while !is_reported(service, tenant.id) {
            if began.elapsed() >= REPORT_BOUND {
                return Err(format!("no host reports within {REPORT_BOUND:?} that {lack}"));
            }
            sleep(LOOK).await;
        }
        service.counts.lags_reported += 1;
    }
    Ok(())
}

/// True if a host has the evidence from which the finding `backup` or `archive` is made.
fn is_reported(service: &Service, id: AccountId) -> bool {
    service.fleet.network.all().iter().any(|Running { host, life, .. }| {
        let is_due = life.jobs().iter().any(|job| job.id == Some(id) && job.task == Task::Backup);
        let Some(ResidentState::Serving(door)) = host.state_of(id) else { return is_due };
        is_due || door.services().archiver().is_some_and(|archiver| archiver.lag() > CALM)
    })
}
