//! The input of the rules.

use std::sync::Arc;
use std::time::Duration;

use observe::usage::Report;
use security::Validity;

/// Everything that is known about one member. Holds no password, key or value.
pub(super) struct Facts {
    pub(super) name: String,
    /// Seconds since 1970.
    pub(super) now: i64,
    pub(super) has_archive: bool,
    pub(super) unsafe_no_fsync: bool,
    pub(super) disk: Result<Disk, String>,
    pub(super) certificates: Vec<Certificate>,
    pub(super) journal: Journal,
    /// `None` if only the settings are examined.
    pub(super) runtime: Option<Runtime>,
}

/// The file system of the data directory.
#[derive(Default)]
pub(super) struct Disk {
    pub(super) path: String,
    pub(super) free_bytes: u64,
    pub(super) total_bytes: u64,
    pub(super) writable: bool,
}

/// A certificate file in use.
pub struct Certificate {
    /// The setting that names the file.
    pub(super) flag: &'static str,
    pub(super) path: String,
    pub(super) validity: Result<Validity, String>,
}

/// The journal's backend.
pub(super) enum Journal {
    File,
    /// A bucket can be tested only by writing to it.
    Bucket,
    Postgres(Box<postgres_journal::Inspection>),
    Cosmos(cosmos_journal::Inspection),
    /// The database cannot be inspected. The text has the cause and the remedy.
    StoreError(String),
}

/// The state of a running member. Totals and means cover the time since its start.
pub(super) struct Runtime {
    pub(super) status: engine::Status,
    pub(super) live_bytes: u64,
    /// The duration of a linearizable read, which includes catching up with the journal.
    pub(super) read: Result<Duration, String>,
    pub(super) usage: Arc<Report>,
    pub(super) gauges: Gauges,
}

/// Values from the member's metrics; 0 for a series that it does not have.
#[derive(Default)]
pub(super) struct Gauges {
    pub(super) appends: f64,
    pub(super) append_seconds: f64,
    pub(super) throttled_requests: f64,
    pub(super) archive_lag_seconds: f64,
    pub(super) archive_failures: f64,
    pub(super) open_files: f64,
    pub(super) max_files: f64,
    pub(super) encryption_problems: f64,
}
