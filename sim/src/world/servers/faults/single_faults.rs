//! Faults for a single server on the file journal: process and machine crashes at any write or
//! sync, a full, slow or failing disk, and bits that flip.

use std::sync::atomic::Ordering;

use super::{bit_flips, nemesis};
use crate::plan::Deployment;
use crate::runtime::time::{MILLISECOND, Nanos, SECOND};
use crate::world::servers::world::World;

pub(crate) fn inject(world: &mut World, now: Nanos) {
    if world.flips_bits && world.nemesis.rng.chance(400) {
        return bit_flips::inject(world, 0);
    }
    match world.nemesis.rng.below(100) {
        0..40 => crash(world, now),
        40..48 => nemesis::pause(world, 0, now),
        48..54 => nemesis::cut_links(world, 0),
        54..60 => nemesis::jump_clock(world, 0),
        60..66 => nemesis::terminate(world, 0),
        66..68 => nemesis::panic(world, 0),
        _ if world.kind == Deployment::Lies => crash(world, now),
        // These servers have real files, which fail in no other way.
        _ if world.kind.is_filled() => {}
        _ => inject_disk_fault(world),
    }
}

fn crash(world: &mut World, now: Nanos) {
    if !world.members[0].is_running() {
        return;
    }
    let Some(single) = world.single().cloned() else { return };
    let node = world.members[0].node;
    let rng = &mut world.nemesis.rng;
    let back = now + rng.between(MILLISECOND, 8 * SECOND);
    // The files of a volume are real ones, which cannot lose power or stop in the middle of a
    // write.
    let has_simulated_disk = single.volume.is_none();
    let machine = rng.chance(500) && has_simulated_disk;
    let inside = rng.chance(600);
    if inside {
        let effects = rng.between(1, 60);
        let at_disk = rng.chance(600) && has_simulated_disk;
        single.crashes_machine.store(machine, Ordering::Relaxed);
        let mut net = world.net.0.lock();
        net.counts.crashes_inside += 1;
        net.trace.record(
            node,
            format_args!("will crash after {effects} effects, disk: {at_disk}, machine: {machine}"),
        );
        if at_disk {
            single.disk.set_faults(|faults| faults.crash_after = Some(effects / 4));
        } else {
            net.machine(node).dies_after = Some(effects);
        }
        return;
    }
    world.record(node, format_args!("crashes, machine: {machine}"));
    world.members[0].crash(machine);
    world.members[0].restart_at = Some(back);
    let mut net = world.net.0.lock();
    *(if machine { &mut net.counts.machine_crashes } else { &mut net.counts.crashes }) += 1;
}

fn inject_disk_fault(world: &mut World) {
    let Some(single) = world.single().cloned() else { return };
    let rng = &mut world.nemesis.rng;
    let duration = rng.between(100 * MILLISECOND, 12 * SECOND);
    let until = single.until(duration);
    let some = rng.below(40);
    let slowest = rng.between(50 * MILLISECOND, 5 * SECOND);
    let kind = rng.below(6);
    // What a failed sync has dropped is soon written again with the rest of its block. So a server
    // that ignores the failure loses data only if the power goes first.
    let loses_power = kind == 3 && rng.chance(500);
    if loses_power {
        single.crashes_machine.store(true, Ordering::Relaxed);
    }
    let what = match kind {
        0 | 1 => "is full",
        2 => "is slow",
        3 if loses_power => "fails a sync soon, and then loses power",
        3 => "fails a sync soon",
        4 => "fails a write soon",
        _ => "fails reads",
    };
    let node = world.members[0].node;
    world.record(node, format_args!("disk {what}, {} ms, {some}", duration / MILLISECOND));
    world.net.0.lock().counts.disk_slow += u64::from(kind == 2);
    single.disk.set_faults(|faults| match kind {
        0 | 1 => faults.full = until,
        2 => faults.slow = (until, slowest),
        3 => {
            faults.sync = Some(some);
            faults.crash_after_failed_sync = loses_power.then_some(1);
        }
        4 => faults.write = Some(some),
        _ => faults.reads = until,
    });
}
