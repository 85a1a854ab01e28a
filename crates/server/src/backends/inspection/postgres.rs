//! Rules for PostgreSQL.

use diagnosis::{Check, Findings, Subject, period};
use postgres_journal::{Catalog, FailureKind, Inspection, Level, Transaction};
use wire::doctor::Severity::{Critical, Notice, Warning};

/// A member needs this many connections to start.
const CONNECTIONS_TO_START: i64 = 4;
/// Autovacuum normally freezes ids at an age of 200 million; the server stops at 2^31.
const OLD_TRANSACTION_AGE: i64 = 1_000_000_000;
const CRITICAL_TRANSACTION_AGE: i64 = 1_900_000_000;
const MANY_DEAD_ROWS: i64 = 1_000_000;
/// An open transaction is reported after this many others, and after this time.
const MANY_TRANSACTIONS: i64 = 1000;
const LONG_SECONDS: i64 = 5;
const FORGOTTEN_SECONDS: i64 = 600;

/// The findings that it gives no subject are about the member.
pub(super) fn check(found: &Inspection, out: &mut Findings) {
    check_access(found, out);
    out.about(&Subject::Database);
    check_durability(found, out);
    if let Some(catalog) = &found.catalog {
        check_standbys(catalog, found.requires_standby, out);
        check_role(catalog, out);
        check_vacuum(catalog, out);
    }
}

fn check_access(found: &Inspection, out: &mut Findings) {
    for refusal in &found.refusals {
        let (check, remedy) = match refusal.kind {
            FailureKind::Pooler => {
                (Check::Pooler, "Name the server itself in --journal, or set pool_mode = session.")
            }
            FailureKind::Index => (
                Check::UniqueIndex,
                "Wait for a restore to end, or create the primary key that \
                 deploy/postgres/tables.sql gives the table.",
            ),
            FailureKind::Unsafe => (
                Check::Durability,
                "Correct that setting with `ALTER SYSTEM` and `SELECT pg_reload_conf()`.",
            ),
            _ => {
                (Check::Database, "Fix what the error names. Running members go on by themselves.")
            }
        };
        out.add(Critical, check, format!("The database cannot be used: {refusal}"), remedy);
    }
    if found.lost_entries {
        out.add(
            Critical,
            Check::LostEntries,
            "The database lacks entries that this member has applied, as after a failover to an \
             asynchronous standby or a restore.",
            "Run `meridian recover` with this member's flags; the other members may keep running.",
        );
    }
    if found.unverified_tls {
        out.add(
            Warning,
            Check::DatabaseTls,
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
            out.add(Critical, Check::Durability, format!("{guarantee}."), remedy);
        }
        Level::OneMachine if has_standby => out.add(
            Warning,
            Check::AsynchronousStandby,
            "Commits wait for no standby, so a failover can lose acknowledged writes.",
            format!("Run {synchronous}, or enable synchronous mode in the failover manager."),
        ),
        Level::OneMachine => {
            let remedy = format!("Add standbys, then run {synchronous}.");
            out.add(Notice, Check::SingleCopy, format!("{guarantee}."), remedy);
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
            Check::MissingStandby,
            format!(
                "Writes wait for the standbys '{names}' (required: {required}, connected: \
                 {connected}, blocked sessions: {waiting})."
            ),
            "Start the standby that is absent or behind in `SELECT * FROM pg_stat_replication`. If \
             a standby has been promoted, this is the former primary: stop it.",
        );
    }
    if !requires_standby {
        let problem = "Writes continue with one copy if a failover manager turns synchronous \
                       replication off.";
        out.add(Notice, Check::StandbyOptional, problem, "Add durability=standby to --journal.");
    }
    if catalog.synchronous_standbys.is_none() {
        let problem =
            "The role cannot see the standbys, so linearizable reads use up transaction ids.";
        out.add(
            Notice,
            Check::ReadCost,
            problem,
            format!("Run `GRANT pg_read_all_stats TO {role}`."),
        );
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
        out.add(Critical, Check::Privileges, problem, run(grants.collect()));
    }
    if !catalog.logged_values.is_empty() {
        let changes =
            catalog.logged_values.iter().map(|set| format!("ALTER ROLE {role} SET {set}"));
        let problem =
            "The server logs statements with their parameters, which hold keys and values.";
        let remedy = run(changes.collect()) + " Then restart the members.";
        out.add(Warning, Check::LoggedValues, problem, remedy);
    }
    let limit = format!("`ALTER ROLE {role} CONNECTION LIMIT N`, with N = 12 + 7 per member");
    if free < CONNECTIONS_TO_START {
        let problem = format!(
            "A member needs {CONNECTIONS_TO_START} connections to start; the role has {free} left."
        );
        out.add(
            Warning,
            Check::Connections,
            problem,
            format!("Raise max_connections, or run {limit}."),
        );
    } else if !catalog.connection_limit {
        let problem = "No limit keeps members from taking the connections of other applications.";
        let remedy = format!("Use a role that is not a superuser, and run {limit}.");
        out.add(Notice, Check::ConnectionLimit, problem, remedy);
    }
}

fn check_vacuum(catalog: &Catalog, out: &mut Findings) {
    let age = catalog.transaction_age;
    let dead = catalog.dead_rows;
    if age > OLD_TRANSACTION_AGE {
        let left = ((1 << 31) - age) / 1_000_000;
        out.add(
            if age > CRITICAL_TRANSACTION_AGE { Critical } else { Warning },
            Check::Wraparound,
            format!("The server stops accepting writes in about {left} million transactions."),
            "End old transactions, drop unused replication slots, and run `vacuumdb --all`.",
        );
    }
    if !catalog.autovacuum {
        out.add(
            Warning,
            Check::Vacuum,
            "Autovacuum is off for the journal, so its tables can grow without limit.",
            "Run `ALTER TABLE meridian_journal RESET (autovacuum_enabled)`, `ALTER SYSTEM SET \
             autovacuum = on` and `SELECT pg_reload_conf()`.",
        );
    } else if dead > MANY_DEAD_ROWS {
        let remedy = "End old transactions and run `VACUUM VERBOSE meridian_journal`.";
        out.add(
            Warning,
            Check::Vacuum,
            format!("The journal's table has {dead} dead rows."),
            remedy,
        );
    }
    if let Some(transaction) = catalog.oldest_transaction {
        check_transaction(transaction, out);
    }
    if catalog.torn_pages {
        let problem =
            "full_page_writes is off, which is safe only if the storage never tears a page.";
        let remedy = "Run `ALTER SYSTEM SET full_page_writes = on` and `SELECT pg_reload_conf()`.";
        out.add(Notice, Check::TornPages, problem, remedy);
    }
}

fn check_transaction(Transaction { pid, age, seconds }: Transaction, out: &mut Findings) {
    if age < MANY_TRANSACTIONS || seconds.is_some_and(|seconds| seconds < LONG_SECONDS) {
        return;
    }

    // A dump or a report holds vacuum back too, but ends by itself.
    let is_forgotten = age > MANY_DEAD_ROWS || seconds.is_some_and(|it| it > FORGOTTEN_SECONDS);
    let open = seconds.map(|seconds| format!(" ({})", period(seconds.unsigned_abs())));
    let problem = format!(
        "Process {pid} has had a transaction open during the last {age} transactions{}. Vacuum \
         cannot remove the entries that were trimmed meanwhile.",
        open.unwrap_or_default()
    );
    let remedy = format!(
        "Look at it with `SELECT * FROM pg_stat_activity WHERE pid = {pid}`, and end it with \
         `SELECT pg_terminate_backend({pid})`."
    );
    out.add(if is_forgotten { Warning } else { Notice }, Check::Vacuum, problem, remedy);
}
