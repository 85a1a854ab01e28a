//! The state that all tasks of a host share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use account::{Account, AccountId, Contents, Host, Phase, Presence, placement};
use config::Url;
use fairness::Scheduler;
use peers::Network;
use tokio::sync::{Semaphore, watch};

use crate::catalogue::Catalogue;
use crate::link::{self, LinkError, Purpose, Stream};
use crate::link_shares::LinkShares;
use crate::members::Members;
use crate::neighbours::Neighbours;
use crate::residents::{Orders, Residents};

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
    /// The journals are in a shared backend. Otherwise there is no other host.
    pub is_shared: bool,
    /// The catalogue is encrypted, and so can keep the keys of accounts.
    pub is_encrypted: bool,
    /// The domain below which each account has a host name.
    pub domain: Option<String>,
    /// How long an account stays loaded without a connection.
    pub unload_after: Duration,
    /// The most connections of one account that other hosts may forward to this one.
    pub links_per_account: usize,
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
    pub(crate) neighbours: Arc<Neighbours>,
    pub(crate) residents: Residents,
    pub(crate) link_shares: LinkShares,
    pub(crate) scheduler: Scheduler,
    pub(crate) counters: Counters,
    pub(crate) stage: watch::Sender<Stage>,
    /// True while this host would hear of it if another took over one of its accounts. An idle
    /// member then need not watch its journal.
    pub(crate) may_rest: watch::Sender<bool>,
    pub(crate) moves: Semaphore,
    pub(crate) far_loads: Semaphore,
}

impl Context {
    pub(crate) fn new(parts: Parts) -> Self {
        Self {
            link_shares: LinkShares::new(parts.links_per_account),
            parts,
            catalogue: Arc::default(),
            neighbours: Arc::default(),
            residents: Residents::default(),
            scheduler: Scheduler::new(),
            counters: Counters::default(),
            stage: watch::Sender::new(Stage::Starting),
            may_rest: watch::Sender::new(true),
            moves: Semaphore::new(MOVES),
            far_loads: Semaphore::new(FAR_LOADS),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.parts.identity.name
    }

    pub(crate) fn region(&self) -> &str {
        &self.parts.identity.region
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

    /// `None` unless the account is active.
    pub(crate) fn orders(&self, contents: &Contents, id: AccountId) -> Option<Orders> {
        let account =
            contents.account_by_id(id).filter(|account| account.phase == Phase::Active)?;
        let mut hosts: Vec<_> = placement::hosts(contents, account).into_iter().cloned().collect();

        // On a full disk or database this host cannot write that it is up. It must serve all the
        // same, or nobody could delete anything to make room.
        if hosts.is_empty() && self.may_stand_in(account) {
            hosts.push(Arc::new(self.parts.identity.clone()));
        }

        let defers = hosts.first().is_some_and(|first| self.defers_to(contents, first));
        Some(Orders { account: Arc::clone(account), hosts, defers })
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
        let Parts { network, identity, .. } = &self.parts;
        link::open(&**network, &self.catalogue, &self.neighbours, identity.process, host, purpose)
            .await
    }
}
