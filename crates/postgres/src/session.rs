//! Sets up a PostgreSQL session and verifies that later statements still run in it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use journal::Nonce;
use parking_lot::Mutex;
use rand::Rng;
use tokio::time::Instant;
use tokio_postgres::{Client, Statement};

use crate::address::Timeouts;
use crate::barrier::{Barrier, Identity};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::{Durability, Server};
use crate::query::{SqlResult, Value, column, nonce_of, query};
use crate::requirements;
use crate::statements::{self as sql, prepare};

/// The maximum interval between full barriers on an idle log.
const MAX_BARRIER_INTERVAL: Duration = Duration::from_secs(10);

/// The session of one connection.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) identity: Identity,
    barrier: Option<Barrier>,
    /// With `durability=standby`, runs after each append and barrier.
    check: Option<Statement>,
    /// When the session read the server's configuration files last, as far as known.
    configured: Arc<Mutex<String>>,
    changed: Arc<AtomicBool>,
    /// The time at which the last barrier returned.
    last_barrier: Arc<Mutex<Option<Instant>>>,
}

impl Session {
    pub(crate) async fn set_up(
        client: &Client,
        server: &Server,
        timeouts: &Timeouts,
        durability: Durability,
    ) -> SqlResult<Self> {
        let mark = format!("{:032x}", rand::rng().random::<u128>());
        client.batch_execute(&settings(&mark, timeouts)).await?;
        requirements::check(client, server.version).await?;
        hide_values(client).await;
        let check = match durability {
            Durability::Standby => Some(prepare(client, sql::CONFIGURED).await?),
            _ => None,
        };
        Ok(Self {
            identity: Identity(mark.into()),
            barrier: Barrier::prepare(client, server).await?,
            check,
            configured: Arc::new(Mutex::new(server.configured.clone())),
            changed: Arc::default(),
            last_barrier: Arc::default(),
        })
    }

    /// Returns true if the configuration was reloaded since the last call.
    pub(crate) fn take_reconfigured(&self) -> bool {
        self.changed.swap(false, Ordering::Relaxed)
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
        let passed = barrier.pass(client, &self.identity);
        let (session, client) = (self.clone(), Arc::clone(client));
        async move {
            let (now, by_commit) = passed.await?;
            let same = before == now;
            session.note_configuration(now);
            if session.check.is_some() && !same {
                return Err(changed());
            }
            if by_commit {
                session.confirm_standby(&client).await?;
            }
            *session.last_barrier.lock() = Some(Instant::now());
            Ok(())
        }
        .boxed()
    }

    /// With `durability=standby`, checks that commits so far have waited for a standby. Removing
    /// the standby from the configuration silently releases waiting commits, but the session
    /// reloads the configuration before its next statement.
    pub(crate) fn confirm_standby(
        &self,
        client: &Arc<Client>,
    ) -> BoxFuture<'static, SqlResult<()>> {
        let Some(check) = &self.check else { return ready(Ok(())).boxed() };
        let (identity, before) = (self.identity.clone(), self.configured.lock().clone());
        let asked = query(Arc::clone(client), check, []);
        async move { if identity.check(&asked.await?)? == before { Ok(()) } else { Err(changed()) } }.boxed()
    }

    /// Returns the slot and nonce of the last entry, by [`sql::LAST`], for polls that may lag.
    /// Returns `None` if a barrier is due, the log is sealed, or commits are waiting for a standby.
    pub(crate) async fn last_entry(
        &self,
        client: &Arc<Client>,
        last: &Statement,
        log: Value,
    ) -> SqlResult<Option<(u64, Nonce)>> {
        if self.last_barrier.lock().is_none_or(|at| at.elapsed() > MAX_BARRIER_INTERVAL) {
            return Ok(None);
        }
        let rows = query(Arc::clone(client), last, [log]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        if self.identity.check(&rows)? != *self.configured.lock() {
            return Ok(None);
        }
        let slot = column::<Option<i64>>(row, 2)?.and_then(|slot| u64::try_from(slot).ok());
        slot.map(|slot| Ok((slot, nonce_of(row, 3)?))).transpose()
    }

    /// Refuses a server that runs this session's statements elsewhere.
    pub(crate) async fn check_identity(&self, client: &Client) -> SqlResult<()> {
        let statement = "SELECT current_setting('meridian.session', true), ''";
        self.identity.check(&client.query_typed(statement, &[]).await?).map(drop)
    }
}

fn changed() -> Failure {
    let why = "the server's configuration was read again meanwhile, and commits may not have waited for a standby";
    Failure::new(FailureKind::Ambiguous, why)
}

/// Returns SQL that applies the settings that this server version has. They prevent weaker commits,
/// interrupted waits for standbys, suppressed warnings, sequential scans and orphaned sessions.
fn settings(mark: &str, timeouts: &Timeouts) -> String {
    let idle = timeouts.idle.as_secs();
    let (interval, count) = (timeouts.interval.as_secs(), timeouts.count);
    format!(
        "SELECT set_config('meridian.session', '{mark}', false); \
         SELECT set_config(name, value, false) FROM (VALUES \
         ('client_min_messages', 'warning'), ('statement_timeout', '0'), ('lock_timeout', '0'), \
         ('idle_session_timeout', '0'), ('transaction_timeout', '0'), \
         ('idle_in_transaction_session_timeout', '0'), \
         ('default_transaction_isolation', 'read committed'), \
         ('enable_seqscan', 'off'), ('jit', 'off'), ('log_parameter_max_length_on_error', '0'), \
         ('tcp_keepalives_idle', '{idle}'), ('tcp_keepalives_interval', '{interval}'), \
         ('tcp_keepalives_count', '{count}'), ('synchronous_commit', \
         CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END)\
         ) AS wanted (name, value) JOIN pg_settings USING (name)"
    )
}

/// Keeps statement parameters, which hold the cluster's keys and values, out of the server's log.
/// If the role may not, logs the remedy once, and once more if the server does log them.
pub(crate) async fn hide_values(client: &Client) {
    static LOGGED: [AtomicBool; 2] = [AtomicBool::new(false), AtomicBool::new(false)];
    let Ok(rows) = client.query_typed(sql::LOGS_VALUES, &[]).await else { return };
    for row in rows {
        let (Ok(name), Ok(logs)) = (row.try_get::<_, String>(0), row.try_get::<_, bool>(1)) else {
            continue;
        };
        let hidden = if name == "pgaudit.log_parameter" { "off" } else { "0" };
        let set = client.batch_execute(&format!("SET {name} = {hidden}")).await;
        if set.is_ok() || LOGGED[usize::from(logs)].swap(true, Ordering::Relaxed) {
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
