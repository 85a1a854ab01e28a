//! Collects the facts about a member from its files, its database and its engine.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use config::{Config, JournalPlace, Side, Tls};
use engine::Engine;
use futures::future::OptionFuture;
use observe::exposition::Exposition;
use observe::journal::SharedJournal;
use observe::metrics::Metrics;
use observe::process;
use rustix::fs::{Access, access, statvfs};
use security::Validity;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::facts::{Certificate, Disk, Facts, Gauges, Journal, Runtime};

/// The time limit of each source. The sources are read concurrently.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The parts of a running member that are examined.
pub struct Running<'a> {
    /// The member's engine.
    pub engine: &'a Engine,
    /// What the member has recorded since its start.
    pub metrics: &'a Metrics,
    /// The backend, unless the journal is a file.
    pub journal: Option<&'a dyn SharedJournal>,
}

pub(super) async fn gather(config: &Config, running: Option<Running<'_>>) -> Facts {
    let owned = config.clone();
    let files = spawn_blocking(move || (disk(&owned.data_dir), certificates(&owned)));
    let (files, journal, runtime) = tokio::join!(
        timeout(TIMEOUT, files),
        timeout(TIMEOUT, journal(config, running.is_some())),
        OptionFuture::from(running.as_ref().map(runtime)),
    );
    let (disk, certificates) =
        files.ok().and_then(Result::ok).unwrap_or_else(|| (Err(timed_out()), Vec::new()));
    let late = || format!("{}: check the network, and the database's load and locks", timed_out());
    Facts {
        name: config.flags.name.clone(),
        now: now_ms() / 1000,
        has_archive: config.archive.is_some(),
        unsafe_no_fsync: config.flags.unsafe_no_fsync,
        disk,
        certificates,
        journal: journal.unwrap_or_else(|_| Journal::StoreError(late())),
        runtime,
    }
}

/// Milliseconds since 1970.
pub fn now_ms() -> i64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

fn timed_out() -> String {
    format!("no response within {TIMEOUT:?}")
}

/// Examines the nearest existing parent if the directory has not been created yet.
fn disk(data_dir: &Path) -> Result<Disk, String> {
    let path = data_dir.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    let stats = statvfs(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(Disk {
        path: path.display().to_string(),
        free_bytes: stats.f_bavail.saturating_mul(stats.f_frsize),
        total_bytes: stats.f_blocks.saturating_mul(stats.f_frsize),
        writable: path.is_dir() && access(path, Access::WRITE_OK).is_ok(),
    })
}

/// Reads a certificate chain with its `key`, or a CA bundle if there is no key.
pub fn certificate(flag: &'static str, path: &Path, key: Option<&Path>) -> Certificate {
    Certificate {
        flag,
        path: path.display().to_string(),
        validity: Validity::read(flag, path, key).map_err(|error| error.to_string()),
    }
}

fn certificates(config: &Config) -> Vec<Certificate> {
    let mut all: Vec<_> = config.tls.iter().flat_map(listener_certificates).collect();
    if config.journal.is_shared() {
        all.extend(config.peer_tls.iter().flat_map(listener_certificates));
    }
    if let JournalPlace::Postgres(address) = &config.journal {
        all.extend(address.root_certificate().map(|path| certificate("sslrootcert", path, None)));
        let own = address.client_certificate();
        all.extend(own.map(|own| certificate("sslcert", own.certificate, Some(own.key))));
    }
    all
}

fn listener_certificates(tls: &Tls) -> Vec<Certificate> {
    let [own, outgoing, trusted] = match tls.side {
        Side::Clients => ["--cert-file", "--client-cert-file", "--trusted-ca-file"],
        Side::Peers { .. } => {
            ["--peer-cert-file", "--peer-client-cert-file", "--peer-trusted-ca-file"]
        }
    };
    let mut all = Vec::new();
    if tls.self_signed.is_none() || tls.cert_file.exists() {
        all.push(certificate(own, &tls.cert_file, Some(&tls.key_file)));
    }
    all.extend(tls.calling.iter().map(|(path, key)| certificate(outgoing, path, Some(key))));
    all.extend(tls.trusted_ca_file.iter().map(|path| certificate(trusted, path, None)));
    all
}

async fn journal(config: &Config, running: bool) -> Journal {
    match &config.journal {
        JournalPlace::File => Journal::File,
        JournalPlace::Bucket(_) => Journal::Bucket,
        JournalPlace::Cosmos(address) => match cosmos_journal::inspect(address, TIMEOUT).await {
            Ok(found) => Journal::Cosmos(found),
            Err(failure) => Journal::StoreError(failure.text),
        },
        JournalPlace::Postgres(address) => {
            let options = postgres_journal::Options {
                log: config.initial_cluster_token.clone(),
                cluster: format!("{:x}", config.identity.cluster_id),
                unsafe_no_fsync: config.flags.unsafe_no_fsync,
                ..postgres_journal::Options::default()
            };
            // A running member makes this comparison itself, and stops if it fails.
            let checkpoints = (!running).then(|| config.data_dir.join("checkpoints"));
            let applied = checkpoints.and_then(|folder| offline::repair::last_applied(&folder));
            match postgres_journal::inspect(address, &options, applied).await {
                Ok(found) => Journal::Postgres(Box::new(found)),
                Err(failure) => Journal::StoreError(failure.text),
            }
        }
    }
}

async fn runtime(member: &Running<'_>) -> Runtime {
    let engine = member.engine;
    let read = async {
        let started = Instant::now();
        let view = timeout(TIMEOUT, engine.linearizable_view()).await.map_err(|_| timed_out())?;
        view.map(|_| started.elapsed()).map_err(|error| error.to_string())
    };
    let (read, usage) = tokio::join!(read, timeout(TIMEOUT, member.metrics.usage.report(engine)));
    let status = engine.status();
    Runtime {
        gauges: gauges(member),
        status,
        live_bytes: engine.view().sizes().live,
        read,
        usage: usage.unwrap_or_default(),
    }
}

/// Reads the series that alerts use, so that the doctor and the alerts agree.
fn gauges(member: &Running<'_>) -> Gauges {
    let mut out = Exposition::default();
    member.metrics.store.expose(&mut out);
    member.metrics.archive.expose(&mut out);
    member.metrics.encryption.expose(&mut out);
    process::expose(&mut out, member.metrics.started);
    if let Some(journal) = member.journal {
        journal.expose(&mut out);
    }
    let page = out.finish();
    let value = |name: &str| {
        let text = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        text.and_then(|text| text.parse().ok()).unwrap_or(0.0)
    };
    Gauges {
        appends: value("meridian_journal_append_duration_seconds_count"),
        append_seconds: value("meridian_journal_append_duration_seconds_sum"),
        throttled_requests: value("meridian_cosmos_throttled_total"),
        archive_lag_seconds: value("meridian_archive_lag_seconds"),
        archive_failures: value("meridian_archive_failures_total"),
        open_files: value("process_open_fds"),
        max_files: value("process_max_fds"),
        encryption_problems: value("meridian_encryption_problems"),
    }
}
