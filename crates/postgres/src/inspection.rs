//! Reads a database's condition for `meridian doctor`, including a database that members refuse.
//! Writes nothing and leaves no session state behind, even through a pooler.

use std::net::IpAddr;

use address::postgres::{Address, Durability, SslMode};
use boxed::boxed;
use journal::remote::EntryId;
use tokio_postgres::Client;
use tokio_postgres::types::Type;

use crate::database::Options;
use crate::failure::{Failure, FailureKind, POOLER};
use crate::guarantee::{Dialect, Guarantee, inspect_server};
use crate::link::{Link, Purpose};
use crate::query::{SqlResult, column, nonce_of};
use crate::{schema, statements as sql};

/// The facts about one database at one moment. Holds no password.
#[derive(Clone, Debug, Default)]
pub struct Inspection {
    /// The reasons for which a member cannot use the database.
    pub refusals: Vec<Failure>,
    /// `None` if the durability settings are refused.
    pub guarantee: Option<Guarantee>,
    /// The address has `durability=standby`.
    pub requires_standby: bool,
    /// A host on another machine is used without checking its certificate.
    pub unverified_tls: bool,
    /// The journal lacks the entry that the member applied last.
    pub lost_entries: bool,
    /// The database has no tables, or no journal with the cluster's token.
    pub is_empty: bool,
    /// `None` for a database that is only compatible with PostgreSQL.
    pub catalog: Option<Catalog>,
}

/// The facts from PostgreSQL's catalog and statistics views.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The role, quoted for SQL.
    pub role: String,
    /// `synchronous_standby_names`
    pub standby_names: String,
    /// Connected standbys of any kind.
    pub standbys: i64,
    /// Those that take part in commits; `None` if the role may not see that.
    pub synchronous_standbys: Option<i64>,
    /// Sessions that have waited for a standby for over two seconds.
    pub waiting_commits: i64,
    /// Connections that the role can still open, under the strictest limit.
    pub free_connections: i64,
    /// The role or the database has a `CONNECTION LIMIT` that applies.
    pub connection_limit: bool,
    /// The age of the server's oldest unfrozen transaction id.
    pub transaction_age: i64,
    /// Deleted rows of the journal that wait for a vacuum.
    pub dead_rows: i64,
    /// Autovacuum processes the journal's table.
    pub autovacuum: bool,
    /// `full_page_writes=off`
    pub torn_pages: bool,
    /// `GRANT` arguments for the privileges that the role lacks.
    pub missing_grants: Vec<String>,
    /// Assignments that would keep values out of the server's log, and that the role may not make.
    pub logged_values: Vec<String>,
    /// The open transaction that holds vacuum back the furthest.
    pub oldest_transaction: Option<Transaction>,
}

/// An open transaction. Vacuum removes no row that was deleted after it began.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transaction {
    /// The server's process.
    pub pid: i32,
    /// The transactions that have begun after it.
    pub age: i64,
    /// For how long it has been open; `None` if the role may not see that.
    pub seconds: Option<i64>,
}

/// A snapshot holds back vacuum in its own database only. A transaction id does so everywhere,
/// because all later snapshots include it. Autovacuum's workers have no user.
const OLDEST_TRANSACTION: &str = "SELECT pid, held::int8, seconds FROM (SELECT pid, backend_xid, \
    greatest(age(backend_xid), CASE WHEN datname = current_database() THEN age(backend_xmin) END) \
    AS held, extract(epoch FROM clock_timestamp() - xact_start)::int8 AS seconds FROM \
    pg_stat_activity WHERE usename IS NOT NULL AND pid <> pg_backend_pid()) sessions WHERE held \
    IS NOT NULL ORDER BY held DESC, backend_xid IS NULL, seconds DESC NULLS LAST LIMIT 1";

/// The columns follow the fields of [`Catalog`].
const CATALOG: &str = "SELECT quote_ident(current_user), \
    current_setting('synchronous_standby_names'), (SELECT count(*) FROM pg_stat_replication), \
    (SELECT CASE WHEN count(*) = count(sync_state) THEN count(*) FILTER (WHERE sync_state IN \
    ('sync', 'quorum')) END FROM pg_stat_replication), (SELECT count(*) FROM pg_stat_activity \
    WHERE wait_event = 'SyncRep' AND query_start < clock_timestamp() - interval '2 seconds'), \
    (SELECT 1 + least(current_setting('max_connections')::int - \
    current_setting('superuser_reserved_connections')::int - count(datid), role_limit - count(*) \
    FILTER (WHERE usename = current_user), database_limit - count(*) FILTER (WHERE datname = \
    current_database())) FROM pg_stat_activity), coalesce(role_limit, database_limit) IS NOT NULL, \
    (SELECT max(age(datfrozenxid))::int8 FROM pg_database), \
    coalesce(pg_stat_get_dead_tuples(to_regclass('meridian_journal')), 0), \
    current_setting('autovacuum')::bool AND NOT EXISTS (SELECT FROM pg_class c, unnest(reloptions) \
    o WHERE c.oid = to_regclass('meridian_journal') AND o ~* '^autovacuum_enabled=(f|of|n|0)'), \
    NOT current_setting('full_page_writes')::bool, ARRAY(SELECT format('%s ON %s', \
    string_agg(privilege, ', '), name) FROM unnest($1) name, \
    unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) privilege WHERE NOT \
    has_table_privilege(to_regclass(name), privilege) AND CASE privilege WHEN 'UPDATE' THEN name = \
    'meridian_log' WHEN 'DELETE' THEN name <> 'meridian_log' ELSE true END GROUP BY name UNION \
    SELECT format('CREATE ON SCHEMA %I', current_schema()) WHERE to_regclass('meridian_log') IS \
    NULL AND NOT has_schema_privilege(current_schema(), 'CREATE')) FROM (SELECT CASE WHEN NOT \
    rolsuper THEN nullif(rolconnlimit, -1) END AS role_limit, CASE WHEN NOT rolsuper THEN \
    nullif(datconnlimit, -1) END AS database_limit FROM pg_roles, pg_database WHERE rolname = \
    current_user AND datname = current_database()) limits";

/// Inspects the primary, with two connections at most. `applied` is the last entry that the member
/// has applied. The caller limits the time.
///
/// # Errors
/// If no primary accepts a connection, or its catalog cannot be read.
#[boxed]
pub async fn inspect(
    address: &Address,
    options: &Options,
    applied: Option<EntryId>,
) -> Result<Inspection, Failure> {
    let link = Link::open(address, Purpose::Inspection).await?;
    let client = link.client();
    let mut found = Inspection {
        requires_standby: address.durability == Durability::Standby,
        unverified_tls: has_unverified_tls(address),
        ..Inspection::default()
    };
    match inspect_server(&client, options.unsafe_no_fsync, address.durability).await {
        Ok(server) => found.guarantee = Some(server.guarantee),
        Err(failure) => found.refusals.push(failure),
    }
    if link.dialect == Dialect::Postgres {
        found.catalog = Some(catalog(&client).await?);
        found.refusals.extend(schema::check_indexes(&client).await.err());
        found.refusals.extend(check_pooler(&client, address).await.err());
    }
    match (schema::validate(&client, &options.log, &options.cluster).await, applied) {
        (Ok(()), Some(applied)) => {
            found.lost_entries = lacks(&client, &options.log, applied).await?
        }
        (valid, _) => found.refusals.extend(valid.err()),
    }
    found.is_empty = is_empty(&client, &options.log).await;

    drop(client);
    link.close().await;
    Ok(found)
}

/// Any other error than a missing table is among the refusals already.
async fn is_empty(client: &Client, log: &str) -> bool {
    let query = "SELECT 1 FROM meridian_log WHERE log = $1";
    match client.query_typed(query, &[(&log, Type::TEXT)]).await {
        Ok(rows) => rows.is_empty(),
        Err(error) => Failure::from(error).kind == FailureKind::Absent,
    }
}

async fn oldest_transaction(client: &Client) -> SqlResult<Option<Transaction>> {
    let rows = client.query_typed(OLDEST_TRANSACTION, &[]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    Ok(Some(Transaction { pid: column(row, 0)?, age: column(row, 1)?, seconds: column(row, 2)? }))
}

async fn catalog(client: &Client) -> SqlResult<Catalog> {
    let tables = schema::NAMES.as_slice();
    let row = &client.query_typed_one(CATALOG, &[(&tables, Type::TEXT_ARRAY)]).await?;
    Ok(Catalog {
        role: column(row, 0)?,
        standby_names: column(row, 1)?,
        standbys: column(row, 2)?,
        synchronous_standbys: column(row, 3)?,
        waiting_commits: column(row, 4)?,
        free_connections: column(row, 5)?,
        connection_limit: column(row, 6)?,
        transaction_age: column(row, 7)?,
        dead_rows: column(row, 8)?,
        autovacuum: column(row, 9)?,
        torn_pages: column(row, 10)?,
        missing_grants: column(row, 11)?,
        logged_values: logged_values(client).await?,
        oldest_transaction: oldest_transaction(client).await?,
    })
}

/// A member hides values by itself if the role may, so this tries that for one transaction.
pub(crate) async fn logged_values(client: &Client) -> SqlResult<Vec<String>> {
    let mut denied = Vec::new();
    for row in client.query_typed(sql::LOGS_VALUES, &[]).await? {
        let (name, logs): (&str, Option<bool>) = (column(&row, 0)?, column(&row, 1)?);
        // Boolean settings accept 0 too.
        let hide = format!("SELECT set_config('{name}', '0', true)");
        if logs == Some(true) && client.batch_execute(&hide).await.is_err() {
            denied.push(format!("{name} = 0"));
        }
    }
    Ok(denied)
}

/// A pooler in transaction mode gives this client's server process to another one, or moves this
/// client to another process. One in statement mode rejects `BEGIN`.
async fn check_pooler(client: &Client, address: &Address) -> SqlResult<()> {
    // A lack of connections is reported from the catalog.
    let Ok(link) = Link::open(address, Purpose::Inspection).await else { return Ok(()) };
    let other = link.client();
    let own = backend_pid(client).await?;
    let pooler = || Failure::new(FailureKind::Pooler, POOLER);
    let begun = other.batch_execute("BEGIN").await;
    begun.map_err(|error| if error.as_db_error().is_some() { pooler() } else { error.into() })?;
    let shared = backend_pid(&other).await? == own || backend_pid(client).await? != own;
    other.batch_execute("ROLLBACK").await?;

    drop(other);
    link.close().await;
    if shared { Err(pooler()) } else { Ok(()) }
}

async fn backend_pid(client: &Client) -> SqlResult<i32> {
    column(&client.query_typed_one("SELECT pg_backend_pid()", &[]).await?, 0)
}

/// Returns true if the journal has no entry or another one in an untrimmed slot.
async fn lacks(client: &Client, log: &str, applied: EntryId) -> SqlResult<bool> {
    let slot = i64::try_from(applied.slot.0).unwrap_or(i64::MAX);
    let query = "SELECT trim_to > $2, nonce IS NULL, nonce FROM meridian_log l \
        LEFT JOIN meridian_journal j ON j.log = l.log AND slot = $2 WHERE l.log = $1";
    let rows = client.query_typed(query, &[(&log, Type::TEXT), (&slot, Type::INT8)]).await;
    let rows = match rows.map_err(Failure::from) {
        Err(failure) if failure.kind == FailureKind::Absent => return Ok(true),
        rows => rows?,
    };
    let Some(row) = rows.first() else { return Ok(true) };
    let (trimmed, absent): (bool, bool) = (column(row, 0)?, column(row, 1)?);
    let replaced = || applied.nonce.is_some_and(|nonce| nonce_of(row, 2) != Ok(nonce));
    Ok(!trimmed && (absent || replaced()))
}

fn has_unverified_tls(address: &Address) -> bool {
    let is_local = |name: &str| {
        name.starts_with('/')
            || name == "localhost"
            || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    let local = address.hosts.iter().all(|host| is_local(&host.name))
        && address.addresses.iter().flatten().all(IpAddr::is_loopback);
    let verified = match address.ssl.mode {
        SslMode::Disable | SslMode::Prefer => false,
        SslMode::Require => address.ssl.root.is_some(),
        SslMode::VerifyCa | SslMode::VerifyFull => true,
    };
    !local && !verified
}
