//! Turns flags, environment variables and the configuration file into a validated [`Config`].
//!
//! `table` declares the flags, `flags` holds their parsed values, `load` picks the sources and
//! `resolve` checks the rules between flags. The caller supplies arguments, environment and file
//! contents, so this module does no I/O.

mod aliases;
mod archive;
mod auth;
pub mod backends;
mod build;
mod command_line;
mod compaction;
mod dashboard;
mod duration;
pub mod economy;
pub mod encryption;
mod environment;
mod error;
mod file;
mod flags;
mod gates;
pub mod grants;
mod help;
mod host;
pub mod identity;
mod journal;
mod json;
mod literal;
mod load;
mod log;
mod members;
mod memory;
pub mod node;
mod notice;
mod peers;
mod place;
mod resolve;
mod rotation;
mod size;
mod suites;
mod table;
#[cfg(test)]
mod tests;
mod tls;
mod tracing;
mod unit;
mod url;
mod value;

use std::path::PathBuf;
use std::time::Duration;

pub use archive::{ArchiveSettings, ArchiveUrl};
pub use auth::{AuthToken, JwtOptions, SignMethod};
pub use build::{commit, set_commit};
pub use command_line::{Parsed, from_process, host_from_process, program_name};
pub use compaction::AutoCompaction;
pub use dashboard::command_dashboard;
pub use duration::{go_duration, parse as parse_duration};
pub use error::ConfigError;
pub use flags::{FlagError, Flags};
pub use help::{
    ETCD_VERSION, FlagHelp, Placeholder, flag_help, flag_reference, host_flag_help, platform,
    version,
};
pub use host::HostSettings;
pub use identity::Identity;
pub use journal::{JournalPlace, PlaceError};
pub use load::load;
pub use log::{LogFormat, LogLevel, LogOutput, LogSettings};
pub use members::restored_identity;
pub use members::{InitialClusterState, InitialMember, Membership};
pub use memory::Values;
pub use notice::{NO_EFFECT_ON_A_FILE, Notice};
pub use rotation::Rotation;
pub use size::parse as parse_size;
use state::Level;
pub use table::FlagValues;
pub use tls::{AllowedClients, SelfSigned, Side, Tls, TlsVersions};
pub use tracing::Tracing;
pub use url::{ListenAddress, Scheme, Url, query_of};

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

/// A listen URL and its socket address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// The URL as configured.
    pub url: Url,
    /// The address to bind.
    pub address: ListenAddress,
}

/// HTTP/2 keepalive pings from the server to an idle client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlive {
    /// Idle time before a ping.
    pub interval: Duration,
    /// Time allowed for the acknowledgement.
    pub timeout: Duration,
}

/// The validated settings of a member. Fields are named after their flags. A flag without effect
/// has no field; setting it produces a [`Notice`].
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The flags that need no check against others.
    pub flags: FlagValues,
    /// Holds checkpoints, and the journal unless it is a shared one.
    pub data_dir: PathBuf,
    /// The journal backend.
    pub journal: JournalPlace,
    /// The continuous backup, if there is one.
    pub archive: Option<ArchiveSettings>,
    /// Listeners for peer traffic. Unused with a file journal.
    pub listen_peer_urls: Vec<Listen>,
    /// TLS between members.
    pub peer_tls: Option<Tls>,
    /// What `peer_tls` would be with a shared journal, to which a file journal may move.
    pub peer_tls_if_shared: Result<Option<Tls>, ConfigError>,
    /// Listeners for gRPC, and for HTTP if `listen_client_http_urls` is empty.
    pub listen_client_urls: Vec<Listen>,
    /// HTTP-only listeners.
    pub listen_client_http_urls: Vec<Listen>,
    /// Listeners for clients that are bound only once an import has fenced the etcd that has them.
    pub take_over_client_urls: Vec<Listen>,
    /// Additional listeners for metrics and health endpoints.
    pub listen_metrics_urls: Vec<Listen>,
    /// Listeners for the dashboard.
    pub listen_dashboard_urls: Vec<Listen>,
    /// Peer URLs reported by MemberList.
    pub initial_advertise_peer_urls: Vec<Url>,
    /// `Existing` never creates a store.
    pub initial_cluster_state: InitialClusterState,
    /// How a member of a shared journal joins, and when it retires others.
    pub membership: Membership,
    /// The name that the members close to this one share. Empty if it has none.
    pub region: String,
    /// The member serves every request but never leads. Only with a shared journal.
    pub is_observer: bool,
    /// The ids for a new data directory; an existing one keeps its own. A shared journal may assign
    /// a different member id.
    pub identity: Identity,
    /// The members of `--initial-cluster`, including this one.
    pub initial_members: Vec<InitialMember>,
    /// Distinguishes the clusters that share a database.
    pub initial_cluster_token: String,
    /// Interval at which members compare state digests.
    pub digest_every: Duration,
    /// The highest journal feature level that this member announces. `--hold-level` lowers it.
    pub level: Level,
    /// `--hold-level` is set, so the operator wants to be able to go back to the previous version.
    pub holds_level: bool,
    /// Time without a message from the leader before an election starts.
    pub election_timeout: Duration,
    /// How often a leader sends a message on an idle peer connection.
    pub heartbeat_interval: Duration,
    /// Size of the data at which writes are refused; `None` is no limit.
    pub quota_backend_bytes: Option<ByteSize>,
    /// The place of values, and the memory limit.
    pub values: Values,
    /// The parameters of the journal's URL with their `?`, for the commands that messages print.
    pub journal_query: String,
    /// The journal that `--journal` names, if the store has moved from there to `journal`.
    pub moved_from: Option<JournalPlace>,
    /// The least growth of the journal between two checkpoints; `None` is the default.
    pub checkpoint_bytes: Option<u64>,
    /// How data goes to a shared journal and to the archive.
    pub compression: compression::Compression,
    /// For how long writes to a shared journal gather; `None` leaves that to the backend.
    pub gather_writes: Option<Duration>,
    /// The time between two uploads of entries to the archive.
    pub archive_lag: Duration,
    /// Maximum size of a request.
    pub max_request_bytes: ByteSize,
    /// Maximum number of learners.
    pub max_learners: u64,
    /// Maximum number of open streams per connection.
    pub max_concurrent_streams: u32,
    /// The automatic compaction policy.
    pub auto_compaction: AutoCompaction,
    /// Interval of progress notifications on an idle watch.
    pub watch_progress_notify_interval: Duration,
    /// Shorter lease TTLs are raised to this.
    pub min_lease_ttl_seconds: i64,
    /// Log level, format and outputs.
    pub log: LogSettings,
    /// `None` disables server pings.
    pub grpc_keepalive: Option<KeepAlive>,
    /// Minimum interval between pings of a client with open streams. Faster clients are
    /// disconnected.
    pub grpc_keepalive_min_time: Duration,
    /// Serve `/debug/pprof/`.
    pub enable_pprof: bool,
    /// `None` disables distributed tracing.
    pub tracing: Option<Tracing>,
    /// `--metrics extensive`: the duration of every call is measured.
    pub metrics_extensive: bool,
    /// The type of token that Authenticate issues.
    pub auth_token: AuthToken,
    /// Cost factor for password hashes.
    pub bcrypt_cost: u32,
    /// Client TLS settings, if any listener uses TLS.
    pub tls: Option<Tls>,
}

impl Config {
    /// True if the archive would be lost with the data directory. It asks the file system.
    #[must_use]
    pub fn has_archive_in_data_dir(&self) -> bool {
        self.archive.as_ref().is_some_and(|archive| archive.url.is_inside(&self.data_dir))
    }

    /// The id with which a shared journal is marked as this cluster's. It follows from the token,
    /// also for a store that has kept the cluster id of its file.
    #[must_use]
    pub fn journal_owner(&self) -> String {
        format!("{:x}", identity::shared_cluster_id(&self.initial_cluster_token))
    }
}
