//! Runs a member's process for one tick, and restarts one that has ended.

use std::sync::atomic::Ordering;

use state::Level;

use super::world::World;
use crate::member::memory_limit;
use crate::runtime::time::{Nanos, SECOND};
use crate::runtime::{capture, heap};

/// The delay before a process that exited is restarted.
const RESTART_DELAY: Nanos = 2 * SECOND;

/// Runs one member for one tick.
pub(crate) fn step(world: &mut World, at: usize, now: Nanos) {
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

    if let Some(excess) = running.heap.and_then(memory_limit::check) {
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
