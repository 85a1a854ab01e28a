//! The journal: the shared client over the tables of a database.

use std::sync::Arc;
use std::time::Duration;

use journal::remote::{Client, Remote};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::address::Address;
use crate::backend::PostgresBackend;
use crate::database::{Database, Options};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Guarantee;
use crate::lifetime::Lifetime;
use crate::link::Link;
use crate::schema;
use crate::stats::Stats;

/// The pause between two attempts to reach the server at the start.
const PAUSE: Duration = Duration::from_secs(1);

/// A journal in a PostgreSQL database.
pub struct PostgresJournal {
    database: Arc<Database>,
    client: Client,
    settings: AbortHandle,
}

impl std::fmt::Debug for PostgresJournal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PostgresJournal")
            .field("address", &self.database.address.to_string())
            .field("log", &self.database.log)
            .finish_non_exhaustive()
    }
}

impl Drop for PostgresJournal {
    fn drop(&mut self) {
        self.settings.abort();
    }
}

impl PostgresJournal {
    /// Opens or creates a log. Waits up to [`Options::open_timeout`] for an unreachable or
    /// read-only server.
    ///
    /// # Errors
    /// On a timeout, or if an operator must act first; the text says how.
    pub async fn open(address: Address, options: Options) -> Result<Self, Failure> {
        let database = Arc::new(Database::new(address, options)?);
        let link = connect_with_retry(&database).await?;

        let Options { log, cluster, .. } = &database.options;
        let limit = database.options.open_timeout.max(database.options.deadline);
        let connection = link.client();
        let prepared = timeout(limit, schema::prepare(&connection, link.dialect, log, cluster));
        prepared.await.map_err(|_| {
            let why = format!("no answer within {limit:?}; is a synchronous standby missing?");
            Failure::new(
                FailureKind::Unreachable,
                format!("the tables cannot be written to: {why}"),
            )
        })??;
        // The first connection of a new database has found no tables.
        database.record_lifetime(&link).await?;

        let options = journal::remote::Options {
            deadline: database.options.deadline,
            appends_from: database.options.appends_from.clone(),
            failure: database.options.failure.clone(),
        };
        let stats = Arc::clone(&database.stats.client);
        let backend = Arc::new(PostgresBackend::new(Arc::clone(&database), link));
        let client = Client::open(Arc::<PostgresBackend>::clone(&backend), stats, options)
            .await
            .map_err(|error| {
                Failure::new(FailureKind::Unreachable, format!("the log cannot be read: {error}"))
            })?;

        let monitor = backend.monitor_settings();
        let monitor =
            database.options.failure.guard_task("the check of PostgreSQL's settings", monitor);
        let settings = tokio::spawn(monitor).abort_handle();
        Ok(Self { database, client, settings })
    }

    /// The guarantee of the server's last known settings.
    #[must_use]
    pub fn guarantee(&self) -> Guarantee {
        self.database.guarantee()
    }

    /// [`Guarantee::survives_a_machine`], cheap enough for the commit path.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.database.is_replicated()
    }

    /// The life of the server that the newest connection has reached; `None` for a compatible
    /// database.
    #[must_use]
    pub fn lifetime(&self) -> Option<Lifetime> {
        *self.database.lifetime.lock()
    }

    /// From now on, appends go only to a server with the tables and the timeline of `lifetime`. On
    /// another they have no outcome until this is called again.
    pub fn append_only_to(&self, lifetime: Lifetime) {
        *self.database.admitted.lock() = Some(lifetime);
    }

    /// Counts for `/metrics`.
    #[must_use]
    pub fn stats(&self) -> Arc<Stats> {
        Arc::clone(&self.database.stats)
    }
}

impl Remote for PostgresJournal {
    fn client(&self) -> &Client {
        &self.client
    }
}

/// The first connection, as soon as the server can be reached.
async fn connect_with_retry(database: &Arc<Database>) -> Result<Link, Failure> {
    let began = Instant::now();
    let mut logged = String::new();
    loop {
        let failure = match database.connect().await {
            Ok(link) => return Ok(link),
            Err(failure) => failure,
        };
        if !failure.is_transient() || began.elapsed() + PAUSE > database.options.open_timeout {
            return Err(failure);
        }
        if failure.text != logged {
            let address = &database.address;
            tracing::warn!(%address, why = %failure, "waiting for the journal's database");
            logged.clone_from(&failure.text);
        }
        sleep(PAUSE).await;
    }
}
