//! The leader's end of a peer connection.
//!
//! Each connection runs in a task of its own. The commit loop only puts entries into a broadcast
//! channel, which drops the oldest for a receiver that lags. So a slow follower never delays a
//! write, and what it has missed comes from the journal.
//!
//! A relay serves the other members of its region in the same way, but only with entries.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use basics::EngineError;
use state::{Command, Entry, MemberId};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, broadcast, mpsc, watch};
use tokio::time::timeout_at;

use super::admission::is_removed;
use super::feed::Feed;
use super::handle::{DriverHandle, Input, Outgoing};
use super::message::{
    FollowerMessage, Hello, LeaderMessage, LeaseRequest, LeaseResponse, Position, Reach, Wants,
};
use super::protocol::{Event, Forwarded};

/// The lease requests and confirmations of one follower that may wait at a time.
const MAX_REQUESTS: usize = 1_024;

/// Serves one follower until a channel closes, the epoch ends or the follower is removed.
pub(super) async fn serve(
    driver: &Arc<DriverHandle>,
    hello: Hello,
    heartbeat: Duration,
    from_follower: mpsc::Receiver<FollowerMessage>,
    to_follower: mpsc::Sender<LeaderMessage>,
) -> Result<(), EngineError> {
    if hello.reach == Some(Reach::Relay) {
        return relay(driver, hello, heartbeat, from_follower, to_follower).await;
    }

    // The channel exists only while this member leads and reaches the journal.
    let outgoing = driver.followers.lock().as_ref().map(broadcast::Sender::subscribe);
    let outgoing = outgoing.ok_or_else(EngineError::not_leader)?;

    let member = hello.member;
    let connection = driver.next_connection.fetch_add(1, Ordering::Relaxed);
    tracing::debug!(%member, applied = %hello.applied, "a follower has connected");

    // This goes first, so that an observer is never taken for a follower that could lead.
    introduce(driver, hello).await;
    driver.send(Input::Event(Event::FollowerConnected { connection, member })).await?;
    let _open = OpenConnection { driver, connection };

    let (wish, wishes) = watch::channel(Wants::NewEntries);
    if let Some(Reach::Leader { wants, .. }) = hello.reach {
        wish.send_replace(wants);
    }
    let feed = Feed::new(driver, &to_follower, heartbeat);
    tokio::select! {
        () = receive(driver, hello, from_follower, &to_follower, &wish) => {}
        () = send(driver, hello, outgoing, feed, wishes) => {}
    }
    Ok(())
}

/// A connection that the driver counts. Dropping it tells the driver that it has closed.
///
/// The network may drop the future of [`serve`] at any await. A follower that went on counting as
/// connected would never be retired, and could be handed the leadership.
struct OpenConnection<'a> {
    driver: &'a DriverHandle,
    connection: u64,
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        let closed = Input::Event(Event::FollowerDisconnected { connection: self.connection });
        if let Err(TrySendError::Full(closed)) = self.driver.inputs.try_send(closed) {
            self.driver.spawn(async { closed });
        }
    }
}

/// Has the protocol note a follower that knows of regions, and send it the first overview.
async fn introduce(driver: &DriverHandle, hello: Hello) {
    let Hello { member, session, reach, .. } = hello;
    if let Some(Reach::Leader { is_observer, .. }) = reach {
        let event = Event::FollowerIntroduced { member, session, is_observer };
        drop(driver.send(Input::Event(event)).await);
    }
}

/// Passes the entries that this member applies on to another of its region.
async fn relay(
    driver: &DriverHandle,
    hello: Hello,
    heartbeat: Duration,
    mut from_follower: mpsc::Receiver<FollowerMessage>,
    to_follower: mpsc::Sender<LeaderMessage>,
) -> Result<(), EngineError> {
    let outgoing = driver.relayed.lock().as_ref().map(broadcast::Sender::subscribe);
    let outgoing =
        outgoing.ok_or_else(|| EngineError::Unavailable("this member is no relay".to_owned()))?;

    let (_wish, wishes) = watch::channel(Wants::NewEntries);
    let feed = Feed::new(driver, &to_follower, heartbeat);
    let pass_on = async {
        if feed.continue_from(driver.applied()).await.is_ok() {
            send(driver, hello, outgoing, feed, wishes).await;
        }
    };
    tokio::select! {
        biased;
        // The caller has nothing to say, so this only waits for it to close.
        _ = from_follower.recv() => {}
        () = pass_on => {}
    }
    Ok(())
}

/// Passes the follower's messages to the driver, in their order.
async fn receive(
    driver: &Arc<DriverHandle>,
    hello: Hello,
    mut from_follower: mpsc::Receiver<FollowerMessage>,
    to_follower: &mpsc::Sender<LeaderMessage>,
    wish: &watch::Sender<Wants>,
) {
    let Hello { member, session, .. } = hello;
    let requests = Arc::new(Semaphore::new(MAX_REQUESTS));
    while let Some(message) = from_follower.recv().await {
        // Admission is checked only when a connection opens.
        if is_removed(driver, member) {
            return;
        }

        let event = match message {
            FollowerMessage::Commands { epoch, first, body } => match Entry::decode(&body) {
                Ok(Entry { commands, .. }) => {
                    Event::Forwarded(Forwarded { member, session, epoch, first, commands })
                }
                Err(error) => {
                    return tracing::error!(%member, %error, "cannot decode forwarded commands");
                }
            },
            FollowerMessage::Leaving => Event::FollowerLeaving(member),
            FollowerMessage::Report(report) => Event::Reported { member, session, report },
            FollowerMessage::Wants(wants) => {
                wish.send_replace(wants);
                continue;
            }
            FollowerMessage::Lease { id, request } => {
                let is_far = *wish.borrow() != Wants::NewEntries;
                let driver = Arc::clone(driver);
                let response = async move {
                    let response = match request {
                        LeaseRequest::Renew(_) if is_far => renew(&driver, request).await,
                        LeaseRequest::Remaining(_) => remaining(&driver, request).await,
                        _ => driver.lease_request(request).await,
                    };
                    LeaderMessage::Lease {
                        id,
                        response: response.unwrap_or(LeaseResponse::Unknown),
                    }
                };
                respond_later(&requests, to_follower, response).await;
                continue;
            }
            FollowerMessage::Confirm { id } => {
                let driver = Arc::clone(driver);
                let response =
                    async move { LeaderMessage::Confirmed { id, end: confirm(&driver).await } };
                respond_later(&requests, to_follower, response).await;
                continue;
            }
        };
        if driver.send(Input::Event(event)).await.is_err() {
            return;
        }
    }
}

/// Gives a request that may have to wait a task of its own, so that the commands behind it go on.
async fn respond_later(
    requests: &Arc<Semaphore>,
    to_follower: &mpsc::Sender<LeaderMessage>,
    response: impl Future<Output = LeaderMessage> + Send + 'static,
) {
    let permit = Arc::clone(requests).acquire_owned().await;
    let to_follower = to_follower.clone();
    tokio::spawn(async move {
        drop(to_follower.send(response.await).await);
        drop(permit);
    });
}

/// Tells a follower the time that a lease has left. That follower may have been detached a moment
/// ago, and have put a renewal into the journal which this member has not read yet.
async fn remaining(
    driver: &DriverHandle,
    request: LeaseRequest,
) -> Result<LeaseResponse, EngineError> {
    driver.catch_up_with_journal().await?;
    driver.lease_request(request).await
}

/// Renews a lease for a far follower, and makes the check that would cost it a second round trip:
/// that the epoch has outlasted the renewal (see the crate's `leases.rs`).
async fn renew(driver: &DriverHandle, request: LeaseRequest) -> Result<LeaseResponse, EngineError> {
    let current_epoch = || driver.shared.status.lock().epoch;
    let epoch = current_epoch();
    let response = driver.lease_request(request).await?;
    let LeaseResponse::Seconds(Some(seconds)) = response else { return Ok(response) };

    driver.catch_up().await?;
    Ok(if current_epoch() == epoch { LeaseResponse::Renewed(seconds) } else { response })
}

/// Passes the read barrier for a far follower, and returns this member's last entry after it.
async fn confirm(driver: &DriverHandle) -> Option<Position> {
    if !basics::planted("confirmed-without-barrier") {
        driver.catch_up().await.ok()?;
    }
    let slot = driver.applied();
    Some(Position { slot, nonce: driver.nonce_of(slot).await? })
}

/// Sends the follower the messages that are meant for it, and heartbeats in between.
///
/// Heartbeats do not pass through the commit loop, so a long apply is not taken for silence.
async fn send(
    driver: &DriverHandle,
    hello: Hello,
    mut outgoing: broadcast::Receiver<Outgoing>,
    mut feed: Feed<'_>,
    mut wishes: watch::Receiver<Wants>,
) {
    loop {
        let next = tokio::select! {
            biased;
            Ok(()) = wishes.changed() => {
                let wants = *wishes.borrow_and_update();
                if feed.change(wants).await.is_err() {
                    return;
                }
                continue;
            }
            next = timeout_at(feed.heartbeat_due(), outgoing.recv()) => next,
        };

        let message = match next {
            Err(_) => LeaderMessage::Heartbeat,
            Ok(Ok(Outgoing::All(message))) => message,
            Ok(Ok(Outgoing::One { member, session, message }))
                if (member, session) == (hello.member, hello.session) =>
            {
                message
            }
            Ok(Ok(Outgoing::One { .. })) => continue,
            // The feed or the follower notices the gap, and reads the journal. But the first
            // overview may be lost too, without which the follower would never ask for another.
            Ok(Err(RecvError::Lagged(_))) => {
                introduce(driver, hello).await;
                continue;
            }
            Ok(Err(RecvError::Closed)) => return,
        };

        // A removed follower still gets the entry that tells it so. One that lags finds it in the
        // journal.
        if is_removed(driver, hello.member) {
            if removes(&message, hello.member) {
                drop(feed.send(message).await);
            }
            return;
        }
        if feed.send(message).await.is_err() {
            return;
        }
    }
}

/// True if the message is an entry with the removal of `follower`.
fn removes(message: &LeaderMessage, follower: MemberId) -> bool {
    let LeaderMessage::Entry { body, .. } = message else { return false };
    let is_removal = |command: &Command| match command.bare() {
        Command::MemberRemove { member } => *member == follower,
        _ => false,
    };
    Entry::decode(body).is_ok_and(|entry| entry.commands.iter().any(is_removal))
}
