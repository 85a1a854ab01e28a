//! The end of a run: heals all faults, waits until the cluster is idle, and checks members and
//! history against the replayed journal.

mod damage;
mod journal_loss;
mod placement;
mod shortage;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use wire::etcdserverpb as pb;

use super::faults::levels::{self, Levels};
use super::faults::nemesis;
use super::tick::{run_for, run_until};
use super::world::World;
use crate::clients::client::Client;
use crate::clients::workload::to_time;
use crate::clients::{calls, memory_cap};
use crate::machine::stream::NodeNetwork;
use crate::member::machine::Member;
use crate::oracle;
use crate::oracle::history::{DigestAt, GroundTruth, HashAt, LeaseTolerance, Revision};
use crate::plan::Deployment;
use crate::runtime::node::{CLIENTS, Node};
use crate::runtime::time::SECOND;
use crate::truth::{Replayed, differing, pack_digest, replay};
use crate::world::deadlines::{LEASES_LATE, RECOVERY};

const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn run(world: &mut World, levels: &mut Levels) {
    nemesis::heal(world);
    damage::heal(world);
    shortage::finish(world);
    if !run_until(world, RECOVERY, |world| all_members_serve(world, levels)) {
        let text = describe_members(world);
        return world.findings.push(format!("not all members serve again: {text}"));
    }
    run_for(world, if world.has_regions { placement::RETURN_WITHIN } else { 5 * SECOND });
    let settled = placement::epoch(world);
    if world.has_regions && world.findings.is_empty() {
        placement::check_leader(world);
    }

    world.workload.history.lock().limits = LeaseTolerance {
        late: Some(LEASES_LATE),
        recovered_at: to_time(world.now()),
        ..LeaseTolerance::default()
    };
    world.workload.closed.store(true, Ordering::Relaxed);
    if !run_until(world, RECOVERY, |world| world.workload.working.load(Ordering::Relaxed) == 0) {
        return world.findings.push("clients do not finish".to_owned());
    }
    if !run_until(world, RECOVERY, is_idle) {
        let text = describe_members(world);
        return world.findings.push(format!("members do not become idle: {text}"));
    }
    if world.has_regions && world.findings.is_empty() {
        placement::check_stayed(world, settled);
    }
    // A member that was down at first has loaded its damaged files since.
    damage::heal(world);

    // The comparison comes first, because the other checks damage the store.
    let checks: &[fn(&mut World)] = match world.kind {
        Deployment::Cluster | Deployment::Mixed => {
            &[compare, damage::check_healing, journal_loss::check]
        }
        Deployment::Disk if world.flips_bits => &[compare, damage::check_background, check_restart],
        _ => &[compare],
    };
    for check in checks {
        if world.findings.is_empty() && !world.is_refused() {
            check(world);
        }
    }
}

/// Makes a task of the single server panic. The server must stop, and start again in spite of any
/// damaged value.
fn check_restart(world: &mut World) {
    nemesis::panic(world, 0);
    // `processes::step` reports a server that goes on.
    run_until(world, RECOVERY, |world| !world.members[0].is_running());
    if !run_until(world, RECOVERY, |world| world.members[0].engine().is_some()) {
        let text = describe_members(world);
        world.findings.push(format!("the server does not start again: {text}"));
    }
}

/// Waits until watchers have received revision `last`. The slowest, with a window of 2 KB,
/// receives a few hundred events per second.
fn drain_watchers(world: &mut World, last: i64) {
    world.workload.last.store(last, Ordering::Relaxed);
    let all_over = |world: &mut World| world.workload.watching.load(Ordering::Relaxed) == 0;
    if !run_until(world, 5 * RECOVERY, all_over) {
        world.findings.push("watches do not finish".to_owned());
    }
}

/// Returns true if every member has answered a call since the faults were healed.
fn all_members_serve(world: &World, levels: &mut Levels) -> bool {
    levels::promote_all(world, levels);
    let healed = world.nemesis.healed_at();
    let history = world.workload.history.lock();
    let answered = |node: Node| {
        let mut calls = history.calls.iter().rev().take_while(|call| call.begin.0 >= healed);
        calls.any(|call| call.endpoint == u32::from(node.0) && call.outcome.is_some())
    };
    let endpoints = world.workload.endpoints.lock().clone();
    endpoints.into_iter().all(answered)
}

fn is_idle(world: &mut World) -> bool {
    let tail = world.databases.tail().0;
    let in_cluster = world.members.iter().filter(|member| !member.is_removed());
    let mut engines = in_cluster.map(Member::engine);
    let mut leases = 0;
    let all = engines.all(|engine| {
        engine.is_some_and(|engine| {
            let status = engine.status();
            leases += status.leases;
            status.applied.0 + 1 == tail && status.durable == status.applied
        })
    });
    all && leases == 0
}

fn describe_members(world: &World) -> String {
    let tail = world.databases.tail().0;
    let one = |member: &Member| {
        let status = member.engine().map(|engine| engine.status());
        let summary = status.map(|status| {
            (status.role, status.epoch.0, status.applied.0, status.durable.0, status.leases)
        });
        format!("{} {summary:?} back at {:?}", member.node, member.restart_at)
    };
    let all: Vec<_> = world.members.iter().map(one).collect();
    format!("tail {tail}; {}", all.join("; "))
}

/// Checks the state of each member and the history against the replayed journal.
fn compare(world: &mut World) {
    let replayed = match world.databases.bodies().and_then(|bodies| replay(&bodies)) {
        Ok(replayed) => replayed,
        Err(reason) => {
            return world.findings.push(format!("the journal cannot be replayed: {reason}"));
        }
    };
    world.net.0.lock().counts.raises += replayed.raises;
    if let Some(slot) = replayed.needless_read {
        world
            .findings
            .push(format!("apply reads a value that no comparison needs, in slot {slot}"));
    }
    if reports_lost_values(world) {
        return;
    }
    let mut digests = collect_digests(world);
    digests.insert("replayed".into(), (replayed.position, pack_digest(replayed.digest)));
    world.findings.extend(differing(&digests));
    world.findings.extend(check_removed(world, &replayed));
    if let Some(keys) = replayed.attached() {
        world.findings.push(format!("all leases have ended, but there are keys on them: {keys}"));
    }
    let hashes = collect_hashes(world, &replayed);
    if world.kind == Deployment::Lies {
        // A lying disk may lose acknowledged writes, so the history cannot be checked.
        return;
    }
    drain_watchers(world, replayed.log.to.0);
    check_history(world, replayed, hashes);
}

/// True if a lying disk has lost synced data, and the server says that values are among it. Such a
/// state has no digest.
fn reports_lost_values(world: &World) -> bool {
    let has_lost = world.single().is_some_and(|single| single.disk.has_lost());
    let has_damage =
        |engine: engine::Engine| state::StoredValues::of(&engine.view()).damaged().next().is_some();
    has_lost && world.members[0].engine().is_some_and(has_damage)
}

/// Reports a removed member that is still running although it had time to notice.
fn check_removed(world: &World, replayed: &Replayed) -> Option<String> {
    let mut running = world.members.iter().filter_map(|member| {
        let id = member.engine()?.status().member;
        replayed.cluster.is_removed(id).then_some(member.node)
    });
    running.next().map(|node| format!("{node} was removed but is still running"))
}

/// Collects the position and state digest of every member.
fn collect_digests(world: &mut World) -> BTreeMap<String, (u64, u64)> {
    let found = Arc::new(Mutex::new(BTreeMap::new()));
    let now = world.now();
    for member in world.members.iter().filter(|member| !member.is_removed()) {
        let (Some(engine), Some(running)) = (member.engine(), &member.running) else { continue };
        let found = Arc::clone(&found);
        let node = member.node;
        let workload = world.workload.clone();
        running.host.spawn(async move {
            let result = engine.inspect(|state| (state.slot(), state.digest())).await;
            let Ok((position, digest)) = result else { return };
            found.lock().insert(node.to_string(), (position.0, pack_digest(digest)));
            workload.history.lock().digests.push(DigestAt {
                member: u32::from(node.0),
                time: to_time(now),
                position: position.0,
                digest: pack_digest(digest),
            });
        });
    }
    run_for(world, SECOND);
    std::mem::take(&mut *found.lock())
}

/// Calls `HashKV` on every member except learners, which refuse it.
fn collect_hashes(world: &mut World, replayed: &Replayed) -> Vec<HashAt> {
    let found = Arc::new(Mutex::new(Vec::new()));
    let revision = replayed.log.to.0;
    let is_learner = |engine: &engine::Engine| {
        let id = engine.status().member;
        replayed.cluster.members().get(&id).is_some_and(|member| member.learner)
    };
    for member in world.members.iter().filter(|member| !member.is_removed()) {
        if member.engine().is_some_and(|engine| is_learner(&engine)) {
            continue;
        }
        let found = Arc::clone(&found);
        let node = member.node;
        let network = NodeNetwork { net: world.net.clone(), node: CLIENTS };
        world.clients.spawn(async move {
            let mut client = Client::new(&network, node);
            let path = "/etcdserverpb.Maintenance/HashKV";
            let request = pb::HashKvRequest { revision };
            let result = calls::unrecorded(&mut client, path, request, TIMEOUT).await;
            let result: Result<pb::HashKvResponse, _> = result;
            found.lock().push((node, result));
        });
    }
    run_for(world, 3 * SECOND);
    let mut hashes = Vec::new();
    for (node, result) in std::mem::take(&mut *found.lock()) {
        match result {
            Ok(reply) => hashes.push(HashAt {
                member: u32::from(node.0),
                revision: Revision(revision),
                compact_revision: Revision(reply.compact_revision),
                hash: reply.hash,
            }),
            Err(status) => world.findings.push(format!("{node} gives no HashKV: {status}")),
        }
    }
    hashes
}

fn check_history(world: &mut World, replayed: Replayed, hashes: Vec<HashAt>) {
    if world.kind == Deployment::MemoryCap {
        memory_cap::allow_own_compactions(&world.workload, &replayed.log);
    }

    let read_at = to_time(world.now());
    let truth = GroundTruth { read_at, logs: vec![replayed.log], hashes };
    let found = oracle::check(&world.workload.history.lock(), &truth);
    world.findings.extend(found.iter().map(ToString::to_string));
}
