//! Publishes the size of this host's accounts and its own load, and passes an account on when it
//! has too much.

use std::collections::BTreeMap;
use std::time::Duration;

use account::capacity::{self, Carried};
use account::{AccountId, Change, Contents, Footprint, HostLoad, Phase};
use engine::replication::Role;
use tokio::time::{Instant, timeout_at};

use super::{claims, spare};
use crate::catalogue::CatalogueError;
use crate::context::Context;
use crate::tables::measurement::{Measurement, differ};

const INTERVAL: Duration = Duration::from_secs(5);
/// Smaller changes of a rate are not published.
const LEAST_UNITS: u64 = 200;
/// The most records that one change of the catalogue has.
const RECORDS_AT_ONCE: usize = 256;
/// A host is congested once an account has been waiting for its share for this long.
const CONGESTED_AFTER: Duration = Duration::from_secs(60);
/// The time for which an account stays before its work can make it move again.
const SETTLING_TIME: Duration = Duration::from_secs(5 * 60);
/// The pause after an account was passed on, in which both hosts publish what that has changed.
const RELIEF_PAUSE: Duration = Duration::from_secs(15);

/// This host's load, as far as it is known at once.
pub(crate) fn memory_load(context: &Context) -> HostLoad {
    let pool = &context.pool;
    HostLoad {
        process: context.parts.identity.process,
        room: pool.has_limit().then(|| pool.room()),
        claimed: pool.claimed().saturating_sub(spare::in_use(context)),
        ..HostLoad::default()
    }
}

/// Keeps the figures in the catalogue true.
pub(crate) async fn keep_published(context: &Context) -> ! {
    let mut work = Work { units: BTreeMap::new(), rates: BTreeMap::new(), at: Instant::now() };
    let mut next_relief = Instant::now();
    loop {
        // An account that has stopped is listed with its published size, so that one cannot wait.
        let due = Instant::now() + INTERVAL;
        while Instant::now() < due && timeout_at(due, context.has_measured.notified()).await.is_ok()
        {
            drop(publish(context, None, Precision::Coarse).await);
        }

        claims::release_unneeded(context);
        let load = work.measure(context);
        let is_published = publish(context, Some(load), Precision::Coarse).await.is_ok();
        if is_published && Instant::now() >= next_relief && relieve(context, &load, &work).await {
            next_relief = Instant::now() + RELIEF_PAUSE;
        }
    }
}

/// Publishes the sizes and claims of all accounts, for the hosts that will load them next.
pub(crate) async fn publish_last(context: &Context) -> Result<(), CatalogueError> {
    publish(context, None, Precision::Exact).await
}

/// The work of the accounts on this host.
struct Work {
    /// The units that each had done at the last look, and its rate since the one before.
    units: BTreeMap<AccountId, f64>,
    rates: BTreeMap<AccountId, u64>,
    at: Instant,
}

impl Work {
    fn measure(&mut self, context: &Context) -> HostLoad {
        let seconds = std::mem::replace(&mut self.at, Instant::now()).elapsed().as_secs_f64();
        let before = std::mem::take(&mut self.units);
        self.rates.clear();

        let contents = context.catalogue.contents();
        let mut is_congested = false;
        for entry in context.residents.all() {
            let stats = entry.share.stats();
            let done = stats.units - before.get(&entry.id).unwrap_or(&0.0);
            let rate = (done / seconds) as u64;
            self.units.insert(entry.id, stats.units);
            self.rates.insert(entry.id, rate);

            // An account at its ceiling would wait on any host.
            let account = contents.account_by_id(entry.id);
            let ceiling = account.and_then(|account| account.document.throughput.ceiling);
            let is_at_ceiling = ceiling.is_some_and(|ceiling| rate >= u64::from(ceiling) / 4 * 3);
            is_congested |= stats.throttled_for >= CONGESTED_AFTER && !is_at_ceiling;
        }
        HostLoad { units: self.rates.values().sum(), is_congested, ..memory_load(context) }
    }
}

/// Which changes of a size are worth a write.
#[derive(Clone, Copy)]
enum Precision {
    Coarse,
    /// The account is about to be unloaded, and will be listed with this size.
    Exact,
}

async fn publish(
    context: &Context,
    load: Option<HostLoad>,
    precision: Precision,
) -> Result<(), CatalogueError> {
    let departed = context.last_measurements.lock().clone();
    let mut measured: BTreeMap<_, _> =
        departed.iter().map(|(id, last)| (*id, (*last, Precision::Exact))).collect();
    let mut holdings = BTreeMap::new();
    for entry in context.residents.all() {
        let Some(door) = entry.open_door() else { continue };
        let engine = &door.services().engine;
        if engine.cluster().role() == Role::Leader {
            measured.insert(entry.id, (Measurement::of(&entry, engine), precision));
            holdings.insert(entry.id, entry.budget.holding());
        }
    }
    let is_crowded = capacity::is_crowded(&memory_load(context));

    let changes = |contents: &Contents| {
        let mut changes =
            Vec::from_iter(load.and_then(|load| load_change(context, contents, load)));
        for (id, (measurement, precision)) in &measured {
            let known = contents.footprint(*id);

            // A claim stays noted once it is, or a host at the threshold would rewrite them all.
            let is_noted = is_crowded || claims::is_own(context, &known);
            let claim = match holdings.get(id) {
                Some(holding) if is_noted => Some(claims::claim_of(context, *holding)),
                _ => None,
            };

            let is_due = measurement.differs_much_from(&known)
                || claim != known.claim
                || matches!(precision, Precision::Exact) && known.size != Some(measurement.size);
            let keeps_store = contents.account_by_id(*id).is_some_and(|account| {
                matches!(account.phase, Phase::Active | Phase::Deleted { .. })
            });
            if is_due && keeps_store {
                let footprint = Footprint { claim, ..measurement.put_into(&known) };
                changes.push(Change::Footprint(*id, Some(footprint)));
            }
        }
        if changes.is_empty() {
            changes.extend(leftovers(contents).chain(forgotten_trials(context, contents)));
        }
        // These wait for a round of their own, because they may concern the same footprints.
        if changes.is_empty() {
            changes.extend(claims::ended(context, contents));
        }
        changes.truncate(RECORDS_AT_ONCE);
        changes
    };
    // A change begins with a read of the journal, which an idle host need not pay for.
    let mut has_more = !changes(&context.catalogue.contents()).is_empty();
    while has_more {
        let plan = |contents: &Contents| {
            let changes = changes(contents);
            let has_more = changes.len() == RECORDS_AT_ONCE;
            Ok::<_, CatalogueError>((changes, has_more))
        };
        has_more = context.catalogue.change(plan).await?;
    }

    context.last_measurements.lock().retain(|id, last| departed.get(id) != Some(last));
    Ok(())
}

fn load_change(context: &Context, contents: &Contents, load: HostLoad) -> Option<Change> {
    let known = contents.loads.get(context.name()).filter(|known| known.process == load.process)?;
    let is_due = load.room.is_some_and(|room| known.claimed.abs_diff(load.claimed) > room / 64)
        || capacity::is_crowded(known) != capacity::is_crowded(&load)
        || known.is_congested != load.is_congested
        || context.is_shared() && differ(known.units, load.units, LEAST_UNITS.max(known.units / 3));
    is_due.then(|| Change::Load(context.name().to_owned(), Some(load)))
}

/// Removes the records of accounts and hosts that no longer exist.
fn leftovers(contents: &Contents) -> impl Iterator<Item = Change> {
    let footprints = contents.footprints.keys().filter(|id| contents.is_erased(**id));
    let loads = contents.loads.keys().filter(|name| !contents.hosts.contains_key(*name));
    let loads = loads.map(|name| Change::Load(name.clone(), None));
    footprints.map(|id| Change::Footprint(*id, None)).chain(loads)
}

/// Takes back this host's notes of trials that ended while the catalogue was unavailable. They
/// would count against their accounts at its next crash.
fn forgotten_trials<'a>(
    context: &'a Context,
    contents: &'a Contents,
) -> impl Iterator<Item = Change> {
    let is_loading = |id| context.residents.get(id).is_some_and(|entry| entry.is_loading());
    let own = Some(context.parts.identity.process);
    let ended =
        contents.footprints.iter().filter(move |(id, it)| it.trial == own && !is_loading(**id));
    ended.map(|(id, footprint)| Change::Footprint(*id, Some(footprint.acquitted())))
}

/// Passes an account on if that helps. Returns true if it has.
async fn relieve(context: &Context, load: &HostLoad, work: &Work) -> bool {
    if !context.is_shared() || !(capacity::is_crowded(load) || load.is_congested) {
        return false;
    }

    let entries = context.residents.all();
    let plan = |contents: &Contents| {
        let mut carried = Vec::new();
        for entry in entries.iter().filter(|entry| entry.open_door().is_some() && !entry.is_spare())
        {
            let Some(account) = contents.account_by_id(entry.id) else { continue };
            let orders = context.orders(contents, entry.id);
            // The load will fall when that account has left.
            if !orders.is_some_and(|orders| context.is_placed_here(&orders)) {
                return Ok::<_, CatalogueError>((Vec::new(), None));
            }
            carried.push(Carried {
                account,
                memory: entry.budget.data_bytes() + entry.budget.client_bytes(),
                units: work.rates.get(&entry.id).copied().unwrap_or(0),
                is_new: entry.created.elapsed() < SETTLING_TIME,
            });
        }

        let Some(relief) = capacity::relief(contents, context.name(), load, carried) else {
            return Ok((Vec::new(), None));
        };
        let id = relief.account.id;
        let footprint = Footprint { declined_by: relief.declined_by, ..contents.footprint(id) };
        let passed = (relief.account.name().to_string(), relief.to);
        Ok((vec![Change::Footprint(id, Some(footprint))], Some(passed)))
    };

    let Ok(Some((account, to))) = context.catalogue.change(plan).await else { return false };
    let lacks = if capacity::is_crowded(load) { "memory" } else { "processor time" };
    tracing::info!(account, to, lacks, "passing an account on to a host with less load");
    true
}
