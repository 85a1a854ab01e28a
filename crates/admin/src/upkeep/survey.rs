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
use host::ResidentState;
use server::hosted::StoreName;
use tokio::time::{Instant, sleep, sleep_until};

use super::backups::Backups;
use crate::agenda::{Interruption, Task};
use crate::api::Api;
use crate::jobs::Progress;

/// The shortest and the longest pause between two passes. Each that the timer begins lists the
/// catalogue's archive, which a bucket charges for.
const SHORTEST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// The pause between two looks at an account's journal, and at its backups in a bucket. Each takes
/// requests that may be charged for.
const THOROUGH_INTERVAL: Duration = Duration::from_hours(24);

struct Survey<'a> {
    api: &'a Api,
    /// The accounts that may lack a checkpoint in the backend. `None` until that has answered.
    maybe_stranded: Option<BTreeSet<AccountId>>,
    /// The catalogue's archive. `None` while this host may not write there, or cannot.
    catalogue: Option<Catalog>,
    /// The start of the catalogue's newest timeline. Another one may mean another archive.
    timeline: Option<Point>,
    looks: BTreeMap<AccountId, Look>,
}

/// What the last look at an account's backup has left.
struct Look {
    next: Instant,
    /// It stands until the account has been loaded, or its backup has changed.
    comparison: Option<Comparison>,
}

/// Whether the journal ends where a backup does.
struct Comparison {
    at: Instant,
    ends_of_backup: Vec<Link>,
    is_equal: bool,
}

pub(super) async fn run(api: &Api) -> Infallible {
    let mut survey = Survey {
        api,
        maybe_stranded: None,
        catalogue: None,
        timeline: None,
        looks: BTreeMap::new(),
    };
    let mut changes = api.host.catalogue().subscribe();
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
            () = api.agenda.wants_look.notified() => {}
            () = sleep_until(next_listing) => {}
        }
    }
}

impl Survey<'_> {
    async fn list_catalogue(&mut self) {
        self.catalogue = None;
        let Some(catalogue) = self.api.site.catalogue_backups().await else { return };
        let Some(newest) = catalogue.timelines().next_back().map(Timeline::start) else { return };

        // Until the catalogue has a timeline that counts, this host may not write to the archive.
        if !catalogue.was_astray_at(newest.time) {
            if self.timeline.replace(newest) != Some(newest) {
                self.looks.clear();
            }
            self.catalogue = Some(catalogue);
        }
    }

    async fn pass(&mut self, contents: &Contents) {
        let api = self.api;
        let is_first_host = |account: &&Arc<Account>| {
            let hosts = placement::hosts(contents, account);
            hosts.first().is_some_and(|first| first.name == api.host.name())
        };
        let mut ours = Vec::from_iter(contents.accounts().filter(is_first_host));
        ours.retain(|account| account.phase != Phase::Erasing);
        let ids = BTreeSet::from_iter(ours.iter().map(|account| account.id));

        // An account's archive may have been away when it was unloaded.
        let mut changed = api.host.take_departed();
        changed.extend(api.agenda.take_changed());
        self.looks.retain(|id, _| ids.contains(id) && !changed.contains(id));
        self.look_for_checkpoints(contents, &ids).await;

        // While the catalogue is written in clear text, a new key in it would be too.
        let door = api.host.catalogue_door();
        let encrypts = door.is_some_and(|door| door.services().metrics.encryption.is_encrypting());

        for account in ours {
            let has_clear_text = has_store(account) && account.may_have_clear_text();
            api.agenda.set(account.id, Task::Encryption, encrypts && has_clear_text);
            if account.phase == Phase::Filling {
                self.looks.remove(&account.id);
                look_at_filling(api, account).await;
            } else if account.is_founded {
                self.look_at_backup(account).await;
            }
        }

        let is_stranded = |id| self.maybe_stranded.as_ref().is_some_and(|all| all.contains(&id));
        api.agenda.retain(|id| ids.contains(&id) || is_stranded(id));
    }

    /// Looks at every account once, and then at those that lack a checkpoint.
    async fn look_for_checkpoints(&mut self, contents: &Contents, ours: &BTreeSet<AccountId>) {
        let api = self.api;
        if self.maybe_stranded.is_none() {
            self.maybe_stranded = maybe_stranded(api, contents, ours).await;
        }
        let Some(open) = &mut self.maybe_stranded else { return };

        for id in open.clone() {
            let is_whole = match contents.account_by_id(id).filter(|it| has_store(it)) {
                Some(_) => api.site.is_whole_in_backend(StoreName::Account(id.0)).await,
                None => Ok(true),
            };
            let Ok(is_whole) = is_whole else { continue };
            api.agenda.set(id, Task::Checkpoint, !is_whole);
            if is_whole {
                open.remove(&id);
            }
        }
    }

    async fn look_at_backup(&mut self, account: &Arc<Account>) {
        let api = self.api;
        let id = account.id;
        let (Some(archive), Some(catalogue)) = (&api.config.archive, &self.catalogue) else {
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

        let backups = Backups::list(api, Arc::clone(account)).await;
        if backups.is_none() && api.site.catalogue_backups().await.is_none() {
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
            api.agenda.set_interruption(id, unfinished);
        }

        let mut comparison = None;
        if !has_member(api, id) {
            // A restore would take a backup from an abandoned time of the catalogue for a drill's.
            let ends = backups.iter().flat_map(|backups| backups.catalog.last_entries());
            let ends = ends.filter(|end| !catalogue.was_astray_at(end.time));
            let ends = Vec::from_iter(ends.map(|end| end.link));
            comparison = compare(api, id, ends, earlier).await;
        }

        // A client may have come during the comparison, and made it wrong.
        if has_member(api, id) {
            api.agenda.leave_backup_to_member(id);
            comparison = None;
        } else if let Some(comparison) = &comparison {
            let interval = archive.proof_interval.filter(|_| account.phase == Phase::Active);
            let until_test = backups.zip(interval).map(|(it, every)| it.until_test(every));
            api.agenda.set(id, Task::Backup, !comparison.is_equal);
            api.agenda.set(id, Task::RestoreTest, until_test == Some(Duration::ZERO));
            pause = until_test.filter(|left| !left.is_zero()).map_or(pause, |it| it.min(pause));
        } else {
            pause = SHORTEST_PAUSE;
        }
        self.looks.insert(id, Look { next: Instant::now() + pause, comparison });
    }
}

const fn has_store(account: &Account) -> bool {
    account.is_founded && matches!(account.phase, Phase::Active | Phase::Deleted { .. })
}

/// One that has failed or waits does not count, because only a visitor makes the host try it again.
fn has_member(api: &Api, id: AccountId) -> bool {
    api.host
        .state_of(id)
        .is_some_and(|state| !matches!(state, ResidentState::Failed(_) | ResidentState::Waiting(_)))
}

/// The accounts whose checkpoints may be in the archive's folder. `None` if the backend is away.
async fn maybe_stranded(
    api: &Api,
    contents: &Contents,
    ours: &BTreeSet<AccountId>,
) -> Option<BTreeSet<AccountId>> {
    if !api.host.is_shared() || !api.site.has_had_archive_folder().await.ok()? {
        return Some(BTreeSet::new());
    }

    // The host that has an account's cache may be the only one that can load it.
    let cached = BTreeSet::from_iter(api.site.local_stores());
    let ids = contents.accounts().map(|account| account.id);
    Some(ids.filter(|id| ours.contains(id) || cached.contains(&StoreName::Account(id.0))).collect())
}

/// `None` if the account's journal cannot be read.
async fn compare(
    api: &Api,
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
    let is_equal = api.site.ends_with(StoreName::Account(id.0), &ends_of_backup).await.ok()?;
    Some(Comparison { at: Instant::now(), ends_of_backup, is_equal })
}

/// Notes a restore or a branch that no host is doing.
///
/// A job is listed before it writes the record, and until it has written it for the last time. So
/// if no host lists one, and the record is still the same afterwards, the job has failed or died.
async fn look_at_filling(api: &Api, account: &Account) {
    let path = format!("/v1/accounts/{}/progress", account.name());
    let answers = api.ask_all::<Progress>(&path).await;
    if answers.values().any(|answer| !matches!(answer, Ok(Progress { job: None, .. }))) {
        return;
    }

    let Ok(contents) = api.fresh().await else { return };
    if contents.account_by_id(account.id).is_some_and(|present| **present == *account) {
        let interruption = Interruption::Filling { filler: account.filler };
        api.agenda.set_interruption(account.id, Some(interruption));
    }
}
