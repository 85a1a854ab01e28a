//! Listeners that a member opens and closes while it serves.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::accept::Acceptor;
use super::connection::Handlers;
use super::entrance::{Entrance, Limits};
use super::lobby::Handover;
use super::{Encryption, Socket, Traffic};

/// The pause between attempts to bind an address that is in use. A gRPC client whose connection is
/// refused waits a second before its next attempt, so the address should be closed only briefly.
const BIND_RETRY: Duration = Duration::from_millis(2);
/// The attempts of about ten seconds, after which the log has a warning.
const WARNING_ATTEMPTS: u32 = 3_000;
/// After this many attempts, the address is not just being handed over, and they get rarer.
const QUICK_ATTEMPTS: u32 = 300_000;
const SLOW_RETRY: Duration = Duration::from_secs(1);

/// An address on which the member listens only at times.
pub(crate) struct LateListener {
    /// For the log.
    pub(crate) url: String,
    pub(crate) bind: Box<dyn Fn() -> io::Result<Socket> + Send + Sync>,
    pub(crate) traffic: Traffic,
    pub(crate) encryption: Encryption,
    /// Says whether the member should listen: at once, and whenever that may have changed.
    pub(crate) wanted: BoxStream<'static, bool>,
}

impl LateListener {
    /// Listens whenever that is wanted, until `stopping` turns true. Then waits at most `drain` for
    /// the connections.
    pub(super) async fn run(
        self,
        handlers: Arc<Handlers>,
        limits: Arc<Limits>,
        stopping: watch::Receiver<bool>,
        drain: Duration,
    ) {
        let Self { url, bind, traffic, encryption, mut wanted } = self;
        let entrance = Entrance { limits, traffic, encryption };
        let mut stop = stopping.clone();
        loop {
            let socket = tokio::select! {
                socket = bind_when_wanted(&url, &*bind, &mut wanted) => socket,
                _ = stop.changed() => return,
            };
            tracing::info!(address = url, "listening on a further address");

            let listener = Handover { socket, entrance: entrance.clone(), waiting: JoinSet::new() };
            let serving = Acceptor::run(Arc::clone(&handlers), listener, stopping.clone(), drain);
            tokio::select! {
                () = serving => return,
                // This closes the connections too, so that their clients find the address's next
                // owner.
                () = until(false, &mut wanted) => {}
            }
            tracing::info!(address = url, "no longer listening on this address");
        }
    }
}

async fn bind_when_wanted(
    url: &str,
    bind: &(dyn Fn() -> io::Result<Socket> + Send + Sync),
    wanted: &mut BoxStream<'static, bool>,
) -> Socket {
    loop {
        until(true, wanted).await;
        tokio::select! {
            socket = bind_when_free(url, bind) => return socket,
            () = until(false, wanted) => {}
        }
    }
}

async fn bind_when_free(
    url: &str,
    bind: &(dyn Fn() -> io::Result<Socket> + Send + Sync),
) -> Socket {
    let mut attempts = 0_u32;
    loop {
        match bind() {
            Ok(socket) => return socket,
            Err(error) if attempts == 0 => {
                tracing::info!(address = url, %error, "waiting until the address can be bound");
            }
            Err(error) if attempts == WARNING_ATTEMPTS => {
                tracing::warn!(
                    address = url,
                    %error,
                    "cannot take the address over: stop and disable the etcd that still has it"
                );
            }
            Err(_) => {}
        }
        attempts = attempts.saturating_add(1);
        sleep(if attempts < QUICK_ATTEMPTS { BIND_RETRY } else { SLOW_RETRY }).await;
    }
}

async fn until(expected: bool, wanted: &mut BoxStream<'static, bool>) {
    while let Some(is_wanted) = wanted.next().await {
        if is_wanted == expected {
            return;
        }
    }
    std::future::pending().await
}
