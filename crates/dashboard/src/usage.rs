//! Space by prefix and load by client. Both name keys or users, so they need the root role.

use bytes::Bytes;
use grpc::Status;
use observe::usage::{ClientUsage, Report, Size, breakdown};
use serde::Serialize;
use serde_json::Value;

use super::call::{encode_key, to_json};
use super::caller::Caller;
use super::keys::{KeyBrowser, prefix_range};

const MAX_PREFIXES: usize = 100;

#[derive(Serialize)]
struct Space {
    /// The bytes of the current keys and values, in the whole store.
    live: u64,
    /// The bytes of their history.
    history: u64,
    /// The prefix that was asked for.
    total: Prefix,
    children: Vec<Prefix>,
}

#[derive(Serialize)]
struct Prefix {
    prefix: String,
    keys: u64,
    /// The length of the keys and their newest values.
    bytes: u64,
    /// `bytes` was extrapolated from a sample.
    estimated: bool,
    /// The oldest count that the member remembers.
    before: Option<EarlierCount>,
}

#[derive(Serialize)]
struct EarlierCount {
    /// In seconds.
    ago: u64,
    keys: u64,
}

#[derive(Serialize)]
struct Clients<'a> {
    /// The time of the report, in milliseconds since 1970.
    at: u64,
    /// The seconds that the rates cover; null in the first report.
    period: Option<u64>,
    /// The busiest first.
    clients: Vec<Client<'a>>,
}

/// The fields of a [`ClientUsage`] that the page shows.
#[derive(Serialize)]
struct Client<'a> {
    address: &'a str,
    user: &'a str,
    agent: &'a str,
    /// Requests a second; null in the first report.
    rate: Option<f64>,
    requests: u64,
    writes: u64,
    /// The size of its requests.
    bytes: u64,
    leases: u64,
    watches: u64,
}

/// The sub-prefixes of `prefix`, largest first.
pub(super) async fn space(
    caller: &Caller<'_>,
    browser: &KeyBrowser,
    prefix: Bytes,
) -> Result<Value, Status> {
    caller.require_root().await?;
    let view = caller.view(&prefix_range(&prefix)).await?;
    let report = caller.services.metrics.usage.report(&caller.services.engine).await;
    let measure = move || {
        let found = breakdown(&view, &prefix);
        let children = found.children.iter().take(MAX_PREFIXES);
        let children = children.map(|(prefix, size)| describe_prefix(&report, prefix, *size));
        Ok(to_json(&Space {
            live: view.sizes().live,
            history: view.sizes().in_use.saturating_sub(view.sizes().live),
            total: describe_prefix(&report, &prefix, found.total),
            children: children.collect(),
        }))
    };
    browser.scan(measure).await
}

fn describe_prefix(report: &Report, prefix: &[u8], size: Size) -> Prefix {
    let known = report.prefixes.iter().find(|known| known.prefix == prefix);
    let oldest = known.and_then(|known| known.history.first()).filter(|it| it.at < report.at);
    Prefix {
        prefix: encode_key(prefix),
        keys: size.keys,
        bytes: size.bytes,
        estimated: size.estimated,
        before: oldest.map(|it| EarlierCount { ago: report.at - it.at, keys: it.value.keys }),
    }
}

pub(super) async fn clients(caller: &Caller<'_>) -> Result<Value, Status> {
    caller.require_root().await?;
    let report = caller.services.metrics.usage.report(&caller.services.engine).await;
    let clients =
        report.clients.iter().map(|ClientUsage { id, load, requests_per_second, .. }| Client {
            address: &id.address,
            user: &id.user,
            agent: &id.agent,
            rate: report.period.and(Some(*requests_per_second)),
            requests: load.requests,
            writes: load.writes,
            bytes: load.received_bytes,
            leases: load.leases,
            watches: load.watches,
        });
    Ok(to_json(&Clients {
        at: report.at * 1000,
        period: report.period,
        clients: clients.collect(),
    }))
}
