//! Flips bits in the value files and checkpoints of running and stopped members.
//!
//! That nothing wrong is served is checked by the oracle, and that the member still starts by the
//! checks of every start. This file adds two rules: a member of a cluster heals, and the background
//! check finds what nobody reads.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use state::{ModRevision, StoredValues, Value};

use super::final_checks::run_until;
use super::members::Member;
use super::rng::Rng;
use super::{Nanos, SECOND, World, nemesis};

/// The time within which a member with a copy must have healed a value that somebody tried to read.
const HEALING: Nanos = 60 * SECOND;
/// The pause between two passes of the background check, and the most that it takes for a file in
/// the simulation.
const PASS_PAUSE: Nanos = 60 * SECOND;
const PER_FILE: Nanos = 2 * SECOND;

/// A bit that was flipped.
pub(super) struct Flip {
    path: PathBuf,
    offset: u64,
    before: u8,
    after: u8,
}

/// A byte of a file, and the version whose value it is part of, if that is known.
struct Target {
    path: PathBuf,
    offset: u64,
    value: Option<ModRevision>,
}

/// Flips a bit in a file of the member `at`.
pub(super) fn inject(world: &mut World, at: usize) {
    let member = &world.members[at];
    let rng = &mut world.nemesis.rng;
    // Most bytes of a file are keys and dead values, so half of the flips aim at a value that can
    // be asked for.
    let aimed = if rng.chance(500) { retained_value(member, rng) } else { None };
    let Some(target) = aimed.or_else(|| any_byte(member, rng)) else { return };

    // A single server has no other copy, and cannot start once both copies of a file's keys are
    // damaged.
    let is_damaged = world.flips.iter().any(|flip| flip.path == target.path);
    if !(world.kind.is_single() && is_damaged) {
        flip(world, at, &target);
    }
}

fn folder(member: &Member) -> PathBuf {
    member.spec.folder.join("checkpoints")
}

fn retained_value(member: &Member, rng: &mut Rng) -> Option<Target> {
    let view = member.engine()?.view();
    let stored = StoredValues::of(&view);
    let records = stored.files().flat_map(|file| stored.in_file(file));
    let records: Vec<_> = records.filter(|kv| stored.retained(kv.at()).is_some()).collect();
    if records.is_empty() {
        return None;
    }

    let current: Vec<_> =
        records.iter().filter(|kv| stored.replaced_at(kv.key, kv.at()).is_none()).collect();
    let kv = if current.is_empty() { rng.pick(&records) } else { *rng.pick(&current) };
    let Value::OnDisk { file, offset, len } = kv.value else { return None };
    Some(Target {
        path: folder(member).join(format!("{:016x}.values", file.id())),
        offset: u64::from(offset) + rng.below(len.into()),
        value: Some(kv.at()),
    })
}

/// Any byte of a value file or, if the cluster has a copy, of a checkpoint.
fn any_byte(member: &Member, rng: &mut Rng) -> Option<Target> {
    let is_checkpoint = member.spec.single.is_none() && rng.chance(400);
    let extension = if is_checkpoint { "checkpoint" } else { "values" };
    let paths = fs::read_dir(folder(member)).ok()?.flatten().map(|entry| entry.path());
    let mut paths: Vec<_> =
        paths.filter(|path| path.extension().is_some_and(|found| found == extension)).collect();
    if paths.is_empty() {
        return None;
    }

    paths.sort();
    let path = rng.pick(&paths).clone();
    let offset = rng.below(path.metadata().ok()?.len());
    Some(Target { path, offset, value: None })
}

fn flip(world: &mut World, at: usize, target: &Target) {
    let Target { path, offset, .. } = target;
    let Some(before) = read_byte(path, *offset) else { return };
    let after = before ^ (1 << world.nemesis.rng.below(8));
    write_byte(&world.members[at], path, *offset, after);
    world.flips.push(Flip { path: path.clone(), offset: *offset, before, after });

    let member = &world.members[at];
    let mut net = world.net.0.lock();
    let counts = &mut net.counts;
    *(if member.is_running() { &mut counts.flips_running } else { &mut counts.flips_stopped }) += 1;
    let name = path.file_name().unwrap_or_default().display();
    net.trace.record(member.node, format_args!("a bit flips in byte {offset} of {name}"));
}

fn read_byte(path: &Path, offset: u64) -> Option<u8> {
    let mut byte = [0];
    File::open(path).ok()?.read_exact_at(&mut byte, offset).ok()?;
    Some(byte[0])
}

fn write_byte(member: &Member, path: &Path, offset: u64, byte: u8) {
    let file = File::options().write(true).open(path).expect("a file that was just read");
    file.write_all_at(&[byte], offset).expect("a file in memory");
    if let Some(single) = &member.spec.single {
        single.changed_on_disk(path, offset, byte);
    }
}

/// Ends the damage, so that states can be compared. Members of a cluster must do that by
/// themselves.
pub(super) fn heal(world: &mut World) {
    // A value file whose pack was deleted before it was fetched needs healing too.
    if world.flips.is_empty() && world.net.0.lock().counts.fetches == 0 {
        return;
    }
    if world.kind.is_single() {
        return put_back(world);
    }

    if !run_until(world, HEALING, |world| first_damage(world).is_none()) {
        let damage = first_damage(world).unwrap_or_default();
        world.findings.push(format!("a member of a shared journal does not heal: {damage}"));
    }
}

/// A last check of a cluster: damages a value of each member, and waits until all can be read
/// again.
pub(super) fn check_healing(world: &mut World) {
    let before = world.flips.len();
    for at in 0..world.members.len() {
        if let Some(target) = retained_value(&world.members[at], &mut world.nemesis.rng) {
            flip(world, at, &target);
        }
    }

    heal(world);
    if world.findings.is_empty() {
        world.net.0.lock().counts.flips_healed += (world.flips.len() - before) as u64;
    }
}

/// Reads every value of every member, as a client could.
fn first_damage(world: &World) -> Option<String> {
    world.members.iter().find_map(|member| {
        let view = member.engine()?.view();
        let damaged = StoredValues::of(&view).damaged().last()?;
        Some(format!(
            "{} has key {} at {}",
            member.node,
            damaged.key.escape_ascii(),
            damaged.at.main
        ))
    })
}

/// Undoes the flips on a single server, as an operator does who puts a file back.
fn put_back(world: &mut World) {
    for Flip { path, offset, before, after } in &world.flips {
        if read_byte(path, *offset) == Some(*after) {
            write_byte(&world.members[0], path, *offset, *before);
        }
    }

    // A replay that has stopped at a damaged value goes on only after a restart.
    let engine = world.members[0].engine();
    if engine.is_some_and(|engine| engine.status().damage.halted.is_some()) {
        nemesis::terminate(world, 0);
    }
}

/// A last check of a single server: damages a value while no client reads, and waits for the server
/// to notice.
pub(super) fn check_background(world: &mut World) {
    let member = &world.members[0];
    let Some(engine) = member.engine() else { return };
    let Some(target) = retained_value(member, &mut world.nemesis.rng) else { return };
    let Some(at) = target.value else { return };
    flip(world, 0, &target);
    let Some(flipped) = world.flips.last().map(|flip| flip.after) else { return };

    let files = StoredValues::of(&engine.view()).files().count() as u64;
    let is_named = || engine.status().damage.named.iter().any(|value| value.at == at);
    // A server whose journal still begins at the first slot heals the value from that.
    let is_gone = || read_byte(&target.path, target.offset) != Some(flipped);
    if run_until(world, PASS_PAUSE + 2 * (files + 1) * PER_FILE, |_| is_named() || is_gone()) {
        world.net.0.lock().counts.flips_scrubbed += 1;
        return;
    }

    // Only now, because a read that fails would have told the server.
    let is_served = engine.view().record(at).is_some_and(|kv| kv.read_value().is_ok());
    let what = if is_served { "a read returns" } else { "the background check misses" };
    world.findings.push(format!("{what} the damaged value of revision {}", at.main));
}
