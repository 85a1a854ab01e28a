//! The session of one role: opened when it is needed, and again after it was dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use basics::Backoff;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::backend::{Role, Session};
use super::failure::Failure;
use super::log::Log;

/// The pauses after failures to connect.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// A lazily opened session with reconnect backoff.
pub(super) struct Connection {
    log: Arc<Log>,
    role: Role,
    /// Held while a session is opened, so that concurrent callers share one attempt at a time.
    state: Mutex<State>,
    /// Set by the first session. Later ones count as reconnects.
    opened: AtomicBool,
}

struct State {
    session: Option<Arc<dyn Session>>,
    backoff: Backoff,
    /// The failure that was logged last.
    logged: String,
}

impl Connection {
    pub(super) fn new(log: Arc<Log>, role: Role) -> Self {
        let state = State { session: None, backoff: BACKOFF, logged: String::new() };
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

    /// The session, if one is open.
    pub(super) async fn current(&self) -> Option<Arc<dyn Session>> {
        self.state.lock().await.session.clone().filter(|session| session.is_open())
    }

    /// Opens a new session that is not shared.
    pub(super) async fn connect(&self) -> Result<Arc<dyn Session>, Failure> {
        self.open(&mut *self.state.lock().await).await
    }

    /// Makes one attempt, and a further one for each failover that interrupts it.
    async fn open(&self, state: &mut State) -> Result<Arc<dyn Session>, Failure> {
        loop {
            let failover = self.log.backend.failover();
            tokio::select! {
                biased;
                opened = self.attempt(state) => return opened,
                () = failover => {}
            }
            state.backoff.reset();
        }
    }

    async fn attempt(&self, state: &mut State) -> Result<Arc<dyn Session>, Failure> {
        match self.log.backend.connect(self.role).await {
            Ok(session) => {
                if self.opened.swap(true, Ordering::Relaxed) {
                    self.log.stats.reconnected();
                }
                state.backoff.reset();
                state.logged.clear();
                Ok(session)
            }
            Err(failure) => {
                let why = failure.to_string();
                if why != state.logged {
                    tracing::warn!(role = ?self.role, error = why, "cannot connect to the journal");
                    state.logged = why;
                }

                // Pausing here, with the lock held, slows down every caller's retries. A caller
                // that gives up during the pause does not make the next one longer.
                sleep(state.backoff.peek()).await;
                state.backoff.next_pause();
                Err(failure)
            }
        }
    }

    /// Drops a session that did not answer, or whose answers cannot be relied on. If another
    /// caller has replaced it already, the new session stays.
    pub(super) async fn discard(&self, bad: &Arc<dyn Session>) {
        let mut state = self.state.lock().await;
        state.session.take_if(|session| Arc::ptr_eq(session, bad));
    }
}
