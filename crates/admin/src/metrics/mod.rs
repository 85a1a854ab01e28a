//! The probes of a host, and its `/metrics`: the process, the service as this host sees it, and its
//! own accounts.
//!
//! A scrape asks no other host, because Prometheus scrapes those too.

mod accounts;
mod probes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use account::{Contents, Phase};
use diagnosis::Asker;
use host::life::agenda::Task;
use http::request::Parts;
use http::{HeaderMap, Method};
use observe::exposition::Exposition;
use observe::exposition::Type::{Counter, Gauge};
use observe::process::{self, Started};

use crate::api::{Api, Backing};
use crate::call::Reply;
use crate::error::ApiError;
use crate::findings::{Facts, HOST_STATES, Observation, conclude, observe, off_the_runtime};
use crate::report::Diagnosis;

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const READY_HELP: &str = "1 if /readyz succeeds.";

/// Answers a request for the metrics or a probe; `None` for any other.
///
/// These are no routes of the API. Probes that were written for etcd have parameters such as
/// `?verbose`, which a route would refuse.
pub(crate) async fn page(backing: &Backing, head: &Parts) -> Option<Result<Reply, ApiError>> {
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return None;
    }

    let api = backing.present();
    let host = api.as_ref().map(|api| &api.host);
    Some(match head.uri.path() {
        "/metrics" => scrape(backing, head.headers.clone()).await,
        "/livez" => Ok(probes::livez()),
        "/readyz" => Ok(probes::readyz(host).await),
        "/health" => Ok(probes::health(host).await),
        _ => return None,
    })
}

async fn scrape(backing: &Backing, headers: HeaderMap) -> Result<Reply, ApiError> {
    let started = backing.started;
    let Some(api) = backing.present() else {
        let mut out = Exposition::default();
        diagnosis::expose_while_starting(&mut out);
        out.single("meridian_host_ready", Gauge, READY_HELP, 0);
        process::expose(&mut out, started);
        return Ok(Reply::text(CONTENT_TYPE, out.finish()));
    };

    let own = observe(&api, Asker::Scrape).await?;
    off_the_runtime(move || {
        let Reply(plain) = Reply::text(CONTENT_TYPE, text(&api, &own, started));
        Reply(server::http::compress(&headers, plain))
    })
    .await
}

fn text(api: &Api, own: &Observation, started: Started) -> String {
    let name = api.host.name();
    let contents = api.host.catalogue().contents();
    let answers = BTreeMap::from([(name.to_owned(), Ok(own.clone()))]);
    let diagnosis = conclude(&Facts::new(name, Arc::clone(&contents), answers), None);

    let mut out = Exposition::default();
    let findings: Vec<_> = diagnosis.findings.iter().map(|it| it.common.clone()).collect();
    diagnosis::expose(&findings, &mut out);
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
    let name = "meridian_build_info";
    out.head(name, Gauge, "The version of Meridian.");
    out.value(name, &[("version", env!("CARGO_PKG_VERSION"))], 1);
    let name = "meridian_host_info";
    out.head(name, Gauge, "The name of this host.");
    out.value(name, &[("host", api.host.name())], 1);
    out.single("meridian_host_ready", Gauge, READY_HELP, u8::from(own.is_ready));

    let name = "meridian_host_region_info";
    out.head(name, Gauge, "The region of this host, and whether it is an observer.");
    let observer = api.config.is_observer.to_string();
    out.value(name, &[("region", &api.config.region), ("observer", &observer)], 1);
    if let Some(distance) = own.journal_distance_seconds {
        let help = "The round trip from this host to the journal.";
        out.single("meridian_host_journal_distance_seconds", Gauge, help, distance);
    }

    let help = "The accounts that this host has in memory, or has failed to load.";
    let states = own.accounts.iter().map(|member| member.state.as_str());
    let all = ["loading", "serving", "leaving", "failed"];
    tally("meridian_host_accounts", help, &all, states, out);

    let memory = api.host.memory();
    let help = "The memory that the accounts on this host have claimed.";
    out.single("meridian_host_memory_claimed_bytes", Gauge, help, memory.claimed());
    if memory.has_limit() {
        let help = "The memory that this host has for accounts.";
        out.single("meridian_host_memory_room_bytes", Gauge, help, memory.room());
    }

    let name = "meridian_host_upkeep_accounts";
    out.head(name, Gauge, "The accounts that wait to be loaded for a task, or are loaded for it.");
    for task in Task::ALL {
        out.value(
            name,
            &[("task", task.as_str())],
            api.life.agenda.due(task, Duration::ZERO).len(),
        );
    }

    let counters = api.host.counters();
    for (name, help, counter) in [
        ("meridian_host_loads_total", "Accounts that were loaded.", &counters.loads),
        ("meridian_host_unloads_total", "Accounts that were unloaded as idle.", &counters.unloads),
        ("meridian_host_moves_total", "Accounts that went to another host.", &counters.moves),
        (
            "meridian_host_failures_total",
            "Times that an account did not start or could not go on.",
            &counters.failures,
        ),
    ] {
        out.single(name, Counter, help, counter.load(Relaxed));
    }
    let help = "Connections of clients that this host forwards to others.";
    out.single(
        "meridian_host_forwarded_connections",
        Gauge,
        help,
        counters.forwarded.load(Relaxed),
    );
}

fn service(host: &str, contents: &Contents, diagnosis: &Diagnosis, out: &mut Exposition) {
    let states = diagnosis.hosts.iter().map(|host| host.state.as_str());
    tally("meridian_service_hosts", "The hosts in the catalogue.", &HOST_STATES, states, out);

    let phases = contents.accounts().map(|account| match account.phase {
        Phase::Filling => "filling",
        Phase::Active => "active",
        Phase::Deleted { .. } => "deleted",
        Phase::Erasing => "erasing",
    });
    let all = ["filling", "active", "deleted", "erasing"];
    tally("meridian_service_accounts", "The accounts in the catalogue.", &all, phases, out);

    let placed = diagnosis.hosts.iter().find(|row| row.name == host).map_or(0, |row| row.placed);
    let help = "The active accounts that belong on this host, loaded or not.";
    out.single("meridian_host_placed_accounts", Gauge, help, placed);
    let help = "The revision of the catalogue that this host has seen.";
    out.single("meridian_catalogue_revision", Gauge, help, contents.revision);
    let help = "Records of the catalogue that this host cannot read.";
    out.single("meridian_catalogue_unreadable_records", Gauge, help, contents.unreadable.len());
}

fn catalogue(api: &Api, out: &mut Exposition) {
    let Some(door) = api.host.catalogue_door() else { return };
    let services = door.services();
    let status = services.engine.status();

    let help = "1 if this host knows a leader of the catalogue.";
    out.single("meridian_catalogue_has_leader", Gauge, help, u8::from(status.leader.0 != 0));
    let help = "The size of the catalogue, with its history.";
    out.single("meridian_catalogue_size_bytes", Gauge, help, status.in_use_bytes);
    services.metrics.encryption.expose(out);
    if let Some(archiver) = services.archiver() {
        diagnosis::expose_archive(&archiver, out);
    }
    if let Some(journal) = &services.shared_journal {
        journal.expose(out);
    }
}

fn pool(api: &Api, out: &mut Exposition) {
    let Some(pool) = api.site.pool() else { return };
    let stats = pool.stats();

    let help = "This host's open connections to PostgreSQL.";
    out.single("meridian_pool_connections", Gauge, help, stats.connections);
    for (name, help, value) in [
        ("meridian_pool_reconnects_total", "Connections that were given up.", stats.reconnects),
        ("meridian_pool_commits_total", "Transactions that have created entries.", stats.commits),
        ("meridian_pool_appends_total", "The entries that they have created.", stats.appends),
        ("meridian_pool_barriers_total", "Read barriers that have passed.", stats.barriers),
        ("meridian_pool_reads_total", "The reads of journals that they covered.", stats.reads),
    ] {
        out.single(name, Counter, help, value);
    }
}

/// Writes a gauge with the label `state`: how often each of `states` occurs in `found`.
fn tally<'a>(
    name: &str,
    help: &str,
    states: &[&str],
    found: impl Iterator<Item = &'a str>,
    out: &mut Exposition,
) {
    let found: Vec<&str> = found.collect();
    out.head(name, Gauge, help);
    for state in states {
        let count = found.iter().filter(|other| *other == state).count();
        out.value(name, &[("state", state)], count);
    }
}
