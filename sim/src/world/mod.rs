//! The simulated world: members, clients, network and journal on one thread, advanced one
//! millisecond at a time. All randomness comes from the seed and all time is simulated, so a seed
//! reproduces its run exactly.

mod bit_flips;
mod calls;
mod capture;
mod checkpoint_dir;
mod client;
mod counts;
mod disk;
mod entropy;
mod filler;
mod final_checks;
mod full_disk;
mod geography;
mod heap;
mod host;
mod hosts;
mod journal;
mod journal_loss;
mod journal_message;
mod journal_thread;
mod levels;
mod members;
mod memory_cap;
mod moves;
mod nemesis;
mod net;
mod placement;
mod region_faults;
pub mod rng;
mod scenario;
mod server;
mod single;
mod single_faults;
mod spawner;
mod stalled_reader;
mod stranger;
mod stream;
mod tap;
mod timelines;
mod trace;
mod truth;
mod turns;
mod value_reads;
mod volume;
mod watcher;
mod workload;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub use counts::Counts;
use filler::Filler;
use geography::Geography;
use host::Host;
use journal::Database;
use levels::Levels;
use members::Member;
use moves::{Databases, Operator};
use nemesis::Nemesis;
use net::{Event, Links, Net};
use parking_lot::Mutex;
use region_faults::RegionFaults;
use rng::Rng;
use scenario::Scenario;
use single::SingleServer;
use stalled_reader::StalledReader;
use tempfile::TempDir;
use trace::Trace;
use volume::Volume;
use watcher::Watcher;
use workload::{Worker, Workload};

use crate::oracle::history::{Positions, Time};

/// Nanoseconds since a world began.
pub(crate) type Nanos = u64;
pub(crate) const MILLISECOND: Nanos = 1_000_000;
pub(crate) const SECOND: Nanos = 1_000 * MILLISECOND;
/// The simulated time of one step.
const TICK: Nanos = MILLISECOND;
/// The interval at which the members' positions are sampled.
const SAMPLE: Nanos = 100 * MILLISECOND;
/// The interval at which the other program on a full disk takes what has become free.
const NEIGHBOUR_TURN: Nanos = 20 * MILLISECOND;

/// The node of the journal's database.
pub(crate) const JOURNAL: Node = Node(0);
/// The node for client activity that belongs to no particular client.
const CLIENTS: Node = Node(10);
/// The clients that only some kinds of run have.
const STRANGER: Node = Node(37);
const STALLED_READER: Node = Node(38);
const FILLER: Node = Node(39);

/// A simulated machine: 0 is the journal, 1 to 9 are members, and clients start at 11.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Node(pub(crate) u8);

impl Node {
    fn named(name: &str) -> Option<Self> {
        name.strip_prefix('r')?.parse().ok().map(Self)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self.0 {
            0 => "journal".to_owned(),
            n @ 1..=9 => format!("r{n}"),
            10 => "clients".to_owned(),
            n => format!("c{}", n - 10),
        };
        f.pad(&text)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The source of all randomness.
    pub seed: u64,
    /// The simulated duration of the workload and the faults.
    pub length: Duration,
    /// Keep the lines of the trace.
    pub readable: bool,
    /// Inject faults.
    pub faults: bool,
    /// The kind of deployment; `None` derives it from the seed.
    pub kind: Option<Deployment>,
    /// Whether the members of a cluster are in several regions; `None` derives it from the seed.
    pub regions: Option<bool>,
    /// Whether a cluster of one version moves its journal; `None` derives it from the seed.
    pub moves: Option<bool>,
}

/// The kinds of simulated deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deployment {
    /// Members of one version on a shared journal.
    Cluster,
    /// Members that are upgraded and rolled back between levels.
    Mixed,
    /// One server on the file journal, with a disk that honours syncs.
    Disk,
    /// The same on a disk that lies about syncs.
    Lies,
    /// One server on a disk that another program fills and keeps full.
    FullDisk,
    /// One server with a memory limit, a larger store and clients that do not read.
    MemoryCap,
    /// Clusters with an archive, whose operator restores, repairs and rolls back, and makes
    /// mistakes.
    Timelines,
    /// Three hosts that run the members of several accounts.
    Hosts,
}

impl Deployment {
    fn of(plan: &Plan) -> Self {
        // Not at random, so that any 25 seeds in a row have every kind. The factor mixes their
        // order.
        let drawn = match (plan.seed - plan.seed / 5) % 20 * 7 % 20 {
            _ if plan.seed.is_multiple_of(5) => Self::Timelines,
            0..4 => Self::Disk,
            4 => Self::Lies,
            5..10 => Self::Mixed,
            10 => Self::FullDisk,
            11 => Self::MemoryCap,
            17.. => Self::Hosts,
            _ => Self::Cluster,
        };
        plan.kind.unwrap_or(drawn)
    }

    const fn is_single(self) -> bool {
        !matches!(self, Self::Cluster | Self::Mixed | Self::Timelines | Self::Hosts)
    }

    /// True if a client uses up the disk or the memory.
    const fn is_filled(self) -> bool {
        matches!(self, Self::FullDisk | Self::MemoryCap)
    }
}

impl Plan {
    /// A run of one minute with faults.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let length = Duration::from_secs(60);
        Self { seed, length, readable: false, faults: true, kind: None, regions: None, moves: None }
    }

    /// True for a third of the seeds, unless the plan says otherwise.
    fn has_regions(&self) -> bool {
        self.regions.unwrap_or(self.seed % 3 == 2)
    }

    /// True for half of the seeds of a cluster, unless the plan says otherwise.
    fn has_moves(&self) -> bool {
        let is_drawn = Rng::new(self.seed, 12).chance(500);
        Deployment::of(self) == Deployment::Cluster && self.moves.unwrap_or(is_drawn)
    }
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// The digest of the trace and its number of events.
    pub digest: (u64, u64),
    /// The injected faults.
    pub counts: Counts,
    /// The violations found.
    pub findings: Vec<String>,
    /// The simulated duration.
    pub simulated: Duration,
    /// The number of client calls, and of those with a known outcome.
    pub calls: (u64, u64),
    /// The number of events that watches received.
    pub watched: u64,
    /// The readable trace, if it was asked for.
    pub trace: Vec<String>,
}

/// Runs a seed on a new thread, so that no thread-local state carries over.
///
/// # Panics
/// If the thread cannot be started.
#[must_use]
pub fn run(plan: Plan) -> Report {
    capture::install_panic_hook();
    timelines::initialize_cryptography();
    let thread = std::thread::Builder::new().name(format!("seed {}", plan.seed));
    let running = thread.spawn(move || {
        entropy::enter(plan.seed);
        let trace = Trace::new(plan.readable);
        let report = capture::with_trace(&trace, || match Deployment::of(&plan) {
            Deployment::Timelines => timelines::run(plan, &trace),
            Deployment::Hosts => hosts::run(plan, &trace),
            _ => World::new(plan, trace.clone()).run(),
        });
        entropy::on_sync(None);
        entropy::on_write(None);
        entropy::leave();
        report
    });
    let ended = running.expect("a thread").join();
    ended.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map_or("?", String::as_str);
        let text = panic.downcast_ref::<&str>().copied().unwrap_or(text);
        Report {
            seed: plan.seed,
            digest: (0, 0),
            counts: Counts::default(),
            findings: vec![format!("the simulator panicked: {text}")],
            simulated: Duration::ZERO,
            calls: (0, 0),
            watched: 0,
            trace: Vec::new(),
        }
    })
}

/// The complete state of a run.
struct World {
    plan: Plan,
    net: Net,
    /// The one of `databases` that has the store at present.
    database: Arc<Mutex<Database>>,
    databases: Databases,
    /// Present if the store moves.
    operator: Option<Operator>,
    /// Decides the scheduling order.
    rng: Rng,
    members: Vec<Member>,
    clients: Host,
    workload: Workload,
    nemesis: Nemesis,
    findings: Vec<String>,
    /// Contains the data directories of all members.
    folder: TempDir,
    server_config: server::ServerConfig,
    kind: Deployment,
    /// The number of clients that only hold leases.
    lease_holders: u8,
    levels: Levels,
    has_regions: bool,
    /// Present if the run has both regions and faults.
    region_faults: Option<RegionFaults>,
    /// Bits flip often. A single server has flips only then.
    flips_bits: bool,
    flips: Vec<bit_flips::Flip>,
    /// The progress of the client that fills the disk or the memory, if there is one.
    filler: Option<Arc<Mutex<filler::Stage>>>,
}

impl World {
    fn new(plan: Plan, trace: Trace) -> Self {
        let mut rng = Rng::new(plan.seed, 1);
        let kind = Deployment::of(&plan);
        let mut scenario = Scenario::of(&mut Rng::new(plan.seed, 4));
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
        let server_config = server::ServerConfig::of(&mut rng, kind, &scenario);

        let count = *rng.pick(&[1, 2, 3, 3, 3, 3, 3, 4, 5]);
        let count = if kind.is_single() {
            1
        } else if has_regions {
            founders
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
        Self {
            plan,
            net,
            database,
            databases,
            operator,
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
            levels,
            has_regions,
            region_faults,
            flips_bits: scenario.flips_bits,
            flips: Vec::new(),
            filler: kind.is_filled().then(Arc::default),
        }
    }

    fn now(&self) -> Nanos {
        self.net.0.lock().now
    }

    fn record(&self, node: Node, what: fmt::Arguments<'_>) {
        self.net.0.lock().trace.record(node, what);
    }

    /// The server of a run on the file journal.
    fn single(&self) -> Option<&SingleServer> {
        self.members[0].spec.single.as_ref()
    }

    /// The volume of a run that fills the disk or the memory.
    fn volume(&self) -> Option<&Volume> {
        self.single()?.volume.as_ref()
    }

    /// Returns true if the server rightly refused to start after its disk lost synced data, which
    /// ends the run.
    fn is_refused(&self) -> bool {
        self.single().is_some_and(SingleServer::is_refused)
    }

    fn run(mut self) -> Report {
        self.net.0.lock().boot(CLIENTS);
        for member in 0..self.members.len() {
            let delay = self.rng.below(2 * SECOND);
            self.members[member].restart_at = Some(delay);
        }
        self.start_clients();
        self.start_clients_of_kind();
        let until = self.plan.length.as_nanos() as Nanos;
        while self.now() < until && self.findings.is_empty() && !self.is_refused() {
            self.step_faults();
            self.tick();
        }
        if self.findings.is_empty() && !self.is_refused() {
            final_checks::run(&mut self);
        }
        self.report()
    }

    fn start_clients(&mut self) {
        let workers = self.rng.between(2, 6) as u8;
        let watchers = self.rng.between(1, 4) as u8;
        let others = workers + watchers;
        for n in 1..=others + self.lease_holders {
            let node = Node(CLIENTS.0 + n);
            self.net.0.lock().boot(node);
            let rng = Rng::new(self.plan.seed, 1000 + u64::from(n));
            if n <= workers {
                self.clients.spawn(Worker::new(&self.workload, node, rng).run());
            } else if n > others {
                self.clients.spawn(Worker::new(&self.workload, node, rng).hold_leases());
            } else {
                self.clients.spawn(Watcher::new(&self.workload, node, rng).run());
            }
        }
    }

    fn start_clients_of_kind(&self) {
        let boot = |node: Node| {
            self.net.0.lock().boot(node);
            Rng::new(self.plan.seed, 1000 + u64::from(node.0))
        };
        if !self.kind.is_single() {
            self.clients.spawn(stranger::run(self.workload.clone(), STRANGER, boot(STRANGER)));
        }

        let (Some(stage), Some(volume)) = (&self.filler, self.volume()) else { return };
        let filler = Filler::new(Worker::new(&self.workload, FILLER, boot(FILLER)), stage);
        if self.kind == Deployment::FullDisk {
            self.clients.spawn(full_disk::run(filler, volume.clone()));
        } else {
            self.clients.spawn(memory_cap::run(filler));
            let reader = StalledReader::new(&self.workload, STALLED_READER, boot(STALLED_READER));
            self.clients.spawn(reader.run(Arc::clone(stage)));
        }
    }

    fn run_for(&mut self, duration: Nanos) {
        let until = self.now() + duration;
        while self.now() < until && self.findings.is_empty() {
            self.tick();
        }
    }

    /// Heals the faults that have expired, and injects a new one if it is due.
    fn step_faults(&mut self) {
        let now = self.now();
        nemesis::repair_expired(self, now);
        levels::step(self, now);
        region_faults::step(self, now);
        moves::step(self, now);
        if !self.nemesis.take_due(now) {
            return;
        }
        if self.kind.is_single() {
            single_faults::inject(self, now);
        } else {
            nemesis::inject(self, now);
        }
    }

    /// Advances the simulation by one tick.
    fn tick(&mut self) {
        let now = {
            let mut net = self.net.0.lock();
            net.now += TICK;
            let now = net.now;
            net.trace.at(now);
            now
        };
        entropy::set_time(now, 0);
        self.deliver();
        self.database = self.databases.present();
        let mut order: Vec<usize> = (0..=self.members.len()).collect();
        self.rng.shuffle(&mut order);
        for at in order {
            if at == self.members.len() {
                capture::set_node(CLIENTS);
                self.clients.step(now, 0);
            } else {
                members::step(self, at, now);
            }
        }
        capture::set_node(JOURNAL);
        self.findings.extend(capture::take_failures());
        self.findings.extend(self.single().map(SingleServer::findings).unwrap_or_default());
        if now.is_multiple_of(SAMPLE) {
            self.sample(now);
            if self.has_regions {
                placement::check_observers(self);
            }
        }
        if now.is_multiple_of(NEIGHBOUR_TURN)
            && let Some(volume) = self.volume()
        {
            volume.step();
        }
    }

    /// Records the journal positions of every member.
    fn sample(&self, now: Nanos) {
        for member in &self.members {
            let Some(engine) = member.engine() else { continue };
            let status = engine.status();
            let sample = Positions {
                member: u32::from(member.node.0),
                time: Time(now),
                applied: status.applied.0,
                durable: status.durable.0,
                tail: self.databases.tail().0.saturating_sub(1),
            };
            self.workload.history.lock().positions.push(sample);
        }
    }

    /// Delivers the network events that are due.
    fn deliver(&mut self) {
        let mut wakers = Vec::new();
        {
            let mut net = self.net.0.lock();
            while let Some(event) = net.due() {
                match event {
                    Event::Packet(packet) => net.arrive(packet, &mut wakers),
                    Event::Journal(message) => self.databases.arrive(message, &mut net),
                }
            }
        }
        wakers.into_iter().for_each(std::task::Waker::wake);
    }

    fn report(self) -> Report {
        let net = self.net.0.lock();
        let history = self.workload.history.lock();
        let answered = history.calls.iter().filter(|call| call.outcome.is_some()).count();
        let responses = history.watches.iter().flat_map(|watch| &watch.responses);
        Report {
            seed: self.plan.seed,
            digest: net.trace.digest(),
            counts: net.counts,
            findings: self.findings.clone(),
            simulated: Duration::from_nanos(net.now),
            calls: (history.calls.len() as u64, answered as u64),
            watched: responses.map(|response| response.events.len() as u64).sum(),
            trace: net.trace.lines(),
        }
    }
}

fn random_links(rng: &mut Rng, scenario: &Scenario) -> Links {
    let quick = rng.between(50, 1000) * 1_000;
    Links {
        usual: (quick, quick + rng.between(100, 3000) * 1_000),
        journal_latency: scenario.journal_latency,
        delayed: (rng.below(20), rng.between(5, 400) * MILLISECOND),
        cut: Default::default(),
        slow: Default::default(),
        geography: Geography::default(),
    }
}

/// A folder in memory, if the machine has such a file system.
fn temporary_folder() -> TempDir {
    let shared_memory = std::path::Path::new("/dev/shm");
    let folder = if shared_memory.is_dir() {
        tempfile::tempdir_in(shared_memory)
    } else {
        tempfile::tempdir()
    };
    folder.expect("a temporary directory")
}
