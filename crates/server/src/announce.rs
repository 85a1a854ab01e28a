//! The lines with which a start says what runs, and what it has found (`docs/reference/output.md`).
//!
//! Each is logged as soon as it is known, because the next step may wait for a long time.

use std::fmt;
use std::path::PathBuf;

use config::{Config, Listen, Tls, Url};
use engine::{Engine, StoreId};
use observe::logs::SUMMARIZED;
use state::{MemberId, Revision};

/// The version of this program.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// How a start has come by its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The journal was empty.
    Created,
    /// The shared journal had a store, and the data directory no member.
    Joined,
    /// The data directory belongs to a member of the store in the journal.
    Resumed,
}

/// The store as a member has found it at its start.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// Whether the store is new, or new to this member.
    pub origin: Origin,
    /// This member.
    pub member: MemberId,
    /// The id that response headers give to the cluster.
    pub cluster_id: u64,
    /// The newest revision.
    pub revision: Revision,
    /// The number of keys at that revision.
    pub keys: usize,
    /// The number of members, this one included.
    pub members: usize,
}

/// How the listeners of one kind are protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// None of them has TLS.
    None,
    /// Those with TLS accept every caller.
    Tls,
    /// Those with TLS demand a certificate.
    MutualTls,
}

impl Protection {
    /// The protection of `listeners`, to which `tls` applies.
    #[must_use]
    pub fn of(listeners: &[Listen], tls: Option<&Tls>) -> Self {
        let is_secure = listeners.iter().any(|listen| listen.url.scheme().is_secure());
        match tls {
            Some(tls) if is_secure && tls.demands_certificate() => Self::MutualTls,
            Some(_) if is_secure => Self::Tls,
            _ => Self::None,
        }
    }
}

impl fmt::Display for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "no TLS",
            Self::Tls => "TLS",
            Self::MutualTls => "mutual TLS",
        })
    }
}

/// The data directory as an absolute path. A relative one says nothing to the reader of a log.
#[must_use]
pub fn data_dir(config: &Config) -> PathBuf {
    std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone())
}

/// Logs the settings, with etcd's message and its names for those that it has too.
pub fn log_settings(config: &Config) {
    let listed = |listeners: &[Listen]| joined(listeners.iter().map(|listen| &listen.url));
    // A member with a file journal opens no port for peers.
    let peers = if config.journal.is_shared() { &config.listen_peer_urls[..] } else { &[] };
    let archive = config.archive.as_ref().map(|archive| archive.url.to_string());
    let encryption = config.flags.encryption_config.as_ref().map(|path| path.display().to_string());

    tracing::info!(
        target: SUMMARIZED,
        {
            "meridian-version" = VERSION,
            "etcd-version" = services::ETCD_VERSION,
            name = config.flags.name,
            "data-dir" = %data_dir(config).display(),
            journal = %config.journal,
            archive = archive.unwrap_or_default(),
            "encryption-config" = encryption.unwrap_or_default(),
            "listen-client-urls" = listed(&config.listen_client_urls),
            "listen-client-http-urls" = listed(&config.listen_client_http_urls),
            "advertise-client-urls" = joined(&config.flags.advertise_client_urls),
            "client-tls" = %Protection::of(&config.listen_client_urls, config.tls.as_ref()),
            "listen-peer-urls" = listed(peers),
            "initial-advertise-peer-urls" = joined(&config.initial_advertise_peer_urls),
            "peer-tls" = %Protection::of(peers, config.peer_tls.as_ref()),
            "listen-metrics-urls" = listed(&config.listen_metrics_urls),
            "listen-dashboard-urls" = listed(&config.listen_dashboard_urls),
            "initial-cluster-token" = config.initial_cluster_token,
            region = config.region,
            observer = config.is_observer,
        },
        "starting an etcd server"
    );
}

fn joined<'a>(urls: impl IntoIterator<Item = &'a Url>) -> String {
    urls.into_iter().map(Url::as_str).collect::<Vec<_>>().join(",")
}

/// Logs the ids, with etcd's messages. `earlier` is the member that the data directory has had. A
/// new member gets its id later.
pub(crate) fn log_ids(cluster_id: u64, earlier: Option<u64>) {
    tracing::info!(
        target: SUMMARIZED,
        {
            "cluster-id" = format!("{cluster_id:x}"),
            "local-member-id" = earlier.map(|id| MemberId(id).to_string()),
        },
        "{} local member",
        if earlier.is_some() { "restarting" } else { "starting" }
    );
}

impl Arrival {
    pub(crate) fn new(origin: Origin, cluster_id: u64, engine: &Engine) -> Self {
        let status = engine.status();
        Self {
            origin,
            member: status.member,
            cluster_id,
            revision: status.revision,
            keys: engine.view().len(),
            // A member with a file journal is not listed.
            members: status.cluster.members().len().max(1),
        }
    }

    /// `store` is the identity of a shared journal's store.
    pub(crate) fn log(&self, config: &Config, store: Option<StoreId>) {
        /// Logs a line with the fields that all origins have.
        macro_rules! log {
            ($level:ident, $message:literal) => {
                tracing::$level!(
                    target: SUMMARIZED,
                    {
                        name = config.flags.name,
                        "local-member-id" = %self.member,
                        "cluster-id" = format!("{:x}", self.cluster_id),
                        revision = self.revision.0,
                        keys = self.keys,
                        members = self.members,
                        "data-dir" = %data_dir(config).display(),
                        journal = %config.journal,
                        store = store.map(|id| id.to_string()),
                        token = config.initial_cluster_token,
                    },
                    $message
                )
            };
        }

        match self.origin {
            // This is a warning, because a volume that is not mounted or a mistyped token leaves no
            // other trace.
            Origin::Created => log!(warn, "created a new, empty store"),
            Origin::Joined => log!(info, "joined the store"),
            Origin::Resumed => log!(info, "resumed the store"),
        }
    }
}
