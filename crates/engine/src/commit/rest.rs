//! Lets the commit loop of an idle member stop its ticks, so that a process can hold many stores.
//!
//! A member may rest if its owner allows it, and it is either alone, or connected to members whose
//! hosts its own host watches. After each tick the loop asks all parts for their next [`Duty`]. If
//! none is busy, it waits in [`Rest::wait`], with one timer for the earliest duty, or with none.
//! Whatever ends that wait is followed by a tick before the next rest, so no part misses a change.
//!
//! Safety does not depend on any of this. Writes take slots and linearizable reads ask the journal,
//! so a member that was replaced during its rest finds out with its next request. Only its watches
//! and serializable reads stay behind until then, which is why the owner withdraws the permission
//! when it suspects an outage or a successor.

use std::future::pending;
use std::time::Duration;

use state::Level;
use storage::Duty;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::coordinator::Coordinator;
use super::node::Node;
use crate::options::Options;
use crate::status::Role;

/// A later duty is waited for in several steps, because a lease may last longer than a timer can.
const LONGEST_REST: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// What has ended a rest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Waking {
    /// Work has come from outside. It needs no tick to get done.
    Request,
    /// A duty is due, a follower has come, the level may rise, or the permission was withdrawn. The
    /// next tick must come at once.
    Duty,
}

/// The permission to rest.
pub(super) struct Rest {
    allowed: watch::Receiver<bool>,
    level_limit: Option<watch::Receiver<Level>>,
}

impl Rest {
    /// Returns `None` for a member that never rests.
    pub(super) fn new(options: &Options) -> Option<Self> {
        Some(Self { allowed: options.may_rest.clone()?, level_limit: options.level_limit.clone() })
    }

    /// Waits until the member has work again. Returns `None` at once if it may not rest.
    ///
    /// Call it right after a tick, before the inbox is emptied again. A wake-up that the tick has
    /// not seen is then still in the inbox, and ends the wait.
    pub(super) async fn wait(
        &mut self,
        node: &mut Node,
        coordinator: &mut impl Coordinator,
    ) -> Option<Waking> {
        let now = node.shared.clock.monotonic();
        let alarm = match self.next_duty(node, coordinator, now) {
            Duty::At(moment) if moment > now => {
                Some(Instant::now() + (moment - now).min(LONGEST_REST))
            }
            Duty::At(_) | Duty::Busy => return None,
            Duty::None => None,
        };

        node.shared.resting.send_replace(true);
        let failed_reads = node.applier.failed_reads();
        let crowded_out = node.applier.mover.crowded_out(node.state().sizes());
        let mut input = None;
        let waking = tokio::select! {
            biased;
            () = withdrawn(&mut self.allowed), if node.role != Role::Follower => Waking::Duty,
            () = changed(self.level_limit.as_mut()) => Waking::Duty,
            () = ring(alarm) => Waking::Duty,
            () = failed_reads.reported() => Waking::Duty,
            () = crowded_out => Waking::Duty,
            next = coordinator.next_input() => {
                input = Some(next);
                Waking::Request
            }
            () = node.shared.inbox.changed(0) => Waking::Request,
        };
        node.shared.resting.send_replace(false);

        node.end_rest(alarm);
        if self.is_allowed(node) {
            coordinator.end_rest(node);
        }
        if let Some(input) = input {
            coordinator.handle(node, input);
        }
        Some(if coordinator.is_idle(node) { waking } else { Waking::Duty })
    }

    /// A follower needs no permission, because a leader that stays awake wakes it with any news.
    fn is_allowed(&self, node: &Node) -> bool {
        *self.allowed.borrow() || node.role == Role::Follower
    }

    fn next_duty(
        &self,
        node: &mut Node,
        coordinator: &mut impl Coordinator,
        now: Duration,
    ) -> Duty {
        if !self.is_allowed(node) || !node.is_idle() {
            return Duty::Busy;
        }

        // The coordinator's last tick may be older than the last entry. What this one starts shows
        // in the two questions after it.
        coordinator.tick(node);
        if !coordinator.is_idle(node) {
            return Duty::Busy;
        }
        node.next_duty(now)
    }
}

/// Waits until the member may no longer rest. An owner that has gone withdraws nothing.
async fn withdrawn(allowed: &mut watch::Receiver<bool>) {
    let has_owner = allowed.wait_for(|allowed| !allowed).await.is_ok();
    if !has_owner {
        pending::<()>().await;
    }
}

/// Waits for a limit that no earlier call has seen.
async fn changed(limit: Option<&mut watch::Receiver<Level>>) {
    let Some(limit) = limit else { return pending().await };
    if limit.changed().await.is_err() {
        pending::<()>().await;
    }
}

async fn ring(alarm: Option<Instant>) {
    match alarm {
        Some(alarm) => sleep_until(alarm).await,
        None => pending().await,
    }
}
