//! Rules for PostgreSQL.

use postgres_journal::{Catalog, FailureKind, Inspection, Level};
use wire::doctor::Severity::{Critical, Notice, Warning};

use crate::findings::Findings;

/// A member needs this many connections to start.
const CONNECTIONS_TO_START: i64 = 4;
/// Autovacuum normally freezes ids at an age of 200 million; the server stops at 2^31.
const OLD_TRANSACTION_AGE: i64 = 1_000_000_000;
const CRITICAL_TRANSACTION_AGE: i64 = 1_900_000_000;
const MANY_DEAD_ROWS: i64 = 1_000_000;

/// The subject of `out` must be the member.
pub(super) fn check(found: &Inspection, out: &mut Findings) {
    check_access(found, out);
    out.about("database");
    check_durability(found, out);
    if let Some(catalog) = &found.catalog {
        check_standbys(catalog, found.requires_standby, out);
        check_role(catalog, out);
        check_vacuum(catalog, out);
    }
}

fn check_access(found: &Inspection, out: &mut Findings) {
    for refusal in &found.refusals {
        let check = match refusal.kind {
            FailureKind::Pooler => "pooler",
            FailureKind::Index => "unique-index",
            FailureKind::Unsafe => "durability",
            _ => "database",
        };
        out.add(Critical, check, format!("The database cannot be used: {refusal}"), "");
    }
    if found.lost_entries {
        out.add(
            Critical,
            "lost-entries",
            "The database lacks entries that this member has applied, as after a failover to an \
             asynchronous standby or a restore.",
            "Run `meridian repair` with this member's flags; the other members may keep running.",
        );
    }
    if found.unverified_tls {
        out.add(
            Warning,
            "database-tls",
            "The database's certificate is not checked, so the connection can be intercepted.",
            "Add sslmode=verify-full&sslrootcert=FILE to --journal.",
        );
    }
}

fn check_durability(found: &Inspection, out: &mut Findings) {
    let Some(guarantee) = &found.guarantee else { return };
    let has_standby = found.catalog.as_ref().is_some_and(|catalog| catalog.standbys > 0);
    let synchronous =
        "`ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'` and `SELECT pg_reload_conf()`";
    match guarantee.level {
        Level::Nothing => {
            let remedy = "Run `ALTER SYSTEM SET fsync = on` and `SELECT pg_reload_conf()`.";
            out.add(Critical, "durability", format!("{guarantee}."), remedy);
        }
        Level::OneMachine if has_standby => out.add(
            Warning,
            "asynchronous-standby",
            "Commits wait for no standby, so a failover can lose acknowledged writes.",
            format!("Run {synchronous}, or enable synchronous mode in the failover manager."),
        ),
        Level::OneMachine => {
            let remedy = format!("Add standbys, then run {synchronous}.");
            out.add(Notice, "single-copy", format!("{guarantee}."), remedy);
        }
        Level::Replicated | Level::Engine => {}
    }
}

fn check_standbys(catalog: &Catalog, requires_standby: bool, out: &mut Findings) {
    let names = catalog.standby_names.trim();
    let role = &catalog.role;
    if names.is_empty() {
        return;
    }
    let connected = catalog.synchronous_standbys.unwrap_or(catalog.standbys);
    let required = required_standbys(names);
    let waiting = catalog.waiting_commits;
    if connected < required || waiting > 0 {
        out.add(
            Critical,
            "missing-standby",
            format!(
                "Writes wait for the standbys '{names}' (required: {required}, connected: \
                 {connected}, blocked sessions: {waiting})."
            ),
            "Start the standby that is absent or behind in `SELECT * FROM pg_stat_replication`.",
        );
    }
    if !requires_standby {
        let problem = "Writes continue with one copy if a failover manager turns synchronous \
                       replication off.";
        out.add(Notice, "standby-optional", problem, "Add durability=standby to --journal.");
    }
    if catalog.synchronous_standbys.is_none() {
        let problem =
            "The role cannot see the standbys, so linearizable reads use up transaction ids.";
        out.add(Notice, "read-cost", problem, format!("Run `GRANT pg_read_all_stats TO {role}`."));
    }
}

/// The number in `ANY 2 (a, b)`, `FIRST 2 (a, b)` or `2 (a, b)`. A plain list requires one.
fn required_standbys(names: &str) -> i64 {
    let number = names.split_once('(').and_then(|(method, _)| method.split_whitespace().last());
    number.and_then(|number| number.parse().ok()).unwrap_or(1)
}

fn check_role(catalog: &Catalog, out: &mut Findings) {
    let role = &catalog.role;
    let free = catalog.free_connections.max(0);
    let run = |statements: Vec<String>| format!("Run `{}`.", statements.join("; "));
    if !catalog.missing_grants.is_empty() {
        let grants = catalog.missing_grants.iter().map(|grant| format!("GRANT {grant} TO {role}"));
        let problem = "The role lacks privileges that members need.";
        out.add(Critical, "privileges", problem, run(grants.collect()));
    }
    if !catalog.logged_values.is_empty() {
        let changes =
            catalog.logged_values.iter().map(|set| format!("ALTER ROLE {role} SET {set}"));
        let problem =
            "The server logs statements with their parameters, which hold keys and values.";
        let remedy = run(changes.collect()) + " Then restart the members.";
        out.add(Warning, "logged-values", problem, remedy);
    }
    let limit = format!("`ALTER ROLE {role} CONNECTION LIMIT N`, with N = 12 + 7 per member");
    if free < CONNECTIONS_TO_START {
        let problem = format!(
            "A member needs {CONNECTIONS_TO_START} connections to start; the role has {free} left."
        );
        out.add(Warning, "connections", problem, format!("Raise max_connections, or run {limit}."));
    } else if !catalog.connection_limit {
        let problem = "No limit keeps members from taking the connections of other applications.";
        let remedy = format!("Use a role that is not a superuser, and run {limit}.");
        out.add(Notice, "connection-limit", problem, remedy);
    }
}

fn check_vacuum(catalog: &Catalog, out: &mut Findings) {
    let age = catalog.transaction_age;
    let dead = catalog.dead_rows;
    if age > OLD_TRANSACTION_AGE {
        let left = ((1 << 31) - age) / 1_000_000;
        out.add(
            if age > CRITICAL_TRANSACTION_AGE { Critical } else { Warning },
            "wraparound",
            format!("The server stops accepting writes in about {left} million transactions."),
            "End old transactions, drop unused replication slots, and run `vacuumdb --all`.",
        );
    }
    if !catalog.autovacuum {
        out.add(
            Warning,
            "vacuum",
            "Autovacuum is off for the journal, so its tables can grow without limit.",
            "Run `ALTER TABLE meridian_journal RESET (autovacuum_enabled)`, `ALTER SYSTEM SET \
             autovacuum = on` and `SELECT pg_reload_conf()`.",
        );
    } else if dead > MANY_DEAD_ROWS {
        let remedy = "End old transactions and run `VACUUM VERBOSE meridian_journal`.";
        out.add(Warning, "vacuum", format!("The journal's table has {dead} dead rows."), remedy);
    }
    if catalog.torn_pages {
        let problem =
            "full_page_writes is off, which is safe only if the storage never tears a page.";
        let remedy = "Run `ALTER SYSTEM SET full_page_writes = on` and `SELECT pg_reload_conf()`.";
        out.add(Notice, "torn-pages", problem, remedy);
    }
}
