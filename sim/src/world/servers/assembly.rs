//! Puts together the world that a plan describes, and starts its clients.

use std::sync::Arc;

use parking_lot::Mutex;

use super::faults::Faults;
use super::faults::levels::Levels;
use super::faults::moves::{self, Operator};
use super::faults::region_faults::RegionFaults;
use super::schedule::Nemesis;
use super::world::World;
use crate::clients::filler::Filler;
use crate::clients::stalled_reader::StalledReader;
use crate::clients::watcher::Watcher;
use crate::clients::workload::{Worker, Workload};
use crate::clients::{full_disk, memory_cap, stranger};
use crate::machine::databases::Databases;
use crate::machine::geography::Geography;
use crate::machine::net::{self, Links, Net};
use crate::machine::volume::Volume;
use crate::member::machine::Member;
use crate::member::server::ServerConfig;
use crate::member::single::SingleServer;
use crate::plan::scenario::random_links;
use crate::plan::{Deployment, Plan};
use crate::runtime::folder::temporary_folder;
use crate::runtime::host::Host;
use crate::runtime::node::{CLIENTS, JOURNAL, Node};
use crate::runtime::rng::Rng;
use crate::runtime::trace::Trace;

/// The clients that only some kinds of run have.
const STRANGER: Node = Node(37);
const STALLED_READER: Node = Node(38);
const FILLER: Node = Node(39);

/// Returns a world in which nothing runs yet, and the faults that await it.
pub(super) fn assemble(plan: Plan, trace: Trace) -> (World, Faults) {
    let mut rng = Rng::new(plan.seed, 1);
    let kind = Deployment::of(&plan);
    let mut scenario = plan.scenario();
    if kind.is_filled() {
        scenario = scenario.with_few_calls();
    }
    if kind.is_single() {
        scenario.flips_bits = kind == Deployment::Disk && rng.chance(500);
    }

    // Regions have generators of their own, so that a seed has the same scenario without them.
    let has_regions = plan.has_regions() && !kind.is_single();
    let mut geography = Geography::default();
    if has_regions {
        geography = Geography::random(&mut Rng::new(plan.seed, 9));
        scenario = scenario.with_regions();
        trace.record(JOURNAL, format_args!("{geography:?}"));
    }
    let founders = geography.founders;
    let region_faults =
        (has_regions && plan.faults).then(|| RegionFaults::new(Rng::new(plan.seed, 10)));

    let folder = temporary_folder();
    trace.ignore_folder(folder.path().file_name().unwrap_or_default().as_encoded_bytes());
    let links = Links { geography, ..random_links(&mut rng, &scenario) };
    let net = Net(Arc::new(Mutex::new(net::State::new(Rng::new(plan.seed, 2), links, trace))));
    let operator = plan.has_moves().then(|| Operator::new(Rng::new(plan.seed, 11)));
    let databases = Databases::new(if plan.has_moves() { moves::DATABASES } else { 1 });
    let database = databases.present();
    let server_config = ServerConfig::of(&mut rng, kind, &scenario);

    let count = *rng.pick(&[1, 2, 3, 3, 3, 3, 3, 4, 5]);
    let count = if kind.is_single() {
        1
    } else if has_regions {
        founders
    } else if plan.is_lasting {
        3
    } else {
        count
    };
    let initial_members: Vec<Node> = (1..=count).map(Node).collect();
    let mut members: Vec<Member> = initial_members
        .iter()
        .map(|node| Member::new(*node, &net, &database, folder.path(), &server_config))
        .collect();
    for member in &mut members {
        member.spec.initial_members.clone_from(&initial_members);
        member.spec.databases = plan.has_moves().then(|| databases.clone());
    }
    let mixed = kind == Deployment::Mixed;
    let mut levels = Levels::new(Rng::new(plan.seed, 6), mixed && plan.faults);
    if mixed {
        members.iter_mut().for_each(|member| member.spec.level = levels.draw());
    }
    if kind.is_single() {
        let disk = (Rng::new(plan.seed, 5), kind == Deployment::Lies);
        let spec = &mut members[0].spec;
        let mut single = SingleServer::new(spec.node, &net, &database, &spec.folder, disk);
        if kind.is_filled() {
            single.move_to(Volume::new(&spec.folder));
        }
        spec.single = Some(single);
    }

    let workload = Workload::new(&net, initial_members, scenario.workload);
    let clients = Host::new(0, &mut rng);
    // Restarts would hide a server that needs one to leave a shortage, so half of those runs
    // have no other fault.
    let has_faults = plan.faults && (!kind.is_filled() || rng.chance(500));
    let nemesis = Nemesis::new(Rng::new(plan.seed, 3), scenario.faults, has_faults);
    let world = World {
        plan,
        net,
        database,
        databases,
        rng,
        members,
        clients,
        workload,
        nemesis,
        findings: Vec::new(),
        folder,
        lease_holders: scenario.lease_holders,
        server_config,
        kind,
        has_regions,
        flips_bits: scenario.flips_bits,
        flips: Vec::new(),
        filler: kind.is_filled().then(Arc::default),
    };
    (world, Faults { levels, region_faults, operator })
}

pub(super) fn start_clients(world: &mut World) {
    let workers = world.rng.between(2, 6) as u8;
    let watchers = world.rng.between(1, 4) as u8;
    let others = workers + watchers;
    for n in 1..=others + world.lease_holders {
        let node = Node(CLIENTS.0 + n);
        world.net.0.lock().boot(node);
        let rng = Rng::new(world.plan.seed, 1000 + u64::from(n));
        if n <= workers {
            world.clients.spawn(Worker::new(&world.workload, node, rng).run());
        } else if n > others {
            world.clients.spawn(Worker::new(&world.workload, node, rng).hold_leases());
        } else {
            world.clients.spawn(Watcher::new(&world.workload, node, rng).run());
        }
    }
}

pub(super) fn start_clients_of_kind(world: &World) {
    let boot = |node: Node| {
        world.net.0.lock().boot(node);
        Rng::new(world.plan.seed, 1000 + u64::from(node.0))
    };
    if !world.kind.is_single() {
        world.clients.spawn(stranger::run(world.workload.clone(), STRANGER, boot(STRANGER)));
    }

    let (Some(stage), Some(volume)) = (&world.filler, world.volume()) else { return };
    let filler = Filler::new(Worker::new(&world.workload, FILLER, boot(FILLER)), stage);
    if world.kind == Deployment::FullDisk {
        world.clients.spawn(full_disk::run(filler, volume.clone()));
    } else {
        world.clients.spawn(memory_cap::run(filler));
        let reader = StalledReader::new(&world.workload, STALLED_READER, boot(STALLED_READER));
        world.clients.spawn(reader.run(Arc::clone(stage)));
    }
}
