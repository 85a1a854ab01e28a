//! The handlers that fill a new account from an etcd snapshot, and give one of any account.

use std::sync::Arc;

use futures::{StreamExt, stream};
use host::life::history::snapshot::{self, Imported, Upload};
use host::life::records::find;

use super::common;
use super::model::{Import, Moment};
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::request::Request;
use crate::transfer::{Download, OCTETS, Transfer};

/// `PUT /v1/accounts/{name}/snapshot`. Any host can do it, because the account has no member yet.
pub(crate) async fn import(call: Call) -> Result<Reply, ApiError> {
    let Some(Transfer { bytes, pieces }) = call.file.lock().take() else {
        let message = format!("send the snapshot as {OCTETS}, with a Content-Length");
        return Err(ApiError::invalid(message));
    };
    let api = &call.api;
    let account = Arc::clone(find(&*api.fresh().await?, call.name())?);

    let Imported { revision, continues_at, warnings } =
        snapshot::import(&api.life, &**api, account, Upload { bytes, pieces }).await?;
    let name = call.name().to_owned();
    let (revision, by) = (revision.0, &call.caller);
    tracing::info!(account = name, revision, %by, "filled an account from a snapshot");
    Ok(Reply::json(&Import {
        name,
        snapshot_revision: revision,
        revision: continues_at.0,
        warnings,
    }))
}

/// `POST /v1/accounts/{name}/snapshot`. It is no GET, because it gives the account's data away.
pub(crate) async fn export(call: Call) -> Result<Reply, ApiError> {
    let moment: Moment = call.json()?;
    let selection = common::selection(&moment)?;
    let api = &call.api;
    let contents = api.fresh().await?;
    let account = Arc::clone(find(&contents, call.name())?);
    call.rights.check_open(&account)?;

    let download = if let Some(first) = common::other_host(&call, &contents, &account) {
        let request = Request::post(format!("/v1/accounts/{}/snapshot", account.name()));
        api.ask_snapshot(first, request.json(&moment)).await?
    } else {
        let mut made = snapshot::export(&api.life, &**api, account, selection).await?;
        let (revision, bytes) = (made.revision.0, made.bytes);
        let pieces = stream::poll_fn(move |cx| made.pieces.poll_recv(cx)).map(Ok).boxed();
        Download { revision, file: Transfer { bytes, pieces } }
    };

    let (revision, by) = (download.revision, &call.caller);
    tracing::info!(account = call.name(), revision, %by, "sending a snapshot of an account");
    Ok(Reply::snapshot(download))
}
