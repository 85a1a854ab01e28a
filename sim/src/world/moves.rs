//! An operator who moves the journal of a cluster from one database to the next, again and again,
//! and whatever the nemesis is doing. The members run the server's own code for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use config::{Config, JournalPlace, Parsed};
use futures::future::{BoxFuture, ready};
use journal::{FailureSignal, JournalError, Nonce, Slot};
use observe::store::StoreMetrics;
use parking_lot::Mutex;
use server::start::{Supplied, SuppliedJournal, Supplier};
use services::MoveSteps;
use wire::moves::move_response::Step;

use super::journal::{Database, SimJournal, SimObjects};
use super::journal_message::JournalMessage;
use super::net::{Net, State};
use super::rng::Rng;
use super::server::{CLUSTER, Spec};
use super::{JOURNAL, MILLISECOND, Nanos, Node, SECOND, World};

/// The number of databases in a run with moves.
pub(super) const DATABASES: usize = 32;
/// The address of a database is this and its number.
const ADDRESS: &str = "s3://simulated/";

fn address(number: usize) -> String {
    format!("{ADDRESS}{number}")
}

fn number_of(address: &str) -> usize {
    let number = address.strip_prefix(ADDRESS).and_then(|rest| rest.trim_matches('/').parse().ok());
    number.expect("the address of a simulated database")
}

/// The databases that one store has had or may get. It begins in the first.
#[derive(Clone)]
pub(crate) struct Databases(Arc<[Arc<Mutex<Database>>]>);

impl Databases {
    pub(super) fn new(count: usize) -> Self {
        Self((0..count).map(|number| Arc::new(Mutex::new(Database::numbered(number)))).collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Mutex<Database>>> {
        self.0.iter()
    }

    /// The database at the end of the chain of seals.
    pub(super) fn present(&self) -> Arc<Mutex<Database>> {
        let mut database = &self.0[0];
        for _ in 0..self.0.len() {
            let Some(successor) = database.lock().successor() else { return Arc::clone(database) };
            database = &self.0[number_of(&successor.0)];
        }
        panic!("the seals lead in a circle");
    }

    /// The store's first free slot. The present database may still lack the last entries.
    pub(super) fn tail(&self) -> Slot {
        self.iter().map(|database| database.lock().tail()).max().unwrap_or_default()
    }

    pub(super) fn have_committed(&self, slot: Slot, nonce: Nonce) -> bool {
        self.iter().any(|database| database.lock().has_committed(slot, nonce))
    }

    /// The slot and body of every entry ever committed.
    ///
    /// # Errors
    /// If two databases differ in a slot. Even the target of a move that failed holds only copies.
    pub(super) fn bodies(&self) -> Result<Vec<(Slot, Bytes)>, String> {
        let mut records = BTreeMap::new();
        for (number, database) in self.iter().enumerate() {
            for record in &database.lock().committed {
                let slot = record.slot;
                if records.entry(slot).or_insert_with(|| record.clone()) != record {
                    return Err(format!("database {number} has another entry in slot {slot}"));
                }
            }
        }
        Ok(records.into_values().map(|record| (record.slot, record.body)).collect())
    }

    pub(super) fn arrive(&self, message: JournalMessage, net: &mut State) {
        let number = match &message {
            JournalMessage::Request { from, .. } => from.database,
            // Any database can pass a response on.
            JournalMessage::Response { .. } => 0,
        };
        self.0[number].lock().arrive(message, net);
    }
}

/// Makes one member's clients of the databases.
struct Clients {
    node: Node,
    net: Net,
    databases: Databases,
}

impl Clients {
    fn database(&self, place: &JournalPlace) -> &Arc<Mutex<Database>> {
        &self.databases.0[number_of(&place.to_string())]
    }
}

impl Supplier for Clients {
    fn open<'a>(
        &'a self,
        place: &'a JournalPlace,
        _: FailureSignal,
    ) -> BoxFuture<'a, Result<Supplied, JournalError>> {
        let mut journal = SimJournal::new(self.node, &self.net, self.database(place));
        journal.databases = Some(self.databases.clone());
        let database = Arc::clone(self.database(place));
        let objects = Arc::new(SimObjects { node: self.node, net: self.net.clone(), database });
        Box::pin(ready(Ok(Supplied { journal: Arc::new(journal), objects, database: None })))
    }
}

/// Opens the journal of a starting member, if its store moves.
pub(super) async fn open_journal(
    spec: &Spec,
    metrics: &Arc<StoreMetrics>,
) -> Result<Option<SuppliedJournal>, String> {
    let Some(databases) = spec.databases.clone() else { return Ok(None) };
    let is_sealed = spec.database.lock().successor().is_some();
    spec.net.0.lock().counts.starts_behind_seal += u64::from(is_sealed);

    let config = config_of(spec);
    let clients = Arc::new(Clients { node: spec.node, net: spec.net.clone(), databases });
    let opened = SuppliedJournal::open(&config, clients, Arc::clone(metrics)).await;
    opened.map(Some).map_err(|error| error.to_string())
}

fn config_of(spec: &Spec) -> Config {
    let arguments = [
        "meridian".to_owned(),
        format!("--journal={}", address(spec.database.lock().number)),
        format!("--name={}", spec.node),
        format!("--data-dir={}", spec.folder.display()),
    ];
    let mut config =
        match config::from_process(arguments.map(Into::into), [], |_| Ok(String::new())) {
            Parsed::Serve(config, _) => *config,
            other => panic!("the flags of a simulated member are refused: {other:?}"),
        };
    config.identity.cluster_id = CLUSTER;
    config
}

/// The schedule of moves.
pub(super) struct Operator {
    rng: Rng,
    next: Nanos,
    /// The maximum interval between two attempts, which may overlap.
    max_interval: Nanos,
    /// The highest number of a database that has been a target.
    newest: usize,
}

impl Operator {
    pub(super) fn new(mut rng: Rng) -> Self {
        let max_interval = *rng.pick(&[3 * SECOND, 6 * SECOND, 12 * SECOND]);
        let next = rng.between(SECOND, 6 * SECOND);
        Self { rng, next, max_interval, newest: 0 }
    }

    /// An empty database, or the last target once more if the store has not got there. Now and then
    /// it is any earlier one, which the leader must refuse if the store has been in it.
    fn pick_target(&mut self, present: usize) -> usize {
        if self.rng.chance(100) {
            return self.rng.below(self.newest as u64 + 1) as usize;
        }
        if self.newest == present || self.rng.chance(400) {
            self.newest = (self.newest + 1).min(DATABASES - 1);
        }
        self.newest
    }
}

/// Asks a member that takes itself for the leader to move the journal, if that is due.
pub(super) fn step(world: &mut World, now: Nanos) {
    let Some(operator) = &mut world.operator else { return };
    if now < operator.next {
        return;
    }
    let leaders: Vec<_> =
        (0..world.members.len()).filter(|at| world.members[*at].leads()).collect();
    if leaders.is_empty() {
        operator.next = now + 100 * MILLISECOND;
        return;
    }
    operator.next = now + operator.rng.below(operator.max_interval);

    // Most members keep their old flag.
    for member in &mut world.members {
        if operator.rng.chance(50) {
            member.spec.database = Arc::clone(&world.database);
        }
    }

    let leader = &world.members[*operator.rng.pick(&leaders)];
    let Some(running) = &leader.running else { return };
    let Some(mover) = running.process.state.lock().mover.clone() else { return };
    let target = operator.pick_target(world.database.lock().number);
    let patience =
        if operator.rng.chance(150) { operator.rng.below(2 * SECOND) } else { 600 * SECOND };

    let node = leader.node;
    let net = world.net.clone();
    net.0.lock().counts.moves_begun += 1;
    world.record(node, format_args!("is to move the journal to database {target}"));
    running.host.spawn(async move {
        let steps = mover.begin(address(target));
        let outcome = tokio::time::timeout(Duration::from_nanos(patience), outcome_of(steps)).await;
        let mut net = net.0.lock();
        net.counts.moves_finished += u64::from(matches!(outcome, Ok(Ok(()))));
        net.counts.moves_cancelled += u64::from(outcome.is_err());
        net.trace.record(node, format_args!("the move to database {target} ends: {outcome:?}"));
    });
}

async fn outcome_of(mut steps: MoveSteps) -> Result<(), String> {
    while let Some(step) = steps.recv().await {
        if let Step::Moved(_) = step.map_err(|status| format!("{status:?}"))? {
            return Ok(());
        }
    }
    Err("no outcome".to_owned())
}

/// The databases that a fault strikes: all, only the present one, or all others.
pub(super) fn struck(world: &mut World) -> Vec<Arc<Mutex<Database>>> {
    let mut struck: Vec<_> = world.databases.iter().cloned().collect();
    let Some(operator) = &mut world.operator else { return struck };
    if operator.rng.chance(500) {
        let strikes_present = operator.rng.chance(500);
        struck.retain(|database| Arc::ptr_eq(database, &world.database) == strikes_present);
        let which = if strikes_present { "strikes only" } else { "spares" };
        world.record(JOURNAL, format_args!("that {which} the present database"));
    }
    struck
}
