//! Asks a server what tells its present life from earlier ones: a restore, a promotion or a restart
//! changes the answer.
//!
//! The check for lost entries needs a member that remembers one. If all such members died with the
//! database, nothing contradicts the shortened log, and its revisions would be given out again. The
//! [`Lifetime`] is the remaining evidence that a loss *may* have happened:
//!
//! | what has happened | what changes |
//! |---|---|
//! | a dump was restored, or the tables were copied elsewhere | `tables` |
//! | a standby was promoted, or a backup recovered to a point in time | `timeline` |
//! | a restart, also one on files that were put back from a snapshot | `started` |
//!
//! Every new connection asks before it is used (`Database::connect`). `continuity` judges a change
//! for the whole process, and the crate `engine` decides what follows for each store
//! (`incarnation.rs`, `commit/gate.rs`). Appends are held back until it has.

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::failure::Failure;

/// `initdb` chooses the system identifier, and a physical copy keeps it.
pub(crate) const SYSTEM: &str = "SELECT system_identifier FROM pg_control_system()";
/// Restoring a dump creates the table anew. `VACUUM FULL` keeps these numbers.
const TABLE: &str = "SELECT oid || '.' || to_regclass('meridian_journal')::oid FROM pg_database \
                     WHERE datname = current_database()";
/// The first eight digits of a WAL file's name. `pg_control_checkpoint()` has the old timeline
/// until the first checkpoint after a promotion. A standby would log an error.
pub(crate) const TIMELINE: &str =
    "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) WHERE NOT pg_is_in_recovery()";
/// In microseconds, so that the session's time zone does not matter.
pub(crate) const STARTED: &str =
    "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint";

/// One life of a PostgreSQL server with the journal's tables. What a managed service does not tell
/// is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lifetime {
    /// A checksum of the identifiers of the system, the database and the journal's table.
    pub tables: u64,
    /// PostgreSQL's timeline, which each promotion and each recovery to a point in time raises.
    /// A standby has 0.
    pub timeline: u64,
    /// When the server was started, in microseconds since 1970.
    pub started: u64,
}

impl Lifetime {
    /// True if this server has the tables of `other`, and is known to have been promoted since.
    pub(crate) fn succeeds(self, other: Self) -> bool {
        self.tables == other.tables && other.timeline != 0 && self.timeline > other.timeline
    }

    /// True if `other` is known to be the next primary after this one.
    pub(crate) fn is_promoted_to(self, other: Self) -> bool {
        other.succeeds(self) && other.timeline == self.timeline + 1
    }

    /// True if `other` is known to be this server again, and no standby of it. A server that does
    /// not tell its timeline may be either.
    pub(crate) fn is_restarted_as(self, other: Self) -> bool {
        self.tables == other.tables && self.timeline != 0 && self.timeline == other.timeline
    }
}

/// Asks the server for its lifetime; `None` while the journal's tables do not exist.
pub(crate) async fn of(client: &Client) -> Result<Option<Lifetime>, Failure> {
    // Sent together, they take one round trip. Each is a transaction of its own, so one may fail
    // alone.
    let (system, table, timeline, started) = futures::try_join!(
        ask(client, SYSTEM),
        ask(client, TABLE),
        ask(client, TIMELINE),
        ask(client, STARTED)
    )?;
    let Some(table) = table else { return Ok(None) };

    let identifiers = format!("{}.{table}", system.unwrap_or_default());
    Ok(Some(Lifetime {
        tables: u64::from(crc32c::crc32c(identifiers.as_bytes())),
        timeline: timeline.and_then(|hex| u64::from_str_radix(&hex, 16).ok()).unwrap_or_default(),
        started: started.and_then(|text| text.parse().ok()).unwrap_or_default(),
    }))
}

/// The one value of a query; `None` if it is NULL, or the server never answers this query.
pub(crate) async fn ask(client: &Client, query: &str) -> Result<Option<String>, Failure> {
    let messages = match client.simple_query(query).await {
        Ok(messages) => messages,
        Err(error) if error.code().is_some_and(is_permanent) => return Ok(None),
        // Taking a passing error for an answer would make the server look like another one.
        Err(error) => return Err(error.into()),
    };
    Ok(messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).ok()?.map(str::to_owned),
        _ => None,
    }))
}

/// Services revoke or leave out such functions. Amazon Aurora has no WAL position unless
/// `wal_level` is `logical`.
fn is_permanent(code: &SqlState) -> bool {
    [
        SqlState::INSUFFICIENT_PRIVILEGE,
        SqlState::UNDEFINED_FUNCTION,
        SqlState::FEATURE_NOT_SUPPORTED,
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
    ]
    .contains(code)
}
