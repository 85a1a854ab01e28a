//! Derives the durability of acknowledged writes from the server's settings.

use std::fmt;

use address::postgres::Durability;
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow};

use crate::failure::{Failure, FailureKind};
use crate::lifetime::ask;
use crate::managed::Service;

/// The kind of server behind the PostgreSQL protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// PostgreSQL itself: reads need the barrier.
    Postgres,
    /// A compatible database whose plain reads are linearizable.
    Portable,
}

/// The failures that an acknowledged write survives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Level {
    /// Not even the crash of the server's machine.
    Nothing,
    /// The crash of the machine, not the loss of its disk.
    #[default]
    OneMachine,
    /// The loss of any one machine.
    Replicated,
    /// As documented by the compatible database.
    Engine,
}

/// The durability that the database's configuration gives, for logs and status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guarantee {
    /// The class of the guarantee.
    pub level: Level,
    /// A one-line description.
    pub description: String,
}

impl Guarantee {
    /// Returns true if an acknowledged write survives the loss of one machine.
    #[must_use]
    pub fn survives_a_machine(&self) -> bool {
        matches!(self.level, Level::Replicated | Level::Engine)
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.description.fmt(f)
    }
}

/// The settings and state that determine the guarantee.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) version: String,
    pub(crate) service: Service,
    pub(crate) fsync: bool,
    pub(crate) full_page_writes: bool,
    pub(crate) standby_names: String,
    /// Standbys that take part in commits now, where the role may see them.
    pub(crate) standbys: Option<u64>,
    pub(crate) unsafe_no_fsync: bool,
    pub(crate) durability: Durability,
}

/// A server as a session finds it.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) dialect: Dialect,
    pub(crate) guarantee: Guarantee,
    pub(crate) service: Service,
    /// `server_version_num`, or 0 for other databases.
    pub(crate) version: u32,
    /// When the session read the configuration files last; any change of a setting moves it.
    pub(crate) configured: String,
    /// The number of Meridian sessions with a hung statement.
    pub(crate) stuck: u64,
    /// Commits wait for a standby, and none is connected.
    pub(crate) lacks_standby: bool,
}

/// What `version()` contains in databases that only call themselves PostgreSQL.
const COMPATIBLE: [&str; 6] = ["CockroachDB", "-YB-", "Yugabyte", "Spanner", "DSQL", "Materialize"];

/// These programs copy the log as a standby does, but cannot be promoted.
pub(crate) const COPIERS: [&str; 2] = ["pg_basebackup", "pg_receivewal"];

/// An SQL condition that holds where [`dialect_of`] finds PostgreSQL itself.
pub(crate) fn is_postgres() -> String {
    format!("version() LIKE 'PostgreSQL%' AND version() !~ '{}'", COMPATIBLE.join("|"))
}

/// Derives the dialect from `version()`.
pub(crate) fn dialect_of(version: &str) -> Dialect {
    if version.starts_with("PostgreSQL") && !COMPATIBLE.iter().any(|other| version.contains(other))
    {
        Dialect::Postgres
    } else {
        Dialect::Portable
    }
}

/// Returns the guarantee of these settings.
///
/// # Errors
/// If any crash loses acknowledged writes, or the guarantee is weaker than the operator requires.
pub(crate) fn evaluate(settings: &Settings) -> Result<Guarantee, Failure> {
    let guarantee = derive_guarantee(settings)?;
    if settings.durability == Durability::Standby && !guarantee.survives_a_machine() {
        let why = format!(
            "durability=standby, and no synchronous standby is configured ({guarantee}): set \
             synchronous_standby_names on the server, or accept it with durability=detect"
        );
        return Err(Failure::new(FailureKind::Unsafe, why));
    }
    Ok(guarantee)
}

fn derive_guarantee(settings: &Settings) -> Result<Guarantee, Failure> {
    let service = settings.service;
    let version = settings.version.split(" (").next().unwrap_or_default();
    let version = version.split(" on ").next().unwrap_or_default();
    let version = format!("{}{version}", service.name());
    let replicated = |description| Ok(Guarantee { level: Level::Replicated, description });
    if settings.durability == Durability::Storage {
        return replicated(format!(
            "{version}: an acknowledged write survives the death of one machine, as the operator \
             states (durability=storage)"
        ));
    }
    if let Some(copies) = service.copies() {
        let description = format!(
            "{version}: an acknowledged write is on {copies}; it survives the death of one machine"
        );
        return replicated(description);
    }
    if !settings.fsync && !settings.unsafe_no_fsync {
        return Err(Failure::new(
            FailureKind::Unsafe,
            "the server runs with fsync=off and loses acknowledged writes when its machine \
             crashes: set fsync=on and reload it; if it is a service whose storage keeps them \
             all the same, say so with durability=storage",
        ));
    }
    let torn = if settings.full_page_writes {
        ""
    } else {
        "; full_page_writes=off: safe only on storage that never tears a page"
    };
    if !settings.fsync {
        let description = format!("{version}: fsync=off, a crash of its machine loses data");
        return Ok(Guarantee { level: Level::Nothing, description });
    }
    let names = settings.standby_names.trim();
    if names.is_empty() {
        let hidden = service.hidden_copy().map(|copy| {
            format!("; {copy}: if that holds for this one, say so with durability=storage")
        });
        let hidden = hidden.unwrap_or_default();
        let description = format!(
            "{version}: an acknowledged write is on one machine's disk only; the loss of that \
             machine loses data (no synchronous_standby_names){hidden}{torn}"
        );
        return Ok(Guarantee { level: Level::OneMachine, description });
    }
    let seen = match settings.standbys {
        Some(0) => ", none of them connected now, so writes wait".into(),
        Some(count) => format!(", {count} connected"),
        None => String::new(),
    };
    let fence = if has_spare_standby(names) {
        "; a failover must stop the old primary, which could go on with another standby"
    } else {
        ""
    };
    replicated(format!(
        "{version}: an acknowledged write is on the primary and on synchronous standbys \
         ({names}{seen}); it survives the death of one machine{fence}{torn}"
    ))
}

/// True if `synchronous_standby_names` admits more standbys than a commit waits for, so that
/// commits go on after one of them was promoted. The setting reads `s2, s3` or `[FIRST | ANY] N
/// (s2, s3)`, and `*` stands for every standby.
fn has_spare_standby(names: &str) -> bool {
    let list = names.split_once('(').map_or(names, |(_, list)| list);
    list.contains('*') || list.split(',').count() > needed_standbys(names)
}

/// The standbys that `synchronous_standby_names` names, in lower case as the server compares them.
pub(crate) fn named_standbys(names: &str) -> impl Iterator<Item = String> {
    standby_patterns(names).filter(|name| name != "*")
}

/// As [`named_standbys`], with the `*` that stands for every standby.
pub(crate) fn standby_patterns(names: &str) -> impl Iterator<Item = String> {
    let list = names.split_once('(').map_or(names, |(_, list)| list);
    let bare = list.split(',').map(|name| name.trim_matches([' ', '\t', '"', ')']));
    bare.filter(|name| !name.is_empty()).map(str::to_ascii_lowercase)
}

/// The number of standbys that a commit waits for, if `synchronous_standby_names` is not empty.
pub(crate) fn needed_standbys(names: &str) -> usize {
    let number = names.split_once('(').map_or("1", |(number, _)| number);
    number.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or(1)
}

/// Reads all relevant settings in one row.
const STATE: &str = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only'), \
    current_setting('fsync'), current_setting('full_page_writes'), \
    current_setting('synchronous_standby_names'), current_setting('server_version_num'), \
    pg_conf_load_time(), current_setting('neon.safekeepers', true), \
    (SELECT string_agg(rolname::text, ' ') FROM pg_roles WHERE rolname IN \
    ('rds_superuser', 'azure_pg_admin', 'cloudsqlsuperuser', 'alloydbsuperuser'))";

/// Counts Meridian sessions whose statement, other than a vacuum, has run unusually long; their
/// clients may be gone. Among appends to one slot, one waits for a missing standby and the others
/// wait for it.
const STUCK: &str = "SELECT count(*) FROM pg_stat_activity WHERE usename = current_user \
    AND application_name = current_setting('application_name') AND state = 'active' \
    AND query_start < clock_timestamp() - interval '2 seconds' AND query NOT LIKE 'VACUUM%'";

/// Counts the standbys that take part in commits, and those whose part the role may not see.
const STANDBYS: &str = "SELECT count(*) FILTER (WHERE sync_state IN ('sync','quorum')), \
    count(*) FILTER (WHERE sync_state IS NULL) FROM pg_stat_replication";

/// The subscription that fills the journal's table from another server. Before PostgreSQL 14, a
/// role may not read the id in `pg_subscription`.
const SUBSCRIPTION: &str = "SELECT quote_ident(s.subname) FROM pg_subscription_rel r \
    JOIN pg_stat_subscription t ON t.subid = r.srsubid JOIN pg_subscription s ON s.subname = \
    t.subname JOIN pg_database d ON d.oid = s.subdbid WHERE s.subenabled AND d.datname = \
    current_database() AND r.srrelid = to_regclass('meridian_journal')";

/// Reads the server's version and settings. The queries are sent together, at the first poll. A
/// compatible database may refuse all but the first.
pub(crate) async fn inspect_server(
    client: &Client,
    unsafe_no_fsync: bool,
    durability: Durability,
) -> Result<Server, Failure> {
    let (version, state, standbys, stuck, subscription) = futures::join!(
        first(client, "SELECT version()"),
        row(client, STATE),
        visible(client, STANDBYS),
        first(client, STUCK),
        ask(client, SUBSCRIPTION)
    );
    let version = version?.unwrap_or_default();
    let dialect = dialect_of(&version);
    if dialect == Dialect::Portable {
        let name = version.split(" (").next().unwrap_or_default();
        let description = format!("{name}: as this engine guarantees by itself");
        let guarantee = Guarantee { level: Level::Engine, description };
        return Ok(Server {
            dialect,
            guarantee,
            service: Service::Unknown,
            version: 0,
            configured: String::new(),
            stuck: 0,
            lacks_standby: false,
        });
    }

    let state = state?;
    let text = |at: usize| state.get(at).cloned().flatten().unwrap_or_default();
    if text(0) == "t" {
        let why = "is a standby, not the primary: name the primary's host too, or all of them";
        return Err(Failure::new(FailureKind::ReadOnly, why));
    }
    if text(1) == "on" {
        let why = "takes no writes (transaction_read_only is on): see \
                   default_transaction_read_only of server, database and role";
        return Err(Failure::new(FailureKind::ReadOnly, why));
    }
    // Such a replica takes writes, but they would not reach the server that it copies.
    if let Some(name) = subscription? {
        let why = format!(
            "is a logical replica, not the primary: to switch over to it, make the primary \
             read-only, wait until the replica has everything, and run DROP SUBSCRIPTION {name} \
             there"
        );
        return Err(Failure::new(FailureKind::ReadOnly, why));
    }
    let mut service = Service::recognise(&text(8), &text(7));
    // The function is in no catalog. Only a server that Amazon runs is asked, since others log an
    // error.
    if service == Service::Rds && first(client, "SELECT aurora_version()").await.is_ok() {
        service = Service::Aurora;
    }
    let settings = Settings {
        version,
        service,
        fsync: text(2) == "on",
        full_page_writes: text(3) == "on",
        standby_names: text(4),
        standbys,
        unsafe_no_fsync,
        durability,
    };
    Ok(Server {
        dialect,
        guarantee: evaluate(&settings)?,
        service,
        version: text(5).parse().unwrap_or(0),
        configured: text(6),
        stuck: stuck.ok().flatten().and_then(|count| count.parse().ok()).unwrap_or(0),
        lacks_standby: standbys == Some(0) && !settings.standby_names.trim().is_empty(),
    })
}

/// The count of standbys, unless the role may not see what they do.
async fn visible(client: &Client, query: &str) -> Option<u64> {
    let row = row(client, query).await.ok()?;
    let hidden = row.get(1)?.as_deref() != Some("0");
    let count = row.first()?.as_ref()?.parse().ok()?;
    (!hidden).then_some(count)
}

/// The first row, as text.
async fn row(client: &Client, query: &str) -> Result<Vec<Option<String>>, Failure> {
    let answer = client.simple_query(query).await?;
    let row = answer.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row),
        _ => None,
    });
    let columns = |row: &SimpleQueryRow| {
        (0..row.len()).map(|at| row.get(at).map(str::to_owned)).collect::<Vec<_>>()
    };
    Ok(row.map(columns).unwrap_or_default())
}

async fn first(client: &Client, query: &str) -> Result<Option<String>, Failure> {
    Ok(row(client, query).await?.into_iter().next().flatten())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> Settings {
        Settings {
            version: "PostgreSQL 15.18 (Debian 15.18-0+deb12u1) on x86_64".into(),
            fsync: true,
            full_page_writes: true,
            ..Settings::default()
        }
    }

    #[test]
    fn settings_become_a_guarantee() {
        let alone = evaluate(&settings()).expect("fsync is on");
        assert_eq!(alone.level, Level::OneMachine);
        assert!(alone.description.starts_with("PostgreSQL 15.18: "), "{alone}");
        assert!(!alone.survives_a_machine());
        let names = "ANY 1 (s2, s3)";
        let replicated = Settings { standby_names: names.into(), standbys: Some(2), ..settings() };
        let replicated = evaluate(&replicated).expect("fsync is on");
        assert!(replicated.survives_a_machine() && replicated.description.contains(names));
        let torn =
            evaluate(&Settings { full_page_writes: false, ..settings() }).expect("fsync is on");
        assert!(torn.description.contains("full_page_writes=off"));
    }

    #[test]
    fn a_spare_standby_calls_for_fencing() {
        for (names, spare) in [
            ("s2", false),
            ("FIRST 1 (s2)", false),
            ("ANY 2 (s2, s3)", false),
            ("2(s2,s3)", false),
            ("ANY 1 (s2, s3)", true),
            ("s2, s3", true),
            ("any 2 (*)", true),
        ] {
            let found = evaluate(&Settings { standby_names: names.into(), ..settings() });
            let description = found.expect("fsync is on").description;
            assert_eq!(description.contains("must stop the old primary"), spare, "{names}");
        }
    }

    #[test]
    fn fsync_off_is_refused() {
        let refused = evaluate(&Settings { fsync: false, ..settings() }).expect_err("refused");
        assert_eq!(refused.kind, FailureKind::Unsafe);
        let anyway = Settings { fsync: false, unsafe_no_fsync: true, ..settings() };
        assert_eq!(evaluate(&anyway).expect("asked for").level, Level::Nothing);
    }

    #[test]
    fn managed_service_is_rated_by_its_storage() {
        let neon = Service::Neon { safekeepers: 3 };
        let neon = evaluate(&Settings { service: neon, fsync: false, ..settings() });
        assert_eq!(neon.expect("by design").level, Level::Replicated);
        let azure =
            evaluate(&Settings { service: Service::Azure, ..settings() }).expect("fsync is on");
        assert_eq!(azure.level, Level::OneMachine);
        assert!(azure.description.contains("durability=storage"), "{azure}");
        let durability = Durability::Storage;
        let stated =
            evaluate(&Settings { fsync: false, durability, ..settings() }).expect("stated");
        assert_eq!(stated.level, Level::Replicated);
    }

    #[test]
    fn durability_standby_requires_a_synchronous_standby() {
        let asked = Settings { durability: Durability::Standby, ..settings() };
        let refused = evaluate(&asked).expect_err("there is none");
        assert_eq!(refused.kind, FailureKind::Unsafe);
        assert!(refused.text.contains("synchronous_standby_names"), "{refused}");
        assert!(evaluate(&Settings { standby_names: "s2".into(), ..asked }).is_ok());
    }

    #[test]
    fn compatible_databases_are_recognised() {
        assert_eq!(dialect_of("PostgreSQL 17.2 on aarch64"), Dialect::Postgres);
        for other in ["CockroachDB CCL v24.1", "PostgreSQL 11.2-YB-2.19.0.0-b0 on x86"] {
            assert_eq!(dialect_of(other), Dialect::Portable);
        }
    }
}
