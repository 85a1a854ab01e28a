//! Joins what the catalogue says of the backends with what each host sees, and begins a move.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use account::place::{DEFAULT, NEXT, shown};
use account::{Contents, Host, Phase, allotment, placement};
use config::backends::JournalAddress;
use futures::future::try_join_all;
use host::life::moves;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::model::{BackendList, BackendView, MoveRequest, MoveView, RelocationView};
use crate::api::Known;
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::jobs::{self, JobView, MOVING};
use crate::request::Request;

/// A backend would wait a minute for a database that does not answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an adoption waits for the other hosts to notice it, and the pause between two looks.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(5);
const NOTICE_PAUSE: Duration = Duration::from_millis(250);

/// What one host tells another.
#[derive(Serialize, Deserialize)]
struct OfHost {
    outages: BTreeMap<String, String>,
    moves: Vec<MoveView>,
}

/// `GET /v1/backends`
pub(crate) async fn list(call: Call) -> Result<Reply, ApiError> {
    let api = &call.api;
    let Known { contents, warning } = api.known().await?;
    let mut warnings = Vec::from_iter(warning);
    let mut moves = Vec::from_iter(out_of_reach(&contents));

    let addresses = api.site.backends().addresses();
    let occupancy = allotment::occupancy(&contents);
    let in_use = contents.accounts().flat_map(|account| account.place.all());
    let names: BTreeSet<&str> = addresses.keys().chain(in_use).map(|name| shown(name)).collect();
    let describe = |name: &str| {
        let taken = occupancy.get(name).copied().unwrap_or_default();
        let recorded = |host: &Host| Some((host.name.clone(), host.backends.get(name)?.clone()));
        BackendView {
            name: name.to_owned(),
            journal: addresses.get(name).cloned(),
            hosts: contents.hosts.values().filter_map(|host| recorded(host)).collect(),
            accounts: taken.accounts,
            used_bytes: taken.bytes,
            leftovers: allotment::leftovers(&contents, name)
                .map(|it| it.name().to_string())
                .collect(),
            capacity_bytes: api.site.backends().capacities().get(name).copied(),
            outages: BTreeMap::new(),
        }
    };
    let mut backends: Vec<_> = names.into_iter().map(describe).collect();

    for (host, answer) in api.ask_all::<OfHost>("/v1/backends/host").await {
        match answer {
            Ok(mut answer) => {
                moves.append(&mut answer.moves);
                for backend in &mut backends {
                    let outage = answer.outages.remove(&backend.name);
                    backend.outages.extend(outage.map(|why| (host.clone(), why)));
                }
            }
            Err(error) => warnings.push(error.message),
        }
    }

    let relocation = contents.relocation().map(|relocation| RelocationView {
        to: relocation.to.split('?').next().unwrap_or_default().to_owned(),
        moved: contents.accounts().filter(|account| account.place.backend == NEXT).count() as u64,
        remaining: allotment::awaited(&contents).count() as u64,
    });
    Ok(Reply::json(&BackendList { backends, relocation, moves, warnings }))
}

/// The accounts for which a relocation waits, and which no host can try to move.
fn out_of_reach(contents: &Contents) -> impl Iterator<Item = MoveView> {
    let awaited = allotment::awaited(contents).filter(|_| contents.relocation().is_some());
    awaited.filter_map(|account| {
        let obstacle = match account.phase {
            Phase::Filling => {
                "it is being filled: finish its branch, restore or import, or erase it"
            }
            Phase::Erasing => "it is being erased",
            _ if placement::hosts(contents, account).is_empty() => "no host of its regions runs",
            _ => return None,
        };
        let account = Some(account.name().to_string());
        Some(MoveView {
            account,
            done_bytes: 0,
            total_bytes: 0,
            obstacle: Some(obstacle.to_owned()),
        })
    })
}

/// `GET /v1/backends/host`
pub(crate) async fn of_host(call: Call) -> Result<Reply, ApiError> {
    let api = &call.api;
    let mut moving = api.life.jobs();
    moving.retain(|job| MOVING.contains(&job.task));
    let view = |JobView { account, done_bytes, total_bytes, obstacle, .. }| MoveView {
        account,
        done_bytes,
        total_bytes,
        obstacle,
    };
    let moves = jobs::views(api.host.name(), &moving).into_iter().map(view).collect();
    Ok(Reply::json(&OfHost { outages: api.site.backends().outages(), moves }))
}

/// `POST /v1/backends/{name}/adopt`
pub(crate) async fn adopt(call: Call) -> Result<Reply, ApiError> {
    let (api, backend) = (&call.api, call.name());
    check_no_host_has_another(&*api.fresh().await?, &api.site.backends().addresses(), backend)?;
    let adopted = timeout(PREPARE_TIMEOUT, api.site.backends().adopt(backend)).await;
    let late =
        |_| ApiError::unavailable(format!("{backend} has not answered within {PREPARE_TIMEOUT:?}"));
    adopted.map_err(late)?.map_err(|why| ApiError::conflict(why.to_string()))?;
    tracing::warn!(backend, by = %call.caller, "gave a backend another database");

    // The other hosts go on asking for the adoption until their next check.
    let all_have_noticed = async {
        loop {
            let answers = api.ask_all::<OfHost>("/v1/backends/host").await;
            let mut answers = answers.into_values().flatten();
            if answers.all(|answer| !answer.outages.contains_key(backend)) {
                return;
            }
            sleep(NOTICE_PAUSE).await;
        }
    };
    drop(timeout(NOTICE_TIMEOUT, all_have_noticed).await);
    list(call).await
}

/// A host with another address would go on writing there, and one that is down without having
/// stopped in order may be only frozen or cut off. The hosts of another catalogue do not count,
/// which a copy of a service has among its own.
fn check_no_host_has_another(
    contents: &Contents,
    own: &BTreeMap<String, String>,
    backend: &str,
) -> Result<(), ApiError> {
    let Some(wanted) = own.get(backend) else { return Ok(()) };
    for host in contents.hosts.values().filter(|it| it.backends.get(DEFAULT) == own.get(DEFAULT)) {
        let Some(other) = host.backends.get(backend).filter(|it| *it != wanted) else { continue };
        let name = &host.name;
        if host.is_running() {
            return Err(ApiError::conflict(format!(
                "the host {name} has {other} as the backend {backend}, and not {wanted}: give all \
                 hosts the same file of --backends"
            )));
        }
        if contents.load_of(host).is_some() {
            return Err(ApiError::conflict(format!(
                "the host {name} has not stopped in order, and what it may still write to {other} \
                 would be lost. First make sure that its process has ended. Then start it with the \
                 new file of --backends, or run 'meridian host forget {name}'"
            )));
        }
    }
    Ok(())
}

/// `POST /v1/move`
pub(crate) async fn relocate(call: Call) -> Result<Reply, ApiError> {
    let mut request: MoveRequest = call.json()?;
    let target = target(&request)?;
    let api = &call.api;
    // The other hosts only test the new target.
    let is_target_lost = std::mem::take(&mut request.target_lost);

    let prepare_all = async {
        let contents = api.host.catalogue().contents();
        let prepare = async |host: &str| {
            let asked =
                Request::post("/v1/move/prepare").json(&request).within(2 * PREPARE_TIMEOUT);
            api.ask::<IgnoredAny>(host, asked).await.map_err(|error| {
                let message = format!("nothing has moved, because of the host {host}: {error}");
                ApiError { message, ..error }
            })
        };
        let running = contents.hosts.values().filter(|host| host.is_running());
        let asked: Vec<_> = running.map(|host| prepare(&host.name)).collect();
        try_join_all(asked).await.map(drop)
    };
    if is_target_lost {
        moves::replace_target(&api.life, &target, prepare_all).await?;
    } else {
        moves::begin(&api.life, &target, prepare_all).await?;
    }

    tracing::info!(to = %target, by = %call.caller, "asked for a move of the service");
    list(call).await
}

/// `POST /v1/move/prepare`
pub(crate) async fn prepare(call: Call) -> Result<Reply, ApiError> {
    let target = target(&call.json()?)?;
    timeout(PREPARE_TIMEOUT, moves::prepare(&call.api.life, &target)).await.map_err(|_| {
        ApiError::unavailable(format!("{target} has not answered within {PREPARE_TIMEOUT:?}"))
    })??;
    Ok(Reply::json(&serde_json::Map::new()))
}

fn target(request: &MoveRequest) -> Result<JournalAddress, ApiError> {
    JournalAddress::parse("to=", &request.to).map_err(|why| ApiError::invalid(why.to_string()))
}
