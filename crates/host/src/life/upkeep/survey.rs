//! Gathers the evidence about the service and its accounts, without loading any.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use account::{AccountId, Phase};
use backup::{Link, Timeline};
use server::hosted::StoreName;
use services::Services;
use tokio::time::Instant;

use super::backups::Backups;
use crate::life::context::Life;
use crate::life::error::LifeError;
use crate::life::jobs::Progress;
use crate::life::schedule::{Backup, Checkpoint, Comparison, Interruption, Settings};
use crate::life::store;
use crate::tables::residents::ResidentState;

/// What the member of an account on this host does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// There is none.
    Unloaded,
    /// It has archived its last entry and has no timers, so it notices nothing that happens to its
    /// archive.
    Resting { archived: Link },
    /// It sees to its archive by itself.
    Working,
}

impl Activity {
    fn of(life: &Life, id: AccountId) -> Self {
        match life.host.state_of(id) {
            // Only a visitor makes the host try such a member again.
            None | Some(ResidentState::Failed(_) | ResidentState::Waiting(_)) => Self::Unloaded,
            Some(ResidentState::Serving(door)) => Self::of_member(door.services()),
            Some(ResidentState::Loading | ResidentState::Leaving) => Self::Working,
        }
    }

    /// An engine rests right after a write, which its archiver copies only a moment later.
    fn of_member(services: &Services) -> Self {
        let engine = &services.engine;
        match services.archiver().map(|archiver| archiver.stats().archived.link) {
            Some(archived)
                if *engine.resting().borrow() && archived.slot.0 >= engine.status().applied.0 =>
            {
                Self::Resting { archived }
            }
            _ => Self::Working,
        }
    }
}

/// Finds out once which accounts may lack a checkpoint, and lists the catalogue's archive.
pub(in crate::life) async fn service(life: &Life) -> Result<(), LifeError> {
    let contents = life.host.catalogue().contents();
    life.site.retain_stores(|store| match store {
        StoreName::Account(id) => contents.account_by_id(AccountId(id)).is_some(),
        StoreName::Catalogue => true,
    });

    // This comes first, because doctor waits for it and the archive may be slow.
    let knows_stranded = life.schedule.lock().service().knows_stranded;
    if !knows_stranded && let Some(doubted) = maybe_stranded(life).await {
        life.reschedule(|schedule, now| {
            for id in doubted {
                schedule.observe(id, now, |observed| observed.checkpoint = Checkpoint::Doubted);
            }
            schedule.observe_service(now, |service| service.knows_stranded = true);
        });
    }

    // Until the catalogue has a timeline that counts, this host may not write to the archive.
    let listed = store::backups::of_catalogue(&life.site).await.and_then(|archive| {
        let newest = archive.timelines().next_back().map(Timeline::start)?;
        (!archive.was_astray_at(newest.time)).then_some((Arc::new(archive), newest))
    });
    let (archive, timeline) = listed.unzip();
    life.reschedule(|schedule, now| {
        schedule.observe_service(now, |service| {
            service.surveyed_at = Some(now);
            service.archive = archive;
            service.timeline = timeline.or(service.timeline);
        });
    });
    Ok(())
}

/// The accounts whose checkpoints may be in the archive's folder. `None` if the backend is away.
async fn maybe_stranded(life: &Life) -> Option<BTreeSet<AccountId>> {
    if !life.host.is_shared() || !life.site.has_had_archive_folder().await.ok()? {
        return Some(BTreeSet::new());
    }
    let cached = life.site.local_stores().into_iter().filter_map(|store| match store {
        StoreName::Account(id) => Some(AccountId(id)),
        StoreName::Catalogue => None,
    });
    Some(cached.chain(life.schedule.lock().own_accounts()).collect())
}

/// Finds out whether the backend alone could load an account.
pub(in crate::life) async fn checkpoint(life: &Life, id: AccountId) -> Result<(), LifeError> {
    let is_whole = life.site.is_whole_in_backend(StoreName::Account(id.0)).await;
    let found = match is_whole.map_err(|why| LifeError::unavailable(why.to_string()))? {
        true => Checkpoint::Whole,
        false => Checkpoint::LackingAt(Instant::now()),
    };
    life.observe(id, |observed| observed.checkpoint = found);
    Ok(())
}

/// Lists an account's archive, and compares it with its member or its journal.
pub(in crate::life) async fn backup(life: &Life, id: AccountId) -> Result<(), LifeError> {
    let catalogue = life.schedule.lock().service().archive.clone();
    let known = life.observed(id, |observed| {
        let last = observed.backup.as_ref().filter(|last| observed.is_current(last.stamp));
        let earlier = last.and_then(|last| last.comparison.clone());
        (Arc::clone(&observed.record), observed.stamp(Instant::now()), earlier)
    });
    let (Some(catalogue), Some((account, stamp, earlier))) = (catalogue, known) else {
        return Ok(());
    };

    // This comes before the listing, which then has all that a resting member has copied.
    let activity = Activity::of(life, id);
    let backups = Backups::list(life, account).await;
    if let Some(backups) = &backups {
        let unfinished = backups.unfinished_rollback().await;
        life.observe(id, |observed| observed.interruption = unfinished);
    } else if store::backups::of_catalogue(&life.site).await.is_none() {
        // The whole archive is away, which says nothing about this account.
        life.reschedule(|schedule, now| schedule.observe_service(now, |it| it.archive = None));
        return Ok(());
    }

    // A restore would take a backup from an abandoned time of the catalogue for a drill's.
    let ends = backups.iter().flat_map(Backups::ends);
    let ends = ends.filter(|end| !catalogue.was_astray_at(end.time));
    let ends = Vec::from_iter(ends.map(|end| end.link));
    let (is_complete, comparison) = match activity {
        Activity::Unloaded => {
            let comparison = compare(life, id, stamp.at, ends, earlier).await?;
            (comparison.is_equal, Some(comparison))
        }
        Activity::Resting { archived } => (ends.iter().any(|end| *end >= archived), None),
        Activity::Working => (false, None),
    };

    // A client may have come meanwhile, and made all that wrong.
    let is_attended = activity == Activity::Working || Activity::of(life, id) != activity;
    let interval = life.config.archive.as_ref().and_then(|archive| archive.proof_interval);
    let after = |left: Duration| if left.is_zero() { stamp.at } else { Instant::now() + left };
    let found = Backup {
        stamp,
        is_listed: backups.is_some(),
        is_attended,
        is_complete,
        test_at: backups.as_ref().zip(interval).map(|(it, of)| after(it.until_test(of))),
        expiry_at: backups.as_ref().and_then(|it| it.until_expiry(life)).map(after),
        comparison: comparison.filter(|_| !is_attended),
    };
    life.reschedule(|schedule, now| schedule.observe_backup(id, now, found));
    Ok(())
}

async fn compare(
    life: &Life,
    id: AccountId,
    at: Instant,
    ends_of_backup: Vec<Link>,
    earlier: Option<Comparison>,
) -> Result<Comparison, LifeError> {
    if let Some(earlier) = earlier
        && earlier.ends_of_backup == ends_of_backup
        && earlier.at.elapsed() < Settings::COMPARISON_INTERVAL
    {
        return Ok(earlier);
    }

    let is_equal = store::backups::ends_with(&life.site, StoreName::Account(id.0), &ends_of_backup);
    let is_equal = is_equal.await.map_err(|why| LifeError::unavailable(why.to_string()))?;
    Ok(Comparison { at, ends_of_backup, is_equal })
}

/// Notes a restore or a branch that no host is doing.
///
/// A job is listed before it writes the record, and until it has written it for the last time. So
/// if no host lists one, and the record is still the same afterwards, the job has failed or died.
pub(in crate::life) async fn filling(life: &Life, id: AccountId) -> Result<(), LifeError> {
    let known = life.observed(id, |it| (Arc::clone(&it.record), it.stamp(Instant::now())));
    let Some((account, stamp)) = known.filter(|(it, _)| it.phase == Phase::Filling) else {
        return Ok(());
    };
    life.observe(id, |observed| observed.filling = Some(stamp));

    let Some(hosts) = life.hosts() else { return Ok(()) };
    let answers = hosts.progress(account.name()).await;
    if answers.values().any(|answer| !matches!(answer, Some(Progress { job: None, .. }))) {
        return Ok(());
    }

    if life.fresh().await?.account_by_id(id).is_some_and(|present| *present == account) {
        let interruption = Interruption::Filling { filler: account.filler };
        life.observe(id, |observed| observed.interruption = Some(interruption));
    }
    Ok(())
}
