//! Lets a running member change between being alone and being part of a cluster, when its journal
//! moves out of its file or into it.
//!
//! The change is made between two entries, with no append in flight. Requests wait in the backlog
//! for that moment, so none fails.

use std::sync::Arc;
use std::time::Duration;

use basics::EngineError;
use journal::Journal;
use state::{Command, Entry, Epoch};
use storage::Spawner;
use tokio::sync::{mpsc, oneshot};

use super::driver::Driver;
use super::handle::{DriverSlot, Input};
use super::options::ClusterOptions;
use super::seat::{Plan, Seat};
use crate::commit::{Batch, Coordinator, EntryTimes, InFlight, Node, Standalone};
use crate::entries::Stored;
use crate::status::Role;

/// A request to change the regime. Dropping it tells the sender that it has failed.
pub(crate) struct Change {
    /// `None` to be alone.
    pub(crate) cluster: Option<Box<ClusterOptions>>,
    pub(crate) done: oneshot::Sender<()>,
}

pub(crate) enum RegimeInput {
    Driver(Input),
    Change(Change),
}

/// The coordinator of every member: the replication driver if it has one, else [`Standalone`].
pub(crate) struct Regime {
    driver: Option<Box<Driver>>,
    /// Where requests find the driver.
    slot: DriverSlot,
    changes: mpsc::Receiver<Change>,
    pending: Option<Change>,
    journal: Arc<dyn Journal>,
    spawner: Arc<dyn Spawner>,
}

impl Regime {
    pub(crate) fn new(
        node: &mut Node,
        cluster: Option<ClusterOptions>,
        slot: DriverSlot,
        journal: Arc<dyn Journal>,
        spawner: Arc<dyn Spawner>,
    ) -> (Self, mpsc::Sender<Change>) {
        let (sender, changes) = mpsc::channel(1);
        let mut regime = Self { driver: None, slot, changes, pending: None, journal, spawner };
        if let Some(cluster) = cluster {
            regime.start_driver(node, cluster);
        }
        (regime, sender)
    }

    fn start_driver(&mut self, node: &mut Node, cluster: ClusterOptions) {
        let member = node.shared.status.lock().member;
        let journal = Arc::clone(&self.journal);
        let (driver, handle) =
            Driver::new(node, member, cluster, journal, Arc::clone(&self.spawner));
        self.driver = Some(Box::new(driver));
        self.slot.set(Some(handle));
    }

    /// Takes the next step of a change. The member leads, and is at the tail.
    fn advance(&mut self, node: &mut Node, change: Change) {
        match change.cluster {
            Some(cluster) if node.state().cluster().members().is_empty() => {
                if let Some(commands) = founding(node, &cluster) {
                    node.append(Batch::internal(commands));
                    self.pending = Some(Change { cluster: Some(cluster), done: change.done });
                }
                return;
            }
            Some(cluster) => self.start_driver(node, *cluster),
            None => {
                self.driver = None;
                node.journal_answers = None;
                node.leader_lost = false;
            }
        }
        change.done.send(()).unwrap_or(());
    }
}

/// Lists this member and makes it the leader. In one entry, so that clients never see a cluster
/// without one.
fn founding(node: &Node, options: &ClusterOptions) -> Option<Vec<Command>> {
    let member = node.shared.status.lock().member;
    let mut seat = Seat::new(options, node.shared.options.levels(), member);
    let Ok(Plan::Commit(registration, commands)) = seat.plan(node.state().cluster()) else {
        return None;
    };
    options.joining.process.joined(registration);

    let claim = Command::Claim { epoch: Epoch(node.state().epoch().0 + 1), member };
    let commands = commands.into_iter().map(|command| node.shared.internal(command));
    Some(commands.chain([claim]).collect())
}

impl Coordinator for Regime {
    type Input = RegimeInput;

    const TICK: Option<Duration> = Driver::TICK;

    async fn next_input(&mut self) -> RegimeInput {
        let of_driver = async {
            match &mut self.driver {
                Some(driver) => driver.next_input().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            Some(change) = self.changes.recv() => RegimeInput::Change(change),
            input = of_driver => RegimeInput::Driver(input),
        }
    }

    fn handle(&mut self, node: &mut Node, input: RegimeInput) {
        match (input, &mut self.driver) {
            (RegimeInput::Change(change), _) => self.pending = Some(change),
            (RegimeInput::Driver(input), Some(driver)) => driver.handle(node, input),
            (RegimeInput::Driver(_), None) => {}
        }
    }

    fn tick(&mut self, node: &mut Node) {
        if let Some(driver) = &mut self.driver {
            driver.tick(node);
        }
    }

    fn is_calm(&self, node: &Node) -> bool {
        self.driver.as_ref().is_none_or(|driver| driver.is_calm(node))
    }

    fn is_idle(&self, node: &Node) -> bool {
        self.pending.is_none() && self.driver.as_ref().is_none_or(|driver| driver.is_idle(node))
    }

    fn end_rest(&mut self, node: &mut Node) {
        if let Some(driver) = &mut self.driver {
            driver.end_rest(node);
        }
    }

    fn dispatch(&mut self, node: &mut Node) {
        if node.role == Role::Leader && self.pending.is_some() {
            if let Some(change) = self.pending.take_if(|_| node.is_at_tail()) {
                self.advance(node, change);
            }
            if self.pending.is_some() {
                return;
            }
        }
        match &mut self.driver {
            Some(driver) => driver.dispatch(node),
            None => Standalone.dispatch(node),
        }
    }

    fn commit(&mut self, node: &mut Node, append: InFlight, times: EntryTimes) {
        match &mut self.driver {
            Some(driver) => driver.commit(node, append, times),
            None => Standalone.commit(node, append, times),
        }
    }

    fn apply_foreign(&mut self, node: &mut Node, stored: Stored<'_>, entry: &Entry) {
        match &mut self.driver {
            Some(driver) => driver.apply_foreign(node, stored, entry),
            None => Standalone.apply_foreign(node, stored, entry),
        }
    }

    fn refused(&mut self, node: &mut Node, entry: &Entry, error: &EngineError) {
        // The founding entry would otherwise be offered to a full journal in a busy loop.
        self.pending = None;
        if let Some(driver) = &mut self.driver {
            driver.refused(node, entry, error);
        }
    }

    fn shut_down(&mut self, node: &mut Node) {
        if let Some(driver) = &mut self.driver {
            driver.shut_down(node);
        }
    }
}
