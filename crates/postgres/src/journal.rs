//! The journal: the shared client over the tables of a database.

use std::sync::Arc;

use address::postgres::Address;
use boxed::boxed;
use journal::remote::{Backend, Client, Remote, Role};
use journal::{Continuation, Evidence, JournalError};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::backend::PostgresBackend;
use crate::database::{Connected, Database, Options};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Guarantee;
use crate::lifetime::Lifetime;
use crate::log::Log;
use crate::schema;
use crate::stats::Stats;

/// A journal in a PostgreSQL database.
pub struct PostgresJournal {
    database: Arc<Database>,
    log: Arc<Log>,
    client: Client,
    /// The task that watches the servers. A pool has one for all its journals.
    monitor: Option<AbortHandle>,
}

impl std::fmt::Debug for PostgresJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PostgresJournal")
            .field("address", &self.database.address.to_string())
            .field("log", &self.log.name)
            .finish_non_exhaustive()
    }
}

impl Drop for PostgresJournal {
    fn drop(&mut self) {
        if let Some(monitor) = &self.monitor {
            monitor.abort();
        }
    }
}

impl PostgresJournal {
    /// Opens or creates a log. Waits up to [`Options::open_timeout`] for an unreachable or
    /// read-only server.
    ///
    /// # Errors
    /// On a timeout, or if an operator must act first; the text says how.
    #[boxed]
    pub async fn open(address: Address, options: Options) -> Result<Self, Failure> {
        let database = Arc::new(Database::new(address, options));
        let log = Arc::new(Log::new(&database.options.log, Arc::clone(&database.stats))?);
        database.open_with_retry(|| Self::try_open(Arc::clone(&database), Arc::clone(&log))).await
    }

    /// Each step can be repeated, wherever an earlier attempt has lost its connection.
    async fn try_open(database: Arc<Database>, log: Arc<Log>) -> Result<Self, Failure> {
        let options = &database.options;
        let question = |client: Arc<tokio_postgres::Client>| async move {
            let is_prepared = schema::is_prepared(&client, &options.log, &options.cluster);
            timeout(options.deadline, is_prepared).await.unwrap_or(false)
        };
        let Connected { mut link, mut second, answer: is_prepared } =
            database.connect_and_ask(Role::Read, question).await?;

        if !is_prepared {
            let client = link.client();
            let writes = schema::prepare(&client, link.dialect, &log.name, &options.cluster);
            database.prepare(writes).await?;
        }
        database.complete_lifetime(&mut link).await?;
        if let Some(second) = &mut second {
            second.lifetime = second.lifetime.or(link.lifetime);
        }

        let backend = PostgresBackend::new(Arc::clone(&database), Arc::clone(&log), link, second);
        let backend = Arc::new(backend);
        let for_client = Arc::<PostgresBackend>::clone(&backend);
        let mut journal = Self::over(for_client, Arc::clone(&database), log, options).await?;

        let monitor = backend.monitor();
        let monitor = options.failure.guard_task("the check of PostgreSQL's settings", monitor);
        journal.monitor = Some(tokio::spawn(monitor).abort_handle());
        Ok(journal)
    }

    /// Starts the client of a log that exists.
    pub(crate) async fn over(
        backend: Arc<dyn Backend>,
        database: Arc<Database>,
        log: Arc<Log>,
        options: &Options,
    ) -> Result<Self, Failure> {
        let options = journal::remote::Options {
            deadline: database.options.deadline,
            appends_from: options.appends_from.clone(),
            failure: options.failure.clone(),
        };
        let stats = Arc::clone(&log.stats.client);
        let client = Client::open(backend, stats, options).await.map_err(|error| {
            let kind = match error {
                JournalError::Damaged(_) => FailureKind::Schema,
                _ => FailureKind::Unreachable,
            };
            Failure::new(kind, format!("the log cannot be read: {error}"))
        })?;
        database.continuity.follow(Arc::clone(&log.seen));
        Ok(Self { database, log, client, monitor: None })
    }

    /// The guarantee of the server's last known settings.
    #[must_use]
    pub fn guarantee(&self) -> Guarantee {
        self.database.guarantee()
    }

    /// The life of the server that the newest connection has reached; `None` for a compatible
    /// database.
    #[must_use]
    pub fn lifetime(&self) -> Option<Lifetime> {
        self.database.continuity.present()
    }

    /// Whether the server's `present` life has all that any process has had acknowledged in an
    /// `earlier` one. Does not block.
    #[must_use]
    pub fn continuation(
        &self,
        earlier: Lifetime,
        present: Lifetime,
        evidence: Evidence,
    ) -> Continuation {
        self.database.continuity.continuation(earlier, present, evidence)
    }

    /// From now on, appends go only to a server with the tables and the timeline of `lifetime`. On
    /// another they have no outcome until this is called again. The first call also makes the
    /// process send heartbeats.
    pub fn append_only_to(&self, lifetime: Lifetime) {
        self.log.admitted.send_replace(Some(lifetime));
    }

    /// Counts for `/metrics`.
    #[must_use]
    pub fn stats(&self) -> Arc<Stats> {
        Arc::clone(&self.log.stats)
    }
}

impl Remote for PostgresJournal {
    fn client(&self) -> &Client {
        &self.client
    }
}
