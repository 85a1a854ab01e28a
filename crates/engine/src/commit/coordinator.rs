//! The interface between the commit loop and replication, and its implementation for a member
//! without a cluster.

use std::time::Duration;

use basics::EngineError;
use state::{Command, Entry, Epoch, Outcome};

use super::applier::EntryTimes;
use super::backlog::Batch;
use super::node::Node;
use super::pipeline::InFlight;
use crate::entries::Stored;
use crate::status::Role;

/// Decides what a member does with its backlog, and sees every entry that it applies. The commit
/// loop calls it.
pub(crate) trait Coordinator: Send {
    /// An input from outside the commit path, such as a message of a peer.
    type Input: Send;

    /// The interval of [`Coordinator::tick`], if it is needed.
    const TICK: Option<Duration> = None;

    /// Waits for the next input. Must be cancel safe.
    fn next_input(&mut self) -> impl Future<Output = Self::Input> + Send;

    /// Acts on an input that [`Coordinator::next_input`] has returned.
    fn handle(&mut self, node: &mut Node, input: Self::Input);

    /// Checks the coordinator's time-outs.
    fn tick(&mut self, _: &mut Node) {}

    /// True if no time-out is near, so that the commit loop's own, slower tick is enough.
    fn is_calm(&self, _: &Node) -> bool {
        true
    }

    /// True if the coordinator needs no tick until the next request or input.
    fn is_idle(&self, _: &Node) -> bool {
        true
    }

    /// The member wakes from a rest, and may take another when its work is done.
    fn end_rest(&mut self, _: &mut Node) {}

    /// Appends or forwards as much of the backlog as possible.
    fn dispatch(&mut self, node: &mut Node);

    /// Applies a committed entry of this member and responds to its clients.
    fn commit(&mut self, node: &mut Node, append: InFlight, times: EntryTimes);

    /// Applies an entry that another member appended.
    fn apply_foreign(&mut self, node: &mut Node, stored: Stored<'_>, entry: &Entry);

    /// The journal has refused an entry, so its commands have no effect.
    fn refused(&mut self, _: &mut Node, _: &Entry, _: &EngineError) {}

    /// The commit loop ends.
    fn shut_down(&mut self, _: &mut Node) {}
}

/// The coordinator of the only member of a journal. It leads; if another process claims an epoch,
/// it claims the next one as soon as it has a command.
pub(crate) struct Standalone;

impl Standalone {
    fn apply(
        node: &mut Node,
        stored: Stored<'_>,
        entry: &Entry,
        times: EntryTimes,
    ) -> Vec<Outcome> {
        let epoch = node.state().epoch();
        let outcomes = node.apply(stored, entry, times);
        if node.state().epoch() != epoch {
            // The epoch is this member's if it has appended the claim. The other process may have
            // renewed any lease.
            node.role = if times.append.is_some() { Role::Leader } else { Role::Candidate };
            node.shared.leases.restart(stored.slot, node.shared.clock.monotonic());
        }
        outcomes
    }
}

impl Coordinator for Standalone {
    type Input = !;

    async fn next_input(&mut self) -> ! {
        std::future::pending().await
    }

    fn handle(&mut self, _: &mut Node, input: !) {
        match input {}
    }

    fn dispatch(&mut self, node: &mut Node) {
        if node.role != Role::Leader {
            if node.pipeline.is_empty() && !node.backlog.is_empty() {
                let epoch = Epoch(node.state().epoch().0 + 1);
                let member = node.shared.status.lock().member;
                node.append(Batch::internal(vec![Command::Claim { epoch, member }]));
            }
            return;
        }

        if node.may_order() && node.revoke_expired_leases() {
            while let Some(batch) = node.next_batch(node.shared.options.max_in_flight) {
                node.append(batch);
            }
        }
    }

    fn commit(&mut self, node: &mut Node, append: InFlight, times: EntryTimes) {
        let outcomes = Self::apply(node, (&append.record).into(), &append.entry, times);
        node.respond(append, outcomes, times.durable);
    }

    fn apply_foreign(&mut self, node: &mut Node, stored: Stored<'_>, entry: &Entry) {
        let times = EntryTimes { append: None, durable: node.shared.clock.monotonic() };
        Self::apply(node, stored, entry, times);
    }
}
