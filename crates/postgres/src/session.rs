//! Sets up a PostgreSQL session, and verifies that later statements still run in it.
//!
//! "The statement succeeded" means "the write is on the standbys" only under conditions that the
//! server does not keep by itself:
//!
//! * The session must commit synchronously, and no timeout may end its wait for the standbys. The
//!   defaults of a role or a database can say otherwise, so [`settings`] overrides them.
//! * Statements must run in the session that has those settings. A pooler may move them, so the
//!   session has a random [`Identity`], which appends and barriers check.
//! * The standbys must still be configured. Removing them releases all waiting commits without a
//!   warning, which `durability=standby` must not accept: see [`Session::confirm_standby`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use address::postgres::{Durability, Timeouts};
use futures::FutureExt;
use futures::future::{BoxFuture, join, join_all, ready};
use journal::{Nonce, Slot};
use parking_lot::Mutex;
use rand::RngExt;
use tokio::time::Instant;
use tokio_postgres::Client;

use crate::barrier::{Barrier, Identity, Passed, Supported};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::{Server, is_postgres};
use crate::managed::Service;
use crate::query::{SqlResult, Value, column, nonce_of, query};
use crate::requirements;
use crate::statement::Statement;
use crate::statements as sql;

/// The maximum interval between full barriers on an idle log.
const MAX_BARRIER_INTERVAL: Duration = Duration::from_secs(10);

/// From this round trip on, a session is far from its server, and saves round trips instead of
/// transaction ids. It cannot take more than a hundred of them a second.
pub(crate) const FAR: Duration = Duration::from_millis(10);

/// The settings that let the parameters of statements into the server's log.
const VALUE_SETTINGS: [&str; 3] =
    ["log_parameter_max_length", "auto_explain.log_parameter_max_length", "pgaudit.log_parameter"];

/// The last row of a log.
pub(crate) struct LastEntry {
    pub(crate) slot: Slot,
    pub(crate) nonce: Nonce,
}

/// The session of one connection. Clones share its state.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) identity: Identity,
    /// False for a managed service, whose storage may be elsewhere.
    pub(crate) has_own_disk: bool,
    /// `None` if the server lacks the function that writes one.
    barrier: Option<Barrier>,
    /// With `durability=standby`, runs after each append and barrier.
    check: Option<Statement>,
    /// When the session read the server's configuration files last, as far as known.
    configured: Arc<Mutex<String>>,
    /// Set when `configured` changes, until [`Self::take_reconfigured`] is called.
    changed: Arc<AtomicBool>,
    /// The time at which the last barrier returned.
    last_barrier: Arc<Mutex<Option<Instant>>>,
    /// The quickest answer so far.
    distance: Arc<Mutex<Duration>>,
}

/// A session that has been given its identity and its settings.
pub(crate) struct Settled {
    identity: Identity,
    barrier: Supported,
}

impl Settled {
    /// Sends all statements together, at the first poll, before anything is known of the server. On
    /// a compatible database they fail or change nothing that matters.
    pub(crate) async fn request(client: &Client, timeouts: &Timeouts) -> SqlResult<Self> {
        let identity = format!("{:032x}", rand::rng().random::<u128>());
        let settings = settings(&identity, timeouts);
        let (set, granted, (), barrier) = futures::join!(
            client.batch_execute(&settings),
            requirements::check_grant(client),
            hide_values(client),
            Supported::ask(client)
        );
        set?;
        granted?;
        Ok(Self { identity: Identity(identity.into()), barrier })
    }
}

impl Session {
    /// The session on a server that has turned out to be PostgreSQL, `distance` away.
    pub(crate) fn new(
        settled: Settled,
        server: &Server,
        durability: Durability,
        distance: Duration,
    ) -> SqlResult<Self> {
        requirements::check_version(server.version);
        Ok(Self {
            identity: settled.identity,
            has_own_disk: server.service == Service::Unknown,
            barrier: Barrier::new(settled.barrier, server)?,
            check: (durability == Durability::Standby).then(|| sql::CONFIGURED.statement()),
            configured: Arc::new(Mutex::new(server.configured.clone())),
            changed: Arc::default(),
            last_barrier: Arc::default(),
            distance: Arc::new(Mutex::new(distance)),
        })
    }

    /// Notes the time of an answer. The first may have been slow for other reasons than distance.
    pub(crate) fn note_answer(&self, took: Duration) {
        let mut distance = self.distance.lock();
        *distance = took.min(*distance);
    }

    pub(crate) fn distance(&self) -> Duration {
        *self.distance.lock()
    }

    pub(crate) fn is_far(&self) -> bool {
        self.distance() >= FAR
    }

    /// Returns true if the configuration was reloaded since the last call.
    pub(crate) fn take_reconfigured(&self) -> bool {
        self.changed.swap(false, Ordering::Relaxed)
    }

    /// True if the last barrier, or else the set-up, has found this time of the configuration.
    pub(crate) fn is_configured_at(&self, time: &str) -> bool {
        *self.configured.lock() == time
    }

    pub(crate) fn had_barrier_within(&self, time: Duration) -> bool {
        self.last_barrier.lock().is_some_and(|at| at.elapsed() <= time)
    }

    fn note_configuration(&self, now: String) {
        let mut configured = self.configured.lock();
        if *configured != now {
            *configured = now;
            self.changed.store(true, Ordering::Relaxed);
        }
    }

    /// Sends a barrier now; see [`Barrier`].
    pub(crate) fn barrier(&self, client: &Arc<Client>) -> BoxFuture<'static, SqlResult<()>> {
        let Some(barrier) = &self.barrier else { return ready(Ok(())).boxed() };
        let before = self.configured.lock().clone();
        let sent = Instant::now();
        let (passed, confirmation) = if self.is_far() {
            (barrier.commit(client, &self.identity), Some(self.confirm_standby(client)))
        } else {
            (barrier.pass(client, &self.identity), None)
        };
        let session = self.clone();
        let client = Arc::clone(client);
        async move {
            let Passed { configured, by_commit } = passed.await?;
            session.note_answer(sent.elapsed());

            // The standbys were checked under the old configuration. Under a new one, the barrier
            // may have passed only because it no longer waits for any.
            let is_same = before == configured;
            session.note_configuration(configured);
            if session.check.is_some() && !is_same {
                return Err(changed());
            }

            // A commit reports the configuration from before its wait, so it cannot show a reload
            // that has ended the wait. A polled record reports the one under which it passed.
            if by_commit {
                confirmation.unwrap_or_else(|| session.confirm_standby(&client)).await?;
            }

            *session.last_barrier.lock() = Some(Instant::now());
            Ok(())
        }
        .boxed()
    }

    /// With `durability=standby`, checks that commits so far have waited for a standby. Removing
    /// the standby from the configuration silently releases waiting commits, but the session
    /// reloads the configuration before its next statement. So an unchanged load time in a
    /// statement *after* the commit rules that out. The statement is sent now.
    pub(crate) fn confirm_standby(
        &self,
        client: &Arc<Client>,
    ) -> BoxFuture<'static, SqlResult<()>> {
        let Some(check) = &self.check else { return ready(Ok(())).boxed() };
        let identity = self.identity.clone();
        let before = self.configured.lock().clone();
        let asked = query(Arc::clone(client), check, []);
        async move {
            let now = identity.check(&asked.await?)?;
            if now == before { Ok(()) } else { Err(changed()) }
        }
        .boxed()
    }

    /// Returns the last entry without a barrier, for polls that may lag. The row need not be
    /// durable, so it may only be compared, never applied.
    ///
    /// Returns `None` if the caller must read with a barrier: one is due, the configuration has
    /// changed, the log is sealed, or commits are waiting for a standby.
    pub(crate) async fn last_entry(
        &self,
        client: &Arc<Client>,
        last: &Statement,
        log: Value,
    ) -> SqlResult<Option<LastEntry>> {
        // A former primary would answer "nothing new" for ever. A barrier now and then exposes it.
        if !self.had_barrier_within(MAX_BARRIER_INTERVAL) {
            return Ok(None);
        }

        let rows = query(Arc::clone(client), last, [log]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        if self.identity.check(&rows)? != *self.configured.lock() {
            return Ok(None);
        }

        let slot = column::<Option<i64>>(row, 2)?.and_then(|slot| u64::try_from(slot).ok());
        let Some(slot) = slot else { return Ok(None) };
        Ok(Some(LastEntry { slot: Slot(slot), nonce: nonce_of(row, 3)? }))
    }

    /// Refuses a server that runs this session's statements elsewhere.
    pub(crate) async fn check_identity(&self, client: &Client) -> SqlResult<()> {
        let statement = "SELECT current_setting('meridian.session', true), ''";
        self.identity.check(&client.query_typed(statement, &[]).await?).map(drop)
    }
}

fn changed() -> Failure {
    let why = "the server's configuration was read again meanwhile, and commits may not have \
               waited for a standby";
    Failure::new(FailureKind::Ambiguous, why)
}

/// Returns SQL that sets the session's identity, and those of these settings that the server has:
///
/// * `synchronous_commit`: a commit waits until the standbys have flushed it, or applied it if the
///   operator asks for that.
/// * The timeouts: none may interrupt a wait for the standbys, or end the session.
/// * `client_min_messages`: the warning about an interrupted wait must reach the client.
/// * `default_transaction_isolation`: a slot that another member takes meanwhile is then a plain
///   conflict, not a serialization failure.
/// * `enable_seqscan` and `jit`: every statement is a short look-up in an index.
/// * `log_parameter_max_length_on_error`: keys and values stay out of error messages.
/// * The keepalives: the server ends the session of a member that has vanished.
///
/// A compatible database gets none of them. It may need its own isolation level.
fn settings(identity: &str, timeouts: &Timeouts) -> String {
    let idle = timeouts.idle.as_secs();
    let interval = timeouts.interval.as_secs();
    let count = timeouts.count;
    let is_postgres = is_postgres();
    format!(
        "SELECT set_config('meridian.session', '{identity}', false) WHERE {is_postgres}; \
         SELECT set_config(name, value, false) FROM (VALUES \
         ('client_min_messages', 'warning'), ('statement_timeout', '0'), ('lock_timeout', '0'), \
         ('idle_session_timeout', '0'), ('transaction_timeout', '0'), \
         ('idle_in_transaction_session_timeout', '0'), \
         ('default_transaction_isolation', 'read committed'), \
         ('enable_seqscan', 'off'), ('jit', 'off'), ('log_parameter_max_length_on_error', '0'), \
         ('tcp_keepalives_idle', '{idle}'), ('tcp_keepalives_interval', '{interval}'), \
         ('tcp_keepalives_count', '{count}'), ('synchronous_commit', \
         CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' \
         ELSE 'on' END)\
         ) AS wanted (name, value) JOIN pg_settings USING (name) WHERE {is_postgres}"
    )
}

/// Keeps statement parameters, which hold the cluster's keys and values, out of the server's log.
/// If the role may not, logs the remedy once, and once more if the server does log them.
pub(crate) async fn hide_values(client: &Client) {
    static WARNED: AtomicBool = AtomicBool::new(false);
    static INFORMED: AtomicBool = AtomicBool::new(false);

    // Each setting has a statement of its own, because the role may lack the right to some. The
    // query behind them finds those. Boolean settings accept 0 too.
    let hide = VALUE_SETTINGS.map(|name| {
        format!(
            "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = '{name}' AND \
             setting NOT IN ('0', 'off')"
        )
    });
    let hidden = join_all(hide.iter().map(|hide| client.batch_execute(hide)));
    let (_, remaining) = join(hidden, client.query_typed(sql::LOGS_VALUES, &[])).await;

    let Ok(rows) = remaining else { return };
    for row in rows {
        let (Ok(name), Ok(logs)) = (row.try_get::<_, String>(0), row.try_get::<_, bool>(1)) else {
            continue;
        };
        let hidden = if name == "pgaudit.log_parameter" { "off" } else { "0" };
        let reported = if logs { &WARNED } else { &INFORMED };
        if reported.swap(true, Ordering::Relaxed) {
            continue;
        }

        let role = row.try_get::<_, String>(2).unwrap_or_default();
        let remedy = format!("ALTER ROLE {role} SET {name} = {hidden}");
        if logs {
            tracing::warn!(
                remedy,
                "the database writes keys and values into its log: run this as its administrator"
            );
        } else {
            tracing::info!(
                remedy,
                "keys and values would appear in the database's log if it logged statements"
            );
        }
    }
}
