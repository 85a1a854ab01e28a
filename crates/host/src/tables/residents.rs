//! The table of the accounts that are loaded on this host, and of who uses them.
//!
//! An account has at most one entry, and its task (`residence`) runs for exactly as long as that
//! exists. So two members of one account never share a folder, whatever comes and goes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use account::{Account, AccountId, Host};
use budget::MemoryBudget;
use engine::replication::Verdicts;
use fairness::Share;
use grpc::{ByteStream, Peer};
use parking_lot::Mutex;
use server::hosted::{Continuity, Door};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// An account on this host, at one moment.
#[derive(Clone)]
pub struct Resident {
    /// The account.
    pub id: AccountId,
    /// What its member does.
    pub state: ResidentState,
    /// The connections of clients that it serves.
    pub connections: usize,
    /// The connections that have entered at this host, and were not forwarded to it.
    pub direct_connections: usize,
    /// It is a warm follower, and lives on spare memory.
    pub is_spare: bool,
    /// Its share of the host.
    pub share: Arc<Share>,
    /// Its part of the memory.
    pub budget: Arc<MemoryBudget>,
}

/// The stages of an account's stay on a host.
#[derive(Clone)]
pub enum ResidentState {
    /// Its member is starting.
    Loading,
    /// It is not admitted, for this reason, which is no fault of its data. The next client makes
    /// it try again.
    Waiting(String),
    /// Its member runs.
    Serving(Door),
    /// Its member is stopping, or has stopped.
    Leaving,
    /// Its member did not start or could not go on, for this reason. The next client makes it try
    /// again.
    Failed(String),
}

/// Why an account does not serve on this host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The catalogue has no such account, or it is not active.
    #[error("the account is not active")]
    Inactive,
    /// No host of the account's regions is up.
    #[error("no host of the account's regions is up; start one, or change its regions")]
    NoHost,
    /// The host is shutting down, or has given its accounts up.
    #[error("the host is shutting down, or cannot serve")]
    Stopping,
    /// See [`ResidentState::Waiting`].
    #[error("the account cannot be loaded yet: {0}")]
    Waiting(String),
    /// See [`ResidentState::Failed`].
    #[error("the account has failed: {0}")]
    Failed(String),
}

/// What the catalogue wants of an active account.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Orders {
    pub(crate) account: Arc<Account>,
    /// The hosts that should run it, which may not include this one.
    pub(crate) hosts: Vec<Arc<Host>>,
    /// The first of them should lead, and this host should not: it is an observer, or much further
    /// from the journal.
    pub(crate) defers: bool,
}

/// By what right an account has a member on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tenure {
    /// The account is placed here, or no host on which it is placed has taken over yet.
    Owed,
    /// It is a warm follower.
    Spare,
    /// It is a warm follower that is to leave.
    Evicted,
}

/// A warm follower, as the account's first host knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FollowerSeat {
    pub(crate) host: String,
    /// Tells apart two requests of one host.
    pub(crate) ticket: u64,
    /// When it has said that it serves clients.
    pub(crate) serves_since: Option<Instant>,
}

/// Wakes the receivers only for another value.
pub(crate) fn send_if_new<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|known| std::mem::replace(known, value) != *known);
}

/// What an account's task shares with the rest of the host.
pub(crate) struct Entry {
    pub(crate) id: AccountId,
    pub(crate) share: Arc<Share>,
    pub(crate) budget: Arc<MemoryBudget>,
    /// The memory of its data when its first member here had loaded.
    pub(crate) loaded_memory: AtomicU64,
    pub(crate) created: Instant,
    /// Carries the dashboard's charts from one of its members to the next.
    pub(crate) continuity: Continuity,
    /// Tells the task that its [`Orders`] may have changed.
    pub(crate) nudge: watch::Sender<()>,
    pub(crate) state: watch::Sender<ResidentState>,
    /// The number of [`Visitor`]s. It grows only under the table's lock.
    pub(crate) visitors: watch::Sender<usize>,
    /// Ends the wait for `--unload-after`: see [`Visit::dismiss`].
    pub(crate) dismissed: Notify,
    /// The door for other members. Unlike that for visitors it stays open while the member stops,
    /// because its successor must connect to be handed the lead.
    pub(crate) peer_door: Mutex<Option<Door>>,
    /// The visitors that are connections of clients.
    pub(crate) clients: watch::Sender<usize>,
    /// Those of them that have entered at this host.
    pub(crate) direct_clients: watch::Sender<usize>,
    /// Closes the connections of clients, because the member will answer none of their calls.
    pub(crate) cut_off: Notify,
    pub(crate) tenure: watch::Sender<Tenure>,
    pub(crate) seats: watch::Sender<Vec<FollowerSeat>>,
    /// What the member is told of failures.
    pub(crate) verdicts: watch::Sender<Verdicts>,
    /// By region: when a copy on another host there has last said that it serves and is up to date.
    caught_up: watch::Sender<BTreeMap<String, Instant>>,
}

impl Entry {
    pub(crate) fn new(
        id: AccountId,
        share: Arc<Share>,
        budget: Arc<MemoryBudget>,
        state: ResidentState,
        tenure: Tenure,
    ) -> Self {
        Self {
            id,
            share,
            budget,
            loaded_memory: AtomicU64::new(0),
            created: Instant::now(),
            continuity: Continuity::default(),
            nudge: watch::Sender::new(()),
            state: watch::Sender::new(state),
            visitors: watch::Sender::new(0),
            dismissed: Notify::new(),
            peer_door: Mutex::new(None),
            clients: watch::Sender::new(0),
            direct_clients: watch::Sender::new(0),
            cut_off: Notify::new(),
            tenure: watch::Sender::new(tenure),
            seats: watch::Sender::default(),
            verdicts: watch::Sender::default(),
            caught_up: watch::Sender::default(),
        }
    }

    pub(crate) fn note_caught_up(&self, region: &str) {
        self.caught_up.send_modify(|regions| {
            regions.insert(region.to_owned(), Instant::now());
        });
    }

    /// Completes when a copy in `region` next says that it has caught up.
    pub(crate) async fn caught_up(&self, region: &str) {
        let began = Instant::now();
        let mut regions = self.caught_up.subscribe();
        drop(regions.wait_for(|regions| regions.get(region).is_some_and(|at| *at > began)).await);
    }

    pub(crate) fn is_spare(&self) -> bool {
        *self.tenure.borrow() != Tenure::Owed
    }

    pub(crate) fn is_loading(&self) -> bool {
        matches!(*self.state.borrow(), ResidentState::Loading)
    }

    pub(crate) fn is_leaving(&self) -> bool {
        matches!(*self.state.borrow(), ResidentState::Leaving)
    }

    /// The door of a member that runs and has not begun to stop by itself, as after a rollback.
    pub(crate) fn open_door(&self) -> Option<Door> {
        let ResidentState::Serving(door) = self.state.borrow().clone() else { return None };
        door.services().engine.status().stop_reason.is_none().then_some(door)
    }
}

/// Somebody who uses an account or waits for it, and so keeps it loaded.
pub(crate) struct Visitor(pub(crate) Arc<Entry>);

impl Drop for Visitor {
    fn drop(&mut self) {
        self.0.visitors.send_modify(|count| *count -= 1);
    }
}

/// The use of an account that serves on this host. It is not unloaded as idle while this exists,
/// but it can still be moved or deleted.
pub struct Visit {
    door: Door,
    visitor: Visitor,
}

impl Visit {
    pub(crate) fn new(door: Door, visitor: Visitor) -> Self {
        Self { door, visitor }
    }

    /// The way to the account's member.
    #[must_use]
    pub fn door(&self) -> &Door {
        &self.door
    }

    /// Ends the visit, and has the account unloaded at once unless it has other visitors or leases.
    pub fn dismiss(self) {
        if *self.visitor.0.visitors.borrow() == 1 {
            self.visitor.0.dismissed.notify_one();
        }
    }

    pub(crate) fn entry(&self) -> Arc<Entry> {
        Arc::clone(&self.visitor.0)
    }

    /// Serves a client's connection; see [`Door::serve_client`].
    pub(crate) async fn serve_client(
        self,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        shutdown: impl Future<Output = ()> + Send,
    ) {
        let entry = &self.visitor.0;
        let _counted = CountedClient::new(&entry.clients);
        tokio::select! {
            biased;
            () = self.door.serve_client(stream, peer, shutdown) => {}
            () = entry.cut_off.notified() => {}
        }
    }
}

/// Adds one to a number of clients for as long as it exists.
pub(crate) struct CountedClient<'a>(&'a watch::Sender<usize>);

impl<'a> CountedClient<'a> {
    pub(crate) fn new(clients: &'a watch::Sender<usize>) -> Self {
        clients.send_modify(|count| *count += 1);
        Self(clients)
    }
}

impl Drop for CountedClient<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// The table.
#[derive(Default)]
pub(crate) struct Residents {
    entries: Mutex<BTreeMap<AccountId, Arc<Entry>>>,
    removed: Notify,
    /// The accounts that have been removed since [`Residents::take_departed`].
    departed: Mutex<BTreeSet<AccountId>>,
}

impl Residents {
    /// Has every account look at its orders again.
    pub(crate) fn nudge_all(&self) {
        for entry in self.all() {
            entry.nudge.send_replace(());
        }
    }

    /// Counts a visitor of an account. If it has no entry, `found` makes one and spawns its task.
    pub(crate) fn visit(&self, id: AccountId, found: impl FnOnce() -> Arc<Entry>) -> Visitor {
        let mut entries = self.entries.lock();
        let entry = entries.entry(id).or_insert_with(found);
        entry.visitors.send_modify(|count| *count += 1);
        Visitor(Arc::clone(entry))
    }

    /// Closes an entry to visitors if it has none. Returns false if one has just come.
    pub(crate) fn close_if_unused(&self, entry: &Entry) -> bool {
        let _no_arrivals = self.entries.lock();
        let is_unused = *entry.visitors.borrow() == 0;
        if is_unused {
            entry.state.send_replace(ResidentState::Leaving);
        }
        is_unused
    }

    /// The last act of an account's task.
    pub(crate) fn remove(&self, entry: &Entry) {
        entry.state.send_replace(ResidentState::Leaving);
        self.entries.lock().remove(&entry.id);
        self.departed.lock().insert(entry.id);
        self.removed.notify_waiters();
    }

    pub(crate) fn take_departed(&self) -> BTreeSet<AccountId> {
        std::mem::take(&mut self.departed.lock())
    }

    pub(crate) fn get(&self, id: AccountId) -> Option<Arc<Entry>> {
        self.entries.lock().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Entry>> {
        self.entries.lock().values().cloned().collect()
    }

    pub(crate) fn describe(&self) -> Vec<Resident> {
        let describe = |entry: Arc<Entry>| Resident {
            id: entry.id,
            state: entry.state.borrow().clone(),
            connections: *entry.clients.borrow(),
            direct_connections: *entry.direct_clients.borrow(),
            is_spare: entry.is_spare(),
            share: Arc::clone(&entry.share),
            budget: Arc::clone(&entry.budget),
        };
        self.all().into_iter().map(describe).collect()
    }

    /// Waits until the task of this entry has ended. The account may have a new one by then.
    pub(crate) async fn gone(&self, entry: &Arc<Entry>) {
        self.until(|| self.get(entry.id).is_none_or(|listed| !Arc::ptr_eq(&listed, entry))).await;
    }

    pub(crate) async fn emptied(&self) {
        self.until(|| self.entries.lock().is_empty()).await;
    }

    async fn until(&self, is_met: impl Fn() -> bool) {
        loop {
            let removed = self.removed.notified();
            if is_met() {
                return;
            }
            removed.await;
        }
    }
}
