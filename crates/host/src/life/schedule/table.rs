//! The one table of a host's jobs. Whatever changes the evidence has the store planned anew.

use std::collections::BTreeMap;
use std::sync::Arc;

use account::{AccountId, Contents, Name};
use server::hosted::StoreName;
use tokio::time::Instant;

use super::next::{Settings, Situation, is_surveyed, next};
use super::observed::{Backup, Checkpoint, Interruption, Observed, Role, Service};
use super::queue::{Attempt, Ending, Queue};
use super::status::{JobProgress, JobStatus};
use super::task::{Lane, Task};
use crate::life::jobs::{Job, Step};

/// The evidence and the jobs of one host.
pub(crate) struct Schedule {
    settings: Settings,
    /// What it was last planned on.
    contents: Arc<Contents>,
    service: Service,
    accounts: BTreeMap<AccountId, Observed>,
    queue: Queue,
    /// The operators' jobs, by the account that each writes to.
    claims: BTreeMap<Name, Claimed>,
}

struct Claimed {
    task: Task,
    since: Instant,
    job: Job,
}

/// Why an operator's job cannot begin.
pub(crate) enum Refusal {
    UnderWay(Job),
    /// The host is doing so many.
    Limit(usize),
}

impl Schedule {
    pub(crate) fn new(settings: Settings, now: Instant) -> Self {
        Self {
            settings,
            contents: Arc::default(),
            service: Service::new(now),
            accounts: BTreeMap::new(),
            queue: Queue::default(),
            claims: BTreeMap::new(),
        }
    }

    /// Takes in the catalogue. A placement ranks all hosts, so it is only computed again for the
    /// accounts for which it may have changed.
    pub(crate) fn follow(&mut self, contents: Arc<Contents>, now: Instant) {
        let before = std::mem::replace(&mut self.contents, Arc::clone(&contents));
        if contents.has_same_records(&before) {
            return;
        }

        let places_alike = contents.places_like(&before);
        for record in contents.accounts() {
            let known = self.accounts.get(&record.id);
            if places_alike && known.is_some_and(|known| Arc::ptr_eq(&known.record, record)) {
                continue;
            }
            let role = Role::of(&contents, record, &self.settings.host);
            let new = || Observed::new(Arc::clone(record), role, now);
            self.accounts.entry(record.id).or_insert_with(new).follow(record, role, now);
            self.plan(StoreName::Account(record.id.0), now);
            self.queue.hasten(StoreName::Account(record.id.0), now);
        }

        let gone = self.accounts.extract_if(.., |id, _| contents.account_by_id(*id).is_none());
        gone.for_each(|(id, _)| self.queue.forget(StoreName::Account(id.0), now));

        self.service.follow(&before, &contents, now);
        self.plan(StoreName::Catalogue, now);
        self.queue.hasten(StoreName::Catalogue, now);
    }

    pub(crate) const fn service(&self) -> &Service {
        &self.service
    }

    pub(crate) fn observed(&self, id: AccountId) -> Option<&Observed> {
        self.accounts.get(&id)
    }

    /// The accounts that have this host as their first.
    pub(crate) fn own_accounts(&self) -> impl Iterator<Item = AccountId> {
        self.accounts.iter().filter(|(_, it)| it.role == Role::ThisHost).map(|(id, _)| *id)
    }

    /// True once the surveys have found every account that the backend alone could not load.
    pub(crate) fn has_checked_checkpoints(&self) -> bool {
        let is_doubted =
            |it: &Observed| it.checkpoint == Checkpoint::Doubted && is_surveyed(&it.record);
        self.service.knows_stranded && !self.accounts.values().any(is_doubted)
    }

    /// Changes the evidence about an account, unless that is gone.
    pub(crate) fn observe(
        &mut self,
        id: AccountId,
        now: Instant,
        note: impl FnOnce(&mut Observed),
    ) {
        if let Some(observed) = self.accounts.get_mut(&id) {
            note(observed);
            self.plan(StoreName::Account(id.0), now);
        }
    }

    /// Takes what a survey has found in an account's archive.
    pub(crate) fn observe_backup(&mut self, id: AccountId, now: Instant, found: Backup) {
        // A member that was loaded for a turn is not left to itself, because it would be unloaded.
        let is_in_turn = self.queue.is_begun(StoreName::Account(id.0), Lane::Turn);
        self.observe(id, now, |observed| match &mut observed.backup {
            Some(earlier) if found.is_attended && is_in_turn => earlier.stamp = found.stamp,
            backup => *backup = Some(found),
        });
    }

    /// Changes the evidence about the service.
    pub(crate) fn observe_service(&mut self, now: Instant, note: impl FnOnce(&mut Service)) {
        let for_accounts = |it: &Service| (it.encrypts, it.archive.is_some(), it.timeline);
        let before = for_accounts(&self.service);
        let timeline = self.service.timeline;
        note(&mut self.service);
        self.plan(StoreName::Catalogue, now);

        if for_accounts(&self.service) != before {
            if self.service.timeline != timeline {
                self.accounts.values_mut().for_each(Observed::outdate);
            }
            for id in Vec::from_iter(self.accounts.keys().copied()) {
                self.plan(StoreName::Account(id.0), now);
            }
        }
    }

    fn plan(&mut self, store: StoreName, now: Instant) {
        let account = match store {
            StoreName::Catalogue => None,
            StoreName::Account(id) => match self.accounts.get(&AccountId(id)) {
                None => return self.queue.forget(store, now),
                observed => observed,
            },
        };
        let Self { contents, service, settings, .. } = self;
        let mut dues = next(Situation { contents, service, settings }, account, now);

        // A survey opens the journal, which would create it again behind the erasure.
        if self.queue.is_running(store, Lane::Survey) {
            dues.iter_mut().for_each(|due| due.is_held |= due.task == Task::Erasure);
        }
        self.queue.plan(store, &dues, now);
    }

    /// See [`Queue::begin`].
    pub(crate) fn begin(&mut self, now: Instant) -> Result<Attempt, Option<Instant>> {
        self.queue.begin(now)
    }

    /// See [`Queue::report`].
    pub(crate) fn report(&mut self, attempt: &Attempt, progress: JobProgress) {
        self.queue.report(attempt, progress);
    }

    /// See [`Queue::end`].
    pub(crate) fn end(&mut self, attempt: &Attempt, ending: &Ending, now: Instant) -> bool {
        let has_new_failure = self.queue.end(attempt, ending, now);
        self.plan(attempt.store, now);
        has_new_failure
    }

    /// Gives an operator's job the right to write to an account, which need not exist yet.
    pub(crate) fn claim(
        &mut self,
        account: &Name,
        task: Task,
        now: Instant,
    ) -> Result<(), Refusal> {
        if let Some(other) = self.claimed(account) {
            return Err(Refusal::UnderWay(other.clone()));
        }
        if self.claims.len() >= task.lane().width() {
            return Err(Refusal::Limit(self.claims.len()));
        }

        let host = self.settings.host.clone();
        let job = Job { host, step: Step::Waiting, done_bytes: 0, total_bytes: 0 };
        self.claims.insert(account.clone(), Claimed { task, since: now, job });
        Ok(())
    }

    /// The progress of the operator's job that writes to an account.
    pub(crate) fn claimed(&mut self, account: &Name) -> Option<&mut Job> {
        self.claims.get_mut(account).map(|claimed| &mut claimed.job)
    }

    /// Ends a claim. Its job may have ended an operation that was interrupted, or have left one.
    pub(crate) fn release(&mut self, account: &Name, now: Instant) {
        self.claims.remove(account);
        if let Some(id) = self.contents.account(account.as_str()).map(|record| record.id) {
            self.observe(id, now, |observed| {
                observed.interruption = None;
                observed.outdate();
            });
        }
    }

    /// What was left unfinished, for each account that has such an operation. The archive's note of
    /// a rollback reads the same while that is under way.
    pub(crate) fn interruptions(&self) -> BTreeMap<AccountId, Interruption> {
        let free = self.accounts.values().filter(|it| !self.claims.contains_key(it.record.name()));
        free.filter_map(|it| Some((it.record.id, it.interruption.clone()?))).collect()
    }

    /// Every task that is due or under way.
    pub(crate) fn statuses(&self, now: Instant) -> Vec<JobStatus> {
        let mut all = Vec::new();
        for (store, job) in self.queue.all() {
            let record = match store {
                StoreName::Catalogue => None,
                StoreName::Account(id) => self.accounts.get(&AccountId(id)).map(|it| &it.record),
            };
            // An attempt does its tasks in this order.
            let mut progress = job.progress;
            for (&task, &at) in job.tasks.iter().filter(|(_, at)| **at <= now) {
                let progress = progress.take();
                let slowness = || progress.and_then(|it| it.slowness(task, now));
                all.push(JobStatus {
                    account: record.map(|record| record.name().clone()),
                    id: record.map(|record| record.id),
                    task,
                    age: now - at,
                    progress,
                    obstacle: job.failure.clone().or_else(slowness),
                    is_overdue: false,
                });
            }
        }

        all.extend(self.claims.iter().map(|(name, Claimed { task, since, job })| {
            let progress = JobProgress::new(job.step.as_str(), *since);
            JobStatus {
                account: Some(name.clone()),
                id: self.contents.account(name.as_str()).map(|record| record.id),
                task: *task,
                age: now - *since,
                progress: Some(progress.with_bytes(job.done_bytes, job.total_bytes)),
                obstacle: None,
                is_overdue: false,
            }
        }));
        all.into_iter().map(|status| status.judged(&self.settings)).collect()
    }
}
