//! Has the lanes of a pool try to connect one at a time while the database turns them away.
//!
//! Without a primary, each attempt is a login on every standby, and its answer holds for all lanes.

use std::time::Duration;

use basics::Backoff;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard, Notify};
use tokio::time::sleep;

/// The pauses between the attempts of all lanes together.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// The turns of the lanes whose last attempt has failed.
pub(super) struct Retries {
    turn: AsyncMutex<()>,
    backoff: Mutex<Backoff>,
    started_over: Notify,
}

impl Retries {
    pub(super) fn new() -> Self {
        Self {
            turn: AsyncMutex::new(()),
            backoff: Mutex::new(BACKOFF),
            started_over: Notify::new(),
        }
    }

    /// Waits until a lane may try again, which keeps the turn for its attempt. After
    /// [`Retries::start_over`] it needs none, so that all lanes connect side by side.
    pub(super) async fn turn(&self) -> Option<MutexGuard<'_, ()>> {
        let after_pause = async {
            let turn = self.turn.lock().await;
            let pause = self.backoff.lock().next_pause();
            sleep(pause).await;
            turn
        };
        tokio::select! {
            biased;
            () = self.started_over.notified() => None,
            turn = after_pause => Some(turn),
        }
    }

    /// A lane has connected, or another server has been promoted.
    pub(super) fn start_over(&self) {
        self.backoff.lock().reset();
        self.started_over.notify_waiters();
    }
}
