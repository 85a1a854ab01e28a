//! The follower's end of a peer connection.

use std::sync::Arc;
use std::time::Duration;

use state::MemberId;
use tokio::sync::mpsc;

use super::handle::{DriverHandle, Input};
use super::message::{FollowerMessage, Hello};
use super::options::{PeerConnection, Peers};

/// One attempt tries several times, because a new leader may not have applied its claim yet. The
/// pause doubles from the minimum until it reaches the maximum.
const MIN_BACKOFF: Duration = Duration::from_millis(2);
const MAX_BACKOFF: Duration = Duration::from_millis(50);

/// The driver's one connection to the leader. Its tasks tag their inputs with a generation, so that
/// inputs of an earlier connection can be dropped.
pub(super) struct LeaderConnection {
    driver: Arc<DriverHandle>,
    peers: Arc<dyn Peers>,
    timeout: Duration,
    generation: u64,
    sender: Option<mpsc::Sender<FollowerMessage>>,
}

impl LeaderConnection {
    pub(super) fn new(driver: Arc<DriverHandle>, peers: Arc<dyn Peers>, timeout: Duration) -> Self {
        Self { driver, peers, timeout, generation: 0, sender: None }
    }

    pub(super) fn is_current(&self, generation: u64) -> bool {
        generation == self.generation
    }

    /// Replaces the connection. The result arrives as [`Input::Connected`].
    pub(super) fn connect(&mut self, leader: MemberId, urls: Vec<String>, hello: Hello) {
        self.close();
        let (peers, timeout, generation) = (Arc::clone(&self.peers), self.timeout, self.generation);
        let attempt = async move {
            let mut backoff = MIN_BACKOFF;
            loop {
                match peers.connect(leader, urls.clone(), hello).await {
                    Err(_) if backoff < MAX_BACKOFF => tokio::time::sleep(backoff).await,
                    result => return result,
                }
                backoff *= 2;
            }
        };
        self.driver.spawn(async move {
            let result = tokio::time::timeout(timeout, attempt).await;
            Input::Connected {
                generation,
                result: result.unwrap_or_else(|_| Err("timed out".to_owned())),
            }
        });
    }

    /// Starts to use an open connection. Its messages arrive as [`Input::Received`].
    pub(super) fn attach(&mut self, connection: PeerConnection) {
        let PeerConnection { to_leader, mut from_leader } = connection;
        self.sender = Some(to_leader);
        let (inputs, generation) = (self.driver.inputs.clone(), self.generation);
        self.driver.spawn(async move {
            while let message @ Some(_) = from_leader.recv().await {
                if inputs.send(Input::Received { generation, message }).await.is_err() {
                    break;
                }
            }
            Input::Received { generation, message: None }
        });
    }

    /// Queues a message. False if the connection is congested or closed.
    pub(super) fn send(&self, message: FollowerMessage) -> bool {
        self.sender.as_ref().is_some_and(|sender| sender.try_send(message).is_ok())
    }

    pub(super) fn close(&mut self) {
        self.generation += 1;
        self.sender = None;
    }
}
