//! The follower's end of a peer connection, to the leader or to a relay.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use basics::Backoff;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::handle::{DriverHandle, Input, PeerNews, Upstream};
use super::message::{FollowerMessage, Hello, LeaderMessage, Reach, Wants};
use super::options::{ConnectError, PeerConnection};
use super::protocol::{Dial, Event};

/// One attempt tries several times, because a new leader may not have applied its claim yet. The
/// attempt has failed when the pause between its tries would reach the limit.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const PAUSE_LIMIT: Duration = Duration::from_millis(50);
/// An attempt with overlapping tries ends after this time, because the URLs may have changed.
const OVERLAPPING_LIMIT: Duration = Duration::from_secs(30);

type Opened = Result<PeerConnection, ConnectError>;

/// The driver's one connection to an upstream member. Its tasks tag their inputs with a generation,
/// so that inputs of an earlier connection can be dropped.
pub(super) struct UpstreamConnection {
    driver: Arc<DriverHandle>,
    upstream: Upstream,
    /// Grows whenever a connection is closed.
    generation: u64,
    /// The attempt to open a connection, which ends when this is dropped.
    attempt: Option<oneshot::Sender<!>>,
    /// Present while a connection is open.
    sender: Option<mpsc::Sender<FollowerMessage>>,
}

impl UpstreamConnection {
    pub(super) const fn new(driver: Arc<DriverHandle>, upstream: Upstream) -> Self {
        Self { driver, upstream, generation: 0, attempt: None, sender: None }
    }

    pub(super) fn is_current(&self, generation: u64) -> bool {
        generation == self.generation
    }

    pub(super) fn is_open(&self) -> bool {
        self.sender.is_some()
    }

    /// The open connection, for another task.
    pub(super) fn sender(&self) -> Option<mpsc::Sender<FollowerMessage>> {
        self.sender.clone()
    }

    /// Replaces the connection. The result arrives as [`Input::Peer`].
    pub(super) fn connect(&mut self, dial: Dial) {
        self.close();
        let (guard, given_up) = oneshot::channel();
        self.attempt = Some(guard);

        let attempt = Attempt {
            driver: Arc::clone(&self.driver),
            upstream: self.upstream,
            generation: self.generation,
            dial,
        };
        self.driver.spawn(async move {
            let opened = tokio::select! {
                biased;
                _ = given_up => Err("given up".into()),
                opened = attempt.run() => opened,
            };
            attempt.input(opened.map_or_else(PeerNews::Failed, PeerNews::Opened))
        });
    }

    /// Starts to use an open connection. Its messages arrive as [`Input::Peer`].
    pub(super) fn attach(&mut self, connection: PeerConnection) {
        let PeerConnection { to_leader, mut from_leader } = connection;
        self.sender = Some(to_leader);

        let inputs = self.driver.inputs.clone();
        let Self { upstream, generation, .. } = *self;
        self.driver.spawn(async move {
            while let Some(message) = from_leader.recv().await {
                let news = PeerNews::Message(message);
                if inputs.send(Input::Peer { upstream, generation, news }).await.is_err() {
                    break;
                }
            }
            Input::Peer { upstream, generation, news: PeerNews::Closed }
        });
    }

    /// Acts on the news of a connection that only brings entries, and returns what the protocol
    /// must know: a `message`, or that the connection is `lost`.
    pub(super) fn event_of(
        &mut self,
        news: PeerNews,
        message: fn(LeaderMessage) -> Event<'static>,
        lost: Event<'static>,
    ) -> Option<Event<'static>> {
        match news {
            PeerNews::Opened(connection) => {
                self.attach(connection);
                None
            }
            PeerNews::Message(received) => Some(message(received)),
            PeerNews::Failed(_) | PeerNews::StillFailing(_) | PeerNews::Closed => Some(lost),
        }
    }

    /// Queues a message without waiting, because the commit loop calls this. False if the
    /// connection is congested or closed.
    pub(super) fn send(&self, message: FollowerMessage) -> bool {
        self.sender.as_ref().is_some_and(|sender| sender.try_send(message).is_ok())
    }

    /// Closes the connection, or ends the attempt to open one.
    pub(super) fn close(&mut self) {
        self.generation += 1;
        self.attempt = None;
        self.sender = None;
        if self.upstream == Upstream::Leader {
            self.driver.confirmations.close();
            self.driver.announced.store(0, Ordering::Release);
        }
    }
}

impl Drop for UpstreamConnection {
    /// The confirmations outlive the driver, and would keep the connection open.
    fn drop(&mut self) {
        self.close();
    }
}

/// One attempt to open a connection.
struct Attempt {
    driver: Arc<DriverHandle>,
    upstream: Upstream,
    generation: u64,
    dial: Dial,
}

impl Attempt {
    async fn run(&self) -> Opened {
        let opened = match self.dial.overlap {
            None if self.dial.is_single => {
                timeout(self.dial.timeout, self.try_once(self.dial.hello)).await
            }
            None => timeout(self.dial.timeout, self.try_in_turn()).await,
            Some(pause) => timeout(OVERLAPPING_LIMIT, self.try_overlapping(pause)).await,
        };
        opened.unwrap_or_else(|_| Err("timed out".into()))
    }

    async fn try_in_turn(&self) -> Opened {
        let mut backoff = Backoff::new(FIRST_PAUSE, PAUSE_LIMIT);
        loop {
            match self.try_once(self.dial.hello).await {
                Err(_) if backoff.peek() < PAUSE_LIMIT => sleep(backoff.next_pause()).await,
                opened => return opened,
            }
        }
    }

    /// Begins a try after each `pause`, whether or not the last has ended. On a link that drops
    /// packets a try fails only by its time-out, and one that began before the link healed would
    /// make the member wait for that.
    async fn try_overlapping(&self, pause: Duration) -> Opened {
        let mut starts = interval(pause);
        starts.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut tries = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(opened) = tries.next() => {
                    let error = match opened {
                        Ok(Ok(connection)) => return Ok(connection),
                        Ok(Err(error)) => error,
                        Err(_) => "timed out".into(),
                    };
                    drop(self.driver.send(self.input(PeerNews::StillFailing(error))).await);
                }
                _ = starts.tick() => {
                    tries.push(timeout(self.dial.timeout, self.try_once(self.present_hello())));
                }
            }
        }
    }

    /// The member may have read entries since the attempt began, and does not want those again.
    fn present_hello(&self) -> Hello {
        let mut hello = Hello { applied: self.driver.applied(), ..self.dial.hello };
        if let Some(Reach::Leader { wants: Wants::EntriesAfter(slot), .. }) = &mut hello.reach {
            *slot = hello.applied;
        }
        hello
    }

    async fn try_once(&self, hello: Hello) -> Opened {
        let cluster = self.driver.shared.status.lock().cluster.clone();
        let Dial { member, urls, .. } = &self.dial;
        let DriverHandle { introduction, journal, .. } = &*self.driver;
        introduction.connect(&**journal, &cluster, *member, urls.clone(), hello).await
    }

    fn input(&self, news: PeerNews) -> Input {
        Input::Peer { upstream: self.upstream, generation: self.generation, news }
    }
}
