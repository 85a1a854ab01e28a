//! Keeps two jobs away from one account, and tells the progress of the one that has it.

use std::sync::Arc;

use account::{Account, AccountId, Name};
use basics::human_size;
use budget::Seat;
use server::hosted::StoreName;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::life::context::{Hosts, Life};
use crate::life::error::LifeError;
use crate::life::jobs::{Job, Step};
use crate::life::schedule::{Refusal, Task};

/// The right to write to one account, until this is dropped.
pub(super) struct Claim {
    pub(super) life: Arc<Life>,
    account: Name,
    /// Goes into the record of an account that the job fills.
    pub(super) filler: Option<u64>,
}

impl Claim {
    /// Fails if any host has a job for the account.
    pub(super) async fn take(
        life: &Arc<Life>,
        hosts: &dyn Hosts,
        account: &Name,
        task: Task,
    ) -> Result<Self, LifeError> {
        let claim = Self::take_here(life, account, task)?;

        // The own entry comes first, so of two hosts that ask at once at least one sees the other.
        // They differ on whose account it is only while the set of hosts changes.
        let mut jobs = jobs_of_all_hosts(hosts, account).await.into_iter();
        match jobs.find(|job| job.host != life.host.name()) {
            Some(other) => Err(under_way(account, &other)),
            None => Ok(claim),
        }
    }

    fn take_here(life: &Arc<Life>, account: &Name, task: Task) -> Result<Self, LifeError> {
        let claimed = life.reschedule(|schedule, now| schedule.claim(account, task, now));
        claimed.map_err(|refusal| match refusal {
            Refusal::UnderWay(other) => under_way(account, &other),
            Refusal::Limit(jobs) => LifeError::unavailable(format!(
                "the host {} is doing {jobs} rollbacks, branches or restores, which is its limit: \
                 try again when one has ended",
                life.host.name()
            )),
        })?;

        let filler = Some(AccountId::random().0);
        Ok(Self { life: Arc::clone(life), account: account.clone(), filler })
    }

    /// Fails unless the account's record still names this job. Call it just before the store is
    /// replaced: a host that has stood still was not heard when the job was repeated on another,
    /// and the account may serve by now.
    pub(super) async fn confirm(&self, id: AccountId) -> Result<(), LifeError> {
        match self.life.fresh().await?.account_by_id(id) {
            Some(account) if account.filler == self.filler => Ok(()),
            _ => Err(superseded()),
        }
    }

    /// Sets memory aside for a copy of the keys of `account`. Drop the result before a member loads
    /// that copy, for which it is admitted anew.
    pub(super) fn reserve_copy(&self, account: &Account) -> Result<Seat, LifeError> {
        let host = &self.life.host;
        let resident = host.residents().into_iter().find(|it| it.id == account.id);
        let published = host.catalogue().contents().footprint(account.id).data_memory;
        let bytes = published.max(resident.map_or(0, |it| it.budget.data_bytes()));
        host.memory().reserve(bytes).ok_or_else(|| {
            LifeError::unavailable(format!(
                "a copy of the keys of {} needs {} of memory, which the host {} does not have \
                 free: wait for its other branches, rollbacks and restores, or raise its \
                 --memory-limit",
                account.name(),
                human_size(bytes),
                host.name()
            ))
        })
    }

    /// As [`Claim::reserve_copy`], for a snapshot of this size, whose keys take no more.
    pub(super) fn reserve_snapshot(&self, bytes: u64) -> Result<Seat, LifeError> {
        let host = &self.life.host;
        host.memory().reserve(bytes).ok_or_else(|| {
            LifeError::unavailable(format!(
                "reading the snapshot may need {} of memory, which the host {} does not have free: \
                 ask another host, or raise its --memory-limit",
                human_size(bytes),
                host.name()
            ))
        })
    }

    /// Begins a step that has no measure.
    pub(super) fn begin(&self, step: Step) {
        self.report(step, 0, 0);
    }

    /// Begins a step, and returns what receives its bytes that are done and their total.
    pub(super) fn step(&self, step: Step) -> impl FnMut(u64, u64) {
        self.begin(step);
        move |done, total| self.report(step, done, total)
    }

    fn report(&self, step: Step, done_bytes: u64, total_bytes: u64) {
        if let Some(job) = self.life.schedule.lock().claimed(&self.account) {
            job.step = step;
            job.done_bytes = done_bytes;
            job.total_bytes = total_bytes;
        }
    }

    /// Does the job on a thread of its own, because it blocks on files and on applying entries.
    pub(super) async fn run<T: Send + 'static>(
        self,
        job: impl AsyncFnOnce(&Self) -> Result<T, LifeError> + Send + 'static,
    ) -> Result<T, LifeError> {
        let runtime = Handle::current();
        let (sender, result) = oneshot::channel();
        let work = move || {
            let result = runtime.block_on(job(&self));
            // The client may send its next request as soon as it has the answer.
            drop(self);
            drop(sender.send(result));
        };

        let thread = std::thread::Builder::new().name("history".to_owned()).spawn(work);
        thread
            .map_err(|error| LifeError::unavailable(format!("cannot start a thread: {error}")))?;
        result.await.unwrap_or_else(|_| {
            Err(LifeError::internal("the work has ended in a panic, which the host's log has"))
        })
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.life.reschedule(|schedule, now| schedule.release(&self.account, now));
    }
}

/// The jobs that write to the account on any host that answers.
pub async fn jobs_of_all_hosts(hosts: &dyn Hosts, account: &Name) -> Vec<Job> {
    let answers = hosts.progress(account).await;
    answers.into_values().filter_map(|answer| answer?.job).collect()
}

/// True if this host may have entries of the account that the database has lost.
pub fn keeps_lost_entries(life: &Life, account: &Name) -> bool {
    let id = life.host.catalogue().contents().account(account.as_str()).map(|it| it.id.0);
    id.is_some_and(|id| life.site.keeps_lost_entries(StoreName::Account(id)))
}

fn under_way(account: &Name, job: &Job) -> LifeError {
    LifeError::conflict(format!(
        "another rollback, branch or restore of {account} is under way on the host {}: wait until \
         it has ended",
        job.host
    ))
}

pub(super) fn superseded() -> LifeError {
    LifeError::conflict(
        "the account was erased meanwhile, or a later branch or restore has taken over: see \
         'meridian account list'",
    )
}
