//! Injects faults at random times and heals them after random durations.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use state::{Command, Outcome};

use super::bit_flips;
use super::moves::{self, Operator};
use crate::machine::database::FaultRates;
use crate::member::machine::Member;
use crate::member::single::SingleServer;
use crate::plan::scenario::Fault;
use crate::runtime::node::{JOURNAL, Node};
use crate::runtime::time::{MILLISECOND, Nanos, SECOND, TICK};
use crate::world::servers::schedule::Repair;
use crate::world::servers::world::World;

/// The time within which a member must have stopped after a panic.
const STOP_AFTER_PANIC: Nanos = 10 * SECOND;

pub(crate) fn repair_expired(world: &mut World, now: Nanos) {
    let over: Vec<_> = world.nemesis.repairs.extract_if(.., |(at, _)| *at <= now).collect();
    for (_, repair) in over {
        apply_repair(world, repair);
    }
}

fn apply_repair(world: &mut World, repair: Repair) {
    let mut net = world.net.0.lock();
    match repair {
        Repair::RestoreLinks(links) => {
            net.trace.record(JOURNAL, format_args!("links restored: {links:?}"));
            for link in links {
                net.links.cut.remove(&link);
            }
        }
        Repair::RestoreLatency(from, to) => {
            net.links.slow.remove(&(from, to));
        }
        Repair::ReconnectRegion(region) => {
            net.trace.record(JOURNAL, format_args!("{region} is connected again"));
            net.links.geography.cut_off.remove(&region);
        }
        Repair::EndJournalOutage => {
            net.trace.record(JOURNAL, format_args!("answers again"));
            world.databases.iter().for_each(|database| database.lock().is_down = false);
        }
        Repair::EndJournalFaults => {
            world
                .databases
                .iter()
                .for_each(|database| database.lock().rates = FaultRates::default());
        }
        Repair::ResetClock(at) => *world.members[at].spec.skew.lock() = 0,
    }
}

/// Heals all faults and stops injecting new ones.
pub(crate) fn heal(world: &mut World) {
    world.nemesis.next = Nanos::MAX;
    world.record(JOURNAL, format_args!("all faults healed"));
    for (_, repair) in std::mem::take(&mut world.nemesis.repairs) {
        apply_repair(world, repair);
    }
    let now = world.now();
    world.nemesis.healed = now;
    world.single().into_iter().for_each(SingleServer::heal);
    world.workload.healed.store(true, Ordering::Relaxed);
    for member in &mut world.members {
        world.net.0.lock().machine(member.node).dies_after = None;
        member.paused_until = None;
        if member.running.is_none() && !member.is_removed() {
            member.restart_at = Some(now);
        }
    }
}

/// Schedules `repair` after a random time between `from` and `to`, and returns that time.
pub(crate) fn schedule_repair(world: &mut World, from: Nanos, to: Nanos, repair: Repair) -> Nanos {
    let duration = world.nemesis.rng.between(from, to);
    let at = world.now() + duration;
    world.nemesis.repairs.push((at, repair));
    duration
}

pub(crate) fn inject(world: &mut World, operator: Option<&mut Operator>, now: Nanos) {
    let at = world.nemesis.rng.below(world.members.len() as u64) as usize;
    match world.nemesis.rng.weighted(&world.nemesis.faults) {
        Fault::Crash => crash(world, at, now),
        Fault::Pause => pause(world, at, now),
        Fault::CutLinks => cut_links(world, at),
        Fault::PartitionMembers => partition_members(world),
        Fault::IsolateWithClients => isolate_with_clients(world, at),
        Fault::SlowLink => slow_link(world, at),
        Fault::UnreliableJournal => journal_faults(world, operator),
        Fault::JournalOutage => journal_outage(world, operator),
        Fault::ClockJump => jump_clock(world, at),
        Fault::Terminate => terminate(world, at),
        Fault::TransferLeadership => transfer_leadership(world, at),
        Fault::ChangeMembers => change_members(world),
        Fault::FlipBit => bit_flips::inject(world, at),
        Fault::Panic => panic(world, at),
    }
}

pub(crate) fn crash(world: &mut World, at: usize, now: Nanos) {
    if !world.members[at].is_running() {
        return;
    }
    let node = world.members[at].node;
    let rng = &mut world.nemesis.rng;
    let back = now + rng.between(MILLISECOND, 8 * SECOND);
    let loses = rng.chance(120);
    let kind = rng.below(3);
    if kind == 0 {
        let effects = rng.between(1, 60);
        let mut net = world.net.0.lock();
        net.counts.crashes_inside += 1;
        net.trace.record(node, format_args!("will crash after {effects} effects"));
        net.machine(node).dies_after = Some(effects);
        return;
    }
    world.record(node, format_args!("crashes, machine: {}, loses directory: {loses}", kind == 1));
    world.members[at].crash(kind == 1);
    world.members[at].restart_at = Some(back);
    let mut net = world.net.0.lock();
    *(if kind == 1 { &mut net.counts.machine_crashes } else { &mut net.counts.crashes }) += 1;
    if loses {
        net.counts.directories_lost += 1;
        drop(net);
        world.members[at].spec.member = None;
        // The directory may not exist yet.
        drop(std::fs::remove_dir_all(&world.members[at].spec.folder));
    }
}

pub(crate) fn pause(world: &mut World, at: usize, now: Nanos) {
    let member = &world.members[at];
    if !member.is_running() || member.paused_until.is_some() {
        return;
    }
    let long = world.nemesis.rng.chance(250);
    let duration = match long {
        true => world.nemesis.rng.between(3 * SECOND, 90 * SECOND),
        false => world.nemesis.rng.between(20 * MILLISECOND, 3 * SECOND),
    };
    world.members[at].paused_until = Some(now + duration);
    let mut net = world.net.0.lock();
    *(if long { &mut net.counts.long_pauses } else { &mut net.counts.short_pauses }) += 1;
    let node = world.members[at].node;
    net.trace.record(node, format_args!("paused for {} ms", duration / MILLISECOND));
}

pub(crate) fn cut_links(world: &mut World, at: usize) {
    let one = world.members[at].node;
    let others: Vec<Node> = world.members.iter().map(|member| member.node).collect();
    let other = *world.nemesis.rng.pick(&others);
    let clients: Vec<Node> = (11..40).map(Node).collect();
    let both = |with: &[Node]| {
        let with = with.iter().filter(|with| **with != one);
        with.flat_map(|with| [(one, *with), (*with, one)]).collect::<Vec<_>>()
    };
    let kind = world.nemesis.rng.below(5);
    let links = match kind {
        0 => both(&[other]),
        1 => {
            let links = both(&[other, JOURNAL]);
            vec![*world.nemesis.rng.pick(&links)]
        }
        2 => both(&clients),
        3 => both(&[JOURNAL]),
        _ => both(&[&others[..], &clients[..], &[JOURNAL]].concat()),
    };
    if links.is_empty() {
        return;
    }
    let duration =
        schedule_repair(world, 50 * MILLISECOND, 20 * SECOND, Repair::RestoreLinks(links.clone()));
    let mut net = world.net.0.lock();
    let count = match kind {
        0 => &mut net.counts.cuts_between,
        1 => &mut net.counts.cuts_one_way,
        2 => &mut net.counts.cuts_clients,
        3 => &mut net.counts.cuts_journal,
        _ => &mut net.counts.isolations,
    };
    *count += 1;
    net.trace.record(one, format_args!("cut for {} ms: {links:?}", duration / MILLISECOND));
    net.links.cut.extend(links);
}

/// Partitions some or all pairs of members.
fn partition_members(world: &mut World) {
    let nodes: Vec<Node> = world.members.iter().map(|member| member.node).collect();
    let share = *world.nemesis.rng.pick(&[1000, 600]);
    let mut links = Vec::new();
    for (nth, one) in nodes.iter().enumerate() {
        for other in &nodes[nth + 1..] {
            if world.nemesis.rng.chance(share) {
                links.extend([(*one, *other), (*other, *one)]);
            }
        }
    }
    if links.is_empty() {
        return;
    }
    let duration =
        schedule_repair(world, 2 * SECOND, 40 * SECOND, Repair::RestoreLinks(links.clone()));
    let mut net = world.net.0.lock();
    net.counts.partitions += 1;
    net.trace
        .record(JOURNAL, format_args!("partitioned for {} ms: {links:?}", duration / MILLISECOND));
    net.links.cut.extend(links);
}

fn isolate_with_clients(world: &mut World, at: usize) {
    let one = world.members[at].node;
    let others = world.members.iter().map(|member| member.node).filter(|node| *node != one);
    let others: Vec<Node> = others.chain([JOURNAL]).collect();
    let links: Vec<_> = others.iter().flat_map(|other| [(one, *other), (*other, one)]).collect();
    let duration = schedule_repair(world, SECOND, 25 * SECOND, Repair::RestoreLinks(links.clone()));
    let mut net = world.net.0.lock();
    net.counts.isolations_with_clients += 1;
    net.trace.record(one, format_args!("only clients reach it for {} ms", duration / MILLISECOND));
    net.links.cut.extend(links);
}

fn slow_link(world: &mut World, at: usize) {
    let one = world.members[at].node;
    let mut others: Vec<Node> = world.members.iter().map(|member| member.node).collect();
    others.push(JOURNAL);
    let other = *world.nemesis.rng.pick(&others);
    let by = world.nemesis.rng.between(5 * MILLISECOND, 1500 * MILLISECOND);
    let (from, to) = if world.nemesis.rng.chance(500) { (one, other) } else { (other, one) };
    schedule_repair(world, SECOND, 20 * SECOND, Repair::RestoreLatency(from, to));
    let mut net = world.net.0.lock();
    net.counts.slow_links += 1;
    net.trace.record(one, format_args!("link {from} to {to} slowed by {} ms", by / MILLISECOND));
    net.links.slow.insert((from, to), by);
}

fn journal_faults(world: &mut World, operator: Option<&mut Operator>) {
    let rates = FaultRates::random(&mut world.nemesis.rng);
    let duration = schedule_repair(world, SECOND, 15 * SECOND, Repair::EndJournalFaults);
    world.record(JOURNAL, format_args!("unreliable for {} ms: {rates:?}", duration / MILLISECOND));
    moves::struck(world, operator).iter().for_each(|database| database.lock().rates = rates);
}

fn journal_outage(world: &mut World, operator: Option<&mut Operator>) {
    let duration = schedule_repair(world, 200 * MILLISECOND, 20 * SECOND, Repair::EndJournalOutage);
    world.net.0.lock().counts.journal_outages += 1;
    world.record(JOURNAL, format_args!("down for {} ms", duration / MILLISECOND));
    moves::struck(world, operator).iter().for_each(|database| database.lock().is_down = true);
}

pub(crate) fn jump_clock(world: &mut World, at: usize) {
    let hour = 3_600 * SECOND as i64;
    let most = *world.nemesis.rng.pick(&[SECOND as i64, hour, 24 * 365 * hour]);
    let by = world.nemesis.rng.below(2 * most as u64) as i64 - most;
    *world.members[at].spec.skew.lock() = by;
    schedule_repair(world, SECOND, 30 * SECOND, Repair::ResetClock(at));
    world.net.0.lock().counts.clock_jumps += 1;
    let node = world.members[at].node;
    world.record(node, format_args!("wall clock is off by {} ms", by / MILLISECOND as i64));
}

pub(crate) fn terminate(world: &mut World, at: usize) {
    let back = world.now() + world.nemesis.rng.between(SECOND, 10 * SECOND);
    let member = &mut world.members[at];
    let Some(running) = &mut member.running else { return };
    let Some(terminate) = running.process.terminate.take() else { return };
    world.net.0.lock().counts.terminations += 1;
    world.net.0.lock().trace.record(member.node, format_args!("is asked to stop"));
    terminate.send(()).unwrap_or_default();
    member.restart_at = Some(back);
}

/// Makes a background task of a serving member panic.
pub(crate) fn panic(world: &mut World, at: usize) {
    let member = &mut world.members[at];
    if member.engine().is_none() {
        return;
    }
    let Some(running) = &mut member.running else { return };
    let Some(panic) = running.process.panic.take() else { return };

    world.net.0.lock().counts.panics += 1;
    world.net.0.lock().trace.record(member.node, format_args!("a task panics"));
    panic.send(()).unwrap_or_default();
    running.process.steps_left = Some(STOP_AFTER_PANIC / TICK);
}

/// Requests a leadership transfer at this member, as an operator would.
pub(crate) fn transfer_leadership(world: &mut World, at: usize) {
    let Some(engine) = world.members[at].engine() else { return };
    let Some(running) = &world.members[at].running else { return };
    let node = world.members[at].node;
    world.net.0.lock().counts.leadership_transfers += 1;
    let net = world.net.clone();
    net.0.lock().trace.record(node, format_args!("leadership transfer requested"));
    running.host.spawn(async move {
        let handed = engine.cluster().transfer_leadership(None).await;
        let to = handed.map(|to| to.0).map_err(|reason| reason.to_string());
        net.0.lock().trace.record(node, format_args!("leadership transferred: {to:?}"));
    });
}

/// Adds a member, or removes one through another member.
fn change_members(world: &mut World) {
    let left: Vec<usize> =
        (0..world.members.len()).filter(|at| !world.members[*at].is_removed()).collect();
    let others_run = left.iter().filter(|at| world.members[**at].engine().is_some()).count();
    if others_run < 2 {
        return;
    }
    if world.nemesis.rng.chance(500) && world.members.len() < 7 {
        add_member(world);
    } else if left.len() > 2 {
        let at = *world.nemesis.rng.pick(&left);
        remove_member(world, at);
    }
}

fn add_member(world: &mut World) {
    let node = Node(world.members.len() as u8 + 1);
    let folder = world.folder.path();
    let mut member = Member::new(node, &world.net, &world.database, folder, &world.server_config);
    member.spec.databases.clone_from(&world.members[0].spec.databases);
    member.restart_at = Some(world.now());
    world.members.push(member);
    world.workload.endpoints.lock().push(node);
    world.net.0.lock().counts.members_added += 1;
    world.record(node, format_args!("joins"));
}

fn remove_member(world: &mut World, at: usize) {
    let node = world.members[at].node;
    if world.net.0.lock().links.geography.anchor == Some(node) {
        return;
    }
    let id = world.members[at].engine().map(|engine| engine.status().member);
    let Some(id) = id else { return };
    let mut others = world.members.iter().filter(|other| other.node != node && !other.is_removed());
    let Some((host, engine)) =
        others.find_map(|other| Some((&other.running.as_ref()?.host, other.engine()?)))
    else {
        return;
    };
    let net = world.net.clone();
    let endpoints = Arc::clone(&world.workload.endpoints);
    let removed = Arc::clone(&world.members[at].removed);
    net.0.lock().trace.record(node, format_args!("is to be removed"));
    host.spawn(async move {
        let command = Command::MemberRemove { member: id };
        let done = engine.commit(command).await;
        let refused = matches!(&done, Ok(Outcome { result: Err(_), .. }));
        net.0.lock().trace.record(node, format_args!("removed: {done:?}"));
        if !refused {
            // Even if the outcome is unknown, clients stop calling the member.
            endpoints.lock().retain(|other| *other != node);
            removed.store(true, Ordering::Relaxed);
        }
    });
    world.net.0.lock().counts.members_removed += 1;
}
