//! Chooses the entries for one peer connection, and fetches those that a far follower has missed.
//!
//! A follower beside the journal reads its gaps there. For a far one that takes many round trips,
//! above all when its link has just healed and it has to connect to the database first. So the
//! leader reads for it. It reads little at a time, and only as fast as the follower takes it, so
//! that its own requests to the journal do not wait.

use std::pin::pin;
use std::time::Duration;

use journal::Slot;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::SendError;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use super::handle::DriverHandle;
use super::message::{LeaderMessage, Position, Wants};

/// The bytes of entries in one read of the journal.
const READ_BYTES: usize = 512 << 10;

/// Fails if the connection has closed.
type Sent<T = ()> = Result<T, SendError<LeaderMessage>>;

/// The sending half of a connection to a follower.
pub(super) struct Feed<'a> {
    driver: &'a DriverHandle,
    to_follower: &'a mpsc::Sender<LeaderMessage>,
    heartbeat: Duration,
    /// Entries that the follower does not get must not put its heartbeat off.
    last_sent: Instant,
    /// What the follower wants now. The slot in it advances with each entry that is sent.
    wants: Wants,
}

impl<'a> Feed<'a> {
    pub(super) fn new(
        driver: &'a DriverHandle,
        to_follower: &'a mpsc::Sender<LeaderMessage>,
        heartbeat: Duration,
    ) -> Self {
        Self { driver, to_follower, heartbeat, last_sent: Instant::now(), wants: Wants::NewEntries }
    }

    pub(super) fn heartbeat_due(&self) -> Instant {
        self.last_sent + self.heartbeat
    }

    /// Follows a new wish of the follower.
    pub(super) async fn change(&mut self, wants: Wants) -> Sent {
        self.wants = wants;
        let Wants::EntriesAfter(slot) = wants else { return Ok(()) };

        // A follower that is ahead gets no such word, and so compares its history with the journal.
        let applied = self.driver.applied();
        if slot <= applied {
            self.continue_from(slot).await?;
        }
        self.fill_up_to(applied).await
    }

    /// Tells the follower which entry this member has in `slot`, so that it can apply the next one
    /// without reading the journal.
    pub(super) async fn continue_from(&self, slot: Slot) -> Sent {
        match self.with_heartbeats(self.driver.nonce_of(slot)).await? {
            Some(nonce) => {
                self.to_follower.send(LeaderMessage::Continues(Position { slot, nonce })).await
            }
            None => Ok(()),
        }
    }

    /// Sends a message, unless it is an entry that the follower does not want or has already.
    pub(super) async fn send(&mut self, message: LeaderMessage) -> Sent {
        match (&message, self.wants) {
            (LeaderMessage::Entry { .. }, Wants::NoEntries) => return Ok(()),
            (LeaderMessage::Entry { slot, .. }, Wants::EntriesAfter(sent)) => {
                if *slot <= sent {
                    return Ok(());
                }
                self.fill_up_to(Slot(slot.0 - 1)).await?;
                self.wants = Wants::EntriesAfter(*slot);
                // The clients of this entry have just been woken too. They are answered first,
                // because microseconds count for them and not on the long way.
                yield_now().await;
            }
            // An entry is announced just before it counts as applied. A wish that came in between
            // has missed it both ways.
            (LeaderMessage::Heartbeat | LeaderMessage::Overview(_), _) => {
                self.fill_up_to(self.driver.applied()).await?
            }
            _ => {}
        }
        self.to_follower.send(message).await?;
        self.last_sent = Instant::now();
        Ok(())
    }

    /// Sends the entries up to `last` from the journal, if the follower wants all. If they cannot
    /// be read, the follower finds a gap and deals with it as any other does.
    async fn fill_up_to(&mut self, last: Slot) -> Sent {
        while let Wants::EntriesAfter(sent) = self.wants
            && sent < last
        {
            let read = self.driver.journal.read(sent.next(), READ_BYTES);
            let records = self.with_heartbeats(read).await?.unwrap_or_default();
            if records.is_empty() {
                self.wants = Wants::EntriesAfter(last);
            }

            for record in records.into_iter().take_while(|record| record.slot <= last) {
                let slot = record.slot;
                let nonce = Some(record.nonce);
                self.to_follower
                    .send(LeaderMessage::Entry { slot, nonce, body: record.body })
                    .await?;
                self.wants = Wants::EntriesAfter(slot);
            }
        }
        Ok(())
    }

    /// Waits for the journal without letting the follower take this member for dead.
    async fn with_heartbeats<T>(&self, request: impl Future<Output = T>) -> Sent<T> {
        let mut request = pin!(request);
        loop {
            match timeout(self.heartbeat, &mut request).await {
                Ok(answer) => return Ok(answer),
                Err(_) => self.to_follower.send(LeaderMessage::Heartbeat).await?,
            }
        }
    }
}
