//! One store on a host, and the settings of its member.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use budget::MemoryBudget;
use config::backends::JournalAddress;
use config::identity::{member_id, shared_cluster_id};
use config::{
    ArchiveUrl, ByteSize, Config, Identity, InitialClusterState, InitialMember, Membership, Url,
};
use dashboard::Continuity;
use engine::AutoCompaction;
use engine::replication::{Listing, Verdicts};
use observe::logs::{account_span, catalogue_span};
use state::Level;
use tokio::sync::watch;
use tracing::Span;

use super::keys::Keys;
use crate::start::StartError;

/// Names a store within its service. It gives the cluster token, the folder and the archive's
/// place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StoreName {
    /// The store that lists the accounts and the hosts.
    Catalogue,
    /// The store of the account with this id.
    Account(u64),
}

impl StoreName {
    /// The cluster token, which names the store's log in a shared journal and its place in the
    /// archive.
    #[must_use]
    pub fn token(self, service: &str) -> String {
        format!("{service}.{self}")
    }
}

impl fmt::Display for StoreName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Catalogue => f.write_str("catalogue"),
            Self::Account(id) => write!(f, "{id:016x}"),
        }
    }
}

/// Whether an empty journal or a missing folder may become a new store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Founding {
    /// The store has never been loaded.
    Allowed,
    /// The store exists, so an empty journal means that it was lost.
    Refused,
}

/// One store on a host: the catalogue or an account.
#[derive(Clone)]
pub struct Tenant {
    /// Which store it is.
    pub store: StoreName,
    /// The account's name, for log lines and its audit trail.
    pub label: String,
    /// What `MemberList` shows.
    pub client_urls: Vec<String>,
    /// Whether the store may be created.
    pub founding: Founding,
    /// Its encryption.
    pub keys: Keys,
    /// The size of the data at which writes are refused; `None` is no limit.
    pub quota: Option<u64>,
    /// Its part of the host's memory; `None` for the catalogue.
    pub budget: Option<MemoryBudget>,
    /// Its automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// How far back its archive reaches; `None` is the host's setting.
    pub backup_retention: Option<Duration>,
    /// For how long its writes gather; `None` is the host's setting.
    pub gather_writes: Option<Duration>,
    /// How far its archive may lag; `None` is the host's setting.
    pub archive_lag: Option<Duration>,
    /// Dials the store's members on other hosts. The host does the TLS.
    pub network: Arc<dyn peers::Network>,
    /// True while the member may rest; `None` if it never may.
    pub may_rest: Option<watch::Receiver<bool>>,
    /// What the host knows of failures, for the store's backend.
    pub verdicts: Option<watch::Receiver<Verdicts>>,
    /// The level of the service, above which an account must not rise; `None` for the catalogue.
    pub level_limit: Option<watch::Receiver<Level>>,
    /// For the catalogue: the names of the listed hosts, which hold its level even while down.
    pub expected: Option<watch::Receiver<BTreeSet<String>>>,
    /// A better placed member runs on another host, so this one does not claim while it joins.
    pub defers: bool,
    /// The charts and the uptime, which go on when the host starts the member again.
    pub continuity: Continuity,
}

impl Tenant {
    /// The span in which its member's log lines name it.
    pub(super) fn span(&self) -> Span {
        match self.store {
            StoreName::Catalogue => catalogue_span(&self.label),
            StoreName::Account(_) => account_span(&self.label),
        }
    }

    /// Puts this tenant's own settings into those of its store.
    pub(super) fn adjust(&self, config: &mut Config) -> Result<(), StartError> {
        let urls = self.client_urls.iter().map(|url| {
            Url::parse(url)
                .map_err(|error| StartError::Flags(format!("the client URL {url:?}: {error}")))
        });
        config.flags.advertise_client_urls = urls.collect::<Result<_, _>>()?;
        config.quota_backend_bytes = self.quota.map(ByteSize);
        config.gather_writes = self.gather_writes.or(config.gather_writes);
        config.archive_lag = self.archive_lag.unwrap_or(config.archive_lag);
        if self.keys != Keys::OfService {
            config.flags.encryption_config = None;
        }
        if let (Some(archive), Some(retention)) = (&mut config.archive, self.backup_retention) {
            archive.retention = backup::Retention::Age(retention);
        }
        Ok(())
    }
}

/// Makes the host's settings those of a member of the store with this token in `backend`.
pub(super) fn name_store(config: &mut Config, token: String, backend: &JournalAddress) {
    // The cluster id depends only on the token, so it is the same on every host and differs
    // between accounts.
    let peer_urls = config.initial_advertise_peer_urls.clone();
    let member_id = member_id(&peer_urls, &token);
    config.identity = Identity { member_id, cluster_id: shared_cluster_id(&token) };
    config.initial_members = vec![InitialMember { member_id, peer_urls }];
    config.initial_cluster_state = InitialClusterState::New;
    config.membership =
        Membership { listing: Listing::Open, names_peer_urls: true, ..config.membership };

    backend.of_store(&token).put_into(config);
    if let Some(ArchiveUrl::Bucket(address)) = config.archive.as_mut().map(|it| &mut it.url) {
        **address = address.join(&token);
    }
    config.initial_cluster_token = token;

    // These belong to the host.
    config.listen_client_urls.clear();
    config.listen_client_http_urls.clear();
    config.listen_peer_urls.clear();
    config.listen_metrics_urls.clear();
    config.listen_dashboard_urls.clear();
    config.enable_pprof = false;
    config.tracing = None;
}
