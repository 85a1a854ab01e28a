//! The etcd versions that this server reports.

use etcd_db::STORAGE_VERSION;
use state::{Cluster, ClusterVersion};

/// The etcd version reported to clients.
pub const ETCD_VERSION: &str = "3.7.1";

/// The matching cluster and storage version, unless a downgrade or an older member lowers it.
pub const VERSION: ClusterVersion = STORAGE_VERSION;

pub(super) fn version_of(cluster: &Cluster) -> ClusterVersion {
    let supported = cluster.version().unwrap_or(VERSION).min(VERSION);
    cluster.downgrade().map_or(supported, |to| to.min(supported))
}
