//! Keeps two jobs away from one account, and tells the progress of the one that has it.

use std::sync::Arc;

use account::{Account, AccountId, Name};
use basics::human_size;
use budget::Seat;
use server::hosted::StoreName;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::model::{Job, Progress, Step};
use crate::api::Api;
use crate::call::{Call, Caller, Reply};
use crate::error::ApiError;

/// Each job has a thread, and buffers beside the keys for which it reserves memory.
const MAX_JOBS: usize = 4;

/// The right to write to one account, until this is dropped.
pub(super) struct Claim {
    pub(super) api: Arc<Api>,
    account: Name,
    /// Goes into the record of an account that the job fills.
    pub(super) filler: Option<u64>,
}

impl Claim {
    /// Fails if any host has a job for the account.
    pub(super) async fn take(api: &Arc<Api>, account: &Name) -> Result<Self, ApiError> {
        let claim = Self::take_here(api, account)?;

        // The own entry comes first, so of two hosts that ask at once at least one sees the other.
        // They differ on whose account it is only while the set of hosts changes.
        let mut jobs = jobs_of_all_hosts(api, account).await.into_iter();
        match jobs.find(|job| job.host != api.host.name()) {
            Some(other) => Err(under_way(account, &other)),
            None => Ok(claim),
        }
    }

    fn take_here(api: &Arc<Api>, account: &Name) -> Result<Self, ApiError> {
        let host = api.host.name().to_owned();
        let mut jobs = api.jobs.lock();
        if let Some(other) = jobs.get(account) {
            return Err(under_way(account, other));
        }
        if jobs.len() >= MAX_JOBS {
            return Err(ApiError::unavailable(format!(
                "the host {host} is doing {MAX_JOBS} rollbacks, branches or restores, which is its \
                 limit: try again when one has ended"
            )));
        }

        let job = Job { host, step: Step::Waiting, done_bytes: 0, total_bytes: 0 };
        jobs.insert(account.clone(), job);
        let filler = Some(AccountId::random().0);
        Ok(Self { api: Arc::clone(api), account: account.clone(), filler })
    }

    /// Fails unless the account's record still names this job. Call it just before the store is
    /// replaced: a host that has stood still was not heard when the job was repeated on another,
    /// and the account may serve by now.
    pub(super) async fn confirm(&self, id: AccountId) -> Result<(), ApiError> {
        match self.api.fresh().await?.account_by_id(id) {
            Some(account) if account.filler == self.filler => Ok(()),
            _ => Err(superseded()),
        }
    }

    /// Sets memory aside for a copy of the keys of `account`. Drop the result before a member loads
    /// that copy, for which it is admitted anew.
    pub(super) fn reserve_copy(&self, account: &Account) -> Result<Seat, ApiError> {
        let host = &self.api.host;
        let resident = host.residents().into_iter().find(|it| it.id == account.id);
        let published = host.catalogue().contents().footprint(account.id).data_memory;
        let bytes = published.max(resident.map_or(0, |it| it.budget.data_bytes()));
        host.memory().reserve(bytes).ok_or_else(|| {
            ApiError::unavailable(format!(
                "a copy of the keys of {} needs {} of memory, which the host {} does not have \
                 free: wait for its other branches, rollbacks and restores, or raise its \
                 --memory-limit",
                account.name(),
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
        if let Some(job) = self.api.jobs.lock().get_mut(&self.account) {
            job.step = step;
            job.done_bytes = done_bytes;
            job.total_bytes = total_bytes;
        }
    }

    /// Does the job on a thread of its own, because it blocks on files and on applying entries.
    pub(super) async fn run<T: Send + 'static>(
        self,
        job: impl AsyncFnOnce(&Self) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let runtime = Handle::current();
        let (sender, result) = oneshot::channel();
        let work = move || {
            let result = runtime.block_on(job(&self));
            // The client may send its next request as soon as it has the answer.
            drop(self);
            drop(sender.send(result));
        };

        let thread = std::thread::Builder::new().name("history".to_owned()).spawn(work);
        thread.map_err(|error| ApiError::unavailable(format!("cannot start a thread: {error}")))?;
        result.await.unwrap_or_else(|_| {
            Err(ApiError::internal("the work has ended in a panic, which the host's log has"))
        })
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.api.jobs.lock().remove(&self.account);

        // The job may have ended an operation that was interrupted, or have left one.
        if let Some(account) = self.api.host.catalogue().contents().account(self.account.as_str()) {
            self.api.agenda.set_interruption(account.id, None);
            self.api.agenda.look_again(account.id);
        }
    }
}

/// `GET /v1/accounts/{name}/progress`. The account need not exist, as at the start of a branch.
pub(crate) async fn progress(call: Call) -> Result<Reply, ApiError> {
    let account = call.name().parse::<Name>().map_err(|why| ApiError::invalid(why.to_string()))?;
    let mut job = call.api.jobs.lock().get(&account).cloned();
    if job.is_none() && !matches!(call.caller, Caller::Host) {
        job = jobs_of_all_hosts(&call.api, &account).await.pop();
    }

    let id = call.api.host.catalogue().contents().account(account.as_str()).map(|it| it.id.0);
    let keeps_lost_entries =
        id.is_some_and(|id| call.api.site.keeps_lost_entries(StoreName::Account(id)));
    Ok(Reply::json(&Progress { job, keeps_lost_entries }))
}

async fn jobs_of_all_hosts(api: &Api, account: &Name) -> Vec<Job> {
    let answers = api.ask_all::<Progress>(&format!("/v1/accounts/{account}/progress")).await;
    answers.into_values().filter_map(|answer| answer.ok()?.job).collect()
}

fn under_way(account: &Name, job: &Job) -> ApiError {
    ApiError::conflict(format!(
        "another rollback, branch or restore of {account} is under way on the host {}: wait until \
         it has ended",
        job.host
    ))
}

pub(super) fn superseded() -> ApiError {
    ApiError::conflict(
        "the account was erased meanwhile, or a later branch or restore has taken over: see \
         'meridian account list'",
    )
}
