//! The handler that tells how far a rollback, branch or restore has come.

use account::Name;
use host::life::history::{jobs_of_all_hosts, keeps_lost_entries};

use super::model::Progress;
use crate::call::{Call, Caller, Reply};
use crate::error::ApiError;

/// `GET /v1/accounts/{name}/progress`. The account need not exist, as at the start of a branch.
pub(crate) async fn progress(call: Call) -> Result<Reply, ApiError> {
    let account = call.name().parse::<Name>().map_err(|why| ApiError::invalid(why.to_string()))?;
    let mut job = call.api.life.job_of(&account);
    if job.is_none() && !matches!(call.caller, Caller::Host) {
        job = jobs_of_all_hosts(&*call.api, &account).await.pop();
    }

    let keeps_lost_entries = keeps_lost_entries(&call.api.life, &account);
    Ok(Reply::json(&Progress { job, keeps_lost_entries }))
}
