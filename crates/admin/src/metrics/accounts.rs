//! The series of the accounts that a host has loaded.
//!
//! A member's own page has over a thousand series, which no Prometheus would take for each of a
//! thousand accounts. So an account has only these, and no label but its name and a few
//! words from fixed lists.

use std::collections::BTreeMap;

use account::Contents;
use diagnosis::severity_name;
use host::Refused;
use observe::exposition::Exposition;
use observe::exposition::Type::{self, Counter, Gauge};

use crate::findings::Loaded;
use crate::report::{AccountRow, Diagnosis, Use};

/// A figure of an account that serves.
struct Series {
    name: &'static str,
    kind: Type,
    help: &'static str,
    value: fn(&Use) -> Option<f64>,
}

const SERIES: [Series; 10] = [
    Series {
        name: "meridian_account_size_bytes",
        kind: Gauge,
        help: "What counts against the account's quota.",
        value: |of| Some(of.size_bytes as f64),
    },
    Series {
        name: "meridian_account_keys",
        kind: Gauge,
        help: "The account's keys.",
        value: |of| Some(of.keys as f64),
    },
    Series {
        name: "meridian_account_revision",
        kind: Gauge,
        help: "The account's revision.",
        value: |of| Some(of.revision as f64),
    },
    Series {
        name: "meridian_account_connections",
        kind: Gauge,
        help: "The open connections of the account's clients.",
        value: |of| Some(of.connections as f64),
    },
    Series {
        name: "meridian_account_watchers",
        kind: Gauge,
        help: "The account's watchers.",
        value: |of| Some(of.watchers as f64),
    },
    Series {
        name: "meridian_account_requests_total",
        kind: Counter,
        help: "Calls that have begun since the account was loaded.",
        value: |of| Some(of.requests as f64),
    },
    Series {
        name: "meridian_account_errors_total",
        kind: Counter,
        help: "Calls that could not be served.",
        value: |of| Some(of.errors as f64),
    },
    Series {
        name: "meridian_account_delayed_requests_total",
        kind: Counter,
        help: "Requests that have waited for the account's share of the host.",
        value: |of| Some(of.delayed_requests as f64),
    },
    Series {
        name: "meridian_account_delay_seconds_total",
        kind: Counter,
        help: "The sum of the waits for the account's share.",
        value: |of| Some(of.delay_seconds),
    },
    Series {
        name: "meridian_account_archive_lag_seconds",
        kind: Gauge,
        help: "The age of the account's oldest write that the archive lacks.",
        value: |of| of.archive_lag_seconds,
    },
];

/// `region` is this host's.
pub(super) fn expose(
    region: &str,
    contents: &Contents,
    diagnosis: &Diagnosis,
    members: &[Loaded],
    out: &mut Exposition,
) {
    // An account that has just been erased may still have a member, but has no name.
    let by_name: BTreeMap<&str, &Loaded> = members
        .iter()
        .filter_map(|member| Some((contents.account_by_id(member.id)?.name().as_str(), member)))
        .collect();
    let accounts: Vec<(&AccountRow, &Loaded)> = diagnosis
        .accounts
        .iter()
        .filter_map(|row| Some((row, *by_name.get(row.name.as_str())?)))
        .collect();

    let name = "meridian_account_state";
    out.head(name, Gauge, "1 for what the account's member on this host is doing.");
    for (row, member) in &accounts {
        out.value(name, &[("account", &row.name), ("state", member.state.as_str())], 1);
    }

    let name = "meridian_account_verdict";
    out.head(name, Gauge, "The account's verdict: 0 is healthy, 1 warning and 2 critical.");
    for (row, _) in &accounts {
        out.value(name, &[("account", &row.name)], row.verdict as u8);
    }

    // An account that is not loaded can have findings too.
    let name = "meridian_account_findings";
    out.head(name, Gauge, "1 for each check that has found something in the account.");
    for row in &diagnosis.accounts {
        for (check, severity) in &row.checks {
            let severity = severity_name(*severity);
            out.value(name, &[("account", &row.name), ("check", check), ("severity", severity)], 1);
        }
    }

    let name = "meridian_account_quota_bytes";
    out.head(name, Gauge, "The size at which the account refuses writes.");
    for (row, _) in &accounts {
        out.value(name, &[("account", &row.name)], row.quota_bytes);
    }

    expose_region(region, &accounts, out);
    expose_memory(&accounts, out);

    for Series { name, kind, help, value } in SERIES {
        out.head(name, kind, help);
        for (row, member) in &accounts {
            if let Some(value) = member.usage.as_ref().and_then(value) {
                out.value(name, &[("account", &row.name)], value);
            }
        }
    }
}

/// The host that a client reaches refuses it, wherever its account is.
pub(super) fn expose_refusals(contents: &Contents, refusals: &[Refused], out: &mut Exposition) {
    let name = "meridian_account_refused_connections_total";
    out.head(name, Counter, "Connections of the account's own clients that were refused.");
    for Refused { account, reason, count, .. } in refusals {
        if let Some(account) = contents.account_by_id(*account) {
            let labels = [("account", account.name().as_str()), ("reason", reason.as_str())];
            out.value(name, &labels, *count);
        }
    }
}

fn expose_memory(accounts: &[(&AccountRow, &Loaded)], out: &mut Exposition) {
    let uses = || accounts.iter().filter_map(|(row, member)| Some((&*row.name, member.memory?)));

    let name = "meridian_account_memory_bytes";
    out.head(name, Gauge, "The memory of the account's data, and of its clients.");
    for (account, memory) in uses() {
        out.value(name, &[("account", account), ("use", "data")], memory.data_bytes);
        out.value(name, &[("account", account), ("use", "clients")], memory.client_bytes);
    }

    let name = "meridian_account_memory_limit_bytes";
    out.head(name, Gauge, "The most memory that the account's data, and its clients, may take.");
    for (account, memory) in uses() {
        let limits = [("data", memory.data_limit_bytes), ("clients", memory.client_limit_bytes)];
        for (kind, limit) in limits.into_iter().filter_map(|(kind, limit)| Some((kind, limit?))) {
            out.value(name, &[("account", account), ("use", kind)], limit);
        }
    }
}

/// What the accounts do in this host's region. The other regions have their own hosts to scrape.
fn expose_region(region: &str, accounts: &[(&AccountRow, &Loaded)], out: &mut Exposition) {
    let name = "meridian_account_region_state";
    out.head(name, Gauge, "1 for what the account is doing in this host's region.");
    for (row, _) in accounts {
        if let Some(own) = row.regions.iter().find(|it| it.name == region) {
            let state = own.state.as_str();
            out.value(name, &[("account", &row.name), ("region", region), ("state", state)], 1);
        }
    }

    let name = "meridian_account_is_leader";
    out.head(name, Gauge, "1 if the account's member on this host leads.");
    for (row, member) in accounts {
        out.value(name, &[("account", &row.name)], u8::from(member.is_leader));
    }

    let name = "meridian_account_lag_seconds";
    out.head(name, Gauge, "How much later than the leader this host's member has a write.");
    for (row, member) in accounts {
        if let Some(lag) = member.lag_seconds {
            out.value(name, &[("account", &row.name)], lag);
        }
    }
}
