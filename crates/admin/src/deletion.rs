//! The handlers that delete accounts and bring them back.

use account::Phase;
use host::life::deletion::{self, Action, Applied};

use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::{views, withdrawal};

/// `DELETE /v1/accounts/{name}`
pub(crate) async fn delete(call: Call) -> Result<Reply, ApiError> {
    let action = if call.switch("erase")? { Action::Erase } else { Action::Delete };
    apply(&call, action).await
}

/// `POST /v1/accounts/{name}/undelete`
pub(crate) async fn undelete(call: Call) -> Result<Reply, ApiError> {
    apply(&call, Action::Undelete).await
}

async fn apply(call: &Call, action: Action) -> Result<Reply, ApiError> {
    call.api.fresh().await?;
    let Applied { account, is_changed } =
        deletion::apply(&call.api.life, call.name(), call.expected_id()?, action).await?;

    if is_changed {
        let (name, by) = (account.name(), &call.caller);
        match account.phase {
            Phase::Deleted { .. } => tracing::info!(account = %name, %by, "deleted an account"),
            Phase::Erasing => tracing::info!(account = %name, %by, "gave up an account's data"),
            _ => tracing::info!(account = %name, %by, "brought an account back"),
        }
    }
    let view = match account.phase {
        Phase::Deleted { .. } | Phase::Erasing => withdrawal::describe(&call.api, &account).await,
        Phase::Active | Phase::Filling => views::describe(&call.api, &account).await,
    };
    Ok(Reply::json(&view))
}
