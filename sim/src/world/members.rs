//! The life cycle of a member's machine: start, pause, crash and restart.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engine::Engine;
use engine::replication::{Role, Standing};
use parking_lot::Mutex;
use state::Level;

use super::heap::{self, Account, Payer};
use super::host::Host;
use super::journal::Database;
use super::net::Net;
use super::rng::Rng;
use super::server::{Process, ServerConfig, Spec};
use super::{Nanos, Node, SECOND, World, capture, memory_cap};

/// The delay before a process that exited is restarted.
const RESTART_DELAY: Nanos = 2 * SECOND;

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
    heap: Payer,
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

/// Runs one member for one tick.
pub(super) fn step(world: &mut World, at: usize, now: Nanos) {
    let member = &mut world.members[at];
    if member.restart_at.is_some_and(|back| back <= now) && member.running.is_none() {
        world.net.0.lock().trace.record(member.node, format_args!("starts"));
        member.start(now, &mut world.rng);
    }
    if member.paused_until.is_some_and(|until| until > now) {
        return;
    }
    member.paused_until = None;
    let Some(running) = &mut member.running else { return };
    capture::set_node(member.node);
    let skew = *member.spec.skew.lock();

    let charging = heap::charge(running.heap);
    running.process.spawner.run_due(now);
    let journal_thread = running.process.state.lock().journal_thread.take();
    if let Some(mut journal_thread) = journal_thread {
        world.findings.extend(journal_thread.step(now));
        running.process.state.lock().journal_thread = Some(journal_thread);
    }
    running.host.step(now, skew);
    drop(charging);

    if let Some(excess) = running.heap.and_then(memory_cap::check) {
        world.findings.push(format!("{} {excess}", member.node));
    }
    if let Some(steps) = &mut running.process.steps_left {
        *steps = steps.saturating_sub(1);
        if *steps == 0 {
            world.findings.push(format!("{} goes on after one of its tasks panicked", member.node));
        }
    }
    let ended = running.process.state.lock().ended.take();
    let is_dead = world.net.0.lock().machine(member.node).is_dead;
    if is_dead {
        world.net.0.lock().trace.record(member.node, format_args!("crashes inside a step"));
        let single = member.spec.single.as_ref();
        let machine =
            single.is_some_and(|single| single.crashes_machine.swap(false, Ordering::Relaxed));
        member.crash(machine);
        let delay = world.rng.below(10 * SECOND);
        world.members[at].restart_at = Some(now + delay);
    } else if let Some(reason) = ended {
        handle_exit(world, at, &reason, now);
    }
}

/// Handles a process that exited by itself.
fn handle_exit(world: &mut World, at: usize, reason: &str, now: Nanos) {
    let member = &mut world.members[at];
    world.net.0.lock().trace.record(member.node, format_args!("ends: {reason}"));
    let running = member.running.as_ref();
    let has_panicked = running.is_some_and(|running| running.process.steps_left.is_some());
    // The restart would hide that a server cannot start or go on in a shortage.
    if world.kind.is_filled() && reason.starts_with("error") && !has_panicked {
        world
            .findings
            .push(format!("{} ends although its disk has not failed: {reason}", member.node));
    }

    let journal_thread =
        running.and_then(|running| running.process.state.lock().journal_thread.take());
    world.findings.extend(
        journal_thread.map(|journal_thread| journal_thread.finish(now)).into_iter().flatten(),
    );
    member.crash(false);
    if reason.contains("was removed from the cluster") {
        member.removed.store(true, Ordering::Relaxed);
        member.restart_at = None;
        let gone = member.node;
        world.workload.endpoints.lock().retain(|node| *node != gone);
    } else if member.restart_at.is_none() {
        member.restart_at = Some(now + RESTART_DELAY);
    }
    release_held_level(world, at, reason);
}

/// Upgrades a member that exited because the cluster's level is above the one it holds.
fn release_held_level(world: &mut World, at: usize, reason: &str) {
    if reason.contains("start it without --hold-level") {
        world.members[at].spec.level = Level::NEWEST;
        world.net.0.lock().counts.held_refused += 1;
    }
}
