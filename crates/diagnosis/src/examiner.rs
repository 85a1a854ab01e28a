//! The one source of a running member's diagnosis.
//!
//! Facts that the member has in memory are read anew for every answer. Those that take a request or
//! a thread are [`Cached`]: the files, the database, the backends' certificates, the other members,
//! a linearizable read and the usage report. Askers differ only in how old such a fact may be and
//! how long they wait for it. They share the caches, so what one has fetched, the others see.
//! `docs/reference/findings.md` has the ages.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use boxed::boxed;
use config::Config;
use journal::remote::Outage;
use observe::connections::Presented;
use observe::journal::SharedJournal;
use observe::usage::Report;
use tokio::time::Instant;
use wire::doctor::{Diagnosis, Finding, Summary, WentBack};
use wire::grpc::Limit;

use crate::asker::{Asker, PATIENCE};
use crate::cached::Cached;
use crate::clock::now_ms;
use crate::facts::{Backend, Database, Facts, Files, Read, Runtime, Settings, Share};
use crate::gather::{self, Inspect, Running};
use crate::peers::{Peers, Position, Survey};
use crate::recent::{Recent, Totals};
use crate::visitors::{MAX_CLIENT_CERTIFICATES, Visitors};
use crate::went_back::Rollbacks;
use crate::{rules, summary};

/// What a member has around it.
pub struct Surroundings {
    /// Names its files and its database.
    pub config: Arc<Config>,
    /// Looks at its database.
    pub inspect: Inspect,
    /// Reaches the other members.
    pub peers: Arc<dyn Peers>,
    /// The connections that its listeners accept at a time.
    pub max_connections: usize,
    /// The file system of a server's own files; `None` for a member of a host.
    pub disk: Option<Arc<dyn journal::file::Disk>>,
}

/// Examines one member. It does nothing while nobody asks, and its tasks end when it is dropped.
///
/// The default has no [`Surroundings`], and examines only what the member has in memory.
#[derive(Default)]
pub struct Examiner {
    /// Replaced when the journal moves.
    surroundings: parking_lot::RwLock<Option<Arc<Surroundings>>>,
    /// Present for the member of an account, which has no surroundings.
    account: Option<Settings>,
    /// The way from such a member to its leader, which knows the state of the backup.
    to_leader: Option<Arc<dyn Peers>>,
    files: Cached<Files>,
    database: Cached<Option<Arc<Database>>>,
    shown: Cached<Vec<Finding>>,
    survey: Cached<Survey>,
    read: Cached<Read>,
    usage: Cached<Arc<Report>>,
    recent: Recent,
    rollbacks: Rollbacks,
    visitors: Visitors,
    /// The journal had an outage when it was last looked at.
    had_outage: AtomicBool,
}

impl Examiner {
    /// An examiner that also looks at files, database and other members.
    #[must_use]
    pub fn new(surroundings: Surroundings) -> Self {
        let examiner = Self::default();
        examiner.set_surroundings(surroundings);
        examiner
    }

    /// Goes on with other settings, after the journal has moved.
    pub fn set_surroundings(&self, surroundings: Surroundings) {
        *self.surroundings.write() = Some(Arc::new(surroundings));
    }

    fn surroundings(&self) -> Option<Arc<Surroundings>> {
        self.surroundings.read().clone()
    }

    /// An examiner for the member of the account `name`, on a host with this `config`.
    ///
    /// Files and database are the host's, which examines them once for all of its accounts. An
    /// account's clients can ask for a diagnosis, so it does not name their places either.
    #[must_use]
    pub fn of_account(config: &Config, name: &str, peers: Arc<dyn Peers>) -> Self {
        let host = gather::settings(config);
        let settings = Settings {
            backend: host.backend,
            archive: host.archive.map(|_| String::new()),
            region: host.region,
            account: Some(name.to_owned()),
            ..Settings::default()
        };
        Self { account: Some(settings), to_leader: Some(peers), ..Self::default() }
    }

    /// Returns the findings, the members and the summary. Takes 2.5 s at most, and 0.1 s for a
    /// scrape.
    #[boxed]
    pub async fn examine(&self, member: &Running<'_>, asker: Asker) -> Diagnosis {
        let started_ms = now_ms();
        let settings = self.settings();

        let has_outage = self.outage(member).is_some();
        let (files, database, shown, survey, read, usage, went_back) = tokio::join!(
            self.files(asker),
            self.database(settings.backend, asker, has_outage),
            self.shown(asker),
            self.survey(member, &settings, asker),
            self.read(member, asker, has_outage),
            self.usage(member, asker, has_outage),
            self.rollbacks.last(member, settings.account.clone(), asker),
        );

        // The quick facts come after the wait, in which an outage may have become plain.
        let runtime = self.runtime(member, survey, read, usage);
        let outside = Outside { files, database, shown, went_back };
        conclude(member, settings, outside, runtime, started_ms)
    }

    /// The diagnosis from what the member has in memory. It makes no request and does not wait, so
    /// a host can take it of a thousand members, and those that rest go on resting.
    pub fn glance(&self, member: &Running<'_>) -> Diagnosis {
        let usage = member.metrics.usage.latest().unwrap_or_default();
        let runtime = self.runtime(member, Arc::default(), Ok(Duration::ZERO), usage);
        conclude(member, self.settings(), Outside::default(), runtime, now_ms())
    }

    /// Notes the totals of the journal's requests, so that a later examination can tell the recent
    /// ones from the rest. Call it every few seconds while the member is in use.
    pub fn sample(&self, member: &Running<'_>) {
        self.recent.update(|| totals(member));
    }

    /// Notes the certificate of a client that has connected. An account's member is unloaded soon
    /// after its last client, so there the host remembers it.
    pub fn note_client(&self, certificate: &Presented) {
        if self.account.is_none() {
            self.visitors.note(certificate, now_ms() / 1000);
        }
    }

    /// The certificates of the connected clients, and of those that have come and gone.
    fn client_certificates(&self, member: &Running<'_>) -> Vec<Presented> {
        let mut all = member.metrics.connections.first_to_expire(MAX_CLIENT_CERTIFICATES);
        all.extend(self.visitors.recent(now_ms() / 1000));
        all.sort();
        all.dedup();
        all
    }

    fn settings(&self) -> Settings {
        match self.surroundings() {
            Some(surroundings) => gather::settings(&surroundings.config),
            None => self.account.clone().unwrap_or_default(),
        }
    }

    /// The journal's present outage. When one has ended, its consequences are forgotten, so that
    /// they do not appear as problems of their own.
    fn outage(&self, member: &Running<'_>) -> Option<Outage> {
        let outage = member.journal.as_deref().and_then(SharedJournal::outage);
        if self.had_outage.swap(outage.is_some(), Relaxed) && outage.is_none() {
            self.database.forget();
            self.read.forget();
            member.metrics.limits.forget(Limit::Queue);
        }
        outage
    }

    async fn files(&self, asker: Asker) -> Option<Arc<Files>> {
        let Surroundings { config, disk, .. } = &*self.surroundings()?;
        let fetch = || gather::files(Arc::clone(config), disk.clone());
        let reading = self.files.get(|_| Duration::ZERO, asker.patience(), fetch).await;
        match reading.pending {
            Some(waited) if waited >= PATIENCE => Some(Arc::new(gather::unanswered_files(waited))),
            _ => reading.value,
        }
    }

    /// An inspection opens connections to PostgreSQL, and costs request units on Cosmos DB. So it
    /// is rare, except while it shows a problem that somebody may be mending.
    async fn database(
        &self,
        backend: Backend,
        asker: Asker,
        has_outage: bool,
    ) -> Option<Arc<Database>> {
        let surroundings = self.surroundings()?;
        let max_age = |last: &Option<Arc<Database>>| {
            let has_problem = has_outage || last.as_deref().is_some_and(rules::has_problem);
            match (backend, has_problem) {
                (Backend::Postgres, false) => asker.max_age(1, 60),
                (Backend::Postgres, true) => asker.max_age(1, 5),
                (Backend::Cosmos, false) => asker.max_age(5, 600),
                (Backend::Cosmos, true) => asker.max_age(5, 60),
                (Backend::File | Backend::Bucket, _) => Duration::MAX,
            }
        };
        let fetch = || {
            let config = Arc::clone(&surroundings.config);
            let inspect = surroundings.inspect;
            async move { gather::database(inspect, &config, None).await.map(Arc::new) }
        };

        // A person waits even in an outage, because the inspection may find its cause.
        let is_hopeless = has_outage && asker == Asker::Scrape;
        let patience = if is_hopeless { Duration::ZERO } else { asker.patience() };
        self.database.get(max_age, patience, fetch).await.value.as_deref()?.clone()
    }

    async fn shown(&self, asker: Asker) -> Option<Arc<Vec<Finding>>> {
        let surroundings = self.surroundings()?;
        let fetch =
            || async move { (surroundings.inspect.certificates)(&surroundings.config).await };
        self.shown.get(|_| asker.max_age(1, 60), asker.patience(), fetch).await.value
    }

    async fn survey(&self, member: &Running<'_>, settings: &Settings, asker: Asker) -> Arc<Survey> {
        let peers = self.surroundings().map(|it| Arc::clone(&it.peers));
        let (Some(peers), Some(_)) = (peers.or_else(|| self.to_leader.clone()), &member.journal)
        else {
            return Arc::default();
        };
        let fetch = || {
            let peers = Arc::clone(&peers);
            let status = member.engine.status();
            let own_urls = settings.peer_urls.clone();
            let is_account = settings.is_account();
            async move {
                match is_account {
                    true => Survey::of_leader(&*peers, &status).await,
                    false => Survey::take(&*peers, &status, &own_urls).await,
                }
            }
        };
        let reading = self.survey.get(|_| asker.max_age(0, 2), asker.patience(), fetch).await;
        reading.value.unwrap_or_default()
    }

    async fn read(&self, member: &Running<'_>, asker: Asker, has_outage: bool) -> Read {
        // The member's own requests show when the outage ends, and a read could only wait for that.
        if has_outage {
            return Ok(Duration::ZERO);
        }

        let max_age = |last: &Read| match last {
            Ok(took) if *took < rules::SLOW_READ => asker.max_age(0, 5),
            _ => Duration::ZERO,
        };
        let fetch = || {
            let engine = member.engine.clone();
            async move {
                let began = Instant::now();
                engine.linearizable_view().await.map(|_| began.elapsed())
            }
        };
        let reading = self.read.get(max_age, asker.patience(), fetch).await;

        let last = reading.value.as_deref().cloned().unwrap_or(Ok(Duration::ZERO));
        last.map(|took| took.max(reading.pending.unwrap_or_default()))
    }

    async fn usage(&self, member: &Running<'_>, asker: Asker, has_outage: bool) -> Arc<Report> {
        let fetch = || {
            let engine = member.engine.clone();
            let metrics = Arc::clone(member.metrics);
            async move { metrics.usage.report(&engine).await }
        };
        let patience = if has_outage { Duration::ZERO } else { asker.patience() };
        let reading = self.usage.get(|_| asker.max_age(0, 30), patience, fetch).await;
        reading.value.as_deref().cloned().unwrap_or_default()
    }

    fn runtime(
        &self,
        member: &Running<'_>,
        survey: Arc<Survey>,
        read: Read,
        usage: Arc<Report>,
    ) -> Runtime {
        let Running { engine, metrics, .. } = *member;
        let status = engine.status();
        let standings = engine.cluster().overview();
        let view = engine.view();
        let archiver = member.archiver.upgrade();
        let connections = self.surroundings().map(|surroundings| Share {
            used: metrics.connections.count() as u64,
            limit: surroundings.max_connections as u64,
        });

        Runtime {
            position: Position::of(&status, &standings, archiver.as_deref()),
            status,
            survey,
            standings,
            level: engine.cluster().level(),
            is_stopping: engine.stopping(),
            diverged: engine.diverged().map(str::to_owned),
            outage: self.outage(member),
            read,
            recent: self.recent.update(|| totals(member)),
            live_bytes: view.sizes().live,
            was_compacted: view.compact_revision().0 > 0,
            limits: metrics.limits.recent(),
            write_wait: engine.longest_write_wait(),
            connections,
            client_certificates: self.client_certificates(member),
            slow_watchers: engine.hub().counts().slow_watchers,
            audit_blocked: (member.audit_blocked)(),
            archive_error: archiver.and_then(|archiver| archiver.last_error()),
            encryption_problems: metrics.encryption.problems(),
            rotating: metrics.encryption.rotating(),
            usage,
        }
    }
}

/// What is known of a member's surroundings.
#[derive(Default)]
struct Outside {
    files: Option<Arc<Files>>,
    database: Option<Arc<Database>>,
    shown: Option<Arc<Vec<Finding>>>,
    went_back: Option<WentBack>,
}

fn conclude(
    member: &Running<'_>,
    settings: Settings,
    Outside { files, database, shown, went_back }: Outside,
    runtime: Runtime,
    started_ms: i64,
) -> Diagnosis {
    let members = summary::members(member, &settings, &runtime);
    let summary = Summary { went_back, ..summary::summary(member, &settings, &runtime) };
    let name = member.name.to_owned();
    let member_id = runtime.status.member.0;
    let version = runtime.position.version.clone();
    let runtime = Some(runtime);
    let facts = Facts { name, now: now_ms() / 1000, settings, files, database, shown, runtime };
    Diagnosis {
        findings: rules::evaluate(&facts),
        cluster_id: member.cluster_id,
        member_id,
        name: facts.name,
        version,
        started_ms,
        finished_ms: now_ms(),
        members,
        summary: Some(summary),
    }
}

fn totals(member: &Running<'_>) -> Totals {
    let appends = member.metrics.store.appends();
    Totals {
        appends: appends.count(),
        append_seconds: appends.sum(),
        throttled_requests: member.journal.as_deref().map_or(0, SharedJournal::throttled_requests),
    }
}
