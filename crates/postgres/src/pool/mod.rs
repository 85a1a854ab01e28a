//! The journals of a host, over a few connections that they all share.
//!
//! Each journal keeps its own client (`journal::remote`), and with it the order of its appends, its
//! unknown outcomes and its check for lost entries. Only the way to the server differs: requests
//! wait in *queues*, and a *lane*, which is a task with one connection, sends those that have
//! gathered during its last round. Nothing waits for company, so a lone request is not delayed.
//!
//! ```text
//! journal --+--> small appends --> 2 lanes   one commit for a group        appends.rs
//! journal --+--> large appends --> 1 lane
//! journal --+--> lone appends  --> 1 lane
//! journal --+--> tails         --> 1 lane    one barrier for a round       reads.rs
//! journal --+--> ranges        --> 2 lanes
//! journal --+--> jobs          --> 4 lanes   chunks, objects and trims     jobs.rs
//! ```
//!
//! A journal has one append and one batch of reads under way at a time, and the queues keep their
//! order. So a log that floods the pool gets one turn in each round, like every other.
//!
//! Every connection is opened and checked like that of a single journal. The server's guarantee and
//! lifetime are facts about the server, so the journals share them, and one task rechecks them.

mod appends;
mod backend;
mod erasure;
mod jobs;
mod lane;
mod lanes;
mod queue;
mod reads;
mod retries;
mod statements;
mod stats;

use std::sync::Arc;
use std::time::Duration;

use address::postgres::Address;
use basics::Backoff;
use boxed::boxed;
use futures::future::ready;
use journal::remote::Role;
use tokio::time::{Instant, sleep};
use tokio_postgres::types::Type;

use self::backend::PooledBackend;
use self::lanes::Lanes;
use self::statements as sql;
pub use self::stats::PoolStats;
use crate::connection::Connection;
use crate::database::{Connected, Database, Options};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Dialect;
use crate::journal::PostgresJournal;
use crate::log::{Log, gone};
use crate::query::{SqlResult, Value, column};
use crate::schema::{self, ERASED, LogRow, VERSION};

/// The pauses between the attempts to open a journal.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));

/// The connections of a host to its database: twelve at most, whatever the number of logs, and one
/// to each standby that is a witness.
///
/// Its tasks run on the runtime on which it was opened, until all its clones and journals are
/// dropped. Its methods may be called on any other.
#[derive(Clone)]
pub struct Pool {
    lanes: Arc<Lanes>,
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let address = self.lanes.database.address.to_string();
        f.debug_struct("Pool").field("address", &address).finish_non_exhaustive()
    }
}

impl Pool {
    /// Checks the server, and creates the tables of a new database. Waits up to
    /// [`Options::open_timeout`] for an unreachable or read-only server. Of the options, `log`,
    /// `cluster`, `pipeline` and `appends_from` are not used.
    ///
    /// # Errors
    /// On a timeout, or if an operator must act first; the text says how.
    #[boxed]
    pub async fn open(address: Address, options: Options) -> Result<Self, Failure> {
        let database = Arc::new(Database::new(address, options));
        database.open_with_retry(|| Self::try_open(&database)).await
    }

    async fn try_open(database: &Arc<Database>) -> Result<Self, Failure> {
        let Connected { link, second, .. } =
            database.connect_and_ask(Role::Read, |_| ready(())).await?;
        if link.dialect != Dialect::Postgres {
            let why = "the server is only compatible with PostgreSQL, and the shared commits of a \
                       host need PostgreSQL itself: use that, or run single servers";
            return Err(Failure::new(FailureKind::Unsupported, why));
        }

        database.prepare(schema::prepare_tables(&link.client(), link.dialect)).await?;

        // The first lanes need no connections of their own.
        database.lookout.keep(second.into_iter().chain([link]));
        Ok(Self { lanes: Arc::new(Lanes::start(database)) })
    }

    /// Opens or creates a log, and waits for the server as [`Pool::open`] does. Only `log`,
    /// `cluster`, `appends_from` and `failure` of the options are used. The journal's own tasks run
    /// on the caller's runtime, and have no timer while it is idle.
    ///
    /// # Errors
    /// On a timeout, or if the log is another cluster's, of a newer version, or being erased.
    #[boxed]
    pub async fn journal(&self, options: Options) -> Result<PostgresJournal, Failure> {
        let log = Arc::new(self.log(&options.log)?);
        let open_timeout = self.lanes.database.options.open_timeout;
        let began = Instant::now();
        let mut backoff = BACKOFF;
        loop {
            match self.try_journal(&log, &options).await {
                Err(failure) if failure.is_transient() && began.elapsed() < open_timeout => {
                    sleep(backoff.next_pause()).await;
                }
                opened => return opened,
            }
        }
    }

    /// Removes all rows of a log, which need not exist. A pooled journal of it that is still open,
    /// on any host, fails from now on. Once this has succeeded, the name can be used for a new log.
    ///
    /// # Errors
    /// If a statement fails. Calling this again then finishes the work.
    #[boxed]
    pub async fn erase(&self, log: &str) -> Result<(), Failure> {
        let log = self.log(log)?;
        erasure::erase(&self.lanes.queues.jobs, &log).await
    }

    /// Those of `logs` that do not exist or have no entry. It takes one query, and creates nothing.
    ///
    /// # Errors
    /// If the query fails, or has no answer within [`Options::deadline`].
    #[boxed]
    pub async fn empty_logs(&self, logs: Vec<String>) -> Result<Vec<String>, Failure> {
        let found = jobs::submit(&self.lanes.queues.jobs, |connection| async move {
            let client = connection.link.client();
            let rows = async {
                Ok(client.query_typed(sql::EMPTY_LOGS, &[(&logs, Type::TEXT_ARRAY)]).await?)
            };
            connection.limited(rows).await
        });
        found.await?.iter().map(|row| column(row, 0)).collect()
    }

    /// Why the pool does not use a server that answers, if that lacks what the process has seen and
    /// no other has been connected to since.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        self.lanes.database.continuity.refusal()
    }

    /// Counts for the host's `/metrics`.
    #[must_use]
    pub fn stats(&self) -> PoolStats {
        let connections = self.lanes.queues.open_connections().len();
        self.lanes.counters.read(connections as u64)
    }

    fn log(&self, name: &str) -> Result<Log, Failure> {
        Log::new(name, Arc::new(self.lanes.database.stats.for_another_journal()))
    }

    async fn try_journal(&self, log: &Arc<Log>, options: &Options) -> SqlResult<PostgresJournal> {
        let to_find = Arc::clone(log);
        let cluster = options.cluster.clone();
        let found = jobs::submit(&self.lanes.queues.jobs, |connection| async move {
            find_or_create(&connection, &to_find, &cluster).await
        });
        found.await?;

        let lanes = Arc::clone(&self.lanes);
        let backend = Arc::new(PooledBackend::new(lanes, Arc::clone(log), options.failure.clone()));
        let database = Arc::clone(&self.lanes.database);
        PostgresJournal::over(backend, database, Arc::clone(log), options).await
    }
}

/// Creates a log unless it exists, which takes one query to find out.
async fn find_or_create(connection: &Connection, log: &Log, cluster: &str) -> SqlResult<()> {
    if exists(connection, log, cluster).await? {
        return Ok(());
    }
    let values = [log.text(), Value::Int(VERSION), Value::Text(cluster.into())];
    connection.change(sql::BEGIN, values).await?;

    // Another cluster may have been first.
    if exists(connection, log, cluster).await? { Ok(()) } else { Err(gone()) }
}

/// Returns true if the log is ready for appends, and fails if it may not be opened.
async fn exists(connection: &Connection, log: &Log, cluster: &str) -> SqlResult<bool> {
    let rows = connection.query(sql::LOG, [log.text()]).await?;
    let Some(row) = rows.first() else { return Ok(false) };

    let first: i64 = column(row, 2)?;
    if first == ERASED {
        let why = format!("the log {:?} is being erased", log.name);
        return Err(Failure::new(FailureKind::Schema, why));
    }
    let found = LogRow { version: column(row, 0)?, cluster: column(row, 1)? };
    schema::check(&log.name, cluster, &found)?;

    // A journal without a pool creates the row of slot 0 in a second step, and may have died first.
    let has_origin: bool = column(row, 3)?;
    Ok(has_origin || first > 1)
}
