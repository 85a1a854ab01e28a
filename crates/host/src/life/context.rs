//! What all parts of an account's life share on one host.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use account::{Account, AccountId, Contents, Name};
use config::{ArchiveUrl, Config, HostSettings};
use diagnosis::Cached;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use server::hosted::Site;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};

use super::error::LifeError;
use super::jobs::{Job, Progress};
use super::schedule::{
    Attempt, Interruption, JobProgress, JobStatus, Observed, Schedule, Settings,
};
use crate::host::Host;
use crate::listeners::PeerPort;
use crate::locator::ByCatalogue;

/// How long a request waits for a host that is starting, and for the catalogue's journal.
pub const CATALOGUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The archives of accounts that a host lists at a time for requests.
const MAX_LISTINGS: usize = 4;

/// The hosts of the service, as one of them asks the others. They answer through their admin API.
pub trait Hosts: Send + Sync {
    /// What each host that is not down does to `account`, this one included, by the host's name.
    /// `None` for one that has not answered.
    fn progress<'a>(
        &'a self,
        account: &'a Name,
    ) -> BoxFuture<'a, BTreeMap<String, Option<Progress>>>;
}

/// A host, with the schedule of what it does to its accounts. A process has one.
pub struct Life {
    pub(super) host: Host,
    pub(super) site: Arc<Site>,
    /// The template of the host's members.
    pub(super) config: Config,
    pub(super) schedule: Mutex<Schedule>,
    /// Wakes the runner when the schedule was changed beside it.
    pub(super) has_news: Notify,
    /// Wakes the requests that wait for a survey, when the schedule was changed beside the runner.
    has_evidence: Notify,
    /// The records of the accounts whose stores the last search has not found.
    pub(super) missing: Cached<Vec<Arc<Account>>>,
    /// A permit for each listing of an archive that a request has asked for.
    pub(super) listings: Arc<Semaphore>,
    pub(crate) peer_port: Arc<PeerPort>,
    /// Weak, because the admin API that answers for them owns this.
    hosts: OnceLock<Weak<dyn Hosts>>,
}

impl Life {
    /// Has `site` find accounts by the catalogue of `host`. It starts nothing, and binds no port.
    #[must_use]
    pub fn new(host: Host, site: Arc<Site>, settings: &HostSettings) -> Self {
        let peer_port = PeerPort::new(settings, host.context().parts.incoming_links);
        Self::with_port(host, site, settings, Arc::new(peer_port))
    }

    pub(crate) fn with_port(
        host: Host,
        site: Arc<Site>,
        settings: &HostSettings,
        peer_port: Arc<PeerPort>,
    ) -> Self {
        site.backends().locate_by(Box::new(ByCatalogue(Arc::clone(&host.context().catalogue))));
        let archive = settings.member.archive.as_ref();
        let times = Settings {
            host: host.name().to_owned(),
            has_bucket_archive: archive.is_some_and(|it| matches!(it.url, ArchiveUrl::Bucket(_))),
            test_interval: archive.and_then(|archive| archive.proof_interval),
            keeps_former_journal: settings.unload_after,
        };
        Self {
            host,
            site,
            config: settings.member.clone(),
            schedule: Mutex::new(Schedule::new(times, Instant::now())),
            has_news: Notify::new(),
            has_evidence: Notify::new(),
            missing: Cached::default(),
            listings: Arc::new(Semaphore::new(MAX_LISTINGS)),
            peer_port,
            hosts: OnceLock::new(),
        }
    }

    /// Says how the hosts are asked whether one of them still fills an account.
    pub fn ask_through(&self, hosts: Weak<dyn Hosts>) {
        self.hosts.get_or_init(|| hosts);
    }

    pub(super) fn hosts(&self) -> Option<Arc<dyn Hosts>> {
        self.hosts.get()?.upgrade()
    }

    /// Every task of this host that is due or under way.
    #[must_use]
    pub fn jobs(&self) -> Vec<JobStatus> {
        self.schedule.lock().statuses(Instant::now())
    }

    /// True if [`Self::jobs`] lists every account of this host that the backend alone could not
    /// load. A host finds those after its start, and this waits up to `patience` for that.
    pub async fn has_checked_checkpoints(&self, patience: Duration) -> bool {
        let is_checked =
            || !self.host.is_shared() || self.schedule.lock().has_checked_checkpoints();
        let checked = async {
            loop {
                let evidence = self.has_evidence.notified();
                if is_checked() || !self.host.is_serving() {
                    return;
                }
                evidence.await;
            }
        };
        drop(timeout(patience, checked).await);
        is_checked()
    }

    /// The rollback, branch or restore of this host that writes to an account.
    #[must_use]
    pub fn job_of(&self, account: &Name) -> Option<Job> {
        self.schedule.lock().claimed(account).cloned()
    }

    /// What was left unfinished, for each account of this host that has such an operation.
    #[must_use]
    pub fn interruptions(&self) -> BTreeMap<AccountId, Interruption> {
        self.schedule.lock().interruptions()
    }

    /// Changes the schedule, and has the runner look at it.
    pub(super) fn reschedule<T>(&self, change: impl FnOnce(&mut Schedule, Instant) -> T) -> T {
        let result = change(&mut self.schedule.lock(), Instant::now());
        self.has_news.notify_one();
        self.has_evidence.notify_waiters();
        result
    }

    /// Changes the evidence about an account.
    pub(super) fn observe(&self, id: AccountId, note: impl FnOnce(&mut Observed)) {
        self.reschedule(|schedule, now| schedule.observe(id, now, note));
    }

    /// Reads the evidence about an account. `None` if that is gone.
    pub(super) fn observed<T>(
        &self,
        id: AccountId,
        read: impl FnOnce(&Observed) -> T,
    ) -> Option<T> {
        self.schedule.lock().observed(id).map(read)
    }

    /// Notes that an attempt begins a step that has no measure.
    pub(super) fn report(&self, attempt: &Attempt, step: &'static str) {
        self.report_bytes(attempt, step, 0, 0);
    }

    /// Notes how far an attempt is in a step. A `total` of 0 is not known.
    pub(super) fn report_bytes(
        &self,
        attempt: &Attempt,
        step: &'static str,
        done: u64,
        total: u64,
    ) {
        let progress = JobProgress::new(step, Instant::now()).with_bytes(done, total);
        self.schedule.lock().report(attempt, progress);
    }

    /// The catalogue with every change that was made before this call, through any host.
    pub async fn fresh(&self) -> Result<Arc<Contents>, LifeError> {
        self.fresh_within(CATALOGUE_TIMEOUT).await
    }

    /// Like [`Self::fresh`], with another limit on each of its two waits.
    pub async fn fresh_within(&self, limit: Duration) -> Result<Arc<Contents>, LifeError> {
        let name = self.host.name();
        if timeout(limit, self.host.ready()).await.is_err() {
            return Err(LifeError::unavailable(format!(
                "the host {name} is still starting: try again, or see in its log what it waits for"
            )));
        }
        match timeout(limit, self.host.catalogue().fresh()).await {
            Ok(contents) => Ok(contents?),
            Err(_) => Err(LifeError::unavailable(format!(
                "the host {name} could not read the catalogue within {limit:?}: check that it \
                 reaches its --journal"
            ))),
        }
    }
}
