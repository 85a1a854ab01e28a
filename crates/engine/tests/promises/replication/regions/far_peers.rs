//! Peer connections that take time, and fail as those over TCP do.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::{ConnectError, Hello, LeaderMessage, PeerConnection, Peers};
use futures::FutureExt;
use futures::future::BoxFuture;
use state::MemberId;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::atlas::{Atlas, Party};
use crate::replication::cluster::Network;

const HEARTBEAT: Duration = Duration::from_millis(100);
/// A connection closes if a message cannot be delivered for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// TCP repeats its first packet after this time.
const SYN_RETRY: Duration = Duration::from_secs(1);
/// The messages that may wait at either end of a connection.
const BUFFER: usize = 1_024;

/// Opens the connections of one member.
#[derive(Clone)]
pub(super) struct FarPeers {
    network: Arc<Network>,
    atlas: Arc<Atlas>,
    caller: Party,
}

impl FarPeers {
    pub(super) fn new(network: &Arc<Network>, atlas: &Arc<Atlas>, caller: Party) -> Self {
        Self { network: Arc::clone(network), atlas: Arc::clone(atlas), caller }
    }

    /// Takes two round trips: one for TCP, and one for the hello and its welcome.
    async fn dial(self, member: MemberId, hello: Hello) -> Result<PeerConnection, ConnectError> {
        let Self { network, atlas, caller } = self;
        let called = Party::Member(member);
        while atlas.passable(caller, called).now_or_never().is_none() {
            sleep(SYN_RETRY).await;
        }
        atlas.travel(caller, called).await;
        let engine = network.engine(member);
        atlas.travel(called, caller).await;
        let engine = engine.ok_or("connection refused")?;

        atlas.travel(caller, called).await;
        let (to_leader, from_follower) = pipe(&atlas, caller, called, |_| 0);
        let (to_follower, from_leader) = pipe(&atlas, called, caller, entry_bytes);
        let mut serving = Box::pin(async move {
            engine.cluster().serve_follower(hello, HEARTBEAT, from_follower, to_follower).await
        });

        // A member that serves no such caller says so at the first poll.
        let is_refused = futures::poll!(&mut serving).is_ready();
        if !is_refused {
            tokio::spawn(serving);
        }
        atlas.travel(called, caller).await;
        if is_refused {
            return Err(ConnectError { cause: "refused".to_owned(), is_refusal: true });
        }
        Ok(PeerConnection { to_leader, from_leader })
    }
}

impl Peers for FarPeers {
    fn connect(
        &self,
        member: MemberId,
        _: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>> {
        self.clone().dial(member, hello).boxed()
    }
}

fn entry_bytes(message: &LeaderMessage) -> usize {
    match message {
        LeaderMessage::Entry { body, .. } => body.len(),
        _ => 0,
    }
}

/// One direction of a connection. Its messages arrive in order, and its end behind them.
fn pipe<T: Send + 'static>(
    atlas: &Arc<Atlas>,
    from: Party,
    to: Party,
    entry_bytes: fn(&T) -> usize,
) -> (mpsc::Sender<T>, mpsc::Receiver<T>) {
    let (input, mut sent) = mpsc::channel(BUFFER);
    let (output, received) = mpsc::channel(BUFFER);
    let (wire, mut under_way) = mpsc::unbounded_channel();
    let atlas = Arc::clone(atlas);
    let delay = atlas.delay(from, to);

    tokio::spawn(async move {
        while let Some(message) = sent.recv().await {
            if wire.send((Instant::now() + delay, message)).is_err() {
                return;
            }
        }
        sleep(delay).await;
    });
    tokio::spawn(async move {
        while let Some((due, message)) = under_way.recv().await {
            atlas.count(from, to, entry_bytes(&message));
            sleep_until(due).await;
            let is_silent = timeout_at(due + IDLE_TIMEOUT, atlas.passable(from, to)).await.is_err();
            if is_silent || output.send(message).await.is_err() {
                return;
            }
        }
    });
    (input, received)
}
