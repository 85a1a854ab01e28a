//! The session of one role: opened when it is needed, and again after it was dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::sleep;

use super::backend::{Role, Session};
use super::failure::Failure;
use super::log::Log;

/// The initial and maximum backoff after a failure to connect.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// A lazily opened session with reconnect backoff.
pub(super) struct Connection {
    log: Arc<Log>,
    role: Role,
    state: Mutex<State>,
    opened: AtomicBool,
}

struct State {
    session: Option<Arc<dyn Session>>,
    pause: Duration,
    /// The failure that was logged last.
    logged: String,
}

impl Connection {
    pub(super) fn new(log: Arc<Log>, role: Role) -> Self {
        let state = State { session: None, pause: FIRST_PAUSE, logged: String::new() };
        Self { log, role, state: Mutex::new(state), opened: AtomicBool::new(false) }
    }

    /// The open session, or a new one.
    ///
    /// # Errors
    /// When none can be opened; after a pause, which grows with each failure.
    pub(super) async fn session(&self) -> Result<Arc<dyn Session>, Failure> {
        let mut state = self.state.lock().await;
        if let Some(open) = state.session.as_ref().filter(|session| session.is_open()) {
            return Ok(Arc::clone(open));
        }
        state.session = None;
        let session = self.open(&mut state).await?;
        state.session = Some(Arc::clone(&session));
        Ok(session)
    }

    /// Opens a new session that is not shared.
    pub(super) async fn connect(&self) -> Result<Arc<dyn Session>, Failure> {
        self.open(&mut *self.state.lock().await).await
    }

    async fn open(&self, state: &mut State) -> Result<Arc<dyn Session>, Failure> {
        match self.log.backend.connect(self.role).await {
            Ok(session) => {
                if self.opened.swap(true, Ordering::Relaxed) {
                    self.log.stats.reconnected();
                }
                state.pause = FIRST_PAUSE;
                state.logged.clear();
                Ok(session)
            }
            Err(failure) => {
                let why = failure.to_string();
                if why != state.logged {
                    tracing::warn!(role = ?self.role, error = why, "cannot connect to the journal");
                    state.logged = why;
                }
                sleep(state.pause).await;
                state.pause = (state.pause * 2).min(LONGEST_PAUSE);
                Err(failure)
            }
        }
    }

    /// Drops a session that did not answer, or whose answers cannot be relied on.
    pub(super) async fn discard(&self, bad: &Arc<dyn Session>) {
        let mut state = self.state.lock().await;
        state.session.take_if(|session| Arc::ptr_eq(session, bad));
    }
}
