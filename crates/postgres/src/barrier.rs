//! The read barrier. Once it returns, everything that the preceding reads of its session saw is as
//! durable as a commit is at that moment, and the server could still commit after it answered them.
//!
//! That is less than an acknowledged write if a reload of the configuration has taken the standby
//! away. The caller in `session.rs` rules that out before the reads are used.
//!
//! # Why a plain read is not enough
//!
//! * **A visible row need not be replicated.** PostgreSQL commits locally, and then waits for its
//!   synchronous standbys. If that wait is interrupted, or the server restarts during it, the row
//!   becomes visible although no standby has it. A member would apply an entry that a failover can
//!   still take back.
//! * **A former primary still answers.** Its tail lacks what the new primary has committed, so a
//!   linearizable read would be stale.
//!
//! # The argument
//!
//! After its reads, the session writes a record to the write-ahead log (WAL), and waits until that
//! is flushed on the server and on as many standbys as a commit waits for.
//!
//! 1. A session runs its statements in order, so the record is written after the reads.
//! 2. A row is visible only after its commit is in the WAL, so the commit of every row that was
//!    read lies before the record.
//! 3. The WAL is flushed and replicated in order. Whoever has the record has all those commits.
//! 4. A promoted standby receives nothing more from this server. If the server needs that standby,
//!    the barrier never returns, and the reads are not used.
//!
//! The last step has a limit: with `ANY 1 (s2, s3)`, the other standby still confirms. A server
//! that can commit is the only primary only if a failover fences the old one. And the barrier makes
//! reads as durable as writes, not more: without a synchronous standby, a failover can lose both.
//! The check for lost entries (`known.rs` in `journal::remote`) is for that case.
//!
//! # Two ways to write the record
//!
//! A **commit** of an empty logical message lets the server do the waiting, but consumes a
//! transaction id for every round of reads. A **non-transactional message** needs none. Nobody
//! waits for it, so the barrier polls the condition on which the server's `SyncRepReleaseWaiters`
//! releases a commit ([`sql::REACHED`]). It commits where that cannot be observed or takes too
//! long. Polling costs a second round trip, so a session far from its server always commits.
//!
//! A read that finds no new entry can often do without any record: see `witnesses.rs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use basics::Backoff;
use futures::FutureExt;
use futures::future::{BoxFuture, join};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_postgres::{Client, Row};

use crate::failure::{Failure, FailureKind, POOLER};
use crate::guarantee::Server;
use crate::managed::Service;
use crate::query::{SqlResult, Value, column, query};
use crate::statement::Statement;
use crate::statements as sql;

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
/// The pauses between the further polls.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(50));

/// Identifies a session by a random value in `meridian.session`.
///
/// A pooler may run each statement in another session, even on another server. A barrier there
/// would prove nothing about the reads, so every statement of the barrier returns this setting.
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

/// A barrier that has returned.
pub(crate) struct Passed {
    /// The time at which the session had last loaded the server's configuration.
    pub(crate) configured: String,
    /// True if the barrier was a commit. Whether that has waited for a standby is still to be
    /// shown.
    pub(crate) by_commit: bool,
}

/// The statements of one session's barrier.
#[derive(Clone, Debug)]
pub(crate) struct Barrier {
    commit: Statement,
    /// `None` if every barrier commits.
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
    /// How long to wait for another session to flush the record, if `write` does not.
    flush_wait: Arc<Mutex<Duration>>,
}

/// The statements of the barrier that a server has accepted.
pub(crate) struct Supported {
    commit: SqlResult<Statement>,
    reached: Option<Statement>,
}

impl Supported {
    /// Prepares the statements that may be missing. They are sent together, at the first poll.
    pub(crate) async fn ask(client: &Client) -> Self {
        let commit = sql::BARRIER.statement();
        let reached = sql::REACHED.statement();
        let (has_commit, has_reached) = join(commit.prepare(client), reached.prepare(client)).await;
        Self {
            commit: has_commit.map(|()| commit).map_err(Failure::from),
            reached: has_reached.ok().map(|()| reached),
        }
    }
}

impl Barrier {
    /// The barrier that suits the server; `None` if it has no such function.
    pub(crate) fn new(supported: Supported, server: &Server) -> SqlResult<Option<Self>> {
        let commit = match supported.commit {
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
        let record = supported.reached.map(|reached| Record {
            write: if flushes { sql::FLUSHED_RECORD } else { sql::RECORD }.statement(),
            reached,
            flushes,
            commits: Arc::default(),
            flush_wait: Arc::new(Mutex::new(MIN_FLUSH_WAIT)),
        });
        Ok(Some(Self { commit, record }))
    }

    /// As [`Self::pass`], with one statement whatever happens.
    pub(crate) fn commit(
        &self,
        client: &Arc<Client>,
        session: &Identity,
    ) -> BoxFuture<'static, SqlResult<Passed>> {
        let committed = query(Arc::clone(client), &self.commit, []);
        let session = session.clone();
        async move { Ok(Passed { configured: session.check(&committed.await?)?, by_commit: true }) }
            .boxed()
    }

    /// Sends the barrier now, so that it follows the statements that were sent before this call.
    /// The future has no time limit: without its standbys, the barrier waits as a commit does.
    pub(crate) fn pass(
        &self,
        client: &Arc<Client>,
        session: &Identity,
    ) -> BoxFuture<'static, SqlResult<Passed>> {
        let Some(record) = self.record.clone().filter(Record::should_try) else {
            return self.commit(client, session);
        };

        let client = Arc::clone(client);
        let session = session.clone();
        let commit = self.commit.clone();
        let written = query(Arc::clone(&client), &record.write, []);
        async move {
            let rows = written.await?;
            let configured = session.check(&rows)?;
            let row = rows.first().ok_or_else(no_row)?;

            // The statement has flushed the record, and a commit would wait for no standby.
            let is_durable = column::<bool>(row, 3)?;
            if is_durable {
                return Ok(Passed { configured, by_commit: false });
            }

            let end_lsn = Value::Text(column::<&str>(row, 2)?.into());
            if let Some(configured) = record.wait(&client, &session, end_lsn).await? {
                return Ok(Passed { configured, by_commit: false });
            }

            // A commit lies after the record in the WAL, so it proves the same.
            let began = Instant::now();
            let rows = query(client, &commit, []).await?;
            *record.flush_wait.lock() = (began.elapsed() * 2).clamp(MIN_FLUSH_WAIT, MAX_FLUSH_WAIT);
            Ok(Passed { configured: session.check(&rows)?, by_commit: true })
        }
        .boxed()
    }
}

impl Record {
    /// Returns false, and counts down, while barriers should commit because the last record timed
    /// out.
    fn should_try(&self) -> bool {
        let fewer = |commits: u32| commits.checked_sub(1);
        self.commits.try_update(Ordering::Relaxed, Ordering::Relaxed, fewer).is_err()
    }

    /// Waits until the record that ends at `end_lsn` is as durable as a commit, and returns the
    /// time of the session's configuration. Returns `None` if the caller must commit instead.
    async fn wait(
        &self,
        client: &Arc<Client>,
        session: &Identity,
        end_lsn: Value,
    ) -> SqlResult<Option<String>> {
        let began = Instant::now();
        let mut backoff = BACKOFF;
        let flush_wait = *self.flush_wait.lock();
        for poll in 1.. {
            let rows = query(Arc::clone(client), &self.reached, [end_lsn.clone()]).await?;
            let configured = session.check(&rows)?;
            match column::<Option<bool>>(rows.first().ok_or_else(no_row)?, 2)? {
                Some(true) => return Ok(Some(configured)),
                Some(false) if self.flushes || began.elapsed() < flush_wait => {}
                // No other session commits, so nothing flushes the record soon.
                Some(false) => {
                    self.commits.store(COMMITS_AFTER_TIMEOUT, Ordering::Relaxed);
                    return Ok(None);
                }
                // The role cannot see the standbys, so this session commits from now on.
                None => {
                    self.commits.store(u32::MAX, Ordering::Relaxed);
                    return Ok(None);
                }
            }

            if poll > QUICK_POLLS {
                sleep(backoff.next_pause()).await;
            }
        }
        Ok(None)
    }
}

fn no_row() -> Failure {
    Failure::new(FailureKind::Ambiguous, "the server sent no row")
}
