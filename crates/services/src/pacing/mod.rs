//! Makes an account's work wait for its share of a host. A single server has no pacer, and nothing
//! waits there.
//!
//! Work is paid for in steps, each before it burdens the host: a request before it is handled, a
//! long turn before it queues for a thread, the bytes of a response before they are sent. So nobody
//! has to know beforehand how large a response will be. `cost.rs` has the prices, and `urgent.rs`
//! recognises the requests that must not wait. Who goes next is up to the [`Pacer`].

pub(super) mod cost;
mod urgent;

use std::sync::Arc;

pub use basics::pacing::{Admission, Lane, Pacer};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use grpc::{Messages, Payload, Pieces, Status, TOO_MANY_REQUESTS};
use tokio::sync::watch;

use super::Method;

/// A member's pacer, if it has one. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Pacing(Option<Arc<Paced>>);

struct Paced {
    pacer: Arc<dyn Pacer>,
    is_released: watch::Sender<bool>,
}

/// The pacing of a single server.
pub(crate) static UNPACED: Pacing = Pacing(None);

impl Pacing {
    pub(crate) fn new(pacer: Arc<dyn Pacer>) -> Self {
        Self(Some(Arc::new(Paced { pacer, is_released: watch::Sender::new(false) })))
    }

    pub(crate) fn pacer(&self) -> Option<&dyn Pacer> {
        self.0.as_ref().map(|paced| &*paced.pacer)
    }

    /// Lets everything through from now on. A stopping member has little time to finish its calls,
    /// and those that still waited then would fail.
    pub(crate) fn release(&self) {
        if let Some(paced) = &self.0 {
            paced.is_released.send_replace(true);
        }
    }

    /// Waits until a request may be handled.
    pub(crate) async fn admit_request(&self, method: Method, message: &[u8]) -> Result<(), Status> {
        let Some(paced) = &self.0 else { return Ok(()) };
        let lane = if urgent::is_urgent(method, message) { Lane::Urgent } else { Lane::Request };
        if lane == Lane::Request
            && let Some(bytes) = cost::written(method, message)
            && let Admission::Later(turn) = paced.pacer.admit_write(bytes)
        {
            Box::pin(paced.wait_for(turn)).await;
        }
        self.admit(lane, cost::of_request(method, message)).await
    }

    /// Waits until an HTTP page may be made. All but the metrics are small, and most are probes.
    pub(crate) async fn admit_page(&self, path: &str) -> Result<(), Status> {
        match path {
            "/metrics" => self.admit(Lane::Request, cost::HEAVY_REQUEST).await,
            _ => self.admit(Lane::Urgent, cost::REQUEST).await,
        }
    }

    /// Waits until work may begin. Fails if too much is waiting already.
    async fn admit(&self, lane: Lane, units: f64) -> Result<(), Status> {
        let Some(paced) = &self.0 else { return Ok(()) };
        match paced.pacer.admit(lane, units) {
            Admission::Now => Ok(()),
            Admission::Refused => Err(TOO_MANY_REQUESTS),
            Admission::Later(turn) => {
                // Boxed, because this future is part of that of every watch.
                Box::pin(paced.wait_for(turn)).await;
                Ok(())
            }
        }
    }

    /// Waits in a lane that refuses nothing.
    pub(crate) async fn wait(&self, lane: Lane, units: f64) {
        self.admit(lane, units).await.ok();
    }

    /// Waits until a request that has begun may go on.
    pub(crate) async fn proceed(&self, units: f64) {
        self.wait(Lane::Response, units).await;
    }

    /// Holds a response back until its bytes are paid for. A small one was paid with its request.
    pub(crate) async fn pace_payload(&self, payload: Payload) -> Payload {
        match payload {
            Payload::Whole(message) => {
                let units = cost::of_sending(message.len());
                if units > cost::REQUEST {
                    self.proceed(units).await;
                }
                Payload::Whole(message)
            }
            Payload::Pieces(Pieces { outline, stream }) => {
                Payload::Pieces(Pieces { outline, stream: self.pace_stream(stream) })
            }
        }
    }

    /// Holds each piece of a stream back until it is paid for.
    pub(crate) fn pace_stream(&self, pieces: Messages) -> Messages {
        if self.0.is_none() {
            return pieces;
        }
        Box::pin(stream::unfold((pieces, self.clone()), |(mut pieces, pacing)| async move {
            let piece = pieces.next().await?;
            let length = piece.as_ref().map_or(0, Bytes::len);
            pacing.proceed(cost::MESSAGE + cost::of_sending(length)).await;
            Some((piece, (pieces, pacing)))
        }))
    }
}

impl Paced {
    async fn wait_for(&self, turn: BoxFuture<'static, ()>) {
        let mut is_released = self.is_released.subscribe();
        tokio::select! {
            biased;
            () = turn => {}
            _ = is_released.wait_for(|is_released| *is_released) => {}
        }
    }
}

/// What a watch stream owes. It pays for several small messages at once, because a wait for each
/// would limit it to one message for each tick of the pacer's timer.
#[derive(Default)]
pub(crate) struct Debt {
    units: f64,
}

impl Debt {
    /// A stream goes on without paying while it owes less than this.
    const CREDIT: f64 = 8.0;

    /// Adds to the debt, and waits until it is paid unless it is still small.
    pub(crate) async fn incur(&mut self, units: f64, pacing: &Pacing) {
        self.units += units;
        if self.units >= Self::CREDIT {
            pacing.wait(Lane::Watch, std::mem::take(&mut self.units)).await;
        }
    }
}
