//! Creates the tables at the first start and checks them at every start. docs/internals/format.md
//! describes their rows.

use futures::future::{join, join_all};
use tokio_postgres::Client;
use tokio_postgres::types::{ToSql, Type};

use crate::failure::{Failure, FailureKind};
use crate::guarantee::Dialect;
use crate::query::column;

/// The version of a log's rows that this program writes, and the newest that it reads.
pub(crate) const VERSION: i64 = 1;

/// The value of `meridian_log.trim_to` while a log is being erased. No slot is that high.
pub(crate) const ERASED: i64 = i64::MAX;

/// The values of `meridian_journal.kind`.
pub(crate) mod kind {
    /// An inline body.
    pub(crate) const BODY: i64 = 0;
    /// A body in parts; the row has its length and checksum.
    pub(crate) const PARTS: i64 = 1;
    /// The end: the body is the successor's address. The slot counts as free.
    pub(crate) const END: i64 = 2;
    /// Before the slot at which the log began: slot 1, or a later one if it continues another log.
    pub(crate) const ORIGIN: i64 = 3;
}

/// In the order of their creation. The last must need none of the [`SETTINGS`].
const TABLES: [&str; 5] = [
    "CREATE TABLE IF NOT EXISTS meridian_log (log TEXT NOT NULL, version BIGINT NOT NULL, \
     cluster TEXT NOT NULL, trim_to BIGINT NOT NULL, PRIMARY KEY (log))",
    "CREATE TABLE IF NOT EXISTS meridian_journal (log TEXT NOT NULL, slot BIGINT NOT NULL, \
     nonce BYTEA NOT NULL, kind BIGINT NOT NULL, total BIGINT NOT NULL, \
     sum BIGINT NOT NULL, body BYTEA NOT NULL, \
     PRIMARY KEY (log, slot))",
    "CREATE TABLE IF NOT EXISTS meridian_part (log TEXT NOT NULL, slot BIGINT NOT NULL, \
     nonce BYTEA NOT NULL, part BIGINT NOT NULL, data BYTEA NOT NULL, \
     PRIMARY KEY (log, slot, nonce, part))",
    "CREATE TABLE IF NOT EXISTS meridian_chunk (log TEXT NOT NULL, upload BYTEA NOT NULL, \
     part BIGINT NOT NULL, data BYTEA NOT NULL, PRIMARY KEY (log, upload, part))",
    "CREATE TABLE IF NOT EXISTS meridian_object (log TEXT NOT NULL, name TEXT NOT NULL, \
     upload BYTEA NOT NULL, started BIGINT NOT NULL, size BIGINT NOT NULL, parts BIGINT NOT NULL, \
     PRIMARY KEY (log, name))",
];

/// Best-effort storage settings for PostgreSQL: small bodies stay inline and uncompressed, dead
/// rows are vacuumed early, and vacuum never takes the truncation lock that would block an append.
const SETTINGS: [&str; 4] = [
    "ALTER TABLE meridian_journal ALTER COLUMN body SET STORAGE EXTERNAL",
    "ALTER TABLE meridian_journal SET (toast_tuple_target = 8160, vacuum_truncate = off, \
     autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, \
     autovacuum_vacuum_cost_delay = 0, toast.vacuum_truncate = off, \
     toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 10000, \
     toast.autovacuum_vacuum_cost_delay = 0)",
    "ALTER TABLE meridian_part ALTER COLUMN data SET STORAGE EXTERNAL",
    "ALTER TABLE meridian_chunk ALTER COLUMN data SET STORAGE EXTERNAL",
];

/// Creates the tables of a new database.
pub(crate) async fn prepare_tables(client: &Client, dialect: Dialect) -> Result<(), Failure> {
    if !absent(client).await?.is_empty() {
        refuse_if_lost(client).await?;
        create(client, dialect).await?;
    }
    Ok(())
}

/// A log's own row, if the role may append to the log and it needs no row of slot 0. $1 log.
const PREPARED: &str = "SELECT version, cluster FROM meridian_log WHERE log = $1 \
    AND has_table_privilege('meridian_journal', 'INSERT') \
    AND (trim_to > 1 OR EXISTS (SELECT 1 FROM meridian_journal WHERE log = $1 AND slot = 0))";

/// True if [`prepare`] would find nothing to create or to refuse. It takes one round trip.
pub(crate) async fn is_prepared(client: &Client, log: &str, cluster: &str) -> bool {
    let (absent, found) = join(absent(client), query_row(client, PREPARED, log)).await;
    absent.is_ok_and(|absent| absent.is_empty())
        && matches!(found, Ok(Some(found)) if check(log, cluster, &found).is_ok())
}

/// Creates missing tables and rows, and validates existing ones.
pub(crate) async fn prepare(
    client: &Client,
    dialect: Dialect,
    log: &str,
    cluster: &str,
) -> Result<(), Failure> {
    prepare_tables(client, dialect).await?;
    match row(client, log).await? {
        Some(found) => check(log, cluster, &found)?,
        None => {
            begin(client, log, cluster).await?;
            let found = row(client, log).await?;
            let found = found.ok_or_else(|| {
                Failure::new(
                    FailureKind::Schema,
                    format!("the log {log:?} is missing after its creation"),
                )
            })?;
            check(log, cluster, &found)?;
        }
    }
    let origin = "INSERT INTO meridian_journal (log, slot, nonce, kind, total, sum, body) \
                  VALUES ($1, 0, $2, $3, 0, 0, $2)";
    let trimmed = trimmed(client, log).await?;
    if trimmed <= 1 {
        let empty: &[u8] = &[];
        let values: [(&(dyn ToSql + Sync), Type); 3] =
            [(&log, Type::TEXT), (&empty, Type::BYTEA), (&kind::ORIGIN, Type::INT8)];
        insert_if_absent(client, origin, &values).await?;
    }
    Ok(())
}

/// Runs the checks of [`prepare`] and creates nothing.
pub(crate) async fn validate(client: &Client, log: &str, cluster: &str) -> Result<(), Failure> {
    if !absent(client).await?.is_empty() {
        return refuse_if_lost(client).await;
    }
    row(client, log).await?.map_or(Ok(()), |found| check(log, cluster, &found))
}

/// The tables whose key has no unique index, or that the server would empty after a crash.
const UNSAFE_TABLES: &str = "SELECT key.name, c.relpersistence = 'p' FROM (VALUES ('meridian_log', \
    '{log}'), ('meridian_journal', '{log,slot}'), ('meridian_part', '{log,slot,nonce,part}'), \
    ('meridian_object', '{log,name}'), ('meridian_chunk', '{log,upload,part}')) AS key (name, \
    columns) JOIN pg_class c ON c.oid = to_regclass(key.name) WHERE c.relpersistence <> 'p' OR NOT \
    EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid AND \
    i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL AND (SELECT \
    array_agg(a.attname::text ORDER BY k.at) FROM unnest(i.indkey::int2[]) WITH ORDINALITY AS k \
    (attribute, at) JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.attribute) = \
    key.columns::text[])";

/// PostgreSQL only: refuses tables that cannot keep a slot from being written twice. Tables that
/// are not there pass.
pub(crate) async fn check_indexes(client: &Client) -> Result<(), Failure> {
    let rows = client.query_typed(UNSAFE_TABLES, &[]).await?;
    let Some(row) = rows.first() else { return Ok(()) };
    let (table, persists): (&str, bool) = (column(row, 0)?, column(row, 1)?);
    if !persists {
        let why = format!(
            "{table} is an unlogged table, which a crash empties: ALTER TABLE {table} SET LOGGED"
        );
        return Err(Failure::new(FailureKind::Unsafe, why));
    }
    let why = format!(
        "{table} has no valid unique index on its key, so two members could write the same entry: \
         if the database is being restored, the index comes last; otherwise restore it from \
         docs/reference/backends.md#tables"
    );
    Err(Failure::new(FailureKind::Index, why))
}

pub(crate) const NAMES: [&str; 5] =
    ["meridian_log", "meridian_journal", "meridian_part", "meridian_object", "meridian_chunk"];

/// Returns the missing tables.
async fn absent(client: &Client) -> Result<Vec<&'static str>, Failure> {
    let found = join_all(NAMES.map(|table| rows(client, table))).await;
    let mut all = Vec::new();
    for (table, rows) in NAMES.into_iter().zip(found) {
        if rows?.is_none() {
            all.push(table);
        }
    }
    Ok(all)
}

/// Returns true if a table has rows, or `None` if it does not exist.
async fn rows(client: &Client, table: &str) -> Result<Option<bool>, Failure> {
    let query = format!("SELECT log FROM {table} LIMIT 1");
    match client.simple_query(&query).await.map_err(Failure::from) {
        Ok(all) => Ok(Some(
            all.iter().any(|each| matches!(each, tokio_postgres::SimpleQueryMessage::Row(_))),
        )),
        Err(failure) if failure.kind == FailureKind::Absent => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Fails if a table is missing while another has rows. Rows are only written once all tables exist,
/// so it was dropped, and recreating it would silently start an empty cluster.
async fn refuse_if_lost(client: &Client) -> Result<(), Failure> {
    let mut used = None;
    for table in NAMES {
        if rows(client, table).await? == Some(true) {
            used = Some(table);
        }
    }
    let Some(used) = used else { return Ok(()) };
    // Check again: another member may have created the tables and written rows meanwhile.
    let lost = absent(client).await?;
    if lost.is_empty() {
        return Ok(());
    }
    let lost = lost.join(", ");
    Err(Failure::new(
        FailureKind::Schema,
        format!(
            "{used} has rows and {lost} is not there: it was dropped or renamed, or the role may \
             not see its schema. Put it back, or restore the database; nothing is made in its place"
        ),
    ))
}

/// The settings go before the last table, so that an interrupted creation is repeated with them.
async fn create(client: &Client, dialect: Dialect) -> Result<(), Failure> {
    tracing::info!("creating the journal's tables in the database");
    let [tables @ .., last] = TABLES;
    for table in tables {
        create_table(client, table).await?;
    }

    if dialect == Dialect::Postgres {
        for setting in SETTINGS {
            match client.batch_execute(setting).await.map_err(Failure::from) {
                Ok(()) => {}
                Err(failure) if client.is_closed() => return Err(failure),
                Err(why) => tracing::warn!(setting, %why, "the database rejected a table setting"),
            }
        }
    }
    create_table(client, last).await
}

async fn create_table(client: &Client, table: &str) -> Result<(), Failure> {
    let mut attempts = 0;
    while let Err(mut failure) = client.batch_execute(table).await.map_err(Failure::from) {
        // Another member may be creating the table concurrently.
        let may_be_race = matches!(
            failure.kind,
            FailureKind::Duplicate | FailureKind::Schema | FailureKind::Ambiguous
        );
        attempts += 1;
        if !may_be_race || attempts > 20 || client.is_closed() {
            failure.text = format!("cannot create the tables: {}", failure.text);
            if failure.kind == FailureKind::Rights {
                failure.text += "; to let it make them, ALTER DATABASE ... OWNER TO the role, or \
                                 GRANT CREATE ON SCHEMA public TO it";
            }
            return Err(failure);
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    Ok(())
}

/// A log's own row.
pub(crate) struct LogRow {
    pub(crate) version: i64,
    pub(crate) cluster: String,
}

async fn row(client: &Client, log: &str) -> Result<Option<LogRow>, Failure> {
    query_row(client, "SELECT version, cluster FROM meridian_log WHERE log = $1", log).await
}

async fn query_row(client: &Client, query: &str, log: &str) -> Result<Option<LogRow>, Failure> {
    let rows = client.query_typed(query, &[(&log, Type::TEXT)]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let wrong = |_| Failure::new(FailureKind::Schema, "meridian_log has unexpected columns");
    let version = row.try_get(0).map_err(wrong)?;
    let cluster = row.try_get(1).map_err(wrong)?;
    Ok(Some(LogRow { version, cluster }))
}

/// Refuses the log of a newer version or of another cluster.
pub(crate) fn check(log: &str, cluster: &str, found: &LogRow) -> Result<(), Failure> {
    if found.version > VERSION {
        let theirs = found.version;
        let ours = VERSION;
        return Err(Failure::new(
            FailureKind::Schema,
            format!(
                "the log {log:?} was written by a newer version (its rows are version {theirs}, \
                 ours {ours}): start the newer program"
            ),
        ));
    }
    if found.cluster != cluster {
        let theirs = &found.cluster;
        return Err(Failure::new(
            FailureKind::Cluster,
            format!(
                "the log {log:?} in this database belongs to cluster {theirs}, we are {cluster}: \
                 give --initial-cluster-token another value, or another database"
            ),
        ));
    }
    Ok(())
}

async fn begin(client: &Client, log: &str, cluster: &str) -> Result<(), Failure> {
    let text = "INSERT INTO meridian_log (log, version, cluster, trim_to) VALUES ($1, $2, $3, 1)";
    let values: [(&(dyn ToSql + Sync), Type); 3] =
        [(&log, Type::TEXT), (&VERSION, Type::INT8), (&cluster, Type::TEXT)];
    insert_if_absent(client, text, &values).await
}

async fn trimmed(client: &Client, log: &str) -> Result<i64, Failure> {
    let query = "SELECT trim_to FROM meridian_log WHERE log = $1";
    let rows = client.query_typed(query, &[(&log, Type::TEXT)]).await?;
    rows.first().map_or(Ok(0), |row| column(row, 0))
}

/// Inserts a row unless it exists.
async fn insert_if_absent(
    client: &Client,
    text: &str,
    values: &[(&(dyn ToSql + Sync), Type)],
) -> Result<(), Failure> {
    match client.execute_typed(text, values).await.map_err(Failure::from) {
        Ok(_) => Ok(()),
        Err(failure) if failure.kind == FailureKind::Duplicate => Ok(()),
        Err(failure) => Err(failure),
    }
}
