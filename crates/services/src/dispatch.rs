//! The entry point of every client request: common checks, then dispatch to the method's handler.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use audit::AuditLog;
use boxed::boxed;
use budget::MemoryBudget;
use bytes::Bytes;
use diagnosis::{Asker, Examiner, Surroundings};
use engine::Engine;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use grpc::{
    CallMemory, Context, Messages, MethodKind, Payload, Peer, RequestRoom, Requests, Service,
    Status, TOO_MANY_REQUESTS,
};
use http2::Fields;
use observe::metrics::{Meter, Metrics, Settings};
use observe::spans::CallSpan;
use security::Login;
use storage::checkpoint::base::Bases;
use wire::doctor::Diagnosis;
use wire::etcdserverpb as pb;
use wire::status;

use super::audience::Audience;
use super::audit::Auditor;
use super::dashboard::{self, DashboardService, DashboardSource};
use super::moves::{self, Mover};
use super::pacing::{Pacer, Pacing};
use super::rollback::{self, RollbackSteps, Rollbacks};
use super::rollback_log::RollbackLog;
use super::server::{Authentication, Endpoints, HostSlot, Identity, Limits, ServerState};
use super::shutdown::Shutdown;
use super::snapshot::SnapshotLimit;
use super::{
    Method, admission, auth, authorize, cluster, decode, doctor, downgrade, election, health,
    import, keep_alive, kv, leader, lease, lock, maintenance, range, reply, slow, snapshot, usage,
    watch,
};

/// The client API of one member: dispatches gRPC and gateway requests to their handlers. Cheap to
/// clone; every connection holds one.
#[derive(Clone)]
pub struct Services {
    server: Arc<ServerState>,
    snapshots: SnapshotLimit,
    shutdown: Shutdown,
    request_room: Option<RequestRoom>,
    auditor: Option<Arc<Auditor>>,
    examiner: Arc<Examiner>,
    rollbacks: Option<Rollbacks>,
    dashboard: Option<Arc<DashboardService>>,
    mover: Option<Arc<dyn Mover>>,
    audience: Audience,
}

impl Services {
    /// Services with default authentication. Store metrics need `metrics.store` as the engine's
    /// observer.
    #[must_use]
    pub fn new(engine: Engine, identity: Identity, limits: Limits, metrics: Arc<Metrics>) -> Self {
        Self::of(ServerState {
            engine,
            identity,
            limits,
            metrics,
            authentication: Authentication::default(),
            shared_journal: None,
            host: HostSlot::default(),
            archiver: std::sync::OnceLock::new(),
        })
    }

    /// Services without an audit log.
    #[must_use]
    pub fn of(server: ServerState) -> Self {
        let room = |bytes| RequestRoom::new(bytes, server.engine.budget().cloned());
        Self {
            request_room: server.engine.readers().shares.large_requests().map(room),
            server: Arc::new(server),
            snapshots: SnapshotLimit::default(),
            shutdown: Shutdown::default(),
            auditor: None,
            examiner: Arc::default(),
            rollbacks: None,
            dashboard: None,
            mover: None,
            audience: Audience::Owner,
        }
    }

    /// The same member's services for other callers. Existing clones keep theirs.
    #[must_use]
    pub fn for_audience(&self, audience: Audience) -> Self {
        Self { audience, ..self.clone() }
    }

    /// Whom these services answer.
    #[must_use]
    pub const fn audience(&self) -> Audience {
        self.audience
    }

    /// Records requests in `log`, if there is one.
    #[must_use]
    pub fn with_audit_log(self, log: Option<AuditLog>) -> Self {
        let auditor = log.map(|log| Arc::new(Auditor::new(Arc::clone(&self.server), log)));
        Self { auditor, ..self }
    }

    /// Makes all work wait for `pacer`, also in the clones of `self`. A second pacer is ignored.
    #[must_use]
    pub fn with_pacer(self, pacer: Arc<dyn Pacer>) -> Self {
        self.host.pacing.get_or_init(|| Pacing::new(pacer));
        self
    }

    /// Has the list of members name these URLs too, also in the clones of `self`. A client that
    /// takes its endpoints from that list then outlives the host of this member.
    #[must_use]
    pub fn with_endpoints(self, endpoints: Endpoints) -> Self {
        self.host.endpoints.get_or_init(|| endpoints);
        self
    }

    /// Extends the diagnosis to the member's files, its database and the other members.
    pub fn with_surroundings(self, surroundings: Surroundings) -> Self {
        self.with_examiner(Examiner::new(surroundings))
    }

    /// Has `examiner` make the diagnosis.
    pub fn with_examiner(self, examiner: Examiner) -> Self {
        Self { examiner: Arc::new(examiner), ..self }
    }

    /// The diagnosis from what this member has in memory: see [`Examiner::glance`].
    pub fn glance(&self) -> Diagnosis {
        self.examiner.glance(&doctor::running(self, self.audit_log()))
    }

    /// Examines this member. The result names paths, addresses and keys, so it is for root only.
    pub async fn diagnose(&self, asker: Asker) -> Diagnosis {
        let member = doctor::running(self, self.audit_log());
        // Boxed, because this future is part of that of every infrequent call and every page.
        let found = self.examiner.examine(&member, asker).boxed().await;
        if self.audience.sees_host() { found } else { diagnosis::for_tenant(found) }
    }

    /// Gives the diagnosis the history that it needs: see [`Examiner::sample`].
    pub fn sample_for_diagnosis(&self) {
        self.examiner.sample(&doctor::running(self, self.audit_log()));
    }

    /// The examiner of this member.
    #[must_use]
    pub const fn examiner(&self) -> &Arc<Examiner> {
        &self.examiner
    }

    /// Enables the Journal service. `mover` must not hold a clone of the result.
    #[must_use]
    pub fn with_mover(self, mover: Option<Arc<dyn Mover>>) -> Self {
        Self { mover, ..self }
    }

    /// What moves this member's journal, if that can move.
    #[must_use]
    pub fn mover(&self) -> Option<&dyn Mover> {
        self.mover.as_deref()
    }

    /// Enables the Timeline service, if the member has an archive too.
    pub fn with_rollback(self, bases: Bases, log: RollbackLog) -> Self {
        Self { rollbacks: Some(Rollbacks::new(bases, log)), ..self }
    }

    /// Begins what the Timeline service does, for a caller who needs no user of the store: the
    /// operator of the service that it is an account of. Without a prefix or a namespace, the whole
    /// store goes back.
    ///
    /// # Errors
    /// If the rollback is refused before its state is read.
    #[boxed]
    pub async fn begin_rollback(
        &self,
        request: wire::timeline::RollbackKeysRequest,
    ) -> Result<RollbackSteps, Status> {
        rollback::begin(self, self.rollbacks.as_ref(), request).await
    }

    /// Enables the Dashboard service. `source` may hold a clone of `self`, but none of the result:
    /// that would be a cycle, which keeps a stopped member's store in memory.
    pub fn with_dashboard(self, source: Arc<dyn DashboardSource>) -> Self {
        Self { dashboard: Some(Arc::new(DashboardService::new(source))), ..self }
    }

    /// The audit log, if the member has an audit policy.
    pub fn audit_log(&self) -> Option<&AuditLog> {
        self.auditor.as_ref().map(|auditor| &*auditor.log)
    }

    /// Ends the calls that would never finish, now and from now on.
    pub fn begin_shutdown(&self) {
        // Clients cannot renew their leases here any more, so none may expire while other calls
        // finish.
        self.engine.leases().stop_expiry();
        self.shutdown.begin();
        self.pacing().release();
    }

    /// Writes the remaining audit records, within a time limit. Call it after connections have
    /// closed.
    pub async fn flush_audit_log(&self) {
        if let Some(auditor) = &self.auditor {
            auditor.flush().await;
        }
    }

    /// Creates the metrics, with counters for every method.
    #[must_use]
    pub fn metrics(settings: Settings) -> Metrics {
        Metrics::new(Method::ALL.iter().map(|method| method.name()), settings)
    }

    /// Removes expired tokens until the engine stops.
    pub async fn sweep_tokens(self) {
        authorize::sweep_tokens(&self).await;
    }

    /// On a host, waits until the account may be served the HTTP page at `path`.
    ///
    /// # Errors
    /// Too much of the account's work is waiting already.
    pub async fn admit_page(&self, path: &str) -> Result<(), Status> {
        self.pacing().admit_page(path).await
    }

    /// Returns true if the gateway refuses this peer as etcd's does, because its certificate names
    /// a user. An account's certificate also selects the account, so there the name is just
    /// ignored.
    pub fn gateway_refuses(&self, peer: &Peer) -> bool {
        self.audience.sees_host() && authorize::authenticates_by_certificate(self, peer)
    }

    /// Returns true for a client of an account that has shown no certificate. Anybody can be one.
    pub fn is_stranger(&self, peer: &Peer) -> bool {
        !self.audience.sees_host() && peer.certificate.is_none()
    }

    /// Checks that the caller has the root role, if authentication is enabled.
    ///
    /// # Errors
    /// The status with which a root-only method refuses this caller.
    pub fn may_administer(&self, context: &Context) -> Result<(), Status> {
        authorize::may_administer(self, context)
    }

    /// Catches up, because a client may log in at one member and call another at once. This comes
    /// before the audit, which names the caller. If it fails, the token is refused as unknown.
    #[boxed]
    async fn learn_of_logins(&self) {
        drop(self.engine.linearizable_view().await);
    }

    async fn handle_unary(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
    ) -> Result<Payload, Status> {
        self.check_stranger(method, context)?;
        self.check_learner(method, &message)?;
        if self.engine.is_importing() {
            Box::pin(self.wait_for_import(method, context)).await?;
        }
        self.intercept(method, context)?;
        usage::count(self, method, context, message.len());
        if let Some(login) = context.peer.pending_login()
            && method == Method::Authenticate
        {
            return Box::pin(self.log_in(login, context, message)).await;
        }

        // The waits are boxed, so that the future of a single server's call does not grow. They are
        // not timed: a request that has waited for its share was not slow.
        let pacing = self.pacing();
        let is_paced = pacing.pacer().is_some();
        if is_paced {
            Box::pin(pacing.admit_request(method, &message)).await?;
        }

        let started = Instant::now();
        let result = self.dispatch(method, context, message.clone()).await;
        let took = started.elapsed();
        // A search of the dashboard is slow by design, and its requests are timed one by one.
        let is_slow = self.exceeded(self.limits.warn_request_after, took).is_some();
        if is_slow && method != Method::DashboardCall {
            slow::log_slow_request(method, context.peer.address, took, &message, &result);
        }

        if is_paced {
            let payload = result?;
            let _waiting = admission::charge_list(self, method, &payload)?;
            return Ok(Box::pin(pacing.pace_payload(payload)).await);
        }
        result
    }

    /// Anybody can try a password, so that must not use up the account's share of its host.
    async fn log_in(
        &self,
        login: &Login,
        context: &Context,
        message: Bytes,
    ) -> Result<Payload, Status> {
        if !login.may_try() {
            return Err(TOO_MANY_REQUESTS);
        }
        let answer = self.dispatch(Method::Authenticate, context, message).await;
        answer.inspect(|_| login.succeed())
    }

    async fn handle_server_stream(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
    ) -> Result<Messages, Status> {
        self.check_stranger(method, context)?;
        self.check_learner(method, &message)?;
        if self.engine.is_importing() {
            Box::pin(self.wait_for_import(method, context)).await?;
        }
        self.intercept(method, context)?;
        usage::count(self, method, context, message.len());
        self.pacing().admit_request(method, &message).await?;
        let responses = self.dispatch_server_stream(method, context, message).await?;
        Ok(self.pacing().pace_stream(self.while_logged_in(context, responses)))
    }

    async fn dispatch_server_stream(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
    ) -> Result<Messages, Status> {
        authorize::check_method(self, method, context)?;
        match method {
            Method::RangeStream => range::range_stream(self, context, decode(message)?).await,
            Method::Observe => {
                let leaders = election::observe(&self.server, context.clone(), &decode(message)?);
                Ok(self.shutdown.interrupt_stream(leaders))
            }
            Method::Snapshot => snapshot::snapshot(self, &self.snapshots, &decode(message)?).await,
            Method::Rollback | Method::RollbackKeys => {
                self.audience.may_roll_back()?;
                let request = rollback::decode(method, message)?;
                Ok(rollback::encode(self.begin_rollback(request).await?))
            }
            Method::Move => {
                let mover = self.mover.clone().filter(|_| self.audience.sees_host());
                let steps = moves::begin(self, mover, context, decode(message)?)?;
                Ok(self.shutdown.interrupt_stream(steps))
            }
            Method::HealthWatch => {
                Ok(self.shutdown.interrupt_stream(health::watch(&decode(message)?)))
            }
            other => Err(other.misrouted()),
        }
    }

    fn audit_bidirectional(
        &self,
        method: Method,
        context: &Context,
        requests: Requests,
    ) -> Result<Messages, Status> {
        let handler = |requests| self.handle_bidirectional(method, context, requests);
        self.audience.tell_stream(match &self.auditor {
            Some(auditor) => auditor.bidirectional(method, context, requests, handler),
            None => handler(requests),
        })
    }

    fn handle_bidirectional(
        &self,
        method: Method,
        context: &Context,
        requests: Requests,
    ) -> Result<Messages, Status> {
        self.check_stranger(method, context)?;
        self.check_learner(method, &Bytes::new())?;
        if !self.engine.is_importing() {
            return self.open_bidirectional(method, context, requests);
        }

        let services = self.clone();
        let context = context.clone();
        let opening = async move {
            services.wait_for_import(method, &context).await?;
            services.open_bidirectional(method, &context, requests)
        };
        Ok(Box::pin(stream::once(opening).try_flatten()))
    }

    async fn wait_for_import(&self, method: Method, context: &Context) -> Result<(), Status> {
        self.shutdown.interrupt(import::admit(self, method, context)).await
    }

    fn open_bidirectional(
        &self,
        method: Method,
        context: &Context,
        requests: Requests,
    ) -> Result<Messages, Status> {
        self.intercept(method, context)?;
        usage::count(self, method, context, 0);
        let responses = match method {
            Method::Watch => watch::watch(&self.server, self.audience, context, requests),
            Method::LeaseKeepAlive => keep_alive::keep_alive(&self.server, context, requests),
            other => return Err(other.misrouted()),
        };
        let responses = self.while_logged_in(context, responses);
        Ok(self.shutdown.interrupt_stream(leader::require_for_stream(self, context, responses)))
    }

    /// As in etcd, a learner serves only serializable ranges, status and snapshots.
    fn check_learner(&self, method: Method, message: &Bytes) -> Result<(), Status> {
        if !self.engine.cluster().is_learner() {
            return Ok(());
        }
        let serializable = || {
            let request: Result<pb::RangeRequest, _> = decode(message.clone());
            request.is_ok_and(|request| request.serializable)
        };
        match method {
            Method::Status | Method::Snapshot | Method::Diagnose => Ok(()),
            Method::DashboardPage | Method::DashboardCall => Ok(()),
            Method::Range if serializable() => Ok(()),
            _ => Err(status::NOT_FOR_LEARNERS),
        }
    }

    /// Comes before everything else that a call does or tells.
    fn check_stranger(&self, method: Method, context: &Context) -> Result<(), Status> {
        if method == Method::Authenticate || !self.is_stranger(&context.peer) {
            return Ok(());
        }
        authorize::require_login(self, context)
    }

    /// Ends a stream of an account's client once the password with which it has logged in is
    /// changed. A stranger's also ends once authentication is off, and so no permission is checked.
    fn while_logged_in(&self, context: &Context, responses: Messages) -> Messages {
        if self.audience.sees_host() {
            return responses;
        }
        let responses = authorize::while_password_stays(self, context, responses);
        if !self.is_stranger(&context.peer) {
            return responses;
        }
        let engine = self.engine.clone();
        Box::pin(responses.map(move |response| {
            if engine.auth().is_enabled() { response } else { Err(authorize::NEEDS_CERTIFICATE) }
        }))
    }

    /// The work of etcd's interceptor: counts the client version and checks `hasleader`.
    fn intercept(&self, method: Method, context: &Context) -> Result<(), Status> {
        let version = match context.metadata.get("client-api-version") {
            Some(version) => std::str::from_utf8(version.as_bytes())
                .map_err(|_| status::INVALID_CLIENT_VERSION)?,
            None => "unknown",
        };
        self.metrics.client(version, method.name().kind);
        if leader::is_required(context) && !self.has_leader() {
            return Err(status::NO_LEADER);
        }
        Ok(())
    }

    async fn dispatch(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
    ) -> Result<Payload, Status> {
        match method {
            Method::Range => range::range(self, context, message).await,
            Method::Put => kv::put(self, context, message).await,
            Method::DeleteRange => kv::delete_range(self, context, message).await,
            Method::Txn => kv::txn(self, context, message).await,
            other => self.dispatch_infrequent(other, context, message).await,
        }
    }

    /// Infrequent methods. Their future is boxed to keep that of the KV methods small.
    #[boxed]
    async fn dispatch_infrequent(
        &self,
        method: Method,
        context: &Context,
        message: Bytes,
    ) -> Result<Payload, Status> {
        authorize::check_method(self, method, context)?;
        match method {
            Method::Compact => reply(&kv::compact(self, context, decode(message)?).await?),
            Method::LeaseGrant => reply(&lease::grant_message(self, context, message).await?),
            Method::LeaseRevoke => reply(&lease::revoke(self, context, decode(message)?).await?),
            Method::LeaseTimeToLive => lease::time_to_live(self, context, decode(message)?).await,
            Method::LeaseLeases => reply(&lease::list(self, context).await?),
            Method::MemberList => reply(&cluster::member_list(self, decode(message)?).await?),
            Method::MemberAdd => {
                reply(&cluster::member_add(self, self.audience, context, decode(message)?).await?)
            }
            Method::MemberRemove => reply(
                &cluster::member_remove(self, self.audience, context, decode(message)?).await?,
            ),
            Method::MemberUpdate => {
                reply(&cluster::member_update(self, self.audience, context, message).await?)
            }
            Method::MemberPromote => reply(
                &cluster::member_promote(self, self.audience, context, decode(message)?).await?,
            ),
            Method::Alarm => {
                reply(&maintenance::alarm(self, self.audience, context, decode(message)?).await?)
            }
            Method::Status => reply(&maintenance::status(self)),
            Method::Defragment => reply(&maintenance::defragment(self)),
            Method::Hash => reply(&maintenance::hash(self).await?),
            Method::HashKv => reply(&maintenance::hash_kv(self, decode(message)?).await?),
            Method::MoveLeader => reply(&maintenance::move_leader(self, decode(message)?).await?),
            Method::Downgrade => {
                reply(&downgrade::downgrade(self, self.audience, context, decode(message)?).await?)
            }
            Method::Diagnose => reply(&self.diagnose(Asker::Command).await),
            Method::DashboardPage => dashboard::page(self, self.dashboard.as_deref(), context),
            Method::DashboardCall => {
                let user = dashboard::user(self, context);
                dashboard::call(self.dashboard.as_deref(), user, context, message).await
            }
            Method::ImportPosition => reply(&import::position(self).await?),
            Method::ImportStep => reply(&import::step(self, decode(message)?).await?),
            Method::HealthCheck => reply(&health::check(&decode(message)?)?),
            Method::HealthList => reply(&health::list()),
            other if other.name().service == "etcdserverpb.Auth" => {
                auth::handle(self, other, context, message).await
            }
            other => self.dispatch_concurrency(other, context.clone(), message).await,
        }
    }

    /// The Lock and Election services, whose requests can block until the client cancels them.
    async fn dispatch_concurrency(
        &self,
        method: Method,
        context: Context,
        message: Bytes,
    ) -> Result<Payload, Status> {
        match method {
            Method::Lock => {
                let waiting = lock::lock(&self.server, context, decode(message)?);
                reply(&self.shutdown.interrupt(waiting).await?)
            }
            Method::Unlock => reply(&lock::unlock(&self.server, context, decode(message)?).await?),
            Method::Campaign => {
                let waiting = election::campaign(&self.server, context, decode(message)?);
                reply(&self.shutdown.interrupt(waiting).await?)
            }
            Method::Proclaim => {
                reply(&election::proclaim(&self.server, context, decode(message)?).await?)
            }
            Method::Leader => {
                reply(&election::leader(&self.server, context, decode(message)?).await?)
            }
            Method::Resign => {
                reply(&election::resign(&self.server, context, decode(message)?).await?)
            }
            other => Err(other.misrouted()),
        }
    }
}

impl Deref for Services {
    type Target = ServerState;

    fn deref(&self) -> &ServerState {
        &self.server
    }
}

impl Service for Services {
    type Method = Method;

    fn route(&self, path: &str) -> Result<(Method, MethodKind), Status> {
        let method = Method::of_path(path)?;
        Ok((method, method.name().kind))
    }

    fn meter(&self, method: Method) -> Meter {
        Meter::start(&self.metrics, method as usize)
    }

    fn is_endless(&self, method: Method) -> bool {
        matches!(
            method,
            Method::Watch | Method::LeaseKeepAlive | Method::Observe | Method::HealthWatch
        )
    }

    fn request_room(&self) -> Option<&RequestRoom> {
        self.request_room.as_ref()
    }

    fn budget(&self) -> Option<&MemoryBudget> {
        self.engine.budget()
    }

    fn memory_of(&self, method: Method) -> CallMemory {
        admission::memory_of(method)
    }

    fn waits_for_others(&self, method: Method) -> bool {
        matches!(method, Method::Lock | Method::Campaign)
    }

    fn start_span(&self, method: Method, headers: &Fields) -> Option<Arc<CallSpan>> {
        self.metrics.spans.as_ref()?.begin(method.name(), headers)
    }

    async fn recognise(&self, context: &Context) {
        if authorize::lacks_token(self, context) {
            self.learn_of_logins().await;
        }
        if let Some(login) = context.peer.pending_login()
            && authorize::user_name(self, &authorize::credentials(self, context)).is_some()
        {
            login.succeed();
        }
    }

    fn rejected(&self, method: Method, context: &Context, status: &Status) {
        if let Some(auditor) = &self.auditor {
            auditor.rejected(method, context, status);
        }
    }

    async fn unary(
        &self,
        method: Method,
        context: Context,
        message: Bytes,
    ) -> Result<Payload, Status> {
        if authorize::lacks_token(self, &context) {
            self.learn_of_logins().await;
        }
        let Some(auditor) = &self.auditor else {
            let result = self.handle_unary(method, &context, message).await;
            return result.map_err(|status| self.audience.tell(status));
        };
        let handler = self.handle_unary(method, &context, message.clone());
        let result = Box::pin(auditor.unary(method, &context, message, handler)).await;
        result.map_err(|status| self.audience.tell(status))
    }

    async fn server_stream(
        &self,
        method: Method,
        context: Context,
        message: Bytes,
    ) -> Result<Messages, Status> {
        if authorize::lacks_token(self, &context) {
            self.learn_of_logins().await;
        }
        let Some(auditor) = &self.auditor else {
            let opened = self.handle_server_stream(method, &context, message).await;
            return self.audience.tell_stream(opened);
        };
        let handler = self.handle_server_stream(method, &context, message.clone());
        let opened = Box::pin(auditor.server_stream(method, &context, message, handler)).await;
        self.audience.tell_stream(opened)
    }

    fn bidirectional(
        &self,
        method: Method,
        context: Context,
        requests: Requests,
    ) -> Result<Messages, Status> {
        if !authorize::lacks_token(self, &context) {
            return self.audit_bidirectional(method, &context, requests);
        }

        let services = self.clone();
        let opening = async move {
            services.learn_of_logins().await;
            services.audit_bidirectional(method, &context, requests)
        };
        Ok(Box::pin(stream::once(opening).try_flatten()))
    }
}
