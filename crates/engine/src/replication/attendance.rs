//! Shows the driver's events to `tenure` and `silence`, and carries out what they decide.

use std::sync::Arc;

use state::{Cluster, Command, Epoch};

use super::options::ClusterOptions;
use super::protocol::Event;
use super::silence::Silence;
use super::tenure::{Ending, Tenure};
use crate::commit::Node;
use crate::entries::is_void;
use crate::status::Role;

/// Keeps the list of members true while a member runs: for its own process, and as the leader for
/// the others.
pub(super) struct Attendance {
    options: ClusterOptions,
    tenure: Tenure,
    silence: Silence,
    /// The epoch that `silence` belongs to.
    epoch: Epoch,
}

impl Attendance {
    pub(super) fn new(node: &Node, options: ClusterOptions) -> Self {
        let registration = options.joining.process.registration().expect("the process has joined");
        let tenure = Tenure::new(registration, options.local.clone(), node.state().cluster());
        Self { options, tenure, silence: Silence::default(), epoch: node.state().epoch() }
    }

    /// Call this before the protocol gets the event, so that a displaced process responds to
    /// nothing more.
    pub(super) fn observe(&mut self, node: &mut Node, event: &Event<'_>) {
        if node.stopped {
            return;
        }
        // Followers connect only to the leader, so what this member has heard in one epoch says
        // nothing about the next.
        if self.epoch != node.state().epoch() {
            self.epoch = node.state().epoch();
            self.silence = Silence::default();
        }

        match event {
            Event::Tick => self.tick(node),
            Event::JournalRead(Ok(_)) => {
                self.silence.journal_answered(node.shared.clock.monotonic())
            }
            Event::FollowerConnected { connection, member } => {
                self.silence.connected(*connection, *member)
            }
            Event::FollowerLeaving(member) if self.options.joining.takes_over => {
                self.silence.leaving(*member)
            }
            Event::FollowerDisconnected { connection } => self.silence.disconnected(*connection),
            // A void entry has changed nothing, so it is neither a call nor a registration.
            Event::Applied { outcomes, .. } if is_void(outcomes) => {}
            Event::Applied { entry, outcomes, append } => {
                match append {
                    Some(_) => self.silence.journal_answered(node.shared.clock.monotonic()),
                    None if node.role == Role::Leader => self.silence.foreign_entry(entry),
                    None => {}
                }

                let is_foreign = append.is_none();
                let end = self.tenure.applied(node.state().cluster(), outcomes, is_foreign);
                if !stops(node, end) {
                    commit(node, self.tenure.answer(entry));
                }
            }
            _ => {}
        }
    }

    /// False while this process has yet to register.
    pub(super) fn is_registered(&self, cluster: &Cluster) -> bool {
        !self.tenure.lacks_registration(cluster)
    }

    fn tick(&mut self, node: &mut Node) {
        // The start applies entries too, after this process has joined and before there are events.
        let end = self.tenure.ended(node.state().cluster());
        if stops(node, end) {
            return;
        }

        let now = node.shared.clock.monotonic();
        commit(node, self.tenure.registration_due(node.state().cluster(), now));

        if node.role == Role::Leader {
            let own_level = node.shared.options.level;
            let expected = node.shared.options.expected.as_ref().map(|names| names.borrow());
            // The backlog drops these if the epoch ends first, and with it the knowledge that they
            // rest on.
            let cluster = node.state().cluster();
            for command in
                self.silence.check(cluster, &self.options, own_level, expected.as_deref(), now)
            {
                node.backlog.push(node.shared.internal(command), None);
            }
        }
    }
}

/// Stops the member if there is a reason, and returns true then.
fn stops(node: &mut Node, end: Option<Ending>) -> bool {
    let Some(Ending { reason, why }) = end else { return false };
    node.stop(reason, why);
    true
}

/// Commits a command by the way that a client's takes, which works in every role. Its sender
/// repeats it if need be.
fn commit(node: &Node, command: Option<Command>) {
    let Some(command) = command else { return };
    let shared = Arc::clone(&node.shared);
    let task = async move { drop(shared.commit_internal(command).await) };
    tokio::spawn(node.shared.options.failure.guard_task("the registration", task));
}
