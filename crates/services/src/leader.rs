//! The `hasleader` metadata that clients set with `WithRequireLeader`. A member without a leader
//! rejects such requests, and ends such streams if the leader stays absent.

use futures::{StreamExt, stream};
use grpc::{Context, Messages};
use wire::status;

use super::ServerState;

/// Ends the stream after some time without a leader, if the client requires one.
pub(super) fn require_for_stream(
    server: &ServerState,
    context: &Context,
    messages: Messages,
) -> Messages {
    if !is_required(context) {
        return messages;
    }
    let engine = server.engine.clone();
    let lost = Box::pin(async move { engine.cluster().leader_gone().await });
    Box::pin(stream::unfold(Some((messages, lost)), |state| async move {
        let (mut messages, mut lost) = state?;
        tokio::select! {
            biased;
            message = messages.next() => message.map(|message| (message, Some((messages, lost)))),
            () = &mut lost => Some((Err(status::NO_LEADER), None)),
        }
    }))
}

pub(super) fn is_required(context: &Context) -> bool {
    context.metadata.get("hasleader").is_some_and(|value| value == "true")
}
