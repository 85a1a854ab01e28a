//! The handlers that close an account to its clients, and open it again.

use account::{Account, Change, Contents};
use config::grants::Access;
use host::life::records::{check_not_deleted, find};

use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::{views, withdrawal};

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
    let is_operator = call.rights.permit(Access::Write, None);
    call.api.fresh().await?;
    let plan = |contents: &Contents| {
        let old = find(contents, call.name())?;
        check_not_deleted(old)?;
        if old.is_suspended_by_operator && !is_suspended && !is_operator {
            return Err(ApiError::forbidden(format!(
                "the service's operator has suspended the account {}, and only they can resume it",
                old.name()
            )));
        }

        let is_suspended_by_operator =
            is_suspended && (is_operator || old.is_suspended_by_operator);
        let new = Account { is_suspended, is_suspended_by_operator, ..Account::clone(old) };
        let change = (new != **old).then(|| Change::account(new.clone()));
        Ok::<_, ApiError>((Vec::from_iter(change), new))
    };
    let account = call.api.host.catalogue().change(plan).await?;

    let (name, by) = (account.name(), &call.caller);
    if is_suspended {
        tracing::info!(account = %name, %by, "suspended an account");
        return Ok(Reply::json(&withdrawal::describe(&call.api, &account).await));
    }
    tracing::info!(account = %name, %by, "resumed an account");
    Ok(Reply::json(&views::describe(&call.api, &account).await))
}
