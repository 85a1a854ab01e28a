//! The primitives of the shared client on PostgreSQL: one statement each, or a few that are sent
//! together.

use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use journal::remote::{
    self, Backend, BatchResult, Created, EntryId, Expected, Key, Limits, Owner, ReadBatch, Record,
    RecordKind, Response, Retry, Role, Session, Stored, TimeoutRange,
};
use journal::{Nonce, Slot};
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::connection::Connection;
use crate::database::{Database, inline_limit};
use crate::failure::Failure;
use crate::guarantee::Dialect;
use crate::link::Link;
use crate::query::Value;
use crate::{entries, records, removal};

/// The time after which a connection that used to answer quickly is given up. A new one takes many
/// round trips, so dropping a connection whose latency has risen to a second or two would turn a
/// slow database into an absent one.
const FIRST_TIMEOUT: Duration = Duration::from_millis(2500);
/// Bytes of a chunk.
const CHUNK: usize = 256 << 10;

/// Concurrent chunk uploads per object.
const UPLOADS: usize = 4;

/// A log in a database.
pub(crate) struct PostgresBackend {
    database: Arc<Database>,
    dialect: Dialect,
    /// The connection over which the log was opened, for the first reads.
    first: Mutex<Option<Link>>,
    /// The read connection, which is also used to recheck the server's settings.
    reading: Mutex<Weak<Connection>>,
}

impl PostgresBackend {
    pub(crate) fn new(database: Arc<Database>, first: Link) -> Self {
        Self {
            database,
            dialect: first.dialect,
            first: Mutex::new(Some(first)),
            reading: Mutex::default(),
        }
    }

    async fn open(&self, role: Role) -> Result<Arc<Connection>, Failure> {
        let first = if role == Role::Read { self.first.lock().take() } else { None };
        let link = match first {
            Some(link) => link,
            None => self.database.connect().await?,
        };

        // Reads may go to a promoted or restored server, because the member checks it by reading.
        if role == Role::Append {
            self.database.check_admitted(&link)?;
        }

        let connection = Arc::new(Connection::new(Arc::clone(&self.database), link, role).await?);
        if role == Role::Read {
            *self.reading.lock() = Arc::downgrade(&connection);
        }
        Ok(connection)
    }

    /// Rechecks the server's settings periodically and after each configuration reload.
    pub(crate) async fn monitor_settings(self: Arc<Self>) {
        let database = &self.database;
        let mut every = interval(database.options.recheck_interval);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        every.reset();
        loop {
            tokio::select! {
                _ = every.tick() => {}
                () = database.reconfigured.notified() => every.reset(),
            }
            let reading = self.reading.lock().upgrade().filter(|reading| reading.is_open());
            let Some(reading) = reading else { continue };
            let looked =
                timeout(database.options.deadline, database.recheck_settings(&reading.link));
            if !matches!(looked.await, Ok(Ok(()))) {
                reading.set_broken();
            }
        }
    }
}

impl Backend for PostgresBackend {
    fn connect(&self, role: Role) -> BoxFuture<'_, Result<Arc<dyn Session>, remote::Failure>> {
        async move {
            let session: Arc<dyn Session> = Arc::new(LogSession(self.open(role).await?));
            Ok(session)
        }
        .boxed()
    }

    fn limits(&self) -> Limits {
        let options = &self.database.options;
        Limits {
            slots: i64::MAX.cast_unsigned(),
            inline: inline_limit(self.dialect),
            chunk: CHUNK,
            uploads: UPLOADS,
            appends: options.pipeline.max(1),
            append_within: FIRST_TIMEOUT,
            one_instant: true,
            batch_interval: self.database.address.barrier_interval,
            batch_timeout: TimeoutRange { min: FIRST_TIMEOUT, max: options.deadline },
            batch_advice: "is a synchronous standby missing, or the server cut off?",
            // A hung connection is dropped without cancelling, so the server finishes the
            // statement.
            retry: Retry { within: options.deadline, deadline: options.deadline * 3 },
            remove_every: None,
        }
    }
}

/// A session of the shared client.
struct LogSession(Arc<Connection>);

impl LogSession {
    /// Runs `work` on the connection. Dropping the future abandons it.
    fn run<T: Send + 'static, F>(&self, work: impl FnOnce(Arc<Connection>) -> F) -> Response<T>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let answer = work(Arc::clone(&self.0));
        async move { Ok(answer.await?) }.boxed()
    }
}

impl Session for LogSession {
    fn is_open(&self) -> bool {
        self.0.is_open()
    }

    fn append(&self, entry: Stored, expected: Expected) -> Response<Created> {
        // One statement checks the predecessor and creates the slot, so the older entry adds
        // nothing.
        let before = match expected.predecessor {
            // The row of slot 0 is created with the log, and has an empty nonce.
            EntryId { slot: Slot(0), .. } => Value::Bytes(Bytes::new()),
            EntryId { nonce: Some(nonce), .. } => nonce.into(),
            // The row before the first slot is never removed, so there is always a nonce.
            EntryId { nonce: None, .. } => return async { Ok(Created::Nothing) }.boxed(),
        };

        // Send now instead of on first poll, so that statements keep the order of the calls.
        let answer = entries::append(&self.0, entry, before);
        async move { Ok(answer.await?) }.boxed()
    }

    fn read_batch(&self, batch: ReadBatch) -> Response<BatchResult> {
        self.run(|connection| async move {
            entries::read_batch(&connection, batch).await.inspect_err(|_| connection.set_broken())
        })
    }

    fn trim(&self, first: Slot) -> Response<()> {
        self.run(move |connection| async move { removal::trim(&connection, first.0).await })
    }

    fn remove(&self) -> Response<bool> {
        self.run(|connection| async move { removal::remove(&connection).await })
    }

    fn put_chunk(&self, owner: Owner, number: u64, bytes: Bytes) -> Response<()> {
        self.run(move |connection| async move {
            records::put_chunk(&connection, owner, number, bytes).await
        })
    }

    fn chunk(&self, owner: Owner, number: u64) -> Response<Option<Bytes>> {
        self.run(move |connection| async move { records::chunk(&connection, owner, number).await })
    }

    fn delete_chunks(&self, owner: Owner, numbers: Range<u64>) -> Response<()> {
        self.run(move |connection| async move {
            records::delete_chunks(&connection, owner, numbers).await
        })
    }

    fn lowest_chunk(&self, upload: Nonce) -> Response<Option<u64>> {
        self.run(move |connection| async move { records::lowest_chunk(&connection, upload).await })
    }

    fn create_record(&self, record: Record) -> Response<bool> {
        self.run(|connection| async move { records::create_record(&connection, record).await })
    }

    fn record(&self, key: Key) -> Response<Option<Record>> {
        self.run(|connection| async move { records::record(&connection, key).await })
    }

    fn records(&self, kind: RecordKind) -> Response<Vec<Record>> {
        self.run(move |connection| async move { records::records(&connection, kind).await })
    }

    fn replace_record(&self, record: Record) -> Response<bool> {
        self.run(|connection| async move { records::replace_record(&connection, record).await })
    }

    fn delete_record(&self, key: Key) -> Response<()> {
        self.run(|connection| async move { records::delete_record(&connection, &key).await })
    }

    fn sync(&self) -> Response<()> {
        self.run(|connection| async move { connection.limited(connection.link.barrier()).await })
    }
}
