//! Reports what this host has loaded, or could not load. It neither loads nor wakes an account.

use std::time::Duration;

use account::AccountId;
use diagnosis::Asker;
use host::Resident;
use host::life::missing::{self, Missing};
use host::life::schedule::Task;
use services::Services;
use state::AlarmType;

use crate::api::Api;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::jobs::{self, MOVING};
use crate::model::{
    BackupReport, HostReport, ResidentReport, ResidentState, SpendingReport, StoreReport,
    Throttling,
};

/// The wait for the search for missing stores. A host that asks waits two seconds for the answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// `GET /v1/residents`
pub(crate) async fn list(call: Call) -> Result<Reply, ApiError> {
    let api = &call.api;
    let search = || missing::find(&api.life, Asker::Command, PATIENCE);
    let Some(name) = call.query("account") else {
        return Ok(Reply::json(&report(api, search().await, |_| true)));
    };

    // A host that has not yet heard of an account has not loaded it either.
    let account = api.host.catalogue().contents().account(name).cloned();
    let needs_store = account.as_deref().is_some_and(missing::needs_store);
    let missing = if needs_store { search().await } else { Vec::new() };
    let only = account.map(|account| account.id);
    Ok(Reply::json(&report(api, missing, |id| Some(id) == only)))
}

fn report(api: &Api, missing: Vec<Missing>, is_wanted: impl Fn(AccountId) -> bool) -> HostReport {
    let contents = api.host.catalogue().contents();
    let name = |id| contents.account_by_id(id).map(|it| it.name().to_string()).unwrap_or_default();

    let mut residents = Vec::new();
    for Missing { id, why } in missing.into_iter().filter(|it| is_wanted(it.id)) {
        residents.push(ResidentReport {
            id,
            name: name(id),
            state: ResidentState::Failed,
            failure: Some(why),
            obstacle: None,
            is_spare: false,
            memory: None,
            connections: 0,
            store: None,
            throttling: Throttling::default(),
        });
    }
    for resident in api.host.residents().iter().filter(|it| is_wanted(it.id)) {
        let mut report = describe_resident(resident, name(resident.id));
        if let Some(backend) = contents.account_by_id(resident.id).map(|it| &it.place.backend)
            && report.state == ResidentState::Serving
            && api.host.lacks_backend(backend)
        {
            report.obstacle = Some(format!("its backend {backend} does not answer"));
        }
        residents.push(report);
    }

    let mut all = api.life.jobs();
    all.retain(|job| job.id.is_some_and(&is_wanted));
    let journal_distance_seconds = api.host.journal_distance().as_ref().map(Duration::as_secs_f64);
    HostReport {
        host: api.host.name().to_owned(),
        residents,
        erasures: jobs::obstacles(&all, &[Task::Erasure]),
        moves: jobs::obstacles(&all, &MOVING),
        jobs: jobs::views(api.host.name(), &all),
        journal_distance_seconds,
    }
}

fn describe_resident(resident: &Resident, name: String) -> ResidentReport {
    let share = resident.share.stats();
    let mut report = ResidentReport {
        id: resident.id,
        name,
        state: ResidentState::Loading,
        failure: None,
        obstacle: None,
        is_spare: resident.is_spare,
        memory: None,
        connections: resident.connections as u64,
        store: None,
        throttling: Throttling {
            delayed: share.delayed,
            delay_seconds: share.delay.as_secs_f64(),
            waiting: share.waiting as u64,
            refused: share.refused,
        },
    };

    match &resident.state {
        host::ResidentState::Loading => {}
        host::ResidentState::Waiting(why) => report.obstacle = Some(why.clone()),
        host::ResidentState::Leaving => report.state = ResidentState::Leaving,
        host::ResidentState::Serving(door) => {
            report.state = ResidentState::Serving;
            report.memory = Some((&*resident.budget).into());
            report.store = Some(describe_store(door.services()));
        }
        host::ResidentState::Failed(why) => {
            report.state = ResidentState::Failed;
            report.failure = Some(why.clone());
        }
    }
    report
}

fn describe_store(services: &Services) -> StoreReport {
    let status = services.engine.status();
    let is_leader = status.leader == status.member;

    let kinds = [(AlarmType::NoSpace, "NOSPACE"), (AlarmType::Corrupt, "CORRUPT")];
    let raised = kinds.iter().filter(|(kind, _)| status.alarms.iter().any(|it| it.alarm == *kind));

    let archiver = if is_leader { services.archiver() } else { None };
    StoreReport {
        is_leader,
        lag_seconds: lag_seconds(services),
        revision: status.revision.0,
        keys: services.engine.view().len() as u64,
        size_bytes: status.in_use_bytes,
        alarms: raised.map(|(_, name)| (*name).to_owned()).collect(),
        backup: archiver.map(|archiver| BackupReport {
            revision: archiver.stats().archived.revision.0,
            lag_seconds: archiver.lag().as_secs_f64(),
            failure: archiver.last_error(),
        }),
        spending: spending(services),
    }
}

/// What this member has used of its backend, if that charges for each request.
pub(crate) fn spending(services: &Services) -> Option<SpendingReport> {
    services.journal()?.spending().map(|it| SpendingReport {
        requests: it.requests,
        request_units: it.units,
        request_units_per_second: it.units_per_second,
    })
}

/// How much later than the leader this member has a write.
pub(crate) fn lag_seconds(services: &Services) -> Option<f64> {
    let own = services.engine.status().member;
    let overview = services.engine.cluster().overview();
    Some(overview.into_iter().find(|standing| standing.member == own)?.lag?.as_secs_f64())
}
