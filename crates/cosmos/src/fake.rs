//! An in-memory container that several journals share, with the faults of a real one: lost requests
//! and responses, delayed creates, throttling, a full partition and a lost region.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use journal::remote;
use journal::remote::items::{Batched, Item, ItemKind, Items, Name, Purpose, Range};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use crate::account::{Account, Consistency};
use crate::container::Container as ContainerInfo;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::Guarantee;
use crate::pace::Pace;
use crate::stats::Stats;
use crate::throughput::Throughput;

/// The fault injected into one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    /// It never arrives.
    LostRequest,
    /// The request takes effect and its response is lost.
    LostReply,
    /// The request fails, then takes effect after this many further requests or on `deliver`.
    Late(u32),
    Throttled,
    Full,
    /// The request hangs and has no effect.
    Hang,
    /// The request succeeds after this delay.
    Slow(Duration),
    Denied,
}

/// Faults per thousand requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Odds {
    pub(crate) creates: u32,
    pub(crate) others: u32,
}

enum Change {
    Create(Item),
    Replace(Item),
    /// A slot, and the head that is written with it.
    Batch(Item, Item),
    Delete(Name),
}

struct State {
    items: BTreeMap<Name, Item>,
    /// In order of creation.
    created: Vec<Name>,
    tags: u64,
    random: StdRng,
    odds: Odds,
    /// The faults of the next creates with this purpose.
    script: (Purpose, VecDeque<Fault>),
    late: Vec<(u32, Change)>,
    /// The last slot that was ever created.
    reached: u64,
    /// Slots that were created before their predecessor.
    holes: Vec<u64>,
    /// The maximum one-way latency.
    delay: Duration,
    /// After a change of the write region, the items that the former one lacks.
    ahead: Option<BTreeSet<Name>>,
    refuses_batches: bool,
}

/// The state shared by all clients.
#[derive(Clone)]
pub(crate) struct Container {
    state: Arc<Mutex<State>>,
    throughput: Arc<Mutex<Throughput>>,
}

/// One journal's client of the container.
pub(crate) struct Fake {
    container: Container,
    stats: Arc<Stats>,
    pace: Pace,
    /// The client reads from the former write region.
    is_behind: AtomicBool,
}

impl Container {
    pub(crate) fn new(seed: u64) -> Self {
        let state = State {
            items: BTreeMap::new(),
            created: Vec::new(),
            tags: 0,
            random: StdRng::seed_from_u64(seed),
            odds: Odds { creates: 0, others: 0 },
            script: (Purpose::Append, VecDeque::new()),
            late: Vec::new(),
            reached: 0,
            holes: Vec::new(),
            delay: Duration::ZERO,
            ahead: None,
            refuses_batches: false,
        };
        // High enough that pacing slows no test.
        let throughput = Arc::new(Mutex::new(Throughput::Manual(4_000_000)));
        let state = Arc::new(Mutex::new(state));
        Self { state, throughput }
    }

    pub(crate) fn client(&self, stats: &Arc<Stats>) -> Arc<Fake> {
        let container = self.clone();
        let pace = Pace::new();
        let stats = Arc::clone(stats);
        Arc::new(Fake { container, stats, pace, is_behind: AtomicBool::new(true) })
    }

    pub(crate) fn odds(&self, odds: Odds) {
        self.state.lock().odds = odds;
    }

    pub(crate) fn refuse_batches(&self) {
        self.state.lock().refuses_batches = true;
    }

    pub(crate) fn delay(&self, delay: Duration) {
        self.state.lock().delay = delay;
    }

    /// Sets the faults of the next appends.
    pub(crate) fn script(&self, faults: impl IntoIterator<Item = Fault>) {
        self.script_of(Purpose::Append, faults);
    }

    pub(crate) fn script_of(&self, purpose: Purpose, faults: impl IntoIterator<Item = Fault>) {
        self.state.lock().script = (purpose, faults.into_iter().collect());
    }

    /// Inserts an item directly.
    pub(crate) fn put(&self, item: Item) {
        self.state.lock().apply(Change::Create(item));
    }

    /// Delivers all delayed requests.
    pub(crate) fn deliver(&self) {
        let mut state = self.state.lock();
        for (_, change) in std::mem::take(&mut state.late) {
            state.apply(change);
        }
    }

    pub(crate) fn set_throughput(&self, throughput: Throughput) {
        *self.throughput.lock() = throughput;
    }

    /// Simulates a planned failover: nothing is lost, but the former write region lacks the last
    /// `items` and all later ones.
    pub(crate) fn fail_over(&self, items: usize) {
        let mut state = self.state.lock();
        state.ahead = Some(state.created.iter().rev().take(items).cloned().collect());
    }

    /// Slots from `from` on are lost.
    pub(crate) fn forget(&self, from: u64) {
        let mut state = self.state.lock();
        let lost = |item: &Item| {
            matches!(item.kind, ItemKind::BODY | ItemKind::CHUNKS) && item.slot >= from
        };
        state.items.retain(|_, item| !lost(item) && item.kind != ItemKind::HEAD);
        state.late.clear();
    }

    /// Returns what a continuous backup would have of this moment.
    pub(crate) fn back_up(&self) -> BTreeMap<Name, Item> {
        self.state.lock().items.clone()
    }

    pub(crate) fn restore(&self, backup: BTreeMap<Name, Item>) {
        self.state.lock().items = backup;
    }

    /// A region is lost, and the last items with it.
    pub(crate) fn lose(&self, items: usize) {
        let mut state = self.state.lock();
        let kept = state.created.len().saturating_sub(items);
        for name in state.created.split_off(kept) {
            state.items.remove(&name);
        }
    }

    /// Slots that were created before their predecessor.
    pub(crate) fn holes(&self) -> Vec<u64> {
        self.state.lock().holes.clone()
    }

    pub(crate) fn names(&self) -> Vec<Name> {
        self.state.lock().items.keys().cloned().collect()
    }

    pub(crate) fn item(&self, name: &Name) -> Option<Item> {
        self.state.lock().items.get(name).cloned()
    }

    /// Modifies a stored item directly.
    pub(crate) fn tamper(&self, name: &Name, change: impl FnOnce(&mut Item)) {
        change(self.state.lock().items.get_mut(name).expect("an item"));
    }

    pub(crate) fn remove(&self, name: &Name) {
        self.state.lock().items.remove(name).expect("an item");
    }
}

impl State {
    fn apply(&mut self, change: Change) -> bool {
        self.tags += 1;
        let tag = Some(self.tags.to_string());
        match change {
            Change::Create(item) if self.items.contains_key(&item.name) => false,
            Change::Create(item) => {
                let is_slot =
                    matches!(item.kind, ItemKind::BODY | ItemKind::CHUNKS | ItemKind::END);
                if is_slot && item.slot > self.reached + 1 {
                    self.holes.push(item.slot);
                }
                if is_slot {
                    self.reached = self.reached.max(item.slot);
                }
                self.created.push(item.name.clone());
                if let Some(ahead) = &mut self.ahead {
                    ahead.insert(item.name.clone());
                }
                self.items.insert(item.name.clone(), Item { tag, ..item });
                true
            }
            Change::Replace(item) => {
                let held = self.items.get(&item.name);
                let same = held.is_some_and(|held| held.tag == item.tag);
                if same {
                    self.items.insert(item.name.clone(), Item { tag, ..item });
                }
                same
            }
            Change::Batch(slot, head) => {
                let held = self.items.get(&head.name).and_then(|held| held.tag.clone());
                let is_written = held == head.tag && self.apply(Change::Create(slot));
                if is_written {
                    let tag = Some(self.tags.to_string());
                    self.items.insert(head.name.clone(), Item { tag, ..head });
                }
                is_written
            }
            Change::Delete(name) => {
                self.items.remove(&name);
                true
            }
        }
    }

    /// Picks the fault of a request and its latency in each direction.
    fn fault(&mut self, purpose: Purpose, creates: bool) -> (Fault, [Duration; 2]) {
        let longest = self.delay;
        let way = [(); 2].map(|()| longest.mul_f64(self.random.random_range(0.0..1.0)));
        if creates
            && purpose == self.script.0
            && let Some(fault) = self.script.1.pop_front()
        {
            return (fault, way);
        }
        let odds = if creates { self.odds.creates } else { self.odds.others };
        if self.random.random_range(0..1000) >= odds {
            return (Fault::None, way);
        }
        let fault = match self.random.random_range(0..6) {
            0 => Fault::LostRequest,
            1 => Fault::LostReply,
            2 => Fault::Late(self.random.random_range(1..20)),
            3 => Fault::Full,
            _ => Fault::Throttled,
        };
        (if fault == Fault::Full && !creates { Fault::Throttled } else { fault }, way)
    }

    /// Counts a request and delivers the delayed ones that are due.
    fn tick(&mut self) {
        for (left, _) in &mut self.late {
            *left = left.saturating_sub(1);
        }
        let due: Vec<_> = self.late.extract_if(.., |(left, _)| *left == 0).collect();
        for (_, change) in due {
            self.apply(change);
        }
    }

    /// Returns true if the current, or with `is_behind` the former, write region has the item.
    fn has(&self, name: &Name, is_behind: bool) -> bool {
        !is_behind || self.ahead.as_ref().is_none_or(|ahead| !ahead.contains(name))
    }

    fn range(&self, range: &Range, is_behind: bool) -> Vec<Item> {
        let inside = |item: &&Item| {
            item.name.partition == range.partition
                && (range.from..range.to).contains(&item.slot)
                && self.has(&item.name, is_behind)
        };
        let mut found: Vec<_> = self.items.values().filter(inside).cloned().collect();
        found.sort_by_key(|item| item.slot);
        let mut bytes = 0;
        let within = |item: &Item| {
            let fits = bytes == 0 || bytes + item.body.len() <= range.bytes;
            bytes += item.body.len().max(1);
            fits
        };
        found.into_iter().take(range.most).take_while(within).collect()
    }
}

fn ambiguous(what: &str) -> Failure {
    Failure::new(FailureKind::Ambiguous, what)
}

impl Fake {
    async fn change(&self, purpose: Purpose, change: Change) -> Result<bool, Failure> {
        Ok(self.write(purpose, change).await?.is_some())
    }

    /// Returns the tag of the change, if it has taken effect.
    async fn write(&self, purpose: Purpose, change: Change) -> Result<Option<u64>, Failure> {
        let creates = matches!(change, Change::Create(_) | Change::Batch(..));
        let (fault, [there, back]) = self.container.state.lock().fault(purpose, creates);
        self.wait(if let Fault::Slow(longer) = fault { there + longer } else { there }).await;
        let outcome = {
            let mut state = self.container.state.lock();
            state.tick();
            match fault {
                Fault::None | Fault::Slow(_) => Ok(state.apply(change).then_some(state.tags)),
                Fault::LostReply => {
                    state.apply(change);
                    Err(ambiguous("the reply was lost"))
                }
                Fault::Late(calls) => {
                    state.late.push((calls, change));
                    Err(ambiguous("503"))
                }
                fault => Err(failure(fault, &self.stats)),
            }
        };
        if fault == Fault::Hang {
            futures::future::pending::<()>().await;
        }
        self.wait(back).await;
        if outcome.is_ok() {
            self.stats.charged(purpose, 1.0);
            self.pace.note_write(purpose, 1.0);
        }
        outcome
    }

    async fn read<T>(
        &self,
        purpose: Purpose,
        read: impl FnOnce(&State) -> T + Send,
    ) -> Result<T, Failure> {
        let (fault, [there, back]) = self.container.state.lock().fault(purpose, false);
        self.wait(there).await;
        let answer = {
            let mut state = self.container.state.lock();
            state.tick();
            read(&state)
        };
        self.wait(back).await;
        match fault {
            Fault::None => {
                self.stats.charged(purpose, 1.0);
                Ok(answer)
            }
            fault => Err(failure(fault, &self.stats)),
        }
    }

    async fn wait(&self, way: Duration) {
        if way.is_zero() { tokio::task::yield_now().await } else { sleep(way).await }
    }
}

/// The error that the client sees for a fault.
fn failure(fault: Fault, stats: &Stats) -> Failure {
    let after = Duration::from_millis(3);
    match fault {
        Fault::Throttled => {
            stats.throttled(after);
            Failure { after: Some(after), ..Failure::new(FailureKind::Throttled, "429") }
        }
        Fault::Full => Failure::new(FailureKind::Full, "the partition is full"),
        Fault::Denied => Failure::new(FailureKind::Denied, "403: not allowed"),
        _ => ambiguous("no answer"),
    }
}

impl Items for Fake {
    fn create(&self, purpose: Purpose, item: Item) -> BoxFuture<'_, Result<bool, remote::Failure>> {
        async move { Ok(self.change(purpose, Change::Create(item)).await?) }.boxed()
    }

    fn get(
        &self,
        purpose: Purpose,
        name: Name,
    ) -> BoxFuture<'_, Result<Option<Item>, remote::Failure>> {
        let is_behind = self.is_behind.load(Ordering::SeqCst);
        let get = move |state: &State| {
            if state.has(&name, is_behind) { state.items.get(&name).cloned() } else { None }
        };
        async move { Ok(self.read(purpose, get).await?) }.boxed()
    }

    fn range(
        &self,
        purpose: Purpose,
        range: Range,
    ) -> BoxFuture<'_, Result<Vec<Item>, remote::Failure>> {
        let is_behind = self.is_behind.load(Ordering::SeqCst);
        let range = move |state: &State| state.range(&range, is_behind);
        async move { Ok(self.read(purpose, range).await?) }.boxed()
    }

    fn replace(
        &self,
        purpose: Purpose,
        item: Item,
    ) -> BoxFuture<'_, Result<bool, remote::Failure>> {
        async move { Ok(self.change(purpose, Change::Replace(item)).await?) }.boxed()
    }

    fn has_batches(&self) -> bool {
        true
    }

    fn create_with_head(
        &self,
        slot: Item,
        head: Item,
    ) -> BoxFuture<'_, Result<Batched, remote::Failure>> {
        async move {
            if self.container.state.lock().refuses_batches {
                return Ok(Batched::Unsupported);
            }
            let tag = self.write(Purpose::Append, Change::Batch(slot, head)).await?;
            Ok(tag.map_or(Batched::Conflict, |tag| Batched::Written(tag.to_string())))
        }
        .boxed()
    }

    fn delete(&self, purpose: Purpose, name: Name) -> BoxFuture<'_, Result<(), remote::Failure>> {
        async move { Ok(self.change(purpose, Change::Delete(name)).await.map(drop)?) }.boxed()
    }

    fn refresh(&self) -> BoxFuture<'_, Result<(), remote::Failure>> {
        self.is_behind.store(false, Ordering::SeqCst);
        async { Ok(()) }.boxed()
    }

    fn region(&self) -> u64 {
        self.is_behind.load(Ordering::SeqCst).into()
    }

    fn reads_where_it_writes(
        &self,
        untouched: Item,
    ) -> BoxFuture<'_, Result<bool, remote::Failure>> {
        async move {
            // An account with Strong consistency needs no request for this.
            if self.container.state.lock().ahead.is_none() {
                return Ok(true);
            }
            let moved = self.read(Purpose::Tail, |state| {
                let held = state.items.get(&untouched.name);
                assert!(held.is_some_and(|held| held.tag != untouched.tag), "it would be replaced");
                state.ahead.is_some()
            });
            Ok(!(moved.await? && self.is_behind.swap(false, Ordering::SeqCst)))
        }
        .boxed()
    }

    fn background_turn(&self) -> BoxFuture<'_, ()> {
        self.pace.turn(self.throughput()).boxed()
    }

    fn awaited_turn(&self) -> BoxFuture<'_, ()> {
        self.pace.awaited_turn(self.throughput()).boxed()
    }
}

impl ContainerInfo for Fake {
    fn guarantee(&self) -> Guarantee {
        let regions = vec!["Here".into(), "There".into()];
        let consistency = Consistency::Strong;
        Guarantee::of(&Account { consistency, write_region: "Here".into(), regions })
    }

    fn throughput(&self) -> Throughput {
        *self.container.throughput.lock()
    }
}
