//! Reads and writes the [`Registry`], and asks a server for what a process has seen.
//!
//! The rows are in `meridian_object`, under a name that no log has, so they need no further table
//! or right. docs/internals/format.md describes them.

use std::sync::Arc;

use bytes::Bytes;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};

use super::registry::{ProcessId, Registration, Registry, Verdict};
use super::rivals::Rival;
use super::seen::Entry;
use super::standbys::{Replication, Sender};
use crate::failure::{Failure, FailureKind};
use crate::guarantee::{COPIERS, needed_standbys, standby_patterns};
use crate::lifetime::Lifetime;
use crate::query::{SqlResult, Value, column};

const LOG: &str = "\u{1}registry";

/// The values of the column `parts`.
const ACTIVE: i64 = 0;
const LEFT: i64 = 1;
const VERDICT: i64 = 2;

/// The column `size` of a verdict that is [`Verdict::Unproven`]. Any other has 0.
const DOUBTED: i64 = 1;

/// Begins a statement that waits neither for the disk nor for a standby. Its commit has its place
/// in the write-ahead log all the same, so whoever has a later commit has this one too.
const UNHURRIED: &str =
    "WITH unhurried AS (SELECT set_config('synchronous_commit', 'off', true) AS setting)";

const INSERT: &str = "INSERT INTO meridian_object (log, name, upload, started, size, parts)";
const NOW: &str = "CAST(extract(epoch FROM now()) AS BIGINT)";

/// The row of a process that has left is kept for this many seconds, in case it returns.
const KEPT_FOR: u64 = 24 * 3600;

/// The logs among $1 that lack the nonce $3 in the slot $2. A log that was erased lacks nothing.
const SHORTENED: &str = "SELECT g.log FROM unnest($1, $2, $3) AS g (log, slot, nonce) \
    JOIN meridian_log l ON l.log = g.log WHERE l.trim_to <= g.slot AND NOT EXISTS (SELECT FROM \
    meridian_journal j WHERE j.log = g.log AND j.slot = g.slot AND j.nonce = g.nonce)";

/// The setting, and each physical standby in a row of its own. Every role may see all but the
/// state. A logical replica is connected to a database.
const REPLICATION: &str = "SELECT current_setting('synchronous_standby_names'), pid, \
    lower(r.application_name), (r.state = 'streaming') IS TRUE FROM (SELECT) setting LEFT JOIN \
    (pg_stat_replication r JOIN pg_stat_activity a USING (pid)) ON a.datid IS NULL ORDER BY pid";

/// A row that a process is about to write.
#[derive(Clone, Copy)]
pub(super) struct OwnRow {
    pub(super) process: ProcessId,
    pub(super) number: u64,
    pub(super) lifetime: Lifetime,
}

impl OwnRow {
    /// $2 name, $3 lifetime, $4 number.
    fn values(self) -> [Value; 3] {
        let name = format!("{}.{}", self.process.0, self.number);
        [Value::Text(name.into()), encode(self.lifetime), self.number.into()]
    }
}

/// Takes the process's lock for the rest of the session, and then writes its row. In this order,
/// nobody can mark the row as left while the session lasts. Those who [`listen`] get its name.
pub(super) async fn register(client: &Client, row: OwnRow) -> SqlResult<()> {
    let statement = format!(
        "{UNHURRIED} {INSERT} SELECT $1, $2, $3, {NOW}, $4, {ACTIVE} FROM unhurried, \
         pg_advisory_lock_shared({}), pg_notify('{}', $2)",
        row.process.0,
        channel(row.lifetime)
    );
    run(client, &statement, row.values()).await.map(drop)
}

/// Has the server announce each later registration to this session.
pub(super) async fn listen(client: &Client, lifetime: Lifetime) -> SqlResult<()> {
    Ok(client.batch_execute(&format!("LISTEN {}", channel(lifetime))).await?)
}

/// Each schema of a database has its own registry.
fn channel(lifetime: Lifetime) -> String {
    format!("meridian_{}", lifetime.tables)
}

/// The process and the number of an announced registration.
pub(super) fn announced(name: &str) -> Option<(ProcessId, u64)> {
    let (process, number) = name.split_once('.')?;
    Some((ProcessId(process.parse().ok()?), number.parse().ok()?))
}

/// Replaces the process's rows, in a commit that is as durable as an append.
pub(super) async fn heartbeat(client: &Client, row: OwnRow) -> SqlResult<()> {
    let own = row.process.0;
    let statement = format!(
        "WITH earlier AS (DELETE FROM meridian_object WHERE log = $1 AND name LIKE '{own}.%' \
         AND size < $4) {INSERT} VALUES ($1, $2, $3, {NOW}, $4, {ACTIVE})"
    );
    run(client, &statement, row.values()).await.map(drop)
}

/// Marks the rows of the other processes that hold no lock, and deletes old marked ones.
pub(super) async fn mark_left(client: &Client, own: ProcessId) -> SqlResult<()> {
    let statement = format!(
        "{UNHURRIED}, expired AS (DELETE FROM meridian_object WHERE log = $1 AND parts = {LEFT} \
         AND started < {NOW} - {KEPT_FOR}), gone AS (DELETE FROM meridian_object WHERE log = $1 \
         AND CASE WHEN log = $1 AND parts = {ACTIVE} AND name NOT LIKE '{}.%' THEN \
         pg_try_advisory_xact_lock(CAST(split_part(name, '.', 1) AS BIGINT)) END \
         RETURNING name, upload, size) \
         {INSERT} SELECT $1, name, upload, {NOW}, size, {LEFT} FROM gone, unhurried",
        own.0
    );
    run(client, &statement, []).await.map(drop)
}

/// Writes the verdict on `lifetime`, unless it has one.
pub(super) async fn conclude(
    client: &Client,
    lifetime: Lifetime,
    verdict: Verdict,
) -> SqlResult<()> {
    let Lifetime { tables, timeline, started } = lifetime;
    let name = Value::Text(format!("lifetime.{tables}.{timeline}.{started}").into());
    let earlier = match verdict {
        Verdict::Continues(earlier) => encode(earlier),
        Verdict::Unproven | Verdict::Unwitnessed => Value::Bytes(Bytes::new()),
    };
    let size = if verdict == Verdict::Unproven { DOUBTED } else { 0 };
    let statement = format!(
        "{UNHURRIED} {INSERT} SELECT $1, $2, $3 || $4, {NOW}, {size}, {VERDICT} FROM unhurried \
         ON CONFLICT DO NOTHING"
    );
    run(client, &statement, [name, encode(lifetime), earlier]).await.map(drop)
}

pub(super) async fn read(client: &Client) -> SqlResult<Registry> {
    let statement = "SELECT name, upload, size, parts FROM meridian_object WHERE log = $1";
    let mut registry = Registry::default();
    for row in run(client, statement, []).await? {
        add(&mut registry, &row)?;
    }
    Ok(registry)
}

fn add(registry: &mut Registry, row: &Row) -> SqlResult<()> {
    let name: &str = column(row, 0)?;
    let invalid = || {
        let why = format!("the row {name:?} in meridian_object is invalid: delete it");
        Failure::new(FailureKind::Schema, why)
    };
    let (lifetime, rest) = decode(column(row, 1)?).ok_or_else(invalid)?;

    match column(row, 3)? {
        VERDICT => {
            let verdict = match decode(rest) {
                Some((earlier, _)) => Verdict::Continues(earlier),
                None if column::<i64>(row, 2)? == DOUBTED => Verdict::Unproven,
                None => Verdict::Unwitnessed,
            };
            registry.verdicts.insert(lifetime, verdict);
        }
        kind => {
            let process = name.split('.').next().and_then(|id| id.parse().ok());
            let number = column::<i64>(row, 2)?.cast_unsigned();
            let row = Registration { number, lifetime, has_left: kind == LEFT };
            registry.add(ProcessId(process.ok_or_else(invalid)?), row);
        }
    }
    Ok(())
}

/// Reads how the processes other than `own` use the server that has this `lifetime`.
pub(super) async fn read_use(
    client: &Client,
    lifetime: Lifetime,
    own: ProcessId,
) -> SqlResult<Rival> {
    // `pg_locks` shows the key of an advisory lock in two halves.
    let statement = format!(
        "SELECT coalesce(bool_or(split_part(name, '.', 1) IN (SELECT CAST(\
         (CAST(classid AS BIGINT) << 32) | CAST(objid AS BIGINT) AS TEXT) FROM pg_locks \
         WHERE locktype = 'advisory' AND mode = 'ShareLock')), false), \
         coalesce(max(started) FILTER (WHERE substr(upload, 1, 8) = substr($2, 1, 8)), 0) \
         FROM meridian_object WHERE log = $1 AND name NOT LIKE '{}.%'",
        own.0
    );
    let rows = run(client, &statement, [encode(lifetime)]).await?;
    let row = rows
        .first()
        .ok_or_else(|| Failure::new(FailureKind::Ambiguous, "the server sent no row"))?;
    Ok(Rival { lifetime, is_in_use: column(row, 0)?, last_use: column(row, 1)? })
}

/// A role that may not see the standbys is taken to have none, which proves nothing.
pub(super) async fn read_replication(client: &Client) -> SqlResult<Replication> {
    let rows = match client.query_typed(REPLICATION, &[]).await.map_err(Failure::from) {
        Err(failure) if failure.kind == FailureKind::Rights => Vec::new(),
        rows => rows?,
    };

    let mut replication = Replication::default();
    for row in &rows {
        replication.synchronous = standby_patterns(column(row, 0)?).collect();
        replication.needed = needed_standbys(column(row, 0)?);
        if let (Some(pid), Some(name)) = (column(row, 1)?, column::<Option<&str>>(row, 2)?)
            && !COPIERS.contains(&name)
        {
            let is_streaming = column(row, 3)?;
            replication.connected.push(Sender { name: name.to_owned(), pid, is_streaming });
        }
    }
    Ok(replication)
}

/// True if the server takes no writes from this session.
pub(super) async fn is_read_only(client: &Client) -> SqlResult<bool> {
    let question = "SELECT CAST(current_setting('transaction_read_only') AS BOOLEAN)";
    column(&client.query_typed_one(question, &[]).await?, 0)
}

/// The logs that lack their entry among `newest`.
pub(super) async fn shortened(
    client: &Client,
    newest: &[(Arc<str>, Entry)],
) -> SqlResult<Vec<String>> {
    let logs = Value::Array(newest.iter().map(|(log, _)| Value::Text(Arc::clone(log))).collect());
    let slots = Value::Array(newest.iter().map(|(_, entry)| entry.slot.into()).collect());
    let nonces = Value::Array(newest.iter().map(|(_, entry)| entry.nonce.into()).collect());
    let values: [(&(dyn ToSql + Sync), Type); 3] =
        [(&logs, Type::TEXT_ARRAY), (&slots, Type::INT8_ARRAY), (&nonces, Type::BYTEA_ARRAY)];
    client.query_typed(SHORTENED, &values).await?.iter().map(|row| column(row, 0)).collect()
}

/// Runs a statement whose first parameter is [`LOG`].
async fn run<const N: usize>(
    client: &Client,
    statement: &str,
    values: [Value; N],
) -> SqlResult<Vec<Row>> {
    let mut typed: Vec<(&(dyn ToSql + Sync), Type)> = vec![(&LOG, Type::TEXT)];
    for value in &values {
        let kind = match value {
            Value::Text(_) => Type::TEXT,
            Value::Int(_) => Type::INT8,
            Value::Bytes(_) | Value::Array(_) => Type::BYTEA,
        };
        typed.push((value, kind));
    }
    Ok(client.query_typed(statement, &typed).await?)
}

fn encode(Lifetime { tables, timeline, started }: Lifetime) -> Value {
    Value::Bytes([tables, timeline, started].map(u64::to_be_bytes).concat().into())
}

/// A lifetime, and the bytes after it.
fn decode(bytes: &[u8]) -> Option<(Lifetime, &[u8])> {
    let (tables, bytes) = bytes.split_first_chunk()?;
    let (timeline, bytes) = bytes.split_first_chunk()?;
    let (started, bytes) = bytes.split_first_chunk()?;
    let [tables, timeline, started] = [*tables, *timeline, *started].map(u64::from_be_bytes);
    Some((Lifetime { tables, timeline, started }, bytes))
}
