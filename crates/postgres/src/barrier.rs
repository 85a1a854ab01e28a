//! The read barrier. Once it returns, everything that the preceding reads saw is as durable as an
//! acknowledged write, and the server could still commit after it answered them.
//!
//! A commit proves both, but consumes a transaction id. A non-transactional WAL record proves the
//! same once it is flushed locally and on as many synchronous standbys as a commit waits for.
//! Standbys receive the WAL in order, so they also have everything that was visible before the
//! record. `SyncRepReleaseWaiters` releases a commit on the same condition.
//!
//! A server that can commit is the only primary only if a failover fences the old one. A promoted
//! standby receives nothing more from this server, but with `ANY 1 (s2, s3)` the other one still
//! does.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_postgres::{Client, Row, Statement};

use crate::failure::{Failure, FailureKind, POOLER};
use crate::guarantee::Server;
use crate::managed::Service;
use crate::query::{SqlResult, Value, column, query};
use crate::statements::{self as sql, prepare};

/// The first version with `pg_logical_emit_message(..., flush)`.
const HAS_FLUSH: u32 = 170_000;

/// On older versions the barrier waits for other sessions' commits to flush the record, for twice
/// the duration of its own last commit within these bounds.
const MIN_FLUSH_WAIT: Duration = Duration::from_millis(5);
const MAX_FLUSH_WAIT: Duration = Duration::from_millis(100);

/// After that wait times out, this many barriers commit without waiting.
const COMMITS_AFTER_TIMEOUT: u32 = 16;

/// The number of polls before the backoff starts.
const QUICK_POLLS: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(50);

/// Identifies a session by a random value in `meridian.session`.
#[derive(Clone, Debug)]
pub(crate) struct Identity(pub(crate) Arc<str>);

impl Identity {
    /// Checks that the first column is this session's identity, and returns the second: the time of
    /// the last configuration reload.
    pub(crate) fn check(&self, rows: &[Row]) -> SqlResult<String> {
        let row = rows.first().ok_or_else(no_row)?;
        if column::<Option<&str>>(row, 0)? != Some(&*self.0) {
            return Err(Failure::new(FailureKind::Pooler, POOLER));
        }
        column(row, 1)
    }
}

/// The statements of one session's barrier.
#[derive(Clone, Debug)]
pub(crate) struct Barrier {
    commit: Statement,
    record: Option<Record>,
}

/// The statements that need no transaction id.
#[derive(Clone, Debug)]
struct Record {
    write: Statement,
    reached: Statement,
    /// True if `write` flushes the record itself.
    flushes: bool,
    /// The number of barriers that commit before one tries a record again.
    commits: Arc<AtomicU32>,
    flush_wait: Arc<Mutex<Duration>>,
}

impl Barrier {
    /// Prepares the statements; `None` if the server has no such function.
    pub(crate) async fn prepare(client: &Client, server: &Server) -> SqlResult<Option<Self>> {
        let commit = match prepare(client, sql::BARRIER).await {
            Ok(commit) => commit,
            Err(failure) if failure.kind == FailureKind::Unsupported => {
                tracing::warn!("the database supports no read barrier; using plain reads");
                return Ok(None);
            }
            Err(failure) => return Err(failure),
        };
        // Where the storage is not the server's own disk, only a commit is known to reach it.
        if server.service != Service::Unknown {
            return Ok(Some(Self { commit, record: None }));
        }
        let flushes = server.version >= HAS_FLUSH;
        let write = prepare(client, if flushes { sql::FLUSHED_RECORD } else { sql::RECORD }).await;
        let record = match (write, prepare(client, sql::REACHED).await) {
            (Ok(write), Ok(reached)) => {
                let flush_wait = Arc::new(Mutex::new(MIN_FLUSH_WAIT));
                Some(Record { write, reached, flushes, commits: Arc::default(), flush_wait })
            }
            _ => None,
        };
        Ok(Some(Self { commit, record }))
    }

    /// Sends the barrier now. Returns the configuration load time under which it passed, and true
    /// if it used a commit.
    pub(crate) fn pass(
        &self,
        client: &Arc<Client>,
        session: &Identity,
    ) -> BoxFuture<'static, SqlResult<(String, bool)>> {
        let (client, session) = (Arc::clone(client), session.clone());
        let Some(record) = self.record.clone().filter(Record::should_try) else {
            let committed = query(client, &self.commit, []);
            return async move { Ok((session.check(&committed.await?)?, true)) }.boxed();
        };
        let commit = self.commit.clone();
        let written = query(Arc::clone(&client), &record.write, []);
        async move {
            let rows = written.await?;
            let configured = session.check(&rows)?;
            let row = rows.first().ok_or_else(no_row)?;
            if column::<bool>(row, 3)? {
                return Ok((configured, false));
            }
            let position = Value::Text(column::<&str>(row, 2)?.into());
            if let Some(configured) = record.wait(&client, &session, position).await? {
                return Ok((configured, false));
            }
            let began = Instant::now();
            let rows = query(client, &commit, []).await?;
            *record.flush_wait.lock() = (began.elapsed() * 2).clamp(MIN_FLUSH_WAIT, MAX_FLUSH_WAIT);
            Ok((session.check(&rows)?, true))
        }
        .boxed()
    }
}

impl Record {
    /// Returns false, and counts down, while barriers should commit because the last record timed
    /// out.
    fn should_try(&self) -> bool {
        let fewer = |commits: u32| commits.checked_sub(1);
        self.commits.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fewer).is_err()
    }

    /// Waits until the record is as durable as a commit. Returns `None` if that cannot be observed,
    /// or if no other session flushes it in time.
    async fn wait(
        &self,
        client: &Arc<Client>,
        session: &Identity,
        position: Value,
    ) -> SqlResult<Option<String>> {
        let (began, mut pause) = (Instant::now(), FIRST_PAUSE);
        let flush_wait = *self.flush_wait.lock();
        for poll in 1.. {
            let rows = query(Arc::clone(client), &self.reached, [position.clone()]).await?;
            let configured = session.check(&rows)?;
            match column::<Option<bool>>(rows.first().ok_or_else(no_row)?, 2)? {
                Some(true) => return Ok(Some(configured)),
                Some(false) if self.flushes || began.elapsed() < flush_wait => {}
                // The role cannot see the standbys, or no other session commits.
                seen => {
                    let commits = if seen.is_some() { COMMITS_AFTER_TIMEOUT } else { u32::MAX };
                    self.commits.store(commits, Ordering::Relaxed);
                    return Ok(None);
                }
            }
            if poll > QUICK_POLLS {
                sleep(pause).await;
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
        }
        Ok(None)
    }
}

fn no_row() -> Failure {
    Failure::new(FailureKind::Ambiguous, "the server sent no row")
}
