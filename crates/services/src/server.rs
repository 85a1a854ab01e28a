//! The state that all request handlers share, and the steps that most of them take.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use backup::Archiver;
use engine::{Committed, Engine, EngineError};
use grpc::Status;
use observe::journal::SharedJournal;
use observe::latencies::Latencies;
use observe::metrics::Metrics;
use observe::spans::{self, CallSpan};
use security::{Passwords, Tokens};
use state::{Cluster, ClusterVersion, Command, Outcome, Refusal, Revision, View};
use tokio::time::Instant;
use wire::etcdserverpb::ResponseHeader;
use wire::status::REQUEST_TOO_LARGE;

use super::Method;
use super::pacing::{Pacing, UNPACED};
use super::response::Reader;
use super::size::proposal_size;
use super::version::version_of;

/// The state that all request handlers of a member share. Immutable after start.
pub struct ServerState {
    /// Commits commands and provides views.
    pub engine: Engine,
    /// This member's ids, name and URLs.
    pub identity: Identity,
    /// Limits on requests.
    pub limits: Limits,
    /// Request and store metrics.
    pub metrics: Arc<Metrics>,
    /// Token, password and certificate authentication.
    pub authentication: Authentication,
    /// Status and metrics of the journal backend, if members share it.
    pub shared_journal: Option<Arc<dyn SharedJournal>>,
    /// Empty unless the member is an account's.
    pub host: HostSlot,
    /// Set during the start if there is an archive. The reference is weak because the archiver
    /// holds the journal open, which a lingering call must not do.
    pub archiver: OnceLock<Weak<Archiver>>,
}

/// The place of what a host gives the member of an account: see
/// [`Services::with_pacer`](crate::Services::with_pacer) and
/// [`Services::with_endpoints`](crate::Services::with_endpoints).
#[derive(Default)]
pub struct HostSlot {
    pub(super) pacing: OnceLock<Pacing>,
    pub(super) endpoints: OnceLock<Endpoints>,
}

/// Returns the URLs of all hosts through which an account can be reached now.
pub type Endpoints = Box<dyn Fn() -> Vec<String> + Send + Sync>;

impl ServerState {
    /// The status of the journal's backend, if members share it at present.
    #[must_use]
    pub fn journal(&self) -> Option<Arc<dyn SharedJournal>> {
        self.metrics.journal.get().or_else(|| self.shared_journal.clone())
    }

    /// The archiver, while one runs.
    #[must_use]
    pub fn archiver(&self) -> Option<Arc<Archiver>> {
        self.archiver.get()?.upgrade()
    }

    /// The durations of the successful ranges and read-only transactions.
    #[must_use]
    pub fn reads(&self) -> Latencies {
        let ranges = self.metrics.durations(Method::Range as usize);
        Latencies::read(ranges.into_iter().chain([&self.metrics.transactions.reading]))
    }

    /// The durations of the successful puts, deletions and other transactions.
    #[must_use]
    pub fn writes(&self) -> Latencies {
        let single =
            [Method::Put, Method::DeleteRange].map(|it| self.metrics.durations(it as usize));
        Latencies::read(single.into_iter().flatten().chain([&self.metrics.transactions.writing]))
    }

    pub(super) fn pacing(&self) -> &Pacing {
        self.host.pacing.get().unwrap_or(&UNPACED)
    }

    /// A reader of `view`, or of a later one that has the revisions from `oldest` on.
    pub(super) fn reader(&self, view: Arc<View>, oldest: Revision) -> Reader {
        Reader::new(view, oldest, &self.engine.readers().views, self.pacing(), self.engine.budget())
    }

    /// A response header with the given revision.
    pub(super) fn header(&self, revision: Revision) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.identity.cluster_id,
            member_id: self.identity.member_id,
            revision: revision.0,
            raft_term: self.engine.epoch().0,
        }
    }

    /// A header at the newest revision.
    pub(super) fn current_header(&self) -> ResponseHeader {
        self.header(self.engine.view().revision())
    }

    /// The header of the cluster service, which has no revision.
    pub(super) fn header_without_revision(&self) -> ResponseHeader {
        self.header(Revision(0))
    }

    /// Commits a command. It counts as a failed proposal if its outcome stays unknown, also through
    /// cancellation, but not if the queue rejected it.
    pub(super) async fn commit(&self, command: Command) -> Result<Outcome, EngineError> {
        Ok(self.commit_for_response(command).await?.outcome)
    }

    /// As [`ServerState::commit`], with the view that has the records of the response.
    pub(super) async fn commit_for_response(
        &self,
        command: Command,
    ) -> Result<Committed, EngineError> {
        let mut proposal = Proposal { metrics: &self.metrics, failed: true };
        let timing = self.pacing().pacer().map(|pacer| (pacer, Instant::now()));
        let outcome = match spans::current() {
            Some(span) => Box::pin(self.commit_traced(&span, command)).await,
            None => self.engine.commit_for_response(command).await,
        };
        proposal.failed =
            !matches!(outcome, Ok(_) | Err(EngineError::TooManyRequests | EngineError::Stopped));

        if let Some((pacer, started)) = timing
            && outcome.is_ok()
        {
            pacer.committed(started.elapsed());
        }
        outcome
    }

    /// Commits a command and adds the commit stages to its trace.
    async fn commit_traced(
        &self,
        span: &CallSpan,
        command: Command,
    ) -> Result<Committed, EngineError> {
        span.step("decode");
        let (outcome, times) = self.engine.commit_timed(command).await;
        if let Some(times) = times {
            span.ordered(&times);
        }
        outcome
    }

    /// Rejects a request that exceeds the quota, before its arguments are validated. A NOSPACE
    /// alarm raised by hand is left to the state machine, which checks it after the arguments.
    pub(super) async fn check_quota(&self, cost: usize) -> Result<(), Status> {
        let cost = cost as u64;
        if self.engine.check_quota(cost).await? {
            return Ok(());
        }
        let status = self.engine.status();
        let full = status.quota.is_some_and(|quota| status.in_use_bytes + cost >= quota);
        if full { Err(Refusal::NoSpace.into()) } else { Ok(()) }
    }

    /// Applies `--max-request-bytes` to a request of `length` bytes.
    pub(super) fn check_size(&self, length: usize) -> Result<(), Status> {
        if proposal_size(length, self.identity.member_id) > self.limits.max_request_bytes {
            return Err(REQUEST_TOO_LARGE);
        }
        Ok(())
    }

    /// The view for a serializable or linearizable read.
    pub(super) async fn read_view(&self, serializable: bool) -> Result<Arc<View>, Status> {
        if serializable {
            return Ok(self.engine.serializable_view()?);
        }
        let view = self.engine.linearizable_view().await;
        if view.is_err() {
            self.metrics.read_indexes_failed.fetch_add(1, Relaxed);
        }
        Ok(view?)
    }

    /// The limit that a request has exceeded, if it was slow. At a member that is far from the
    /// leader every request takes a round trip, and may wait for the one before it. Nobody can act
    /// on that, so the limit grows by two of them.
    pub(super) fn exceeded(&self, limit: Duration, took: Duration) -> Option<Duration> {
        if took <= limit {
            return None;
        }

        let overview = self.engine.cluster().overview();
        let own = overview.iter().find(|standing| standing.member.0 == self.identity.member_id);
        let limit = limit + 2 * own.and_then(|own| own.leader_distance).unwrap_or_default();
        (took > limit).then_some(limit)
    }

    pub(super) fn has_leader(&self) -> bool {
        self.engine.cluster().has_leader()
    }

    /// The highest version that all members support, or the target of a downgrade in progress.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        version_of(&self.engine.status().cluster)
    }
}

/// This member's identity as reported to clients.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The cluster id in response headers.
    pub cluster_id: u64,
    /// The member id in response headers.
    pub member_id: u64,
    /// `--name`
    pub name: String,
    /// `--advertise-client-urls`
    pub client_urls: Vec<String>,
    /// `--initial-advertise-peer-urls`
    pub peer_urls: Vec<String>,
}

/// Configured limits on requests.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `--max-request-bytes`
    pub max_request_bytes: usize,
    /// `--max-txn-ops`
    pub max_txn_ops: usize,
    /// `--max-learners`
    pub max_learners: u64,
    /// Minimum lease TTL in seconds: one and a half election timeouts.
    pub min_lease_ttl: i64,
    /// `--warning-unary-request-duration`
    pub warn_request_after: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        let warn_request_after = Duration::from_millis(300);
        Self {
            max_request_bytes: 3 << 19,
            max_txn_ops: 128,
            max_learners: Cluster::DEFAULT_MAX_LEARNERS,
            min_lease_ttl: 2,
            warn_request_after,
        }
    }
}

impl Limits {
    /// The gRPC receive limit: etcd allows 512 KiB of overhead above the request limit.
    #[must_use]
    pub const fn max_message(&self) -> usize {
        self.max_request_bytes.saturating_add(512 << 10)
    }
}

/// The means by which this member authenticates clients.
#[derive(Debug)]
pub struct Authentication {
    /// Issues and validates tokens.
    pub tokens: Tokens,
    /// Hashes and verifies passwords.
    pub passwords: Passwords,
    /// The common name of a verified certificate is a user name (`--client-cert-auth`).
    pub certificates: bool,
}

/// etcd's defaults: simple tokens and no certificate authentication.
impl Default for Authentication {
    fn default() -> Self {
        let passwords = Passwords::new(10);
        Self { tokens: Tokens::default(), passwords, certificates: false }
    }
}

/// Counts a failed proposal on drop, which covers canceled requests.
struct Proposal<'a> {
    metrics: &'a Metrics,
    failed: bool,
}

impl Drop for Proposal<'_> {
    fn drop(&mut self) {
        if self.failed {
            self.metrics.proposals_failed.fetch_add(1, Relaxed);
        }
    }
}
