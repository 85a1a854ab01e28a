//! What all parties of a run share.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use encryption::{Encryption, Provider};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;

use super::ledger::Ledger;
use super::network::Network;
use crate::plan::Plan;
use crate::runtime::capture;
use crate::runtime::counts::Counts;
use crate::runtime::node::Node;
use crate::runtime::rng::Rng;
use crate::runtime::trace::Trace;
use crate::world::report::Report;

/// The interval at which the run looks for findings.
const LOOK: Duration = Duration::from_millis(50);

/// The state of a run outside its machines and buckets.
pub(super) struct Context {
    pub(super) trace: Trace,
    pub(super) ledger: Ledger,
    pub(super) network: Network,
    pub(super) settings: Settings,
    pub(super) traffic: Traffic,
    /// The providers in every process's `--encryption-config`, the newest first. Empty without
    /// encryption.
    pub(super) keys: Mutex<Vec<Provider>>,
    /// The site that the informers follow.
    pub(super) production: AtomicU64,
    /// The highest revision that an informer has reached.
    pub(super) informed: AtomicI64,
    /// The first revision of a timeline that a command has begun, until all members have obeyed it.
    pub(super) ordered: AtomicI64,
    rng: Mutex<Rng>,
    counts: Mutex<Counts>,
    findings: Mutex<Vec<String>>,
    folder: PathBuf,
    last_number: AtomicU64,
}

/// The settings that all members of a run have.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) members: usize,
    /// In a run with regions, the one member that is not in the far one.
    pub(super) home: Option<Node>,
    pub(super) checkpoint_after: u64,
    /// A small value moves values to files.
    pub(super) recent_bytes: Option<u64>,
    /// The requests to a bucket that fail, per thousand.
    pub(super) failing_requests: u64,
    /// The databases are document stores with batches, and not buckets.
    pub(super) has_batches: bool,
}

/// What the clients have done.
#[derive(Default)]
pub(super) struct Traffic {
    pub(super) calls: AtomicU64,
    pub(super) answered: AtomicU64,
    pub(super) watched: AtomicU64,
}

impl Context {
    pub(super) fn new(plan: &Plan, trace: &Trace, folder: &Path) -> Self {
        let mut rng = Rng::new(plan.seed, 7);
        let members = *rng.pick(&[1, 2, 3, 3]);
        let home = plan.has_regions().then(|| Node(Rng::new(plan.seed, 9).between(1, 3) as u8));
        let settings = Settings {
            // Of two far members, one relays.
            members: if home.is_some() { 3 } else { members },
            home,
            checkpoint_after: *rng.pick(&[1 << 10, 4 << 10, 64 << 20]),
            recent_bytes: *rng.pick(&[None, None, Some(512)]),
            failing_requests: *rng.pick(&[0, 0, 2, 10]),
            has_batches: Rng::new(plan.seed, 11).chance(500),
        };
        let is_encrypted = rng.chance(500);

        let context = Self {
            trace: trace.clone(),
            ledger: Ledger::new(trace),
            network: Network::default(),
            settings,
            traffic: Traffic::default(),
            keys: Mutex::default(),
            production: AtomicU64::default(),
            informed: AtomicI64::default(),
            ordered: AtomicI64::default(),
            rng: Mutex::new(rng),
            counts: Mutex::default(),
            findings: Mutex::default(),
            folder: folder.to_owned(),
            last_number: AtomicU64::default(),
        };
        if is_encrypted {
            context.add_key();
        }
        context.say(format_args!("{:?}, encrypted: {is_encrypted}", context.settings));
        context
    }

    pub(super) fn chance(&self, thousandths: u64) -> bool {
        self.rng.lock().chance(thousandths)
    }

    pub(super) fn below(&self, end: usize) -> usize {
        self.rng.lock().below(end as u64) as usize
    }

    pub(super) fn pick<T: Clone>(&self, items: &[T]) -> Option<T> {
        items.get(self.below(items.len())).cloned()
    }

    pub(super) fn weighted<T: Copy>(&self, items: &[(T, u64)]) -> T {
        self.rng.lock().weighted(items)
    }

    /// A random time between two numbers of milliseconds.
    pub(super) fn millis(&self, low: u64, high: u64) -> Duration {
        Duration::from_millis(self.rng.lock().between(low, high))
    }

    /// A number that this run has not used yet.
    pub(super) fn unique(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The path of a folder that does not exist yet.
    pub(super) fn new_folder(&self) -> PathBuf {
        self.folder.join(self.unique().to_string())
    }

    pub(super) fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock()
    }

    /// Puts a new key at the head of the list.
    pub(super) fn add_key(&self) {
        let number = self.unique();
        let secret = number.to_le_bytes().repeat(4);
        self.keys.lock().insert(0, Provider::file("aesgcm", &format!("key{number}"), &secret));
    }

    /// The keys of a process that starts now.
    pub(super) fn load_keys(&self) -> Encryption {
        let providers = self.keys.lock().clone();
        if providers.is_empty() {
            return Encryption::default();
        }
        Encryption::new(providers).expect("a key from a file is always at hand")
    }

    /// Adds a line to the trace.
    pub(super) fn say(&self, what: fmt::Arguments<'_>) {
        self.trace.record(capture::node(), what);
    }

    /// Returns as soon as anything was found.
    pub(super) async fn first_finding(&self) {
        while !self.collect_findings() {
            sleep(LOOK).await;
        }
    }

    fn collect_findings(&self) -> bool {
        let mut findings = self.findings.lock();
        findings.extend(capture::take_failures());
        !findings.is_empty()
    }

    pub(super) fn report(&self, seed: u64, simulated: Duration) -> Report {
        self.collect_findings();
        let total = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Report {
            seed,
            digest: self.trace.digest(),
            counts: *self.counts(),
            // Later ones usually follow from the first.
            findings: self.findings.lock().iter().take(1).cloned().collect(),
            simulated,
            calls: (total(&self.traffic.calls), total(&self.traffic.answered)),
            watched: total(&self.traffic.watched),
            trace: self.trace.lines(),
        }
    }
}
