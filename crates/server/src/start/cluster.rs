//! Builds the parts that only a member of a shared journal needs: peer client and cluster
//! options.

use std::sync::Arc;

use engine::replication::{ClusterOptions, LocalMember};
use journal::Objects;
use state::MemberId;
use tokio::runtime::Handle;

use super::{StartError, texts};
use crate::config::Config;
use crate::observe::peers::PeerMetrics;
use crate::peers::{Dialer, PeerClient, Timing};
use crate::rpc::VERSION;
use crate::security::Credentials;

/// Loads the peer TLS files, if peer TLS is configured.
pub(super) fn credentials(config: &Config) -> Result<Option<Arc<Credentials>>, StartError> {
    let opened = config.peer_tls.as_ref().map(Credentials::open).transpose();
    Ok(opened.map_err(|error| StartError(error.to_string()))?.map(Arc::new))
}

/// `member` is the id from an earlier start.
pub(super) fn options(
    config: &Config,
    member: Option<u64>,
    objects: Arc<dyn Objects>,
    metrics: &PeerMetrics,
    dialer: Dialer,
) -> ClusterOptions {
    let client = PeerClient::new(config.identity.cluster_id, dialer, Handle::current());
    let local = LocalMember {
        member: member.map(MemberId),
        name: config.name.clone(),
        peer_urls: texts(&config.initial_advertise_peer_urls),
        client_urls: texts(&config.advertise_client_urls),
        version: VERSION,
    };
    let initial_members = config.initial_members.iter();
    let initial_members =
        initial_members.map(|member| (MemberId(member.member_id), texts(&member.peer_urls)));
    ClusterOptions {
        peers: Arc::new(client.counting(metrics.clone()).timed(timing(config))),
        objects,
        local,
        digest_every: config.digest_every,
        initial_members: initial_members.collect(),
        election_timeout: config.election_timeout,
    }
}

pub(super) fn timing(config: &Config) -> Timing {
    Timing { heartbeat: config.heartbeat_interval, election_timeout: config.election_timeout }
}
