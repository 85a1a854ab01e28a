//! What the operator does after any incident: bring all members back, and check them and their
//! archive.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use backup::{Point, Selection, Target, TimelineId};
use futures::future::join_all;
use recovery::repair::Keep;
use server::member::MemberError;
use state::Revision;
use tokio::time::{Instant, sleep};

use super::clients;
use super::commands::{Terminal, perhaps_interrupted};
use super::context::Context;
use super::ledger::lacks_values;
use super::machine::{Machine, Site};
use super::network::Endpoint;
use crate::runtime::capture;

/// The time within which anything must happen that the operator waits for.
const PATIENCE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(300);
/// The attempts after which a command that goes on failing is a finding.
pub(super) const ATTEMPTS: u32 = 12;

/// Limits a loop in which the operator waits.
pub(super) struct Patience(Instant);

impl Patience {
    pub(super) fn new() -> Self {
        Self(Instant::now() + PATIENCE)
    }

    /// Pauses before the next look. Ends the run with the finding `complaint` if the time is up.
    pub(super) async fn wait(&self, complaint: impl FnOnce() -> String) {
        if Instant::now() > self.0 {
            give_up::<()>(format!("after {PATIENCE:?}, {}", complaint())).await;
        }
        sleep(LOOK).await;
    }
}

/// Reports a finding, which ends the run.
pub(super) async fn give_up<T>(finding: String) -> T {
    capture::fail(finding);
    std::future::pending().await
}

/// Starts the members, and repairs where one asks for it, until each has acknowledged a write.
pub(super) async fn settle(context: &Arc<Context>, site: &mut Site) {
    let patience = Patience::new();
    let mut last_exit = String::new();
    loop {
        let mut has_repaired = false;
        for machine in &mut site.machines {
            let exit = machine.exit().await;
            if let Some(MemberError::Diverged(_)) = exit {
                context.counts().divergences += 1;
                // One repair is enough for all members, but an operator in a hurry may run it on
                // each.
                if !has_repaired || context.chance(200) {
                    repair(context, machine).await;
                    has_repaired = true;
                }
            }
            if let (Some(MemberError::Outdated(why)), false) = (&exit, has_repaired) {
                catch_up_with_archive(context, machine, why).await;
                has_repaired = true;
            }
            if let Some(exit) = exit {
                last_exit = format!("; the last exit was that of {}: {exit}", machine.spec.label());
            }
            machine.start();
        }

        if let Some(endpoints) = endpoints(site) {
            let informed = Revision(context.informed.load(Relaxed));
            let writes = endpoints.iter().map(|endpoint| clients::write(context, endpoint));
            let revisions: Option<Vec<Revision>> = join_all(writes).await.into_iter().collect();
            if let Some(lowest) = revisions.and_then(|all| all.into_iter().min()) {
                check_obeyed(context, lowest);
                return check_not_behind(context, site, lowest, informed);
            }
        }
        patience.wait(|| format!("not all members of site {} serve{last_exit}", site.id)).await;
    }
}

/// Runs one of the two commands that the message of a store that is behind its archive prints.
async fn catch_up_with_archive(context: &Arc<Context>, machine: &Machine, message: &str) {
    let numbers = message.split("--timeline ").skip(1).filter_map(|rest| {
        rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok().map(TimelineId)
    });
    let timelines: Vec<_> = numbers.collect();
    let (Some(archive), Some(&newest)) = (&machine.spec.archive, timelines.first()) else { return };

    let terminal = Terminal::new(context);
    if context.chance(500) {
        perhaps_interrupted(context, 800, terminal.abandon(archive, &timelines)).await;
    } else {
        let selection = Selection { target: Target::Latest, timeline: Some(newest) };
        perhaps_interrupted(context, 800, terminal.replace(archive, selection, &machine.spec))
            .await;
    }
}

/// Once a command has reported its timeline, no member may acknowledge a write in the one before.
fn check_obeyed(context: &Context, written: Revision) {
    let first = Revision(context.ordered.swap(0, Relaxed));
    if written < first {
        capture::fail(format!("a write got revision {written} after a timeline began at {first}"));
    }
}

/// An informer that is ahead of its store waits for ever, and is told nothing. Only a wrong clock
/// excuses that.
fn check_not_behind(context: &Context, site: &Site, written: Revision, informed: Revision) {
    let is_production = site.id == context.production.load(Relaxed);
    if is_production && written < informed && context.counts().clock_jumps == 0 {
        capture::fail(format!(
            "site {} goes on at revision {written}, after an informer has seen {informed}",
            site.id
        ));
    }
}

/// All members, if all serve.
fn endpoints(site: &Site) -> Option<Vec<Arc<Endpoint>>> {
    site.machines.iter().map(Machine::endpoint).collect()
}

/// Repairs on a stopped member, and runs the command again until it succeeds.
pub(super) async fn repair(context: &Arc<Context>, machine: &Machine) {
    let keep = if context.chance(600) { Keep::Member } else { Keep::Database };
    for _ in 0..ATTEMPTS {
        let command = Terminal::new(context).repair(machine, keep);
        if perhaps_interrupted(context, 800, command).await.is_some() {
            return;
        }
    }
    give_up(format!("repair fails {ATTEMPTS} times on {}", machine.spec.label())).await
}

/// What the leader counts as archived.
pub(super) fn archived(site: &Site) -> Option<Point> {
    let point = site.leader()?.archiver.as_ref()?.stats().archived;
    (point != Point::default()).then_some(point)
}

/// Waits until the leader counts `revision` as archived.
pub(super) async fn await_archive(context: &Arc<Context>, site: &mut Site, revision: Revision) {
    let patience = Patience::new();
    while archived(site).is_none_or(|point| point.revision < revision) {
        if endpoints(site).is_none() {
            settle(context, site).await;
        }
        patience
            .wait(|| format!("the archive of site {} lacks revision {revision}", site.id))
            .await;
    }
}

/// Checks that what the leader counts as archived can be restored.
pub(super) async fn check_archive(context: &Arc<Context>, site: &Site) {
    let (Some(archive), Some(point)) = (&site.archive, archived(site)) else { return };
    // A restore may fail while the leader merges segments, and is then run again. A copy stands
    // still.
    let terminal = Terminal::new(context);
    let store = terminal.open_archive(&archive.copy());

    let selection = Selection { target: Target::Latest, timeline: Some(point.timeline) };
    let lack = match terminal.rebuild(&store, selection).await {
        Ok(restored) if restored.state.revision() >= point.revision => {
            context.counts().archives_checked += 1;
            return;
        }
        Ok(restored) => format!("it ends at revision {}", restored.state.revision()),
        Err(error) => error,
    };
    capture::fail(format!(
        "revision {} counts as archived in timeline {}, and cannot be restored: {lack}",
        point.revision, point.timeline
    ));
}

/// Checks that all members arrive at the same state.
pub(super) async fn check_agreement(context: &Arc<Context>, site: &mut Site) {
    let patience = Patience::new();
    loop {
        settle(context, site).await;
        sleep(LOOK).await;

        let mut states = Vec::new();
        for endpoint in endpoints(site).unwrap_or_default() {
            let view = endpoint.engine.view();
            // Such a member does not agree yet.
            if lacks_values(&endpoint.engine, &view) {
                continue;
            }
            context.ledger.note_view(&view, &format!("{} at the end", endpoint.label));
            states.extend(endpoint.engine.inspect(|state| (state.slot(), state.digest())).await);
        }
        // Clients go on writing, so the members may be at different entries.
        if states.len() == site.machines.len() && states.iter().all(|state| *state == states[0]) {
            return;
        }
        patience.wait(|| format!("the members do not agree: {states:?}")).await;
    }
}
