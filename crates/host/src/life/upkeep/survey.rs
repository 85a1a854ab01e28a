//! Finds out what the accounts of this host need, without loading any.
//!
//! A pass goes over all records, which is cheap. It makes requests only for an account that is new
//! to this host, has been unloaded, or has not had a look for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, Contents, Phase, placement};
use backup::{Catalog, Link, Point, Timeline};
use config::ArchiveUrl;
use server::hosted::StoreName;
use services::Services;
use tokio::time::{Instant, sleep, sleep_until};

use super::backups::Backups;
use crate::life::agenda::{Interruption, Task};
use crate::life::context::{Hosts, Life};
use crate::life::jobs::Progress;
use crate::life::store;
use crate::tables::residents::ResidentState;

/// The shortest and the longest pause between two passes. Each that the timer begins lists the
/// catalogue's archive, which a bucket charges for.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// The pause between two looks at an account's journal, and at its backups in a bucket. Each takes
/// requests that may be charged for.
const THOROUGH_INTERVAL: Duration = Duration::from_hours(24);

struct Survey<'a> {
    life: &'a Life,
    hosts: &'a dyn Hosts,
    /// The accounts that may lack a checkpoint in the backend. `None` until that has answered.
    maybe_stranded: Option<BTreeSet<AccountId>>,
    /// The catalogue's archive. `None` while this host may not write there, or cannot.
    catalogue: Option<Catalog>,
    /// The start of the catalogue's newest timeline. Another one may mean another archive.
    timeline: Option<Point>,
    looks: BTreeMap<AccountId, Look>,
    /// The contents of the last pass, and the accounts that had this host as their first then.
    placed: (Arc<Contents>, BTreeSet<AccountId>),
}

/// What the last look at an account's backup has left.
struct Look {
    next: Instant,
    /// It stands until the account has been loaded, or its backup has changed.
    comparison: Option<Comparison>,
}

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

/// Whether the journal ends where a backup does.
struct Comparison {
    at: Instant,
    ends_of_backup: Vec<Link>,
    is_equal: bool,
}

pub(super) async fn run(life: &Life, hosts: &dyn Hosts) -> Infallible {
    let mut survey = Survey {
        life,
        hosts,
        maybe_stranded: None,
        catalogue: None,
        timeline: None,
        looks: BTreeMap::new(),
        placed: Default::default(),
    };
    let mut changes = life.host.catalogue().subscribe();
    let began = Instant::now();
    let mut next_listing = began;
    loop {
        if next_listing <= Instant::now() {
            survey.list_catalogue().await;
            // A start that finds an empty archive begins a timeline within seconds.
            next_listing = Instant::now() + began.elapsed().clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        }
        let contents = changes.borrow_and_update().clone();
        survey.pass(&contents).await;

        sleep(SHORTEST_PAUSE).await;
        tokio::select! {
            Ok(()) = changes.changed() => {}
            () = life.agenda.wants_look.notified() => {}
            () = sleep_until(next_listing) => {}
        }
    }
}

impl Survey<'_> {
    async fn list_catalogue(&mut self) {
        self.catalogue = None;
        let Some(catalogue) = store::backups::of_catalogue(&self.life.site).await else { return };
        let Some(newest) = catalogue.timelines().next_back().map(Timeline::start) else { return };

        // Until the catalogue has a timeline that counts, this host may not write to the archive.
        if !catalogue.was_astray_at(newest.time) {
            if self.timeline.replace(newest) != Some(newest) {
                self.looks.clear();
            }
            self.catalogue = Some(catalogue);
        }
    }

    /// The accounts that have this host as their first. A placement ranks all hosts, so it is only
    /// computed again if it may have changed.
    fn own_accounts<'c>(&mut self, contents: &'c Arc<Contents>) -> Vec<&'c Arc<Account>> {
        let (earlier, ours) = &self.placed;
        let places_alike = contents.places_like(earlier);
        let is_ours = |account: &&Arc<Account>| {
            let before = earlier.account_by_id(account.id);
            if places_alike && before.is_some_and(|before| Arc::ptr_eq(before, account)) {
                return ours.contains(&account.id);
            }
            let hosts = placement::hosts(contents, account);
            hosts.first().is_some_and(|first| first.name == self.life.host.name())
        };

        let ours = Vec::from_iter(contents.accounts().filter(is_ours));
        self.placed = (Arc::clone(contents), ours.iter().map(|account| account.id).collect());
        ours
    }

    async fn pass(&mut self, contents: &Arc<Contents>) {
        let life = self.life;
        let mut ours = self.own_accounts(contents);
        ours.retain(|account| account.phase != Phase::Erasing);
        let ids = BTreeSet::from_iter(ours.iter().map(|account| account.id));

        // An account's archive may have been away when it was unloaded.
        let mut changed = life.host.take_departed();
        changed.extend(life.agenda.take_changed());
        self.looks.retain(|id, _| ids.contains(id) && !changed.contains(id));
        self.look_for_checkpoints(contents, &ids).await;
        life.site.retain_running_times(|store| match store {
            StoreName::Account(id) => contents.account_by_id(AccountId(id)).is_some(),
            StoreName::Catalogue => true,
        });

        // While the catalogue is written in clear text, a new key in it would be too.
        let door = life.host.catalogue_door();
        let encrypts = door.is_some_and(|door| door.services().metrics.encryption.is_encrypting());

        for account in ours {
            let has_clear_text = has_store(account) && account.may_have_clear_text();
            life.agenda.set(account.id, Task::Encryption, encrypts && has_clear_text);
            if account.phase == Phase::Filling {
                self.looks.remove(&account.id);
                look_at_filling(life, self.hosts, account).await;
            } else if account.is_founded {
                self.look_at_backup(account).await;
            }
        }

        let is_stranded = |id| self.maybe_stranded.as_ref().is_some_and(|all| all.contains(&id));
        life.agenda.retain(|id| ids.contains(&id) || is_stranded(id));
    }

    /// Looks at every account once, and then at those that lack a checkpoint.
    async fn look_for_checkpoints(&mut self, contents: &Contents, ours: &BTreeSet<AccountId>) {
        let life = self.life;
        if self.maybe_stranded.is_none() {
            self.maybe_stranded = maybe_stranded(life, contents, ours).await;
        }
        let Some(open) = &mut self.maybe_stranded else { return };

        for id in open.clone() {
            let is_whole = match contents.account_by_id(id).filter(|it| has_store(it)) {
                Some(_) => life.site.is_whole_in_backend(StoreName::Account(id.0)).await,
                None => Ok(true),
            };
            let Ok(is_whole) = is_whole else { continue };
            life.agenda.set(id, Task::Checkpoint, !is_whole);
            if is_whole {
                open.remove(&id);
            }
        }
    }

    async fn look_at_backup(&mut self, account: &Arc<Account>) {
        let life = self.life;
        let id = account.id;
        let (Some(archive), Some(catalogue)) = (&life.config.archive, &self.catalogue) else {
            return;
        };
        if self.looks.get(&id).is_some_and(|look| look.next > Instant::now()) {
            return;
        }
        let earlier = self.looks.remove(&id).and_then(|look| look.comparison);
        let mut pause = match archive.url {
            ArchiveUrl::Folder(_) => LONGEST_PAUSE,
            ArchiveUrl::Bucket(_) => THOROUGH_INTERVAL,
        };

        // This comes before the listing, which then has all that a resting member has copied.
        let activity = Activity::of(life, id);
        let backups = Backups::list(life, Arc::clone(account)).await;
        if backups.is_none() && store::backups::of_catalogue(&life.site).await.is_none() {
            // The whole archive is away, which says nothing about this account.
            self.catalogue = None;
            return;
        }
        let unfinished = match &backups {
            Some(backups) => backups.unfinished_rollback().await,
            None => None,
        };
        if backups.is_none() || unfinished.is_some() {
            pause = LONGEST_PAUSE;
        }
        if backups.is_some() {
            life.agenda.set_interruption(id, unfinished);
        }

        // A restore would take a backup from an abandoned time of the catalogue for a drill's.
        let ends = backups.iter().flat_map(Backups::ends);
        let ends = ends.filter(|end| !catalogue.was_astray_at(end.time));
        let ends = Vec::from_iter(ends.map(|end| end.link));
        let mut comparison = None;
        let is_complete = match activity {
            Activity::Unloaded => {
                comparison = compare(life, id, ends, earlier).await;
                comparison.as_ref().map(|it| it.is_equal)
            }
            Activity::Resting { archived } => Some(ends.iter().any(|end| *end >= archived)),
            Activity::Working => None,
        };

        // A client may have come meanwhile, and made all that wrong.
        if activity == Activity::Working || Activity::of(life, id) != activity {
            life.agenda.leave_backup_to_member(id);
            comparison = None;
        } else if let Some(is_complete) = is_complete {
            life.agenda.set(id, Task::Backup, !is_complete);

            let backups = backups.filter(|_| account.phase == Phase::Active);
            let backups = backups.as_ref();
            let until_test = backups.zip(archive.proof_interval).map(|(it, of)| it.until_test(of));
            let until_expiry = backups.and_then(|it| it.until_expiry(life));
            for (task, left) in [(Task::RestoreTest, until_test), (Task::Expiry, until_expiry)] {
                life.agenda.set(id, task, left == Some(Duration::ZERO));
                pause = left.filter(|left| !left.is_zero()).map_or(pause, |it| it.min(pause));
            }
        } else {
            pause = SHORTEST_PAUSE;
        }
        self.looks.insert(id, Look { next: Instant::now() + pause, comparison });
    }
}

const fn has_store(account: &Account) -> bool {
    account.is_founded && matches!(account.phase, Phase::Active | Phase::Deleted { .. })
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

/// The accounts whose checkpoints may be in the archive's folder. `None` if the backend is away.
async fn maybe_stranded(
    life: &Life,
    contents: &Contents,
    ours: &BTreeSet<AccountId>,
) -> Option<BTreeSet<AccountId>> {
    if !life.host.is_shared() || !life.site.has_had_archive_folder().await.ok()? {
        return Some(BTreeSet::new());
    }

    // The host that has an account's cache may be the only one that can load it.
    let cached = BTreeSet::from_iter(life.site.local_stores());
    let ids = contents.accounts().map(|account| account.id);
    Some(ids.filter(|id| ours.contains(id) || cached.contains(&StoreName::Account(id.0))).collect())
}

/// `None` if the account's journal cannot be read.
async fn compare(
    life: &Life,
    id: AccountId,
    ends_of_backup: Vec<Link>,
    earlier: Option<Comparison>,
) -> Option<Comparison> {
    if let Some(earlier) = earlier
        && earlier.ends_of_backup == ends_of_backup
        && earlier.at.elapsed() < THOROUGH_INTERVAL
    {
        return Some(earlier);
    }
    let is_equal = store::backups::ends_with(&life.site, StoreName::Account(id.0), &ends_of_backup)
        .await
        .ok()?;
    Some(Comparison { at: Instant::now(), ends_of_backup, is_equal })
}

/// Notes a restore or a branch that no host is doing.
///
/// A job is listed before it writes the record, and until it has written it for the last time. So
/// if no host lists one, and the record is still the same afterwards, the job has failed or died.
async fn look_at_filling(life: &Life, hosts: &dyn Hosts, account: &Account) {
    let answers = hosts.progress(account.name()).await;
    if answers.values().any(|answer| !matches!(answer, Some(Progress { job: None, .. }))) {
        return;
    }

    let Ok(contents) = life.fresh().await else { return };
    if contents.account_by_id(account.id).is_some_and(|present| **present == *account) {
        let interruption = Interruption::Filling { filler: account.filler };
        life.agenda.set_interruption(account.id, Some(interruption));
    }
}
