//! The Journal service, through which `meridian move` has the leader move the journal.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream;
use grpc::{Code, Context, Messages, Status, frame};
use tokio::sync::mpsc;
use wire::moves::move_response::Step;
use wire::moves::{MoveRequest, MoveResponse};

use super::ServerState;

/// The steps of a move. Dropping this before the seal cancels it.
pub type MoveSteps = mpsc::Receiver<Result<Step, Status>>;

/// Moves the journal of a member.
pub trait Mover: Send + Sync {
    /// Begins a move to the journal that `to` names.
    fn begin(self: Arc<Self>, to: String) -> MoveSteps;

    /// Does this member's part in the move that its journal announces: opens the target, or follows
    /// the seal. False if it cannot, and then its log says why.
    fn take_part(&self) -> BoxFuture<'_, bool>;
}

pub(super) fn begin(
    server: &ServerState,
    mover: Option<Arc<dyn Mover>>,
    context: &Context,
    request: MoveRequest,
) -> Result<Messages, Status> {
    let Some(mover) = mover else {
        let why = "meridian: an account stays in the backends of its service, whose operator moves \
                   it; to take it elsewhere, use `meridian import`";
        return Err(Status::fixed(Code::FailedPrecondition, why));
    };

    // An address can name a file of the server as the password to send. So this is more than root's
    // right to all keys, and not for anyone who can merely connect.
    let is_local =
        context.peer.address.is_none_or(|address| address.ip().to_canonical().is_loopback());
    if !is_local && context.peer.certificate.is_none() && !server.engine.auth().is_enabled() {
        return Err(Status::fixed(
            Code::PermissionDenied,
            "meridian: a move needs a client certificate, the root user, or a connection from the \
             leader's own machine to a loopback address",
        ));
    }

    let mut steps = mover.begin(request.to);
    let encode = |step| frame(&MoveResponse { step: Some(step) });
    Ok(Box::pin(stream::poll_fn(move |cx| {
        steps.poll_recv(cx).map(|step| step.map(|step| step.map(encode)))
    })))
}
