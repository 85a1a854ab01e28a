//! The handle of a host, and its life from the start of the catalogue's member to the last account
//! that it hands over.

use std::collections::BTreeSet;
use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::place::DEFAULT;
use account::{Account, AccountId, Presence, placement};
use boxed::boxed;
use budget::MemoryPool;
use futures::FutureExt;
use futures::future::{BoxFuture, join, join_all};
use grpc::{ByteStream, Peer};
use server::hosted::Door;
use server::member::{Member, MemberError, Stopped};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use crate::accounts::{changes, guarantees, spare, tenant, usage, visits};
use crate::catalogue::Catalogue;
use crate::context::{Context, Counters, Parts, Stage};
use crate::detector::{Condition, Observation, Resource};
use crate::health::{checks, distance, presence, probes, verdicts};
use crate::links::link::{self, Purpose, Stream};
use crate::members::run_beside;
use crate::routing::{incoming, route};
use crate::tables::residents::{Entry, Resident, ResidentState, Unavailable, Visit};

// The limits on the steps of a shutdown. Together they leave the catalogue's member time to stop
// within the ten seconds that the process has.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);
/// A far host needs these on top for each of its two records, and takes them from the hand-over.
const PUBLISH_ROUND_TRIPS: u32 = 3;
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const FORWARDED_POLL: Duration = Duration::from_millis(10);

/// The time for the members to notice lost entries and to save their states.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// The time for another host to accept a link to its admin API.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for another host to confirm a change of the catalogue.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// Links to the admin API that it has not taken yet.
const ADMIN_BACKLOG: usize = 64;
/// The pause before a host is asked again whether it has unloaded an account, and the time that it
/// gets to answer.
const UNLOADED_PAUSE: Duration = Duration::from_millis(250);
const UNLOADED_TIMEOUT: Duration = Duration::from_secs(10);

/// A host. Clones are handles to the same one.
#[derive(Clone)]
pub struct Host {
    context: Arc<Context>,
    to_admin: mpsc::Sender<Stream>,
    admin_links: Arc<Mutex<mpsc::Receiver<Stream>>>,
}

impl Host {
    /// A host that does nothing until [`Host::run`].
    #[must_use]
    pub fn new(parts: Parts) -> Self {
        let (to_admin, admin_links) = mpsc::channel(ADMIN_BACKLOG);
        let admin_links = Arc::new(Mutex::new(admin_links));
        Self { context: Arc::new(Context::new(parts)), to_admin, admin_links }
    }

    /// Serves until `stop` completes, hands the accounts to the other hosts, and returns the reason
    /// that `stop` gave.
    ///
    /// # Errors
    /// If the catalogue's member cannot start or go on. The accounts are stopped then, because
    /// this host could no longer learn that one is deleted or a certificate withdrawn.
    pub async fn run(
        &self,
        stop: impl Future<Output = &'static str> + Send,
    ) -> Result<&'static str, MemberError> {
        tokio::select! {
            biased;
            ended = self.run_until(Box::pin(stop)) => ended,
            never = self.watch_health() => match never {},
        }
    }

    /// Runs the failure detector. It outlasts the catalogue's member, because those of accounts
    /// rely on it. A host that has only its own files needs none.
    #[boxed]
    async fn watch_health(&self) -> ! {
        let context = &self.context;
        context.reached(Stage::Serving).await;
        if context.named_backends().next().is_none() {
            context.shared().await;
        }
        let probe = async {
            context.shared().await;
            tokio::join!(probes::probe_others(context), verdicts::keep_marking(context)).0
        };
        tokio::join!(probe, checks::keep_checking(context), verdicts::keep_current(context)).0
    }

    #[boxed]
    async fn run_until(
        &self,
        stop: BoxFuture<'_, &'static str>,
    ) -> Result<&'static str, MemberError> {
        let _closing = CloseOnDrop(&self.context);
        let mut stop = pin!(stop.fuse());
        let mut reason = None;

        let ended = loop {
            let tenant = tenant::of_catalogue(&self.context);
            let member = tokio::select! {
                biased;
                reason = &mut stop => break Ok(reason),
                member = self.context.parts.members.start(&tenant) => member,
            };
            let member = match member {
                Ok(member) => member,
                Err(error) => break Err(error),
            };

            let leave = async {
                let why = *reason.insert((&mut stop).await);
                self.leave().await;
                why
            };
            match (self.run_with_catalogue(member, leave).await, reason) {
                (Err(error), _) => break Err(error),
                (Ok(_), Some(reason)) => break Ok(reason),
                (Ok(Stopped::Overtaken), None) => tracing::info!("reloading the catalogue"),
                (Ok(_), None) => break Ok("removed from the catalogue's members"),
            }
        };
        if let Err(MemberError::Diverged(_)) = ended {
            self.check_journals().await;
        }
        self.close().await;
        ended
    }

    /// Has every member read its journal. A database that has lost entries of the catalogue has
    /// probably lost some of accounts too, and a member saves its state only once it has noticed.
    async fn check_journals(&self) {
        let entries = self.context.residents.all();
        let check = |entry: Arc<Entry>| async move {
            let Some(door) = entry.open_door() else { return };
            if door.services().engine.linearizable_view().await.is_err() {
                // It has to finish saving before the process ends.
                let is_stopped =
                    |state: &ResidentState| !matches!(state, ResidentState::Serving(_));
                drop(entry.state.subscribe().wait_for(is_stopped).await);
            }
        };
        drop(timeout(CHECK_TIMEOUT, join_all(entries.into_iter().map(check))).await);
    }

    /// Runs the catalogue's member, and beside it the tasks that need it.
    async fn run_with_catalogue(
        &self,
        member: Member,
        stop: impl Future<Output = &'static str>,
    ) -> Result<Stopped, MemberError> {
        let context = &self.context;
        context.catalogue.attach(member.door());

        let follow = context.catalogue.follow().then(|()| pending::<!>());
        let among_others = async {
            context.shared().await;
            context.reached(Stage::Serving).await;
            tokio::select! {
                biased;
                never = spare::keep_free(context) => never,
                never = distance::keep_published(context) => never,
                never = changes::tidy_folders(context) => never,
            }
        };
        let stay_up = async {
            if context.is_shared() {
                distance::measure_first(context).await;
            }
            presence::stay_up(context).await
        };
        let stopped = tokio::select! {
            biased;
            stopped = run_beside(member, stop) => stopped,
            never = follow => match never {},
            never = changes::pass_on_changes(context) => match never {},
            never = usage::keep_published(context) => match never {},
            never = guarantees::keep_granted(context) => match never {},
            never = stay_up => match never {},
            never = among_others => match never {},
        };
        context.catalogue.detach();
        if context.is_shared() {
            context.health.observe(Observation::Doubted);
        }
        stopped
    }

    /// Leaves the service in order. Saying so in the catalogue is all that it takes: the accounts
    /// then belong elsewhere, and move as they would to a new host.
    async fn leave(&self) {
        let context = &self.context;
        let travel = PUBLISH_ROUND_TRIPS * context.health.own_extra_rtt();
        let publish =
            |presence| timeout(PUBLISH_TIMEOUT + travel, presence::publish(context, presence));
        context.advance(Stage::Leaving);

        let sizes = timeout(PUBLISH_TIMEOUT + travel, usage::publish_last(context));
        let (_, left) = join(sizes, publish(Presence::Leaving)).await;
        if matches!(left, Ok(Ok(()))) {
            let handed_over = async {
                context.residents.emptied().await;
                while context.counters.forwarded.load(Relaxed) > 0 {
                    sleep(FORWARDED_POLL).await;
                }
            };
            if timeout(HAND_OVER_TIMEOUT.saturating_sub(2 * travel), handed_over).await.is_err() {
                tracing::warn!(
                    accounts = context.residents.all().len(),
                    "stopping before all accounts and connections have moved; `meridian host \
                     drain` before a stop gives them the time that they need"
                );
            }
        }

        self.close().await;
        // If this fails, the other hosts find out as they would after a crash.
        drop(publish(Presence::Down).await);
    }

    /// Stops the members that are left.
    async fn close(&self) {
        if self.context.stage() < Stage::Closing {
            drop(CloseOnDrop(&self.context));
            drop(timeout(CLOSE_TIMEOUT, self.context.residents.emptied()).await);
        }
    }

    /// Waits until the host has loaded the catalogue and serves.
    pub async fn ready(&self) {
        let mut stage = self.context.stage.subscribe();
        drop(stage.wait_for(|stage| *stage == Stage::Serving).await);
    }

    /// True from [`Host::ready`] until the host begins to stop.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.context.stage() == Stage::Serving
    }

    /// True if there are other hosts, and this process has not been able to register, as after a
    /// start on a full journal. They refuse its links, so it cannot pass a client on to them.
    #[must_use]
    pub fn lacks_registration(&self) -> bool {
        let contents = self.context.catalogue.contents();
        let process = self.context.parts.identity.process;
        let is_listed = contents.hosts.values().any(|host| host.process == process);
        let has_others = contents.hosts.keys().any(|name| name != self.context.name());
        !is_listed && has_others && self.context.is_shared()
    }

    pub(crate) fn context(&self) -> &Context {
        &self.context
    }

    /// The service's catalogue.
    #[must_use]
    pub fn catalogue(&self) -> &Catalogue {
        &self.context.catalogue
    }

    /// This host's member of the catalogue, while it runs.
    #[must_use]
    pub fn catalogue_door(&self) -> Option<Door> {
        self.context.catalogue.door()
    }

    /// See [`Parts::identity`].
    #[must_use]
    pub fn name(&self) -> &str {
        self.context.name()
    }

    /// See [`Parts::domain`].
    #[must_use]
    pub fn domain(&self) -> Option<&str> {
        self.context.parts.domain.as_deref()
    }

    /// Begins to look out for other hosts, because the service is leaving its files.
    pub(crate) fn admit_others(&self) {
        self.context.is_alone.send_if_modified(std::mem::take);
    }

    /// True if other hosts can join, or soon can.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.context.is_shared()
    }

    /// See [`Parts::is_encrypted`].
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.context.parts.is_encrypted
    }

    /// The time that the distance adds to a request to the admin API of `host`.
    #[must_use]
    pub fn travel_time(&self, host: &str) -> Duration {
        let round_trip = self.listed(host).map(|host| self.context.health.round_trip(&host));
        (link::ROUND_TRIPS + 1) * round_trip.unwrap_or_default()
    }

    /// This host's round trip to the journal. Only a service with several hosts measures it.
    #[must_use]
    pub fn journal_distance(&self) -> Option<Duration> {
        self.context.journal_distance()
    }

    /// True while the service's level lets a host of an earlier release join.
    #[must_use]
    pub fn admits_earlier_releases(&self) -> bool {
        self.is_shared() && !self.context.catalogue.requires_introductions()
    }

    /// The names of the hosts that this one reaches only through another.
    #[must_use]
    pub fn bypassed(&self) -> Vec<String> {
        self.context.health.bypassed()
    }

    /// True if this host's checks of the backend with this name fail.
    #[must_use]
    pub fn lacks_backend(&self, name: &str) -> bool {
        self.context.health.verdicts().condition(&Resource::backend(name)) == Condition::Failed
    }

    /// The memory that the accounts share.
    #[must_use]
    pub fn memory(&self) -> &MemoryPool {
        &self.context.pool
    }

    /// Counts for metrics.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.context.counters
    }

    /// The accounts that are loaded here, or have failed here.
    #[must_use]
    pub fn residents(&self) -> Vec<Resident> {
        self.context.residents.describe()
    }

    /// What the account's member does, if it is among the [`residents`](Self::residents).
    #[must_use]
    pub fn state_of(&self, id: AccountId) -> Option<ResidentState> {
        self.context.residents.get(id).map(|entry| entry.state.borrow().clone())
    }

    /// The accounts that have ceased to be residents since the last call.
    #[must_use]
    pub fn take_departed(&self) -> BTreeSet<AccountId> {
        self.context.residents.take_departed()
    }

    /// The URLs for the clients of `account`. They include hosts that are down, because a client
    /// keeps its list for longer than a restart takes.
    #[must_use]
    pub fn endpoints(&self, account: &Account) -> Vec<String> {
        let contents = self.catalogue().contents();
        let hosts = contents.hosts.values().map(|host| &**host);
        let hosts = hosts.chain([&self.context.parts.identity]);
        let mut urls: Vec<_> =
            hosts.flat_map(|host| self.context.client_urls(host, account)).collect();
        urls.sort();
        urls.dedup();
        urls
    }

    /// The URLs of the [preferred](placement::preferred) hosts of `account`. They are each host's
    /// own, because a name below `--domain` stands for all.
    #[must_use]
    pub fn preferred_endpoints(&self, account: &Account) -> Vec<String> {
        let contents = self.catalogue().contents();
        let hosts = placement::preferred(&contents, account);
        let urls = BTreeSet::from_iter(hosts.iter().flat_map(|host| &host.client_urls).cloned());
        urls.into_iter().collect()
    }

    /// Serves the connection of a client that the account trusts, here or through the host that
    /// has the account. Dropping the future closes the connection.
    #[boxed]
    pub async fn serve_client(&self, id: AccountId, stream: Box<dyn ByteStream>, peer: Peer) {
        route::serve_client(&self.context, id, stream, peer).await;
    }

    /// Serves a connection that has been authenticated as coming from a host of this service.
    #[boxed]
    pub async fn serve_link(&self, stream: Box<dyn ByteStream>) {
        if let Err(error) = incoming::serve(&self.context, &self.to_admin, stream).await {
            tracing::debug!(%error, "a link has ended");
        }
    }

    /// Loads an account on this host. If it belongs to another, it moves there at once, so ask
    /// that one instead.
    ///
    /// # Errors
    /// If the account is not active or has failed, or the host is closing.
    #[boxed]
    pub async fn open(&self, id: AccountId) -> Result<Visit, Unavailable> {
        visits::open(&self.context, id).await
    }

    /// Waits until no host has a member of an account that is no longer active. Hosts that are
    /// down are not asked.
    pub async fn unloaded(&self, id: AccountId) {
        if let Some(entry) = self.context.residents.get(id) {
            self.context.residents.gone(&entry).await;
        }
        let contents = self.catalogue().contents();
        let others = contents.hosts.keys().filter(|name| *name != self.name());
        join_all(others.map(|name| self.unloaded_at(name, id))).await;
    }

    async fn unloaded_at(&self, name: &str, id: AccountId) {
        while let Some(host) = self.listed(name) {
            let asked = self.context.link(&host, Purpose::AwaitUnloaded(id));
            if matches!(timeout(UNLOADED_TIMEOUT, asked).await, Ok(Ok(_))) {
                return;
            }
            sleep(UNLOADED_PAUSE).await;
        }
    }

    /// See [`Parts::access_timeout`].
    #[must_use]
    pub fn access_timeout(&self) -> Duration {
        self.context.parts.access_timeout
    }

    /// True while this host serves no client, because it cannot tell whose access was taken away.
    #[must_use]
    pub fn may_have_missed_changes(&self) -> bool {
        self.context.standing.borrow().in_doubt.contains(DEFAULT)
    }

    /// Waits until the connections of all hosts heed the catalogue as this one has it now. Returns
    /// the hosts that do not confirm that in time. One that has stopped in order is not asked.
    #[boxed]
    pub async fn unconfirming_hosts(&self) -> Vec<String> {
        let context = &self.context;
        let contents = context.catalogue.contents();
        let confirms = async |host: &account::Host| {
            if host.name == context.name() {
                let mut enforced = context.enforced.subscribe();
                return enforced.wait_for(|it| *it >= contents.revision).await.is_ok();
            }
            context.link(host, Purpose::AwaitEnforced(contents.revision)).await.is_ok()
        };
        let ask = async |host: &account::Host| {
            let limit = CONFIRM_TIMEOUT + link::ROUND_TRIPS * context.health.round_trip(host);
            (timeout(limit, confirms(host)).await != Ok(true)).then(|| host.name.clone())
        };

        let mut asked = Vec::new();
        for host in contents.hosts.values() {
            if !host.has_ended() || placement::has_crashed(&contents, host) {
                asked.push(ask(host));
            }
        }
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The accounts that belong on this host, and whose declared memory it has not reserved.
    #[must_use]
    pub fn unreserved(&self) -> Vec<AccountId> {
        let declared = self.context.declared.lock();
        declared.iter().filter(|(_, it)| it.guaranteed() < it.limit()).map(|(id, _)| *id).collect()
    }

    /// Connects to the admin API of another host, which needs no further proof of the caller.
    ///
    /// # Errors
    /// If that host is down or does not answer.
    #[boxed]
    pub async fn connect_admin(&self, host: &str) -> io::Result<Box<dyn ByteStream>> {
        let down = || io::Error::new(io::ErrorKind::NotConnected, "the host is down");
        let host = self.listed(host).ok_or_else(down)?;
        let limit = ADMIN_TIMEOUT + link::ROUND_TRIPS * self.context.health.round_trip(&host);
        Ok(timeout(limit, self.context.link(&host, Purpose::Admin)).await??)
    }

    /// Waits for another host's [`Host::connect_admin`]. Cancel safe.
    pub async fn accept_admin(&self) -> Box<dyn ByteStream> {
        self.admin_links.lock().await.recv().await.expect("this handle has a sender")
    }

    /// The host of this name, unless it is down.
    fn listed(&self, name: &str) -> Option<Arc<account::Host>> {
        let host = self.catalogue().contents().hosts.get(name).cloned();
        host.filter(|host| host.presence != Presence::Down)
    }
}

/// Has all accounts stop, also if [`Host::run`] is cancelled: their tasks are not part of it.
struct CloseOnDrop<'a>(&'a Context);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.advance(Stage::Closing);
        self.0.residents.nudge_all();
    }
}
