//! Flips bits in the value files and checkpoints of running and stopped members.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use state::{ModRevision, StoredValues, Value};

use crate::member::machine::Member;
use crate::runtime::rng::Rng;
use crate::world::servers::world::{Flip, World};

/// A byte of a file, and the version whose value it is part of, if that is known.
pub(crate) struct Target {
    pub(crate) path: PathBuf,
    pub(crate) offset: u64,
    pub(crate) value: Option<ModRevision>,
}

/// Flips a bit in a file of the member `at`.
pub(crate) fn inject(world: &mut World, at: usize) {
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

pub(crate) fn retained_value(member: &Member, rng: &mut Rng) -> Option<Target> {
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

pub(crate) fn flip(world: &mut World, at: usize, target: &Target) {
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

pub(crate) fn read_byte(path: &Path, offset: u64) -> Option<u8> {
    let mut byte = [0];
    File::open(path).ok()?.read_exact_at(&mut byte, offset).ok()?;
    Some(byte[0])
}

pub(crate) fn write_byte(member: &Member, path: &Path, offset: u64, byte: u8) {
    let file = File::options().write(true).open(path).expect("a file that was just read");
    file.write_all_at(&[byte], offset).expect("a file in memory");
    if let Some(single) = &member.spec.single {
        single.changed_on_disk(path, offset, byte);
    }
}
