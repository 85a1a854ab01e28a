//! One round of a service's life: clients, the operator, something that goes wrong, and a leap.

use std::time::Duration;

use host::life::deletion::Action;
use tokio::time::sleep;

use super::buckets::{ARCHIVE, Mood};
use super::checks;
use super::operator::{self, LASTING};
use super::service::{Finding, Service};
use super::tenant::Habit;

#[derive(Clone, Copy, Debug)]
enum Mishap {
    None,
    Termination,
    Crash,
    CrashOfAll,
    LostDisk,
    /// The archive takes no writes while the clients write.
    ReadOnlyArchive,
    /// The archive does not answer while the clients write.
    ArchiveAway,
    LostSegment,
    LostArchive,
}

#[derive(Clone, Copy)]
enum Deed {
    None,
    Create,
    Branch,
    Move,
    Restore,
    Delete,
    DeleteAndRegret,
    Erase,
}

pub(super) async fn round(service: &mut Service, has_faults: bool) -> Result<(), Finding> {
    let mishap = service.rng.weighted(&[
        (Mishap::None, 4),
        (Mishap::Termination, 2),
        (Mishap::Crash, 3),
        (Mishap::CrashOfAll, 3),
        (Mishap::LostDisk, 1),
        (Mishap::ReadOnlyArchive, 2),
        (Mishap::ArchiveAway, 2),
        (Mishap::LostSegment, 1),
        (Mishap::LostArchive, 1),
    ]);
    let mishap = if has_faults { mishap } else { Mishap::None };
    service.say(format_args!("a round with the mishap {mishap:?}"));

    // A move and an erasure go on behind the operator's back, so the mishap may interrupt them.
    operate(service).await?;
    match mishap {
        Mishap::ReadOnlyArchive => service.buckets.set_archive(Mood::ReadOnly),
        Mishap::ArchiveAway => service.buckets.set_archive(Mood::Away),
        _ => {}
    }
    let has_seldom_ones = service.rng.chance(400);
    visit(service, has_seldom_ones).await?;
    sleep(Duration::from_millis(service.rng.below(1500))).await;
    happen(service, mishap).await?;

    service.buckets.set_archive(Mood::Willing);
    service.fleet.start_all();
    checks::settle(service).await?;

    let (least, most) = *service.rng.pick(&[(1, 30), (8 * 24, 90 * 24), (8 * 24, 90 * 24)]);
    let hours = service.rng.between(least, most);
    service.leap(Duration::from_hours(hours));
    checks::settle(service).await
}

/// Has the clients do what is their habit.
pub(super) async fn visit(service: &mut Service, has_seldom_ones: bool) -> Result<(), Finding> {
    for (number, habit) in LASTING.into_iter().enumerate() {
        if service.tenants[number].stays_connected() {
            service.connect(number).await?;
        }
        match habit {
            Habit::Busy | Habit::Visited => service.write(number).await?,
            Habit::Resting if has_seldom_ones => service.write(number).await?,
            _ => {}
        }
    }
    Ok(())
}

async fn operate(service: &mut Service) -> Result<(), Finding> {
    let lasting = service.rng.below(LASTING.len() as u64) as usize;
    let temporary = (LASTING.len()..service.tenants.len())
        .find(|number| service.tenants[*number].deletion.is_none());
    let deed = service.rng.weighted(&[
        (Deed::None, 1),
        (Deed::Create, 2),
        (Deed::Branch, 2),
        (Deed::Move, 3),
        (Deed::Restore, 2),
        (Deed::Delete, 3),
        (Deed::DeleteAndRegret, 1),
        (Deed::Erase, 2),
    ]);
    match (deed, temporary) {
        (Deed::Branch, _) if !service.tenants[lasting].is_damaged => {
            operator::branch(service, lasting).await
        }
        (Deed::Move, _) => operator::move_away(service, lasting).await,
        (Deed::Restore, _) => operator::restore(service, lasting).await,
        (Deed::Delete, Some(number)) => operator::set_fate(service, number, Action::Delete).await,
        (Deed::Erase, Some(number)) => operator::set_fate(service, number, Action::Erase).await,
        (Deed::DeleteAndRegret, Some(number)) => {
            operator::set_fate(service, number, Action::Delete).await?;
            sleep(Duration::from_secs(service.rng.below(20))).await;
            operator::set_fate(service, number, Action::Undelete).await
        }
        (Deed::None | Deed::Branch, _) => Ok(()),
        _ => {
            let number = operator::create(service, Habit::Temporary).await?;
            service.write(number).await
        }
    }
}

async fn happen(service: &mut Service, mishap: Mishap) -> Result<(), Finding> {
    let host = service.rng.below(service.fleet.len() as u64) as usize;
    match mishap {
        Mishap::None => {}
        Mishap::Termination => {
            service.counts.terminations += 1;
            service.fleet.terminate(host).await;
        }
        Mishap::Crash => {
            service.counts.machine_crashes += 1;
            service.fleet.kill(host);
        }
        Mishap::CrashOfAll => {
            service.counts.machine_crashes += service.fleet.len() as u64;
            service.fleet.kill_all();
        }
        Mishap::LostDisk => {
            service.counts.directories_lost += 1;
            service.fleet.lose_disk(host);
        }
        Mishap::ReadOnlyArchive => checks::await_reports(service).await?,
        Mishap::ArchiveAway => {}
        Mishap::LostSegment | Mishap::LostArchive => damage(service, mishap).await?,
    }
    service.counts.archive_refusals +=
        u64::from(matches!(mishap, Mishap::ReadOnlyArchive | Mishap::ArchiveAway));
    sleep(Duration::from_secs(service.rng.below(20))).await;
    Ok(())
}

/// Takes the last segment or everything from the archive of an account.
async fn damage(service: &mut Service, mishap: Mishap) -> Result<(), Finding> {
    checks::settle(service).await?;
    let number = service.rng.below(LASTING.len() as u64) as usize;
    let objects = service.buckets.of_account(ARCHIVE, service.tenants[number].id);
    let mut keys = Vec::from_iter(objects.into_iter().map(|(key, _)| key));
    if matches!(mishap, Mishap::LostSegment) {
        keys = Vec::from_iter(keys.into_iter().rfind(|key| key.contains(".segment-")));
    }
    service.say(format_args!("the archive of {} loses {keys:?}", service.tenants[number].name));
    keys.iter().for_each(|key| service.buckets.lose(ARCHIVE, key));

    let tenant = &mut service.tenants[number];
    tenant.is_damaged = true;
    tenant.overwritten.iter_mut().for_each(|old| old.kept_until = None);
    service.counts.archives_damaged += 1;
    Ok(())
}
