//! Builds the parts that only a member of a shared journal needs: peer client and cluster
//! options.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use config::Config;
use diagnosis::Surroundings;
use engine::replication::{
    ClusterOptions, FoundingMember, Joining, LocalMember, Peers, Place, Process,
};
use observe::peers::PeerMetrics;
use parking_lot::Mutex;
use peers::progress::{Caller, Inquirer};
use peers::{Dialer, KnownStore, PeerClient, Timing};
use security::Credentials;
use services::{Identity, VERSION};
use state::MemberId;
use tokio::runtime::Handle;

use super::hosting::Tenancy;
use super::store::ConfirmedStore;
use super::{StartError, texts};

/// Loads the peer TLS files, if peer TLS is configured.
pub(super) fn credentials(config: &Config) -> Result<Option<Arc<Credentials>>, StartError> {
    let opened = config.peer_tls.as_ref().map(Credentials::open).transpose();
    Ok(opened.map_err(StartError::part)?.map(Arc::new))
}

/// This process as the member of each data directory. It outlives a start, because a member that
/// starts again within the process, as after a rollback, is not a second process.
static PROCESSES: Mutex<BTreeMap<PathBuf, Process>> = Mutex::new(BTreeMap::new());

/// This process as the member with these settings.
pub(super) fn process(config: &Config, tenancy: Option<Tenancy>) -> Process {
    // Each load of a hosted store counts as a new process. The host's lock and name make sure that
    // no other process runs as this member, and nothing is left behind when the store is unloaded.
    match tenancy {
        Some(_) => Process::default(),
        None => PROCESSES.lock().entry(config.data_dir.clone()).or_default().clone(),
    }
}

/// The way to the other members of `store`.
pub(super) fn client(
    config: &Config,
    store: KnownStore,
    metrics: &PeerMetrics,
    dialer: Dialer,
    tenancy: Option<Tenancy>,
) -> Arc<dyn Peers> {
    let client = PeerClient::new(config.identity.cluster_id, dialer, Handle::current());
    Arc::new(client.of_store(store).counting(metrics.clone()).timed(timing(config, tenancy)))
}

pub(super) fn options(
    config: &Config,
    store: &ConfirmedStore,
    peers: Arc<dyn Peers>,
    process: Process,
    tenancy: Option<Tenancy>,
) -> ClusterOptions {
    let mut joining = Joining {
        process,
        listing: config.membership.listing,
        keeps_peer_urls: !config.membership.names_peer_urls || store.has_same_peer_urls(config),
        retire_after: config.membership.retire_after,
        takes_over: false,
        defers: false,
        is_redirected: config.moved_from.is_some(),
    };
    if let Some(tenancy) = tenancy {
        tenancy.adjust_joining(&mut joining);
    }

    let local = LocalMember {
        member: store.member.map(MemberId),
        name: config.flags.name.clone(),
        peer_urls: texts(&config.initial_advertise_peer_urls),
        client_urls: texts(&config.flags.advertise_client_urls),
        version: VERSION,
        place: Place { region: config.region.clone(), is_observer: config.is_observer },
    };
    let initial_members = config.initial_members.iter().map(|member| FoundingMember {
        id: MemberId(member.member_id),
        peer_urls: texts(&member.peer_urls),
    });
    ClusterOptions {
        peers,
        objects: Arc::clone(&store.objects),
        local,
        joining,
        digest_every: config.digest_every,
        initial_members: initial_members.collect(),
        election_timeout: config.election_timeout,
    }
}

pub(super) fn timing(config: &Config, tenancy: Option<Tenancy>) -> Timing {
    let timing =
        Timing { heartbeat: config.heartbeat_interval, election_timeout: config.election_timeout };
    if tenancy.is_some_and(|tenancy| tenancy.is_account) { timing.of_account() } else { timing }
}

/// Asks the other members for the diagnosis of the one with this `identity`.
pub(super) fn inquirer(identity: &Identity, dialer: Dialer) -> Arc<Inquirer> {
    let caller = Caller { cluster: identity.cluster_id, member: MemberId(identity.member_id) };
    Arc::new(Inquirer { dialer, caller })
}

/// What the diagnosis of a member looks at besides its memory.
pub(super) fn surroundings(
    config: &Config,
    identity: &Identity,
    dialer: Dialer,
    disk: Option<Arc<dyn journal::file::Disk>>,
) -> Surroundings {
    Surroundings {
        disk,
        config: Arc::new(config.clone()),
        inspect: crate::backends::INSPECT,
        peers: inquirer(identity, dialer),
        max_connections: crate::descriptors::connection_limit(),
    }
}
