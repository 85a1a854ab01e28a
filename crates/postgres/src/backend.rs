//! The backend of a journal that has connections of its own, one for each role.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::{BoxFuture, join4};
use futures::{FutureExt, TryFutureExt};
use journal::remote::{
    self, Backend, BatchResult, Created, Limits, ReadBatch, Response, Retry, Role, Session, Stored,
    TimeoutRange,
};
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::connection::Connection;
use crate::database::{Database, inline_limit};
use crate::entries;
use crate::failure::Failure;
use crate::guarantee::Dialect;
use crate::heartbeats;
use crate::link::Link;
use crate::log::Log;
use crate::log_session::{LogSession, Route};
use crate::lookout::Spare;
use crate::query::{SqlResult, Value};
use crate::records::CHUNK;
use crate::scouts;
use crate::witnesses::Witnesses;

/// The time after which a connection that used to answer quickly is given up. A new one takes many
/// round trips, so dropping a connection whose latency has risen to a second or two would turn a
/// slow database into an absent one.
pub(crate) const FIRST_TIMEOUT: Duration = Duration::from_millis(2500);

/// The question that follows the error of a request without an answer.
pub(crate) const TIMEOUT_ADVICE: &str = "is a synchronous standby missing, or the server cut off?";

/// Concurrent chunk uploads per object.
const UPLOADS: usize = 4;

/// The most chunks that are read ahead: 16 MiB.
const DOWNLOADS: usize = 64;

/// The connections that are kept ready on a standby while the primary is silent: one for each role.
const SPARES: usize = 3;

/// How long a connection for appends waits for the member to admit its server. That usually takes
/// less time than a new connection would.
const ADMISSION_WAIT: Duration = Duration::from_secs(1);

/// A log in a database.
pub(crate) struct PostgresBackend {
    database: Arc<Database>,
    log: Arc<Log>,
    dialect: Dialect,
    /// The connection over which the log was opened, for the first reads.
    first: Mutex<Option<Link>>,
    /// The connection that was opened beside it, for the first background work.
    second: Mutex<Option<Spare>>,
    /// The read connection, which is also used to recheck the server's settings.
    reading: Mutex<Weak<Connection>>,
    witnesses: Arc<Witnesses>,
}

impl PostgresBackend {
    pub(crate) fn new(
        database: Arc<Database>,
        log: Arc<Log>,
        first: Link,
        second: Option<Link>,
    ) -> Self {
        Self {
            database,
            log,
            dialect: first.dialect,
            first: Mutex::new(Some(first)),
            second: Mutex::new(second.map(Spare::new)),
            reading: Mutex::default(),
            witnesses: Arc::default(),
        }
    }

    async fn open(&self, role: Role) -> Result<Arc<Connection>, Failure> {
        let ready = match role {
            Role::Read => self.first.lock().take(),
            Role::Background => self.second.lock().take().and_then(Spare::into_fresh),
            Role::Append => None,
        };
        let link = match ready {
            Some(link) => link,
            None => self.database.connect(role).await?,
        };

        // Reads may go to a promoted or restored server, because the member checks it by reading.
        if role == Role::Append && timeout(ADMISSION_WAIT, self.log.admission(&link)).await.is_err()
        {
            self.log.check_admitted(&link)?;
        }

        let connection = Arc::new(Connection::new(Arc::clone(&self.database), link, role));
        if role == Role::Read {
            *self.reading.lock() = Arc::downgrade(&connection);
        }
        Ok(connection)
    }

    /// Rechecks the server's settings and standbys, looks out for a failover, and sends
    /// heartbeats. Never ends.
    pub(crate) async fn monitor(self: Arc<Self>) {
        let database = &self.database;
        let reading = || self.reading.lock().upgrade().filter(|reading| reading.is_open());
        let scouts = scouts::run(database, SPARES);
        let witnesses = self.witnesses.maintain(database, reading);

        // Only a member admits a server. A client that merely looks at a log writes nothing.
        let heartbeats = async {
            drop(self.log.admitted.subscribe().wait_for(Option::is_some).await);
            heartbeats::run(database).await;
        };
        join4(monitor_settings(database, reading), scouts, witnesses, heartbeats).await;
    }
}

impl Backend for PostgresBackend {
    fn connect(&self, role: Role) -> BoxFuture<'_, Result<Arc<dyn Session>, remote::Failure>> {
        async move {
            let explain = |failure: Failure| self.log.seen.explain(failure.into());
            let connection = self.open(role).await.map_err(explain)?;
            let route = OwnConnection { connection, witnesses: Arc::clone(&self.witnesses) };
            let session: Arc<dyn Session> =
                Arc::new(LogSession { log: Arc::clone(&self.log), route });
            Ok(session)
        }
        .boxed()
    }

    fn distance(&self) -> Duration {
        self.database.distance()
    }

    fn doubt_server(&self) {
        self.database.doubt_primary();
    }

    fn failover(&self) -> BoxFuture<'_, ()> {
        self.database.lookout.failover().boxed()
    }

    fn background_turn(&self) -> BoxFuture<'_, ()> {
        self.log.pace.turn().boxed()
    }

    fn limits(&self) -> Limits {
        limits(&self.database, self.dialect)
    }
}

/// The route of a session that has a connection to itself.
struct OwnConnection {
    connection: Arc<Connection>,
    witnesses: Arc<Witnesses>,
}

impl Route for OwnConnection {
    const VACUUMS: bool = true;

    fn is_open(&self) -> bool {
        self.connection.is_open()
    }

    fn append(&self, log: &Arc<Log>, entry: Stored, before: Value) -> Response<Created> {
        // Send now instead of on first poll, so that statements keep the order of the calls.
        let answer = entries::append(&self.connection, log, entry, before);
        async move { Ok(answer.await?) }.boxed()
    }

    fn read_batch(&self, log: &Arc<Log>, batch: ReadBatch) -> Response<BatchResult> {
        let log = Arc::clone(log);
        let connection = Arc::clone(&self.connection);
        let witnesses = Arc::clone(&self.witnesses);
        async move {
            let result = async {
                let witnessed = witnesses.tails(&connection, &[(&log, &batch)]).await;
                match witnessed.and_then(|mut results| results.pop()) {
                    Some(result) => Ok(result),
                    None => entries::read_batch(&connection, &log, batch).await,
                }
            };
            let result = connection.unless_replaced(result).await;
            result.inspect_err(|_| connection.set_broken()).map_err(Failure::of_read)
        }
        .boxed()
    }

    /// The server answers in order, so a batch that follows does not delay this.
    fn ping(&self) -> Response<Duration> {
        Arc::clone(&self.connection).ping().map_err(Failure::of_read).boxed()
    }

    /// Dropping the future abandons the work.
    fn run<T, F>(&self, work: impl FnOnce(Arc<Connection>) -> F + Send + 'static) -> Response<T>
    where
        T: Send + 'static,
        F: Future<Output = SqlResult<T>> + Send + 'static,
    {
        let answer = work(Arc::clone(&self.connection));
        async move { Ok(answer.await?) }.boxed()
    }
}

/// The limits of a journal with connections of its own.
pub(crate) fn limits(database: &Database, dialect: Dialect) -> Limits {
    let options = &database.options;
    Limits {
        slots: i64::MAX.cast_unsigned(),
        inline: inline_limit(dialect),
        chunk: CHUNK,
        uploads: UPLOADS,
        downloads: DOWNLOADS,
        appends: options.pipeline.max(1),
        append_within: FIRST_TIMEOUT,
        one_instant: true,
        batch_interval: database.address.barrier_interval,
        batch_timeout: TimeoutRange { min: FIRST_TIMEOUT, max: options.deadline },
        batch_advice: TIMEOUT_ADVICE,
        // A hung connection is dropped without cancelling, so the server finishes the statement.
        retry: Retry { within: options.deadline, deadline: options.deadline * 3 },
        remove_every: None,
    }
}

/// Rechecks the server's settings periodically and after each configuration reload, over an open
/// connection. Without one there is nothing to do, because a new connection checks them itself.
pub(crate) async fn monitor_settings(
    database: &Database,
    open_connection: impl Fn() -> Option<Arc<Connection>>,
) {
    let mut every = interval(database.options.recheck_interval);
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    every.reset();
    loop {
        tokio::select! {
            _ = every.tick() => {}
            () = database.reconfigured.notified() => every.reset(),
        }
        let Some(connection) = open_connection() else { continue };
        let looked =
            timeout(database.options.deadline, database.recheck_settings(&connection.link));
        if !matches!(looked.await, Ok(Ok(()))) {
            connection.set_broken();
        }
    }
}
