//! The connections between members. Messages pass through channels, without gRPC.

use std::sync::Arc;
use std::time::Duration;

use engine::replication::{ConnectError, Hello, PeerConnection, Peers};
use futures::FutureExt;
use futures::future::BoxFuture;
use state::MemberId;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::context::Context;
use super::network::Line;
use crate::member::tap;

const HEARTBEAT: Duration = Duration::from_millis(100);
/// The messages that may wait in one direction of a peer connection.
const PEER_BUFFER: usize = 1_024;

/// Opens the peer connections of one process.
#[derive(Clone)]
pub(super) struct Dialer {
    pub(super) context: Arc<Context>,
    pub(super) site: u64,
    pub(super) line: Line,
}

impl Dialer {
    async fn dial(self, urls: Vec<String>, hello: Hello) -> Result<PeerConnection, ConnectError> {
        sleep(self.context.millis(1, 3)).await;
        // Of two processes with one address, the newer one has it.
        let endpoints = self.context.network.of_site(self.site);
        let found = endpoints.into_iter().rfind(|endpoint| urls.contains(&endpoint.peer_url));
        let leader = found.filter(|leader| leader.line.is_up() && self.line.is_up());
        let leader = leader.ok_or("connection refused")?;

        let delay = self.line.delay_to(leader.line.region);
        if let Some(delay) = delay {
            sleep(2 * delay).await;
        }
        if !leader.engine.cluster().admits(hello).await {
            return Err(refusal("not a member"));
        }

        let context = self.context;
        let (to_leader, from_follower) = pipe(delay, |_| {});
        let (to_follower, from_leader) =
            pipe(delay, move |message| tap::count(&mut context.counts(), &hello, message));
        let line = self.line;
        let mut serving = Box::pin(async move {
            let cluster = leader.engine.cluster();
            tokio::select! {
                biased;
                () = line.down() => {}
                () = leader.line.down() => {}
                () = leader.closed() => {}
                _ = cluster.serve_follower(hello, HEARTBEAT, from_follower, to_follower) => {}
            }
        });

        // A member that serves no such caller says so at the first poll.
        if futures::poll!(&mut serving).is_ready() {
            return Err(refusal("neither the leader nor a relay"));
        }
        tokio::spawn(serving);
        Ok(PeerConnection { to_leader, from_leader })
    }
}

fn refusal(cause: &str) -> ConnectError {
    ConnectError { cause: cause.to_owned(), is_refusal: true }
}

/// One direction of a connection. In a run with regions, it delays each message and shows it to
/// `observe`.
fn pipe<T: Send + 'static>(
    delay: Option<Duration>,
    observe: impl Fn(&T) + Send + 'static,
) -> (mpsc::Sender<T>, mpsc::Receiver<T>) {
    let Some(delay) = delay else { return mpsc::channel(PEER_BUFFER) };
    let (input, mut sent) = mpsc::channel(PEER_BUFFER);
    let (wire, mut under_way) = mpsc::channel(PEER_BUFFER);
    let (output, received) = mpsc::channel(1);

    tokio::spawn(async move {
        while let Some(message) = sent.recv().await {
            observe(&message);
            if wire.send((Instant::now() + delay, message)).await.is_err() {
                return;
            }
        }
    });
    tokio::spawn(async move {
        while let Some((due, message)) = under_way.recv().await {
            sleep_until(due).await;
            if output.send(message).await.is_err() {
                return;
            }
        }
    });
    (input, received)
}

impl Peers for Dialer {
    fn connect(
        &self,
        _: MemberId,
        urls: Vec<String>,
        hello: Hello,
    ) -> BoxFuture<'static, Result<PeerConnection, ConnectError>> {
        self.clone().dial(urls, hello).boxed()
    }
}
