//! Rules for the journal: whether its storage can be used, and how quickly it answers.

use std::time::Duration;

use journal::remote::Outage;
use wire::doctor::Severity::{Critical, Notice, Warning};

use super::format::period;
use crate::check::Check;
use crate::facts::{Backend, Database, Facts, Runtime, Settings};
use crate::findings::Findings;
use crate::subject::Subject;
use crate::verdict::Verdict;

pub(crate) const SLOW_READ: Duration = Duration::from_secs(2);
/// The time after which etcdctl gives up.
const MAX_WRITE_WAIT: Duration = Duration::from_secs(5);
/// A mean over fewer appends says little, unless they were so slow that no more fitted in.
const MIN_APPENDS: u64 = 100;
const MIN_APPEND_SECONDS: f64 = 20.0;

/// What an inspection can find in a database that answers and yet fails the member's requests.
const CAUSES_OF_OUTAGE: [Check; 7] = [
    Check::Database,
    Check::EmptyDatabase,
    Check::MissingStandby,
    Check::Pooler,
    Check::UniqueIndex,
    Check::Privileges,
    Check::Durability,
];

/// What makes requests wait although the journal answers.
const CAUSES_OF_WAITING: [Check; 2] = [Check::Leader, Check::OnlyObservers];

pub(super) fn check_storage(facts: &Facts, member: &Subject, out: &mut Findings) {
    let backend = facts.settings.backend;
    if facts.settings.unsafe_no_fsync && backend == Backend::File {
        let problem = "Writes are not synced, so a power failure loses acknowledged data.";
        let remedy = "Restart without --unsafe-no-fsync.";
        out.about(member).add(Critical, Check::Durability, problem, remedy);
    }

    if let Some(flag) = &facts.settings.moved_from {
        let present = if backend == Backend::File { "file" } else { &facts.settings.journal };
        let problem = format!(
            "The store has moved to {present}, and --journal still names {flag}. Only the data \
             directory knows of the move, so with an empty one the store would not be found."
        );
        let remedy =
            "Give the member the --journal that `meridian move` was given, and restart it.";
        out.about(member).add(Warning, Check::JournalFlagOutdated, problem, remedy);
    }

    let database = facts.database.as_deref();
    if let Some(Database::Inspected { findings, .. }) = database {
        for finding in &findings.all {
            out.about(member).include(finding.clone());
        }
    }
    match &facts.runtime {
        Some(runtime) => check_in_use(runtime, backend, database, out.about(member)),
        None => check_before_start(backend, database, out.about(member)),
    }
}

/// For a member that runs, and so has a store. A used archive refuses a new store by itself.
pub(super) fn check_creation(settings: &Settings, out: &mut Findings) {
    let is_shared = settings.backend != Backend::File;
    if is_shared && settings.may_create_store && settings.archive.is_none() {
        let problem = "It runs with --initial-cluster-state new, although its store exists. If it \
                       started with an empty directory and an emptied or mistyped database, it \
                       would create an empty store and serve that.";
        let remedy = "Add --initial-cluster-state existing to its flags. That needs no restart, \
                      but this notice stays until the next one.";
        out.add(Notice, Check::MayCreateStore, problem, remedy);
    }
}

/// True if an inspection shows something that an operator is likely to mend soon. Most notices and
/// warnings describe a choice and may stay for good, but not those about vacuum.
pub(crate) fn has_problem(database: &Database) -> bool {
    let Database::Inspected { findings, .. } = database else { return true };
    Verdict::of(&findings.all) == Verdict::Critical
        || findings.all.iter().any(|finding| Check::Vacuum.has_found(finding))
}

fn check_before_start(backend: Backend, database: Option<&Database>, out: &mut Findings) {
    if let Some(Database::Failed(why)) = database {
        let problem = format!("The database cannot be used: {why}");
        let remedy =
            format!("{} If the store has moved, give the member the new --journal.", mend(backend));
        out.add(Critical, Check::Database, problem, remedy);
    } else if backend == Backend::Bucket {
        let problem = "The bucket was not examined, because its test writes to it.";
        out.add(Notice, Check::NotExamined, problem, "Start the member; it runs that test first.");
    }
}

fn check_in_use(
    runtime: &Runtime,
    backend: Backend,
    database: Option<&Database>,
    out: &mut Findings,
) {
    if let Some(why) = &runtime.diverged {
        let problem = format!("The member serves nothing, because entries are lost: {why}");
        let remedy = "When it has stopped, run `meridian recover` with its flags.";
        return out.add(Critical, Check::LostEntries, problem, remedy);
    }

    match (&runtime.outage, database) {
        (_, Some(Database::Inspected { is_empty: true, .. })) => out.about(&Subject::Database).add(
            Critical,
            Check::EmptyDatabase,
            "The database answers, but the journal is gone from it: its tables were dropped, or \
             it was replaced by an empty one.",
            "Keep the members running, since they have the newest copy of the data. Put the tables \
             back, or fill the database with `meridian recover` and the flags of a member: see \
             docs/operate/recover.md#in-a-cluster.",
        ),
        (Some(outage), _) => check_outage(outage, backend, database, out),
        (None, Some(Database::Failed(why))) => {
            let problem = format!("The member's open connections work, but a new one fails: {why}");
            out.add(Warning, Check::Database, problem, mend(backend));
        }
        (None, None) if matches!(backend, Backend::Postgres | Backend::Cosmos) => {
            let problem = "The inspection of the database's settings has not ended yet.";
            out.add(Notice, Check::NotExamined, problem, "Ask again in a few seconds.");
        }
        (None, _) => {}
    }
}

fn check_outage(
    outage: &Outage,
    backend: Backend,
    database: Option<&Database>,
    out: &mut Findings,
) {
    if out.has_critical(&CAUSES_OF_OUTAGE) {
        return;
    }

    let cause = match (&outage.error, database) {
        (Some(error), _) | (None, Some(Database::Failed(error))) => error,
        (None, _) => "it does not answer",
    };
    let storage = if backend == Backend::Bucket { "bucket" } else { "database" };
    let problem = format!(
        "Writes and linearizable reads fail, because the {storage} has been unusable for {}: \
         {cause}",
        period(outage.lasted.as_secs())
    );
    let remedy = format!(
        "{} The member then goes on by itself. Restart it only if the error says so, or with the \
         new --journal if it has missed a `meridian move`.",
        mend(backend)
    );
    out.add(Critical, Check::Database, problem, remedy);
}

const fn mend(backend: Backend) -> &'static str {
    match backend {
        Backend::File => "Check the disk of the data directory.",
        Backend::Postgres => {
            "Start PostgreSQL, or fix what the error names; `pg_isready -h HOST -p PORT` on the \
             member's machine tests the connection to it."
        }
        Backend::Cosmos => {
            "Fix what the error names, or check the account's status and the network to it."
        }
        Backend::Bucket => {
            "Fix what the error names, or check the bucket, its credentials and the network to it."
        }
    }
}

/// Call it after the rules that can explain why a read fails.
pub(super) fn check_requests(runtime: &Runtime, backend: Backend, out: &mut Findings) {
    // A disk that hangs gives no error, so the wait is all that shows it.
    if runtime.write_wait >= MAX_WRITE_WAIT && !out.has_critical(&CAUSES_OF_WAITING) {
        let waited = period(runtime.write_wait.as_secs());
        let problem = format!("A write has been waiting for the journal for {waited}.");
        let remedy =
            "Check the disk or the database that holds the journal: `iostat -x 1`, `dmesg`.";
        out.add(Critical, Check::Stalled, problem, remedy);
    }

    let is_explained = out.has_critical(&CAUSES_OF_WAITING) || out.has_critical(&[Check::Stalled]);
    let remedy = "Check the journal's storage and this member's log: `journalctl -u meridian`.";
    match &runtime.read {
        Err(error) if !out.has_critical(Check::causes_of(error)) => {
            out.add(Critical, Check::Read, format!("A linearizable read failed: {error}."), remedy);
        }
        Ok(took) if *took >= SLOW_READ && !is_explained => {
            let problem = format!("Catching up with the journal for a read takes {took:.1?}.");
            out.add(Warning, Check::Lag, problem, remedy);
        }
        Ok(_) | Err(_) => {}
    }

    let recent = &runtime.recent;
    let throttled = recent.throttled_requests;
    let mean = recent.mean_append_seconds().unwrap_or_default();
    let is_telling = recent.appends >= MIN_APPENDS || recent.append_seconds >= MIN_APPEND_SECONDS;
    let is_slow = is_telling && mean > runtime.append_limit_seconds(backend);
    let is_far = out.all.iter().any(|finding| Check::FarLeader.has_found(finding));
    if throttled > recent.appends.max(MIN_APPENDS) / 20 {
        let problem = format!("Cosmos DB has throttled {throttled} requests lately.");
        let remedy = "Buy more with `az cosmosdb sql container throughput update`.";
        out.add(Warning, Check::Throttling, problem, remedy);
    } else if is_slow && !is_far {
        let problem = format!("Appends have lately taken {:.0} ms on average.", mean * 1000.0);
        let remedy = match backend {
            Backend::File => "Give the data directory a faster disk; see `iostat -x 1`.",
            Backend::Postgres => "Check the database's disk, standbys and distance.",
            Backend::Cosmos | Backend::Bucket => {
                "Run the members in the region of the journal's storage."
            }
        };
        out.add(Warning, Check::Latency, problem, remedy);
    }
}
