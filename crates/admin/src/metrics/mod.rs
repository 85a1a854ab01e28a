//! The probes of a host, and its `/metrics`: the process, the service as this host sees it, and its
//! own accounts.
//!
//! A scrape asks no other host, because Prometheus scrapes those too.

mod accounts;
mod probes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use account::{Contents, Phase};
use config::grants::Access;
use diagnosis::Asker;
use host::life::schedule::Task;
use http::request::Parts;
use http::{HeaderMap, Method};
use observe::exposition::Exposition;
use observe::process::{self, Started};
use observe::series::{self, Series};

use crate::api::{Api, Backing};
use crate::call::Reply;
use crate::error::ApiError;
use crate::findings::{Facts, HOST_STATES, Observation, conclude, observe, off_the_runtime};
use crate::report::Diagnosis;
use crate::rights::Rights;

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Answers a request for the metrics or a probe; `None` for any other.
///
/// These are no routes of the API. Probes that were written for etcd have parameters such as
/// `?verbose`, which a route would refuse.
pub(crate) async fn page(
    backing: &Backing,
    rights: &Rights,
    head: &Parts,
) -> Option<Result<Reply, ApiError>> {
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return None;
    }

    let api = backing.present();
    Some(match head.uri.path() {
        "/metrics" => match rights.check(Access::Read, None) {
            Ok(()) => scrape(backing, head.headers.clone()).await,
            Err(refusal) => Err(refusal),
        },
        "/livez" => Ok(probes::livez()),
        "/readyz" => Ok(probes::readyz(api.as_deref()).await),
        "/health" => Ok(probes::health(api.as_deref()).await),
        _ => return None,
    })
}

async fn scrape(backing: &Backing, headers: HeaderMap) -> Result<Reply, ApiError> {
    let started = backing.started;
    let Some(api) = backing.present() else {
        let mut out = Exposition::default();
        diagnosis::expose_while_starting(&mut out);
        out.write(series::HOST_READY, 0);
        process::expose(&mut out, started);
        return Ok(Reply::text(CONTENT_TYPE, out.finish()));
    };

    let own = observe(&api, Asker::Scrape).await?;
    off_the_runtime(move || {
        let plain = Reply::text(CONTENT_TYPE, text(&api, &own, started));
        Reply { response: server::http::compress(&headers, plain.response), ..plain }
    })
    .await
}

fn text(api: &Api, own: &Observation, started: Started) -> String {
    let name = api.host.name();
    let contents = api.host.catalogue().contents();
    let answers = BTreeMap::from([(name.to_owned(), Ok(own.clone()))]);
    let diagnosis = conclude(&Facts::new(name, Arc::clone(&contents), answers), None);

    let mut out = Exposition::default();
    diagnosis::expose(&diagnosis.findings, &mut out);
    host(api, own, &mut out);
    // Until the catalogue is loaded, its zeros would be untrue.
    if contents.service.is_some() {
        service(name, &contents, &diagnosis, &mut out);
    }
    catalogue(api, &mut out);
    pool(api, &mut out);
    accounts::expose(&api.config.region, &contents, &diagnosis, &own.accounts, &mut out);
    accounts::expose_refusals(&contents, &own.refusals, &mut out);
    process::expose(&mut out, started);
    out.finish()
}

fn host(api: &Api, own: &Observation, out: &mut Exposition) {
    out.begin(series::BUILD_INFO);
    out.sample(series::BUILD_INFO, [env!("CARGO_PKG_VERSION")], 1);
    out.begin(series::HOST_INFO);
    out.sample(series::HOST_INFO, [api.host.name()], 1);
    out.write(series::HOST_READY, u8::from(own.is_ready));

    out.begin(series::HOST_REGION_INFO);
    let observer = api.config.is_observer.to_string();
    out.sample(series::HOST_REGION_INFO, [&api.config.region, &observer], 1);
    if let Some(distance) = own.journal_distance_seconds {
        out.write(series::HOST_JOURNAL_DISTANCE_SECONDS, distance);
    }

    let states = own.accounts.iter().map(|member| member.state.as_str());
    let all = ["loading", "serving", "leaving", "failed"];
    tally(series::HOST_ACCOUNTS, &all, states, out);

    let memory = api.host.memory();
    out.write(series::HOST_MEMORY_CLAIMED_BYTES, memory.claimed());
    if memory.has_limit() {
        out.write(series::HOST_MEMORY_ROOM_BYTES, memory.room());
    }

    out.begin(series::HOST_UPKEEP_ACCOUNTS);
    let jobs = api.life.jobs();
    for task in Task::OF_MEMBER {
        let accounts = jobs.iter().filter(|job| job.task == task).count();
        out.sample(series::HOST_UPKEEP_ACCOUNTS, [task.as_str()], accounts);
    }

    let counters = api.host.counters();
    out.write(series::HOST_LOADS_TOTAL, counters.loads.load(Relaxed));
    out.write(series::HOST_UNLOADS_TOTAL, counters.unloads.load(Relaxed));
    out.write(series::HOST_MOVES_TOTAL, counters.moves.load(Relaxed));
    out.write(series::HOST_FAILURES_TOTAL, counters.failures.load(Relaxed));
    out.write(series::HOST_FORWARDED_CONNECTIONS, counters.forwarded.load(Relaxed));
}

fn service(host: &str, contents: &Contents, diagnosis: &Diagnosis, out: &mut Exposition) {
    let states = diagnosis.hosts.iter().map(|host| host.state.as_str());
    tally(series::SERVICE_HOSTS, &HOST_STATES, states, out);

    let phases = contents.accounts().map(|account| match account.phase {
        Phase::Filling => "filling",
        Phase::Active => "active",
        Phase::Deleted { .. } => "deleted",
        Phase::Erasing => "erasing",
    });
    let all = ["filling", "active", "deleted", "erasing"];
    tally(series::SERVICE_ACCOUNTS, &all, phases, out);

    let placed = diagnosis.hosts.iter().find(|row| row.name == host).map_or(0, |row| row.placed);
    out.write(series::HOST_PLACED_ACCOUNTS, placed);
    out.write(series::CATALOGUE_REVISION, contents.revision);
    out.write(series::CATALOGUE_UNREADABLE_RECORDS, contents.unreadable.len());
}

fn catalogue(api: &Api, out: &mut Exposition) {
    let Some(door) = api.host.catalogue_door() else { return };
    let services = door.services();
    let status = services.engine.status();

    out.write(series::CATALOGUE_HAS_LEADER, u8::from(status.leader.0 != 0));
    out.write(series::CATALOGUE_SIZE_BYTES, status.in_use_bytes);
    services.metrics.encryption.expose(out);
    if let Some(archiver) = services.archiver() {
        diagnosis::expose_archive(&archiver, out);
    }
    if let Some(journal) = services.journal() {
        journal.expose(out);
    }
}

/// The sums over all backends that are a PostgreSQL.
fn pool(api: &Api, out: &mut Exposition) {
    let backends = api.site.backends();
    let pools = backends.addresses().into_keys().filter_map(|name| backends.pool(&name));
    let all = Vec::from_iter(pools.map(|pool| pool.stats()));
    if all.is_empty() {
        return;
    }

    out.write(series::POOL_CONNECTIONS, all.iter().map(|it| it.connections).sum::<u64>());
    out.write(series::POOL_RECONNECTS_TOTAL, all.iter().map(|it| it.reconnects).sum::<u64>());
    out.write(series::POOL_COMMITS_TOTAL, all.iter().map(|it| it.commits).sum::<u64>());
    out.write(series::POOL_APPENDS_TOTAL, all.iter().map(|it| it.appends).sum::<u64>());
    out.write(series::POOL_BARRIERS_TOTAL, all.iter().map(|it| it.barriers).sum::<u64>());
    out.write(series::POOL_READS_TOTAL, all.iter().map(|it| it.reads).sum::<u64>());
}

/// Writes a gauge with the label `state`: how often each of `states` occurs in `found`.
fn tally<'a>(
    series: Series<1>,
    states: &[&str],
    found: impl Iterator<Item = &'a str>,
    out: &mut Exposition,
) {
    let found: Vec<&str> = found.collect();
    out.begin(series);
    for state in states {
        let count = found.iter().filter(|other| *other == state).count();
        out.sample(series, [state], count);
    }
}
