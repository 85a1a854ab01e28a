//! One connection of a pool, with the task that serves a queue over it, one round at a time.
//!
//! A lane alone decides when its connection is replaced, and does so only between rounds or when a
//! round gets no answer. So nothing that one journal does ends the requests of another.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use journal::remote::{AdaptiveTimeout, Role, TimeoutRange};
use tokio::time::{Instant, timeout};

use super::queue::{Queue, Request};
use super::retries::Retries;
use super::statements as pooled;
use super::stats::Counters;
use crate::backend::{FIRST_TIMEOUT, TIMEOUT_ADVICE};
use crate::connection::Connection;
use crate::database::Database;
use crate::failure::{Failure, FailureKind};
use crate::query::SqlResult;
use crate::statements as sql;

/// The state of one lane. It connects when its queue first has a request.
pub(super) struct Lane<R> {
    pub(super) database: Arc<Database>,
    pub(super) counters: Arc<Counters>,
    /// How long the server may stay silent in a round.
    pub(super) timeout: AdaptiveTimeout,
    queue: Arc<Queue<R>>,
    retries: Arc<Retries>,
    role: Role,
    connection: Option<Arc<Connection>>,
    /// When the lane began to open `connection`.
    opened: Instant,
    /// The last attempt to connect has failed, and no server has been promoted since.
    is_retrying: bool,
    /// The failure that was logged last.
    logged: String,
}

/// Requests that are sent together, and their connection.
pub(super) struct Round<R> {
    pub(super) connection: Arc<Connection>,
    /// Never empty.
    pub(super) requests: Vec<R>,
}

impl<R: Request> Lane<R> {
    pub(super) fn new(
        database: &Arc<Database>,
        counters: &Arc<Counters>,
        retries: &Arc<Retries>,
        queue: &Arc<Queue<R>>,
        role: Role,
    ) -> Self {
        let range = TimeoutRange { min: FIRST_TIMEOUT, max: database.options.deadline };
        Self {
            database: Arc::clone(database),
            counters: Arc::clone(counters),
            timeout: AdaptiveTimeout::new(range),
            queue: Arc::clone(queue),
            retries: Arc::clone(retries),
            role,
            connection: None,
            opened: Instant::now(),
            is_retrying: false,
            logged: String::new(),
        }
    }

    /// Waits for requests and a connection. See [`Queue::take`] for `fits`.
    pub(super) async fn next_round(&mut self, fits: impl Fn(&[R], &R) -> bool) -> Round<R> {
        loop {
            // A connection that has failed is closed at once, not at the next request.
            self.drop_unusable();
            self.queue.wait().await;
            self.drop_unusable();

            if self.connection.is_none() {
                // Another lane may be able to serve the queue meanwhile.
                self.queue.wake_a_lane();
                self.connect().await;
            }
            let Some(connection) = self.connection.clone() else { continue };

            let requests = self.queue.take(self.opened, &fits);
            if !requests.is_empty() {
                return Round { connection, requests };
            }
        }
    }

    /// Awaits a step of a round. If that takes too long or another server is promoted, the
    /// connection is given up, and the outcome is ambiguous, because statements are not cancelled.
    pub(super) async fn in_time<T>(
        &mut self,
        connection: &Connection,
        step: impl Future<Output = T>,
    ) -> SqlResult<T> {
        let within = self.timeout.get();
        let step = connection.database.lookout.unless_replaced(&connection.link, step);
        timeout(within, step).await.map_err(|_| {
            self.timeout.expired();
            connection.set_broken();
            let why = format!("no answer within {within:?}; {TIMEOUT_ADVICE}");
            Failure::new(FailureKind::Ambiguous, why)
        })?
    }

    fn drop_unusable(&mut self) {
        let Some(connection) = &self.connection else { return };

        // Once any lane has reached a restarted or promoted server, this connection leads to a dead
        // one or to a former primary. The journals report the new lifetime, so it must not be used.
        let is_current = connection.link.lifetime == self.database.continuity.present();
        if !is_current || !connection.is_open() || self.queue.needs_newer_than(self.opened) {
            self.connection = None;
            self.counters.reconnects.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Makes one attempt to connect, in its turn if the last has failed. A failover ends both.
    async fn connect(&mut self) {
        let database = Arc::clone(&self.database);
        let failover = database.lookout.failover();
        tokio::select! {
            biased;
            () = self.attempt() => return,
            () = failover => {}
        }
        self.retries.start_over();
        self.is_retrying = false;
    }

    async fn attempt(&mut self) {
        let retries = Arc::clone(&self.retries);
        let _turn = if self.is_retrying { retries.turn().await } else { None };

        self.opened = Instant::now();
        let opened = self.open().await;
        self.is_retrying = opened.is_err();
        match opened {
            Ok(connection) => {
                retries.start_over();
                let connection = Arc::new(connection);
                self.queue.add_connection(&connection);
                self.connection = Some(connection);
                self.logged.clear();
            }
            Err(failure) => {
                if failure.text != self.logged {
                    let role = self.role;
                    tracing::warn!(?role, error = %failure, "cannot connect to the journal");
                    self.logged.clone_from(&failure.text);
                }

                // A server that is short of connections still serves the lanes that have one.
                if self.queue.open_connections().is_empty() {
                    self.queue.reject_all(&failure);
                }
            }
        }
    }

    /// Connects, and adds the statements of the lane's role.
    async fn open(&self) -> SqlResult<Connection> {
        let link = self.database.connect(self.role).await?;
        let mut connection = Connection::new(Arc::clone(&self.database), link, self.role);
        match self.role {
            Role::Append => {
                let client = connection.link.client();
                let set = async { Ok(client.batch_execute(pooled::APPEND_SETTINGS).await?) };
                connection.limited(set).await?;
                connection.add_as(pooled::APPEND_GROUP, pooled::APPEND_GROUP);
                connection.add_as(pooled::END_STALLED, pooled::END_STALLED);
            }
            Role::Read => {}
            Role::Background => {
                connection.add_as(pooled::LOG, pooled::LOG);
                connection.add_as(pooled::BEGIN, pooled::BEGIN);
                connection.add_as(sql::PART, pooled::PART);
                connection.add_as(sql::CHUNK, pooled::CHUNK);
                connection.add_as(sql::OBJECT, pooled::OBJECT);
            }
        }
        Ok(connection)
    }
}
