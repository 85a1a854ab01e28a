//! Reads the facts about a member from its files and its database.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::Archiver;
use basics::settings::WhenFull;
use config::{ArchiveUrl, Config, InitialClusterState, JournalPlace, Side, Tls};
use engine::Engine;
use futures::future::BoxFuture;
use journal::file::{Disk as _, RealDisk};
use journal::remote::EntryId;
use observe::journal::SharedJournal;
use observe::metrics::Metrics;
use observe::process;
use rustix::fs::{Access, access, statvfs};
use security::FileDates;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use wire::doctor::Finding;

use super::clock::now_ms;
use super::facts::{Backend, Certificate, Database, Disk, Facts, Files, Origin, Settings, Share};

/// The time limit of each source. The sources are read concurrently.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Looks at a member's backends, over new connections.
#[derive(Clone, Copy)]
pub struct Inspect {
    /// Inspects the journal's database, and looks there for an entry that the member has applied.
    /// The result is `None` if the backend has no inspection.
    pub database: fn(&Config, Option<EntryId>) -> BoxFuture<'_, Option<Database>>,
    /// Examines the certificates that the servers of the journal and of the archive show.
    pub certificates: fn(&Config) -> BoxFuture<'_, Vec<Finding>>,
}

/// The parts of a running member that are examined.
pub struct Running<'a> {
    /// The member's engine.
    pub engine: &'a Engine,
    /// What the member has recorded since its start.
    pub metrics: &'a Arc<Metrics>,
    /// The backend, unless the journal is a file.
    pub journal: Option<Arc<dyn SharedJournal>>,
    /// The archiver, if there is an archive.
    pub archiver: Weak<Archiver>,
    /// Tells what happens to audited requests, if the audit log is blocked at that moment.
    pub audit_blocked: Box<dyn Fn() -> Option<WhenFull> + Send + Sync + 'a>,
    /// The id of its cluster.
    pub cluster_id: u64,
    /// `--name`
    pub name: &'a str,
    /// `--advertise-client-urls`
    pub client_urls: &'a [String],
}

/// All that can be known of a member that does not run.
pub(super) async fn without_member(config: &Config, inspect: Inspect) -> Facts {
    // A running member makes this comparison itself, and stops if it fails.
    let folder = journal::stored::folder_of(&config.data_dir);
    let checkpoints = storage::DiskPath::real(folder.join(journal::stored::CHECKPOINTS));
    let applied = storage::checkpoint::read_applied(&checkpoints);
    let (files, database, shown) = tokio::join!(
        timeout(TIMEOUT, files(Arc::new(config.clone()), None)),
        database(inspect, config, applied),
        timeout(TIMEOUT, (inspect.certificates)(config)),
    );
    Facts {
        name: config.flags.name.clone(),
        now: now_ms() / 1000,
        settings: settings(config),
        files: Some(Arc::new(files.unwrap_or_else(|_| unanswered_files(TIMEOUT)))),
        database: database.map(Arc::new),
        shown: shown.ok().map(Arc::new),
        runtime: None,
    }
}

pub(super) fn settings(config: &Config) -> Settings {
    let (backend, journal) = match &config.journal {
        JournalPlace::File => (Backend::File, config.data_dir.display().to_string()),
        JournalPlace::Postgres(address) => (Backend::Postgres, address.to_string()),
        JournalPlace::Cosmos(address) => (Backend::Cosmos, address.to_string()),
        JournalPlace::Bucket(address) => (Backend::Bucket, address.to_string()),
    };
    let peer_urls = config.initial_advertise_peer_urls.iter().map(|url| url.as_str().to_owned());
    Settings {
        backend,
        journal,
        moved_from: config.moved_from.as_ref().map(ToString::to_string),
        archive: config.archive.as_ref().map(|archive| archive.url.to_string()),
        unsafe_no_fsync: config.flags.unsafe_no_fsync,
        may_create_store: config.initial_cluster_state == InitialClusterState::New,
        peer_urls: peer_urls.collect(),
        region: config.region.clone(),
        account: None,
    }
}

/// Has no time limit, because a thread that hangs on a disk cannot be ended.
/// `own_disk` is that of a running server, and `None` for a host.
pub(super) async fn files(
    config: Arc<Config>,
    own_disk: Option<Arc<dyn journal::file::Disk>>,
) -> Files {
    let read = spawn_blocking(move || Files {
        lacks_journal: !config.journal.is_shared() && lacks_segments(&config.data_dir),
        is_displaced: own_disk.as_ref().is_some_and(|disk| !disk.is_in_place()),
        is_outside_member: own_disk.is_some()
            && !config.journal.is_shared()
            && journal::stored::folder_of(&config.data_dir) == config.data_dir,
        contains_archive: config.has_archive_in_data_dir(),
        disk: disk(&config.data_dir),
        certificates: certificates(&config),
        descriptors: descriptors(),
    });
    read.await.unwrap_or_else(|error| unreadable_files(error.to_string()))
}

/// What is known of files whose reading has not ended after `waited`.
pub(super) fn unanswered_files(waited: Duration) -> Files {
    unreadable_files(format!("no response within {} s", waited.as_secs()))
}

const fn unreadable_files(why: String) -> Files {
    Files {
        lacks_journal: false,
        is_displaced: false,
        is_outside_member: false,
        contains_archive: false,
        disk: Err(why),
        certificates: Vec::new(),
        descriptors: None,
    }
}

fn descriptors() -> Option<Share> {
    Some(Share { used: process::open_descriptors()? as u64, limit: process::descriptor_limit()? })
}

fn lacks_segments(data_dir: &Path) -> bool {
    match RealDisk.list(&journal::stored::folder_of(data_dir)) {
        Ok(names) => !names.iter().any(|name| name.ends_with(".journal")),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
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
        origin: Origin::Operator,
        dates: FileDates::read(flag, path, key).map_err(|error| error.to_string()),
    }
}

fn certificates(config: &Config) -> Vec<Certificate> {
    let mut all: Vec<_> = config.tls.iter().flat_map(listener_certificates).collect();
    if config.journal.is_shared() {
        all.extend(config.peer_tls.iter().flat_map(listener_certificates));
    }
    all.extend(journal_certificates(&config.journal));
    if let Some(ArchiveUrl::Bucket(bucket)) = config.archive.as_ref().map(|archive| &archive.url) {
        let file = bucket.ca_file(aws_bundle().as_deref()).map(PathBuf::from);
        all.extend(file.map(|path| certificate("the CA file of the archive", &path, None)));
    }
    all
}

/// Reads the certificate files that the address of a journal names.
#[must_use]
pub fn journal_certificates(journal: &JournalPlace) -> Vec<Certificate> {
    match journal {
        JournalPlace::Postgres(address) => {
            let root = address.root_certificate();
            let root = root.map(|path| certificate("sslrootcert", path, None));
            let own = address.client_certificate();
            let own = own.map(|own| certificate("sslcert", own.certificate, Some(own.key)));
            root.into_iter().chain(own).collect()
        }
        JournalPlace::Bucket(bucket) => {
            let file = bucket.ca_file(aws_bundle().as_deref()).map(PathBuf::from);
            Vec::from_iter(file.map(|path| certificate("the CA file of the journal", &path, None)))
        }
        JournalPlace::File | JournalPlace::Cosmos(_) => Vec::new(),
    }
}

fn aws_bundle() -> Option<String> {
    std::env::var("AWS_CA_BUNDLE").ok().filter(|path| !path.is_empty())
}

/// Reads the certificate files of a listener.
#[must_use]
pub fn listener_certificates(tls: &Tls) -> Vec<Certificate> {
    let [own, outgoing, trusted] = match tls.side {
        Side::Clients => ["--cert-file", "--client-cert-file", "--trusted-ca-file"],
        Side::Admin => ["--admin-cert-file", "", "--admin-trusted-ca-file"],
        Side::Peers { .. } => {
            ["--peer-cert-file", "--peer-client-cert-file", "--peer-trusted-ca-file"]
        }
    };
    let origin = match (&tls.self_signed, tls.side) {
        (None, _) => Origin::Operator,
        (Some(_), Side::Clients | Side::Admin) => Origin::GeneratedForClients,
        (Some(_), Side::Peers { .. }) => Origin::GeneratedForPeers,
    };

    let mut all = Vec::new();
    if tls.self_signed.is_none() || tls.cert_file.exists() {
        all.push(Certificate { origin, ..certificate(own, &tls.cert_file, Some(&tls.key_file)) });
    }
    all.extend(tls.calling.iter().map(|(path, key)| certificate(outgoing, path, Some(key))));
    all.extend(tls.trusted_ca_file.iter().map(|path| certificate(trusted, path, None)));
    all
}

/// Inspects the database within the time limit.
pub(super) async fn database(
    inspect: Inspect,
    config: &Config,
    applied: Option<EntryId>,
) -> Option<Database> {
    let late = format!(
        "no response within {TIMEOUT:?}: check the network, and the database's load and locks"
    );
    timeout(TIMEOUT, (inspect.database)(config, applied))
        .await
        .unwrap_or(Some(Database::Failed(late)))
}
