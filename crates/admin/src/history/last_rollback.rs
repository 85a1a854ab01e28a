//! The handler that tells when an account last went back, and how to undo that.

use std::sync::Arc;

use diagnosis::{Asker, WentBackJson};
use host::life::last_way_back;
use host::life::records::find;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::model::LastRollback;
use crate::api::Known;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::findings::off_the_runtime;

/// `GET /v1/accounts/{name}/last-rollback`. Any host answers, because all have the same archive.
pub(crate) async fn last_rollback(call: Call) -> Result<Reply, ApiError> {
    let Known { contents, .. } = call.api.known().await?;
    let account = Arc::clone(find(&contents, call.name())?);
    if call.api.config.archive.is_none() {
        return Ok(Reply::json(&LastRollback { went_back: None }));
    }

    // A folder is read on the thread that polls, and its volume may hang.
    let life = Arc::clone(&call.api.life);
    let runtime = Handle::current();
    let patience = Asker::Command.patience();
    let read = off_the_runtime(move || {
        let list = async { timeout(patience, last_way_back(&life, account)).await };
        runtime.block_on(list).ok()?.ok()
    });
    let Ok(Ok(Some(went_back))) = timeout(patience, read).await else {
        return Err(ApiError::unavailable("the archive cannot be listed: run `meridian doctor`"));
    };
    Ok(Reply::json(&LastRollback { went_back: went_back.as_ref().map(WentBackJson::from) }))
}
