//! The life cycle of a member's machine: start, pause, crash and restart.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engine::Engine;
use engine::replication::{Role, Standing};
use parking_lot::Mutex;
use state::Level;

use super::server::{Process, ServerConfig, Spec};
use crate::machine::database::Database;
use crate::machine::net::Net;
use crate::runtime::capture;
use crate::runtime::heap::{Account, Payer};
use crate::runtime::host::Host;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::time::Nanos;

/// A member's machine, which outlives its processes.
pub(crate) struct Member {
    pub(crate) node: Node,
    pub(crate) spec: Spec,
    pub(crate) running: Option<Running>,
    pub(crate) restart_at: Option<Nanos>,
    pub(crate) paused_until: Option<Nanos>,
    /// Set once the member is removed from the cluster.
    pub(crate) removed: Arc<AtomicBool>,
}

/// The state of a running process.
pub(crate) struct Running {
    pub(crate) host: Host,
    pub(crate) process: Process,
    /// Set if its memory is capped.
    pub(crate) heap: Payer,
}

impl Member {
    pub(crate) fn new(
        node: Node,
        net: &Net,
        database: &Arc<Mutex<Database>>,
        folder: &Path,
        config: &ServerConfig,
    ) -> Self {
        let spec = Spec {
            node,
            net: net.clone(),
            database: Arc::clone(database),
            member: None,
            initial_members: Vec::new(),
            folder: folder.join(node.to_string()),
            config: config.clone(),
            skew: Arc::default(),
            level: Level::NEWEST,
            single: None,
            databases: None,
        };
        let running = None;
        let restart_at = None;
        let paused_until = None;
        Self { node, spec, running, restart_at, paused_until, removed: Arc::default() }
    }

    pub(crate) fn start(&mut self, now: Nanos, rng: &mut Rng) {
        self.spec.net.0.lock().boot(self.node);
        let host = Host::new(now, rng);
        let (process, run) = self.spec.clone().start();
        host.spawn(run);
        let heap = self.spec.config.memory_limit.is_some().then(Account::open);
        self.running = Some(Running { host, process, heap });
        (self.restart_at, self.paused_until) = (None, None);
    }

    /// Kills the process at its current await points.
    pub(crate) fn crash(&mut self, with_machine: bool) {
        self.spec.net.0.lock().crash(self.node, with_machine);
        self.paused_until = None;
        if let Some(running) = self.running.take() {
            self.keep_id(&running.process);
            capture::set_node(self.node);
            drop(running);
        }
        if let Some(single) = &self.spec.single {
            single.crashed(with_machine);
        }
    }

    /// Remembers the member id, as the data directory does from the first start on.
    fn keep_id(&mut self, process: &Process) {
        if let Some(engine) = &process.state.lock().engine {
            self.spec.member = Some(engine.status().member.0);
        }
    }

    pub(crate) fn engine(&self) -> Option<Engine> {
        self.running.as_ref()?.process.state.lock().engine.clone()
    }

    pub(crate) fn is_observer(&self) -> bool {
        self.spec.net.0.lock().links.geography.is_observer(self.node)
    }

    /// True if the member takes itself for the leader.
    pub(crate) fn leads(&self) -> bool {
        self.engine().is_some_and(|engine| engine.cluster().role() == Role::Leader)
    }

    /// What the member says of its own place in the cluster.
    pub(crate) fn standing(&self) -> Option<Standing> {
        let engine = self.engine()?;
        let id = engine.status().member;
        engine.cluster().overview().into_iter().find(|standing| standing.member == id)
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }
}
