//! The process of a host, which is put together as `host::Running` does it, without listeners.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use account::Presence;
use config::backends::Backends;
use config::{HostSettings, Parsed};
use host::life::{Life, runner};
use host::{Host, Parts};
use server::hosted::Site;
use server::member::MemberError;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use super::buckets::{ARCHIVE, Buckets, JOURNALS, SECOND};
use super::network::{Network, Running};
use crate::runtime::node::Node;
use crate::runtime::{capture, entropy, heap};

pub(super) const SERVICE: &str = "years";
pub(super) const RETENTION: Duration = Duration::from_hours(7 * 24);

/// The handle of a process.
pub(super) struct Process {
    pub(super) memory: &'static heap::Account,
    /// The equivalent of SIGTERM.
    pub(super) terminate: Option<oneshot::Sender<()>>,
    /// Closes when the process has ended.
    pub(super) ended: oneshot::Receiver<()>,
}

impl Process {
    pub(super) fn start(
        node: Node,
        folder: &Path,
        test_interval: Option<Duration>,
        buckets: &Buckets,
        net: &Arc<Network>,
    ) -> Self {
        let settings = settings(node, folder, test_interval);
        let (buckets, net) = (buckets.clone(), Arc::clone(net));
        let (terminate, terminated) = oneshot::channel();
        let (end, ended) = oneshot::channel::<()>();
        let main = move || {
            entropy::on_sync(Some(Box::new(|_| Ok(()))));
            let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
            if let Err(error) = runtime.block_on(Box::pin(run(settings, buckets, net, terminated)))
            {
                capture::fail(format!("{node} has ended, on a sound backend: {error}"));
            }
            runtime.shutdown_background();
            drop(end);
        };

        // The thread takes both over, and so do all that it starts.
        let memory = heap::Account::open();
        let _charging = heap::charge(Some(memory));
        let own = capture::node();
        capture::set_node(node);
        std::thread::Builder::new().stack_size(8 << 20).spawn(main).expect("a thread");
        capture::set_node(own);
        Self { memory, terminate: Some(terminate), ended }
    }
}

async fn run(
    settings: HostSettings,
    buckets: Buckets,
    network: Arc<Network>,
    terminated: oneshot::Receiver<()>,
) -> Result<(), MemberError> {
    let backends = Backends::parse(&format!("{SECOND}: {{journal: 's3://{SECOND}/j'}}"));
    let runtime = Handle::current();
    let open = Arc::new(move |address: &_| Ok(buckets.open(address, &runtime)));
    let site = Site::open_on(&settings.member, SERVICE, backends.expect("backends"), open).await?;

    let site = Arc::new(site);
    let host = Host::new(Parts {
        identity: identity(&settings),
        members: site.clone(),
        network: network.clone(),
        is_shared: true,
        is_encrypted: false,
        domain: None,
        memory_limit: site.memory_limit(),
        unload_after: settings.unload_after,
        access_timeout: settings.access_timeout,
        runs_followers: settings.warm_followers,
        incoming_links: usize::MAX,
    });
    let life = Arc::new(Life::new(host.clone(), Arc::clone(&site), &settings));
    life.ask_through(Arc::<Network>::downgrade(&network));
    let runtime = Handle::current();
    network.join(Running { host: host.clone(), site, life: Arc::clone(&life), runtime });

    let stop = async {
        drop(terminated.await);
        "terminated"
    };
    tokio::select! {
        biased;
        ended = host.run(stop) => ended.map(drop),
        never = runner::run(&life) => match never {},
    }
}

/// Nothing is compressed, so that a value can be searched for in the archive.
fn settings(node: Node, folder: &Path, test_interval: Option<Duration>) -> HostSettings {
    let arguments = [
        format!("--name={node}"),
        format!("--service={SERVICE}"),
        format!("--data-dir={}", folder.display()),
        format!("--journal=s3://{JOURNALS}/j"),
        format!("--archive=s3://{ARCHIVE}/a"),
        format!("--archive-retention={}h", RETENTION.as_secs() / 3600),
        format!("--archive-proof-interval={}s", test_interval.unwrap_or_default().as_secs()),
        format!("--advertise-client-urls=https://{node}:2379"),
        format!("--initial-advertise-peer-urls=https://{node}:2380"),
        "--compression=none".to_owned(),
        "--checkpoint-bytes=4KiB".to_owned(),
        "--memory-limit=1GiB".to_owned(),
        "--unload-after=5s".to_owned(),
    ];
    match config::host_from_process("meridian", &arguments.map(OsString::from), &[]) {
        Parsed::Serve(settings, _) => *settings,
        other => panic!("the flags of a simulated host are refused: {other:?}"),
    }
}

fn identity(settings: &HostSettings) -> account::Host {
    let config = &settings.member;
    account::Host {
        name: config.flags.name.clone(),
        peer_url: config.initial_advertise_peer_urls[0].to_string(),
        client_urls: config.flags.advertise_client_urls.iter().map(ToString::to_string).collect(),
        region: String::new(),
        version: String::new(),
        process: rand::random(),
        presence: Presence::Up,
        is_drained: false,
        commit: None,
        is_observer: false,
        detour_ms: None,
        ailment: None,
        backends: BTreeMap::new(),
    }
}
