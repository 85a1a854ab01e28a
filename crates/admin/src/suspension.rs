//! The handlers that close an account to its clients, and open it again.

use account::{Account, Change, Contents};
use host::life::records::{check_not_deleted, find};

use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::views;

/// `POST /v1/accounts/{name}/suspend`
pub(crate) async fn suspend(call: Call) -> Result<Reply, ApiError> {
    call.api.check_all_heed("a suspension")?;
    set(&call, true).await
}

/// `POST /v1/accounts/{name}/resume`
pub(crate) async fn resume(call: Call) -> Result<Reply, ApiError> {
    set(&call, false).await
}

async fn set(call: &Call, is_suspended: bool) -> Result<Reply, ApiError> {
    call.api.fresh().await?;
    let plan = |contents: &Contents| {
        let old = find(contents, call.name())?;
        check_not_deleted(old)?;
        let new = Account { is_suspended, ..Account::clone(old) };
        let change = (new != **old).then(|| Change::account(new.clone()));
        Ok::<_, ApiError>((Vec::from_iter(change), new))
    };
    let account = call.api.host.catalogue().change(plan).await?;

    let (name, by) = (account.name(), &call.caller);
    if is_suspended {
        tracing::info!(account = %name, %by, "suspended an account");
    } else {
        tracing::info!(account = %name, %by, "resumed an account");
    }
    Ok(Reply::json(&views::describe(&call.api, &account).await))
}
