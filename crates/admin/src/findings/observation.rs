//! What one host can tell of itself and of the accounts that it has loaded.
//!
//! Hosts of different releases send each other an [`Observation`], so a new field needs a default.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use account::AccountId;
use diagnosis::{Asker, Findings, Owner, check_possible_loss, complete_subject};
use futures::future::join_all;
use host::life::missing::{self, Missing};
use host::life::schedule::{Interruption, JobStatus, Task};
use host::{Refused, Resident};
use serde::{Deserialize, Serialize};
use server::hosted::StoreName;
use storage::values::Pressure;
use tokio::time::{Instant, timeout};
use wire::doctor::{Diagnosis, Finding};

use crate::api::Api;
use crate::certificates;
use crate::error::ApiError;
use crate::jobs::{self, JobView, MOVING};
use crate::model::{MemoryUse, ResidentState, SpendingReport};
use crate::report::{Backend, Detail, Use};
use crate::residents::{lag_seconds, spending};

/// How long a backend that is unavailable gets to show that it is empty.
const BACKEND_PATIENCE: Duration = Duration::from_secs(1);

/// One host at one moment.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observation {
    pub(crate) is_ready: bool,
    /// The catalogue's journal has refused a write of this host for lack of room.
    #[serde(default)]
    pub(crate) journal_is_full: bool,
    /// `None` while the catalogue's member has not started.
    pub(crate) catalogue: Option<CatalogueMember>,
    /// An account whose store is missing counts as a member that has failed.
    pub(crate) accounts: Vec<Loaded>,
    /// What holds up each of its erasures that has failed or is slow.
    #[serde(default)]
    pub(crate) erasures: BTreeMap<AccountId, String>,
    #[serde(default)]
    pub(crate) journal_distance_seconds: Option<f64>,
    /// The names of the hosts that it reaches only through another.
    #[serde(default)]
    pub(crate) bypassed: Vec<String>,
    /// The accounts whose declared memory the host has not reserved.
    #[serde(default)]
    pub(crate) unreserved: BTreeSet<AccountId>,
    /// The names of its accounts that the backend alone could not load.
    #[serde(default)]
    pub(crate) stranded: Vec<String>,
    /// True until the host has checked whether the backend alone could load each of its accounts.
    #[serde(default)]
    pub(crate) may_have_more_stranded: bool,
    /// The names of its accounts whose backup is missing or outdated.
    #[serde(default)]
    pub(crate) without_backup: Vec<String>,
    /// The names of its accounts that have clear text, although the service has a key.
    #[serde(default)]
    pub(crate) unencrypted: Vec<String>,
    /// The names of its accounts that have waited a whole interval for their restore test.
    #[serde(default)]
    pub(crate) untested: Vec<String>,
    /// Why it could not look after each of these accounts.
    #[serde(default)]
    pub(crate) upkeep_failures: BTreeMap<AccountId, String>,
    /// What was left unfinished in its accounts.
    #[serde(default)]
    pub(crate) interruptions: BTreeMap<AccountId, Interruption>,
    /// The clients of any account that it has lately refused.
    #[serde(default)]
    pub(crate) refusals: Vec<Refused>,
    /// The backends that do not answer it, each with the reason.
    #[serde(default)]
    pub(crate) outages: BTreeMap<String, String>,
    /// The names of those among them whose database answers, but lacks what the host has seen.
    #[serde(default)]
    pub(crate) outdated_backends: Vec<String>,
    /// The names of those among them whose database answers, but is empty.
    #[serde(default)]
    pub(crate) emptied_backends: Vec<String>,
    /// What holds up each move that it has failed at, by the name of the store.
    #[serde(default)]
    pub(crate) moves: BTreeMap<String, String>,
    /// Its jobs that run or are overdue.
    #[serde(default)]
    pub(crate) jobs: Vec<JobView>,
    /// The findings about its certificates that the catalogue's member does not know.
    #[serde(default)]
    pub(crate) certificates: Vec<Finding>,
    /// The findings about the certificates that the clients of any account have lately shown it.
    #[serde(default)]
    pub(crate) visitors: Vec<(AccountId, Finding)>,
    /// The findings about possible losses that members of accounts have left behind.
    #[serde(default)]
    pub(crate) possible_losses: Vec<Finding>,
    /// The folders that have entries which the database has lost, unless their account is among
    /// those that have failed.
    #[serde(default)]
    pub(crate) diverged_folders: BTreeMap<AccountId, String>,
}

/// The host's member of the catalogue, which also examines its disk, certificates and database.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CatalogueMember {
    /// It can make a linearizable read.
    pub(crate) is_current: bool,
    pub(crate) backend: Backend,
    /// The service's keys encrypt only the catalogue, so this member knows all that needs them.
    #[serde(default)]
    pub(crate) encryption: Vec<Detail>,
    /// In the member's own words.
    pub(crate) findings: Vec<Finding>,
}

/// The host's member of an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Loaded {
    pub(crate) id: AccountId,
    pub(crate) state: ResidentState,
    /// Why it has failed.
    pub(crate) failure: Option<String>,
    /// Why it is not admitted yet.
    #[serde(default)]
    pub(crate) obstacle: Option<String>,
    /// Present while it serves.
    #[serde(default)]
    pub(crate) memory: Option<MemoryUse>,
    /// Its writes wait, because its backup would grow too fast.
    #[serde(default)]
    pub(crate) writes_too_much: bool,
    /// Present while it serves.
    pub(crate) usage: Option<Use>,
    #[serde(default)]
    pub(crate) is_leader: bool,
    /// How much later than the leader it has a write.
    #[serde(default)]
    pub(crate) lag_seconds: Option<f64>,
    #[serde(default)]
    pub(crate) spending: Option<SpendingReport>,
    /// For how long its requests have been delayed without a pause.
    pub(crate) throttled_seconds: u64,
    /// Its keys fill the memory that it may have.
    #[serde(default)]
    pub(crate) has_too_many_keys: bool,
    /// In the member's own words.
    pub(crate) findings: Vec<Finding>,
}

impl Observation {
    /// Completes the findings that a host of an earlier release has sent.
    pub(super) fn completed(mut self) -> Self {
        let of_catalogue = self.catalogue.iter_mut().flat_map(|member| &mut member.findings);
        let of_accounts = self.accounts.iter_mut().flat_map(|member| &mut member.findings);
        let of_visitors = self.visitors.iter_mut().map(|(_, finding)| finding);
        let all = of_catalogue.chain(of_accounts).chain(of_visitors).chain(&mut self.certificates);
        all.for_each(complete_subject);
        self
    }
}

/// Looks at this host. Only the catalogue's member, the search for missing stores and the look at
/// unavailable backends make requests for it. `asker` limits the wait for those, and for the
/// surveys of checkpoints that follow the host's start.
pub(crate) async fn observe(api: &Arc<Api>, asker: Asker) -> Result<Observation, ApiError> {
    let backends = api.site.backends();
    let outages = backends.outages();
    let examine = async {
        let door = api.host.catalogue_door()?;
        Some(catalogue_member(api, door.services().diagnose(asker).await))
    };
    let (catalogue, mut missing, own_certificates, emptied_backends, knows_stranded) = tokio::join!(
        examine,
        missing::find(&api.life, asker, asker.patience()),
        api.certificates.examine(&api.site, asker),
        emptied_backends(api, &outages, asker),
        api.life.has_checked_checkpoints(asker.patience()),
    );
    let is_current = catalogue.as_ref().is_some_and(|member| member.is_current);
    let is_ready = is_current && api.host.is_serving() && !api.host.lacks_registration();
    let door = api.host.catalogue_door();
    let journal_is_full = door.is_some_and(|it| it.services().engine.status().journal_is_full);

    let residents = api.host.residents();
    let mut accounts: Vec<Loaded> =
        off_the_runtime(move || residents.iter().map(loaded).collect()).await?;

    // A client may have come during the examination, and an account has one member on a host.
    missing.retain(|it| accounts.iter().all(|member| member.id != it.id));
    accounts.extend(missing.into_iter().map(failed));

    let all = api.life.jobs();
    let name = |job: &JobStatus| job.account.as_ref().map(ToString::to_string);
    let of_task = |task| all.iter().filter(move |job| job.task == task);
    let due = |task| of_task(task).filter_map(name).collect();
    let test_interval = api.config.archive.as_ref().and_then(|archive| archive.proof_interval);
    let untested = of_task(Task::RestoreTest).filter(|job| Some(job.age) >= test_interval);
    let moves = MOVING.into_iter().flat_map(of_task).filter_map(|job| {
        Some((name(job).unwrap_or_else(|| "the catalogue".to_owned()), job.obstacle.clone()?))
    });
    let is_outdated = |name: &&String| backends.refusal(name).is_some();
    Ok(Observation {
        moves: moves.collect(),
        jobs: jobs::views(api.host.name(), &all),
        certificates: own_certificates,
        visitors: certificates::of_visitors(&api.host),
        possible_losses: possible_losses(api),
        diverged_folders: diverged_folders(api, &accounts),
        outdated_backends: outages.keys().filter(is_outdated).cloned().collect(),
        outages,
        emptied_backends,
        is_ready,
        journal_is_full,
        catalogue,
        accounts,
        erasures: jobs::obstacles(&all, &[Task::Erasure]),
        refusals: api.host.counters().refusals.recent(Instant::now()),
        bypassed: api.host.bypassed(),
        unreserved: api.host.unreserved().into_iter().collect(),
        stranded: due(Task::Checkpoint),
        may_have_more_stranded: !knows_stranded,
        without_backup: due(Task::Backup),
        unencrypted: due(Task::Encryption),
        untested: untested.filter_map(name).collect(),
        upkeep_failures: jobs::obstacles(&all, &Task::OF_MEMBER),
        interruptions: api.life.interruptions(),
        journal_distance_seconds: api.host.journal_distance().map(|it| it.as_secs_f64()),
    })
}

/// The answer changes only the words of a finding, so a scrape does without it.
async fn emptied_backends(
    api: &Api,
    outages: &BTreeMap<String, String>,
    asker: Asker,
) -> Vec<String> {
    if asker == Asker::Scrape {
        return Vec::new();
    }
    let backends = api.site.backends();
    let if_emptied = async |name: String| {
        let is_emptied = timeout(BACKEND_PATIENCE, backends.is_emptied(&name)).await;
        (is_emptied == Ok(true)).then_some(name)
    };
    join_all(outages.keys().cloned().map(if_emptied)).await.into_iter().flatten().collect()
}

fn diverged_folders(api: &Api, members: &[Loaded]) -> BTreeMap<AccountId, String> {
    let has_failed = |id| members.iter().any(|it| it.id == id && it.failure.is_some());
    let folder = |store| match store {
        StoreName::Account(id) if !has_failed(AccountId(id)) => {
            Some((AccountId(id), api.site.folder(store).display().to_string()))
        }
        _ => None,
    };
    api.site.diverged_stores().into_iter().filter_map(folder).collect()
}

fn possible_losses(api: &Api) -> Vec<Finding> {
    let contents = api.host.catalogue().contents();
    let has_archive = api.config.archive.is_some();
    let now = diagnosis::now_ms() / 1000;

    let mut out = Findings::default();
    for (id, loss) in &*api.host.counters().possible_losses.lock() {
        let Some(account) = contents.account_by_id(*id) else { continue };
        let name = account.name().as_str();
        check_possible_loss(loss, Some(name), has_archive, now, out.of(Owner::Account(name)));
    }
    out.all
}

/// Runs work that grows with the number of accounts where it holds up no connection.
pub(crate) async fn off_the_runtime<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|_| ApiError::internal("the examination has failed; the host's log says why"))
}

fn catalogue_member(api: &Api, found: Diagnosis) -> CatalogueMember {
    let summary = found.summary.unwrap_or_default();
    let journal = summary.journal.unwrap_or_default();
    let backend = Backend {
        journal: journal.backend,
        place: if api.host.is_shared() {
            journal.place
        } else {
            api.config.data_dir.display().to_string()
        },
        // The member's own place is a folder of the archive.
        archive: api.config.archive.as_ref().map(|archive| archive.url.to_string()),
        is_encrypted: api.host.is_encrypted(),
    };
    let details = summary.encryption.into_iter();
    let encryption = details.map(|it| Detail { name: it.name, text: it.text }).collect();
    CatalogueMember { is_current: summary.ready, backend, encryption, findings: found.findings }
}

fn failed(Missing { id, why }: Missing) -> Loaded {
    Loaded {
        id,
        state: ResidentState::Failed,
        failure: Some(why),
        obstacle: None,
        memory: None,
        writes_too_much: false,
        usage: None,
        is_leader: false,
        lag_seconds: None,
        spending: None,
        throttled_seconds: 0,
        has_too_many_keys: false,
        findings: Vec::new(),
    }
}

fn loaded(resident: &Resident) -> Loaded {
    let share = resident.share.stats();
    let without_store = |state| Loaded {
        id: resident.id,
        state,
        failure: None,
        obstacle: None,
        memory: None,
        writes_too_much: false,
        usage: None,
        is_leader: false,
        lag_seconds: None,
        spending: None,
        throttled_seconds: share.throttled_for.as_secs(),
        has_too_many_keys: false,
        findings: Vec::new(),
    };
    let services = match &resident.state {
        host::ResidentState::Serving(door) => door.services(),
        host::ResidentState::Loading => return without_store(ResidentState::Loading),
        host::ResidentState::Waiting(why) => {
            return Loaded { obstacle: Some(why.clone()), ..without_store(ResidentState::Loading) };
        }
        host::ResidentState::Leaving => return without_store(ResidentState::Leaving),
        host::ResidentState::Failed(why) => {
            return Loaded { failure: Some(why.clone()), ..without_store(ResidentState::Failed) };
        }
    };

    let status = services.engine.status();
    let found = services.glance();
    let summary = found.summary.unwrap_or_default();
    let calls = services.metrics.totals();
    let usage = Use {
        size_bytes: summary.size_bytes,
        keys: summary.keys,
        revision: summary.revision,
        connections: resident.connections as u64,
        watchers: services.engine.hub().counts().watchers as u64,
        requests: calls.started,
        errors: calls.errors,
        delayed_requests: share.delayed,
        delay_seconds: share.delay.as_secs_f64(),
        archive_lag_seconds: summary.backup.and_then(|backup| backup.lag_seconds),
    };
    Loaded {
        usage: Some(usage),
        memory: Some((&*resident.budget).into()),
        writes_too_much: resident.share.writes_too_much(),
        is_leader: status.leader == status.member,
        lag_seconds: lag_seconds(services),
        spending: spending(services),
        has_too_many_keys: matches!(status.values.pressure, Pressure::TooManyKeys),
        findings: found.findings,
        ..without_store(ResidentState::Serving)
    }
}
