//! The machine of one host: its process, its listeners and its data directory.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::{AccountId, Presence};
use engine::Engine;
use grpc::Peer;
use host::{Host, Parts, ResidentState, Roster};
use parking_lot::Mutex;
use server::hosted::StoreName;
use server::serve::VirtualListener;
use state::Level;
use tokio::sync::oneshot;

use super::addresses::{account_name, account_of};
use super::site::{Folders, Site, Stores};
use crate::machine::addresses::{CLIENT_PORT, PEER_PORT, client_url, peer_url};
use crate::machine::net::Net;
use crate::machine::stream::{NodeNetwork, Port};
use crate::member::server::{ServerConfig, Spec};
use crate::member::spawner::SimSpawner;
use crate::runtime::capture;
use crate::runtime::host::Host as Runtime;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::{Nanos, SECOND};

pub(super) const UNLOAD_AFTER: Duration = Duration::from_secs(3);
/// The default of `--access-timeout`.
pub(super) const ACCESS_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest time until a process that has ended is started again.
const RESTART_DELAY: Nanos = 8 * SECOND;

/// A host's machine, which outlives its processes.
pub(super) struct Machine {
    pub(super) node: Node,
    spec: Spec,
    stores: Stores,
    folders: Folders,
    process: Option<Process>,
    /// When the next process starts, if none runs.
    pub(super) start_at: Nanos,
    pub(super) paused_until: Nanos,
    pub(super) bad_disk_until: Arc<AtomicU64>,
}

struct Process {
    host: Host,
    runtime: Runtime,
    spawner: SimSpawner,
    /// The equivalent of SIGTERM.
    terminate: Option<oneshot::Sender<()>>,
    /// Brings the reason why the process has ended.
    ended: oneshot::Receiver<String>,
}

/// What a crash takes with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The operating system resets the connections.
    Process,
    /// Nothing answers any more.
    Power,
    /// The same, and the machine comes back with an empty disk.
    Disk,
}

impl Machine {
    pub(super) fn new(
        node: Node,
        net: &Net,
        stores: &Stores,
        folder: &Path,
        config: &ServerConfig,
        rng: &mut Rng,
    ) -> Self {
        let spec = Spec {
            node,
            net: net.clone(),
            database: Arc::clone(stores.database(StoreName::Catalogue)),
            member: None,
            initial_members: vec![node],
            folder: folder.join(node.to_string()),
            config: config.clone(),
            skew: Arc::default(),
            level: Level::NEWEST,
            single: None,
            databases: None,
        };
        Self {
            node,
            spec,
            stores: stores.clone(),
            folders: Folders::default(),
            process: None,
            start_at: rng.below(2 * SECOND),
            paused_until: 0,
            bad_disk_until: Arc::default(),
        }
    }

    pub(super) fn host(&self) -> Option<&Host> {
        self.process.as_ref().map(|process| &process.host)
    }

    /// The engine of an account that serves here.
    pub(super) fn engine(&self, id: AccountId) -> Option<Engine> {
        let resident = self.host()?.residents().into_iter().find(|resident| resident.id == id)?;
        let ResidentState::Serving(door) = resident.state else { return None };
        Some(door.services().engine.clone())
    }

    /// Runs a task in the process, if there is one.
    pub(super) fn spawn<F: Future<Output = ()> + Send + 'static>(
        &self,
        task: impl FnOnce(Host) -> F,
    ) {
        if let Some(Process { host, runtime, .. }) = &self.process {
            runtime.spawn(task(host.clone()));
        }
    }

    /// Runs the machine for one tick.
    pub(super) fn step(&mut self, now: Nanos, rng: &mut Rng) {
        capture::set_node(self.node);
        if self.process.is_none() && now >= self.start_at {
            self.start(now, rng);
        }
        let Some(process) = &mut self.process else { return };
        if now < self.paused_until {
            return;
        }

        process.spawner.run_due(now);
        process.runtime.step(now, 0);

        let has_crashed = self.spec.net.0.lock().machine(self.node).is_dead;
        let crash = has_crashed.then(|| "a crash inside a step".to_owned());
        if let Some(reason) = crash.or(process.ended.try_recv().ok()) {
            self.spec.net.0.lock().trace.record(self.node, format_args!("ends: {reason}"));
            self.crash(Loss::Process, rng);
        }
    }

    fn start(&mut self, now: Nanos, rng: &mut Rng) {
        let Spec { node, net, .. } = &self.spec;
        net.0.lock().boot(*node);
        net.0.lock().trace.record(*node, format_args!("starts"));

        let runtime = Runtime::new(now, rng);
        let spawner = SimSpawner::new(*node, net);
        let site = Site {
            spec: self.spec.clone(),
            stores: self.stores.clone(),
            folders: Arc::clone(&self.folders),
            spawner: spawner.clone(),
            bad_disk_until: Arc::clone(&self.bad_disk_until),
            budgets: Mutex::default(),
        };
        let identity = account::Host {
            name: node.to_string(),
            peer_url: peer_url(*node),
            client_urls: vec![client_url(*node)],
            region: String::new(),
            version: String::new(),
            process: rng.number(),
            presence: Presence::Up,
            is_drained: false,
            commit: None,
            is_observer: false,
            detour_ms: None,
            ailment: None,
            backends: std::collections::BTreeMap::new(),
        };
        let host = runtime.enter(|| {
            Host::new(Parts {
                identity,
                members: Arc::new(site),
                network: Arc::new(NodeNetwork { net: net.clone(), node: *node }),
                is_shared: true,
                is_encrypted: false,
                domain: None,
                memory_limit: self.stores.memory.limit(),
                unload_after: UNLOAD_AFTER,
                access_timeout: ACCESS_TIMEOUT,
                runs_followers: true,
                incoming_links: usize::MAX,
            })
        });

        let (terminate, terminated) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let roster = Arc::new(runtime.enter(|| Roster::new(host.clone(), 1 << 20)));
        let following = Arc::clone(&roster);
        runtime.spawn(async move { match following.follow().await {} });
        runtime.spawn(accept_links(host.clone(), Port::listen(net, *node, PEER_PORT)));
        runtime.spawn(accept_clients(host.clone(), roster, Port::listen(net, *node, CLIENT_PORT)));
        runtime.spawn(serve(host.clone(), terminated, end));
        self.process = Some(Process { host, runtime, spawner, terminate: Some(terminate), ended });
    }

    /// Asks the process to stop in order.
    pub(super) fn terminate(&mut self) {
        if let Some(terminate) = self.process.as_mut().and_then(|it| it.terminate.take()) {
            terminate.send(()).unwrap_or_default();
        }
    }

    /// True if a process runs and has not been asked to stop.
    pub(super) fn stays(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.terminate.is_some())
    }

    /// Kills the process at its current await points, and plans the next one.
    pub(super) fn crash(&mut self, loss: Loss, rng: &mut Rng) {
        self.count_accounts();
        let mut net = self.spec.net.0.lock();
        net.crash(self.node, loss != Loss::Process);
        self.start_at = net.now + rng.below(RESTART_DELAY);
        drop(net);

        capture::set_node(self.node);
        self.paused_until = 0;
        self.process = None;
        if loss == Loss::Disk {
            self.folders.lock().clear();
            drop(std::fs::remove_dir_all(&self.spec.folder));
        }
    }

    /// Moves the counters of the process to those of the run.
    pub(super) fn count_accounts(&mut self) {
        let Some(counters) = self.host().map(Host::counters) else { return };
        let counts = &mut self.spec.net.0.lock().counts;
        counts.accounts_loaded += counters.loads.swap(0, Relaxed);
        counts.accounts_moved += counters.moves.swap(0, Relaxed);
        counts.accounts_unloaded += counters.unloads.swap(0, Relaxed);
    }
}

async fn serve(host: Host, terminated: oneshot::Receiver<()>, end: oneshot::Sender<String>) {
    let stop = async {
        drop(terminated.await);
        "terminated"
    };
    let ended = Box::pin(host.run(stop)).await;
    drop(end.send(ended.map_or_else(|error| format!("error: {error}"), str::to_owned)));
}

async fn accept_links(host: Host, port: Port) {
    while let Ok((stream, _)) = port.next().await {
        let host = host.clone();
        tokio::spawn(async move { host.serve_link(stream).await });
    }
}

/// There is no TLS, so the roster knows a client only by the account that it asks for. The member
/// takes it for one with a certificate, which need not log in.
async fn accept_clients(host: Host, roster: Arc<Roster>, port: Port) {
    host.ready().await;
    while let Ok((stream, address)) = port.next().await {
        let Some(IpAddr::V4(client)) = address.as_ref().map(SocketAddr::ip) else { continue };
        let name = account_name(account_of(Node(client.octets()[3])));
        let peer = Peer { address, certificate: Some(Arc::default()), login: None };
        let roster = Arc::clone(&roster);
        tokio::spawn(async move { roster.serve_stranger(&name, stream, peer).await });
    }
}
