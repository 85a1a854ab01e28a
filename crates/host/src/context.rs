//! The state that all tasks of a host share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use account::place::DEFAULT;
use account::{Account, AccountId, Contents, Host, Phase, Presence, allotment, placement};
use budget::{MemoryBudget, MemoryPool};
use config::Url;
use engine::PossibleLoss;
use engine::replication::Verdicts;
use fairness::Scheduler;
use parking_lot::Mutex;
use peers::Network;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

use crate::catalogue::Catalogue;
use crate::detector::Health;
use crate::links::link::{LinkError, Links, Purpose, Stream};
use crate::links::shares::Shares;
use crate::members::Members;
use crate::tables::call_log::CallLog;
use crate::tables::freshness::{Freshness, Standing};
use crate::tables::kept::Kept;
use crate::tables::loads::Loads;
use crate::tables::logins::Logins;
use crate::tables::measurement::Measurement;
use crate::tables::refusals::Refusals;
use crate::tables::residents::{Entry, Orders, Residents, send_if_new};
use crate::tables::visitors::AccountVisitors;

/// The accounts that leave a host at a time. Each makes another host load it, and that host has
/// clients of its own to serve.
const MOVES: usize = 8;
/// The far copies that start on a host at a time. Each reads a whole account from the database,
/// which the accounts at home are writing to.
const FAR_LOADS: usize = 16;

/// What differs between a real host and a simulated one.
pub struct Parts {
    /// The record that this host publishes.
    pub identity: Host,
    /// Starts its members.
    pub members: Arc<dyn Members>,
    /// Connects to the peer address of another host, and has authenticated it as one.
    pub network: Arc<dyn Network>,
    /// The catalogue is in a shared backend at the start. Otherwise there is no other host yet.
    pub is_shared: bool,
    /// The catalogue is encrypted, and so can keep the keys of accounts.
    pub is_encrypted: bool,
    /// The domain below which each account has a host name.
    pub domain: Option<String>,
    /// The memory for the program and all accounts. Without a limit, it is only measured.
    pub memory_limit: Option<u64>,
    /// How long an account stays loaded without a connection.
    pub unload_after: Duration,
    /// How long clients are served while this host may miss that their access is taken away.
    pub access_timeout: Duration,
    /// Accounts whose clients enter here get a warm follower.
    pub runs_followers: bool,
    /// The most links that other hosts can have open to this one.
    pub incoming_links: usize,
}

/// Counts since the host's start, for metrics.
#[derive(Debug, Default)]
pub struct Counters {
    /// Members of accounts that have started.
    pub loads: AtomicU64,
    /// Accounts that were unloaded because nobody used them.
    pub unloads: AtomicU64,
    /// Accounts that were handed to another host.
    pub moves: AtomicU64,
    /// Members of accounts that did not start or could not go on.
    pub failures: AtomicU64,
    /// The connections that are being forwarded to other hosts now.
    pub forwarded: AtomicU64,
    /// The clients of accounts that were refused lately.
    pub refusals: Refusals,
    /// The clients of accounts whose certificates expire soon.
    pub visitors: AccountVisitors,
    /// The last possible loss that a member of each account had noted when it stopped. An idle
    /// account is unloaded long before the operator looks.
    pub possible_losses: Mutex<BTreeMap<AccountId, PossibleLoss>>,
}

/// The stages of a host's process, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Starting,
    Serving,
    /// It hands its accounts to other hosts.
    Leaving,
    /// It stops the members that are left.
    Closing,
}

pub(crate) struct Context {
    pub(crate) parts: Parts,
    pub(crate) catalogue: Arc<Catalogue>,
    pub(crate) health: Arc<Health>,
    /// The verdicts for the catalogue's member.
    pub(crate) catalogue_verdicts: watch::Sender<Verdicts>,
    /// Held from taking verdicts until the members have them, so that none is left with old ones.
    pub(crate) telling_members: Mutex<()>,
    pub(crate) links: Links,
    pub(crate) residents: Residents,
    pub(crate) link_shares: Shares,
    pub(crate) logins: Logins,
    pub(crate) freshness: Mutex<Freshness>,
    pub(crate) standing: watch::Sender<Standing>,
    /// The revision of the catalogue of which all connections have been told.
    pub(crate) enforced: watch::Sender<i64>,
    pub(crate) scheduler: Scheduler,
    pub(crate) counters: Counters,
    pub(crate) call_log: CallLog,
    pub(crate) stage: watch::Sender<Stage>,
    /// True while this host would hear of it if another took over one of its accounts. An idle
    /// member then need not watch its journal.
    pub(crate) may_rest: watch::Sender<bool>,
    /// True until other hosts can join, which is so from the beginning of a move away from files.
    pub(crate) is_alone: watch::Sender<bool>,
    pub(crate) moves: Semaphore,
    /// Held by the member that is next to leave this host, once that has given its accounts up.
    pub(crate) departures: tokio::sync::Mutex<()>,
    pub(crate) far_loads: Semaphore,
    pub(crate) loads: Loads,
    /// The accounts that could not have a follower here, and when to try again.
    pub(crate) follower_retries: Mutex<BTreeMap<AccountId, Instant>>,
    /// Notified when a member begins to live on spare memory.
    pub(crate) has_new_follower: Notify,
    pub(crate) pool: MemoryPool,
    /// The budgets of the accounts that have a member or a client here.
    budgets: Mutex<BTreeMap<AccountId, Weak<MemoryBudget>>>,
    /// The memory that is set aside for the accounts which the last process had loaded.
    pub(crate) kept: Mutex<BTreeMap<AccountId, Kept>>,
    /// The budgets of the accounts that belong here and declare their memory.
    pub(crate) declared: Mutex<BTreeMap<AccountId, Arc<MemoryBudget>>>,
    /// The sizes of accounts that have been unloaded or deleted, until they are published.
    pub(crate) last_measurements: Mutex<BTreeMap<AccountId, Measurement>>,
    /// Notified for each new one of those.
    pub(crate) has_measured: Notify,
}

impl Context {
    pub(crate) fn new(parts: Parts) -> Self {
        let pool = MemoryPool::new(parts.memory_limit);
        let links = Links {
            network: Arc::clone(&parts.network),
            catalogue: Arc::default(),
            health: Arc::new(Health::new(&parts.identity)),
            process: parts.identity.process,
        };
        Self {
            loads: Loads::new(pool.room()),
            catalogue_verdicts: watch::Sender::default(),
            telling_members: Mutex::default(),
            follower_retries: Mutex::default(),
            has_new_follower: Notify::new(),
            pool,
            budgets: Mutex::default(),
            kept: Mutex::default(),
            declared: Mutex::default(),
            logins: Logins::default(),
            freshness: Mutex::default(),
            standing: watch::Sender::default(),
            enforced: watch::Sender::default(),
            last_measurements: Mutex::default(),
            has_measured: Notify::new(),
            link_shares: Shares::new(parts.incoming_links),
            is_alone: watch::Sender::new(!parts.is_shared),
            parts,
            catalogue: Arc::clone(&links.catalogue),
            health: Arc::clone(&links.health),
            links,
            residents: Residents::default(),
            scheduler: Scheduler::new(),
            counters: Counters::default(),
            call_log: CallLog::default(),
            stage: watch::Sender::new(Stage::Starting),
            may_rest: watch::Sender::new(true),
            moves: Semaphore::new(MOVES),
            departures: tokio::sync::Mutex::default(),
            far_loads: Semaphore::new(FAR_LOADS),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.parts.identity.name
    }

    pub(crate) fn region(&self) -> &str {
        &self.parts.identity.region
    }

    pub(crate) fn is_shared(&self) -> bool {
        !*self.is_alone.borrow()
    }

    pub(crate) async fn shared(&self) {
        drop(self.is_alone.subscribe().wait_for(|is_alone| !is_alone).await);
    }

    pub(crate) fn stage(&self) -> Stage {
        *self.stage.borrow()
    }

    /// Goes on to `stage`, but never back.
    pub(crate) fn advance(&self, stage: Stage) {
        self.stage.send_modify(|present| *present = stage.max(*present));
    }

    pub(crate) async fn reached(&self, stage: Stage) {
        drop(self.stage.subscribe().wait_for(|present| *present >= stage).await);
    }

    /// `None` unless the account is active, or needs a member for a move.
    pub(crate) fn orders(&self, contents: &Contents, id: AccountId) -> Option<Orders> {
        let account = contents.account_by_id(id).filter(|account| {
            account.phase == Phase::Active || allotment::destination(contents, account).is_some()
        })?;
        // Without the database, this host's contents may never show that it was marked down.
        let has_given_up = self.health.verdicts().has_given_up;
        let hosts = match has_given_up {
            true => placement::hosts_without(contents, account, self.name()),
            false => placement::hosts(contents, account),
        };
        let mut hosts: Vec<_> = hosts.into_iter().cloned().collect();

        // On a full disk or database this host cannot write that it is up. It must serve all the
        // same, or nobody could delete anything to make room.
        if hosts.is_empty() && self.may_stand_in(account) {
            hosts.push(Arc::new(self.parts.identity.clone()));
        }

        let defers = hosts.first().is_some_and(|first| self.defers_to(contents, first));
        Some(Orders { account: Arc::clone(account), hosts, defers })
    }

    /// The memory budget of an account on this host, with the limit that it has now.
    pub(crate) fn budget_of(&self, id: AccountId) -> Arc<MemoryBudget> {
        let mut budgets = self.budgets.lock();
        let budget = budgets.get(&id).and_then(Weak::upgrade).unwrap_or_else(|| {
            budgets.retain(|_, budget| budget.strong_count() > 0);
            let budget = Arc::new(self.pool.budget());
            budgets.insert(id, Arc::downgrade(&budget));
            budget
        });
        drop(budgets);

        self.set_limit(id, &budget);
        budget
    }

    /// Gives a budget the limit that its account declares. Without one, an account that was large
    /// when it was first measured, as after an upgrade or a restore, may double.
    pub(crate) fn set_limit(&self, id: AccountId, budget: &MemoryBudget) {
        let contents = self.catalogue.contents();
        let first = match contents.footprints.get(&id).filter(|it| it.size.is_some()) {
            Some(footprint) => footprint.first_memory,
            None => self.residents.get(id).map_or(0, |entry| entry.loaded_memory.load(Relaxed)),
        };
        let declared = contents.account_by_id(id).and_then(|account| account.document.memory_bytes);
        budget.set_limit(declared.unwrap_or_else(|| self.pool.default_limit().max(2 * first)));
    }

    /// This host's round trip to the journal. Only a service with several hosts measures it.
    pub(crate) fn journal_distance(&self) -> Option<Duration> {
        let door = self.catalogue.door()?;
        let engine = &door.services().engine;
        let own = engine.status().member;
        engine.cluster().overview().into_iter().find(|it| it.member == own)?.journal_distance
    }

    /// True if `other` should lead an account that both hosts have, and this one should not.
    pub(crate) fn defers_to(&self, contents: &Contents, other: &Host) -> bool {
        !other.is_observer && (self.parts.identity.is_observer || self.is_far(contents, other))
    }

    /// True if this host is much further from the journal than `other`.
    pub(crate) fn is_far(&self, contents: &Contents, other: &Host) -> bool {
        contents.hosts.get(self.name()).is_some_and(|own| placement::is_far(contents, own, other))
    }

    /// Waits while the others take this host for dead. It registers again in a moment.
    pub(crate) async fn rehabilitated(&self) {
        let is_down = |host: &Arc<Host>| host.presence == Presence::Down;
        let mut hosts = self.catalogue.subscribe_to_hosts();
        drop(hosts.wait_for(|hosts| !hosts.get(self.name()).is_some_and(is_down)).await);
    }

    /// True if this host may run an account that is not placed on it.
    pub(crate) fn may_stand_in(&self, account: &Account) -> bool {
        let regions = &account.document.regions;
        self.stage() < Stage::Leaving
            && (regions.is_empty() || regions.contains(&self.parts.identity.region))
    }

    /// True if no member with these orders may run here, because this host cannot serve.
    pub(crate) fn has_given_up(&self, orders: &Orders) -> bool {
        let contents = self.catalogue.contents();
        let is_excluded = placement::is_excluded(&contents, &orders.account, self.name());
        (is_excluded || self.health.verdicts().has_given_up) && !self.is_placed_here(orders)
    }

    /// Gives the member of `account` the verdicts for the backend in which it is now.
    pub(crate) fn tell_member(&self, entry: &Entry, account: &Account) {
        let _alone = self.telling_members.lock();
        let verdicts = self.health.verdicts().for_member(&account.place.backend);
        send_if_new(&entry.verdicts, verdicts);
    }

    /// The backends beside that of the catalogue.
    pub(crate) fn named_backends(&self) -> impl Iterator<Item = String> + use<> {
        self.parts.members.backend_addresses().into_keys().filter(|name| name != DEFAULT)
    }

    /// The listed host that has this process.
    pub(crate) fn host_of(&self, process: Option<u64>) -> Option<Arc<Host>> {
        self.catalogue.contents().hosts.values().find(|host| Some(host.process) == process).cloned()
    }

    /// The URLs of the hosts through which the clients of an account may come.
    pub(crate) fn entrances(&self, id: AccountId) -> Vec<String> {
        let contents = self.catalogue.contents();
        let Some(account) = contents.account_by_id(id) else { return Vec::new() };
        let regions = &account.document.regions;
        let hosts = contents.hosts.values().filter(|host| host.is_running());
        let hosts = hosts.filter(|host| regions.is_empty() || regions.contains(&host.region));

        let urls: BTreeSet<_> = hosts.flat_map(|host| self.client_urls(host, account)).collect();
        urls.into_iter().collect()
    }

    pub(crate) fn is_placed_here(&self, orders: &Orders) -> bool {
        orders.hosts.iter().any(|host| host.name == self.name())
    }

    /// The URLs under which clients reach `account` at `host`.
    pub(crate) fn client_urls(&self, host: &Host, account: &Account) -> Vec<String> {
        let Some(domain) = &self.parts.domain else { return host.client_urls.clone() };
        let urls = host.client_urls.iter().filter_map(|url| Url::parse(url).ok());
        let mut urls: Vec<_> =
            urls.map(|url| format!("https://{}.{domain}:{}", account.name(), url.port())).collect();
        urls.dedup();
        urls
    }

    pub(crate) async fn link(&self, host: &Host, purpose: Purpose) -> Result<Stream, LinkError> {
        self.links.open(host, purpose).await
    }
}
