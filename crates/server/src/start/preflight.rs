//! Foresees why a start would be refused, for `meridian doctor --local`.
//!
//! The steps are those of `assemble`, in its order and without their writes, so the refusal is the
//! one that the member would log. Nothing is created, changed or locked, and nothing listens, so a
//! member may run or start meanwhile. `docs/reference/findings.md` lists what cannot be foreseen.

use std::fmt::Display;
use std::time::Duration;

use ::audit::AuditLog;
use backup::owner::bound_name;
use boxed::boxed;
use config::{Config, JournalPlace, Tls};
use engine::{JournalContents, StoreId};
use offline::data_dir::Start;
use postgres_journal::{FailureKind, Reader};
use security::Credentials;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::archive::Look;
use super::authorities::{self, Authorities};
use super::directory::Directory;
use super::{
    StartError, archive, audit, authentication, check_request_limit, conversion, decide_start,
    listen,
};
use crate::keys;
use crate::member::MemberError;

const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);
const FILES_TIMEOUT: Duration = Duration::from_secs(10);

/// What a start would read from a shared journal before it writes.
struct Stored {
    contents: JournalContents,
    /// The store has used the archive of `--archive` before.
    is_archive_bound: bool,
    authorities: Authorities,
}

/// Runs the checks of a start that only read. Takes fifteen seconds at most. A database that cannot
/// be read is no refusal here, because its inspection tells more about that.
///
/// # Errors
/// The first reason for which a member would not start with `config`.
#[boxed]
pub async fn preflight(config: &Config) -> Result<(), StartError> {
    let config = &super::moves::after_moves(config)?;
    let stored = read_in_time(config).await;

    // A mount that hangs blocks the thread that asks.
    let config = config.clone();
    let runtime = Handle::current();
    let checks = spawn_blocking(move || runtime.block_on(check(&config, stored)));
    match timeout(FILES_TIMEOUT, checks).await {
        Ok(Ok(checked)) => checked,
        Ok(Err(error)) => Err(StartError::part(format!("the checks of the start failed: {error}"))),
        Err(_) => Err(StartError::part(format!(
            "a file that the flags name gave no response within {FILES_TIMEOUT:?}: check the \
             mounts with `findmnt` and `dmesg`"
        ))),
    }
}

async fn check(config: &Config, stored: Option<Stored>) -> Result<(), StartError> {
    observe::logs::check(&config.log).map_err(StartError::Log)?;
    check_request_limit(config)?;
    authentication(config)?;
    let audit_policy = audit::policy(config)?;
    listen::foresee(config)?;
    check_credentials(config.tls.as_ref())?;
    if let Some(path) = &config.flags.encryption_config {
        keys::check(path).map_err(StartError::part)?;
    }

    let mut directory = Directory::survey(config, None)?;
    directory.facts.journal = stored.as_ref().map(|stored| stored.contents);
    let decided = decide_start(&mut directory, Look::ReadOnly, &|_| {}).await;
    let (start, _) = decided.map_err(|error| match error {
        MemberError::Diverged(why) => StartError::part(why),
        error => StartError::part(error),
    })?;
    if start == Start::Convert {
        conversion::foresee(config)?;
    }
    check_credentials(config.peer_tls.as_ref())?;
    if let Some(policy) = &audit_policy {
        AuditLog::check(policy).map_err(StartError::part)?;
    }

    let Some(stored) = stored else { return Ok(()) };
    if start == Start::Join {
        stored.authorities.admit(config)?;
    }
    match &config.archive {
        Some(settings) if !stored.is_archive_bound => {
            crate::archive::check_creatable(&settings.url, &config.initial_cluster_token)
                .map_err(|error| archive::failed(settings, &error))
        }
        _ => Ok(()),
    }
}

/// Leaves out a self-signed certificate, which opening may generate.
fn check_credentials(tls: Option<&Tls>) -> Result<(), StartError> {
    match tls {
        Some(tls) if tls.self_signed.is_none() => {
            Credentials::open(tls).map(drop).map_err(StartError::part)
        }
        _ => Ok(()),
    }
}

/// Whether the shared journal of `config` exists, found without opening it, which creates it.
/// `None` for a backend that cannot tell so.
///
/// # Errors
/// If the database cannot be read.
#[boxed]
pub async fn journal_exists(config: &Config) -> Result<Option<bool>, StartError> {
    let JournalPlace::Postgres(address) = &config.journal else { return Ok(None) };
    let read =
        async { Reader::connect(address, &config.initial_cluster_token).await?.exists().await };
    let failed = |why: &dyn Display| StartError::of_journal(&config.journal, why);
    let found = timeout(DATABASE_TIMEOUT, read).await;
    let found = found.map_err(|_| failed(&"the database does not answer; check the address"))?;
    found.map(Some).map_err(|failure| failed(&failure))
}

/// True if a PostgreSQL server answers that it has no database of the journal's name.
pub(super) async fn is_database_missing(config: &Config) -> bool {
    let JournalPlace::Postgres(address) = &config.journal else { return false };
    let connect = Reader::connect(address, &config.initial_cluster_token);
    let answer = timeout(DATABASE_TIMEOUT, connect).await;
    matches!(answer, Ok(Err(failure)) if failure.kind == FailureKind::Database)
}

/// Whose store the journal has, as far as that can be read without opening it.
pub(super) async fn contents_of(config: &Config) -> Option<JournalContents> {
    Some(read_in_time(config).await?.contents)
}

async fn read_in_time(config: &Config) -> Option<Stored> {
    timeout(DATABASE_TIMEOUT, read_journal(config)).await.ok().flatten()
}

/// Returns `None` if the journal cannot be read. Only PostgreSQL's can be without opening it, which
/// writes.
async fn read_journal(config: &Config) -> Option<Stored> {
    let JournalPlace::Postgres(address) = &config.journal else { return None };
    let token = &config.initial_cluster_token;
    let reader = Reader::connect(address, token).await.ok()?;

    let contents = if !reader.has_entries().await.ok()? {
        JournalContents::Empty
    } else if let Some(line) = reader.object(StoreId::OBJECT).await.ok()? {
        JournalContents::Store(StoreId::parse(String::from_utf8_lossy(&line).trim_end())?)
    } else {
        JournalContents::Unidentified
    };

    let mut is_archive_bound = false;
    if let Some(settings) = &config.archive {
        let name = bound_name(&crate::archive::location(&settings.url, token));
        is_archive_bound = reader.object(&name).await.ok()?.is_some();
    }
    let authorities = reader.object(authorities::OBJECT).await.ok()?;
    let authorities = Authorities::parse(&authorities.unwrap_or_default());
    Some(Stored { contents, is_archive_bound, authorities })
}
