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
use observe::series::{self, Series};

use crate::findings::Loaded;
use crate::report::{AccountRow, Diagnosis, Use};

/// Reads a figure of an account that serves.
type Figure = fn(&Use) -> Option<f64>;

const FIGURES: [(Series<1>, Figure); 10] = [
    (series::ACCOUNT_SIZE_BYTES, |of| Some(of.size_bytes as f64)),
    (series::ACCOUNT_KEYS, |of| Some(of.keys as f64)),
    (series::ACCOUNT_REVISION, |of| Some(of.revision as f64)),
    (series::ACCOUNT_CONNECTIONS, |of| Some(of.connections as f64)),
    (series::ACCOUNT_WATCHERS, |of| Some(of.watchers as f64)),
    (series::ACCOUNT_REQUESTS_TOTAL, |of| Some(of.requests as f64)),
    (series::ACCOUNT_ERRORS_TOTAL, |of| Some(of.errors as f64)),
    (series::ACCOUNT_DELAYED_REQUESTS_TOTAL, |of| Some(of.delayed_requests as f64)),
    (series::ACCOUNT_DELAY_SECONDS_TOTAL, |of| Some(of.delay_seconds)),
    (series::ACCOUNT_ARCHIVE_LAG_SECONDS, |of| of.archive_lag_seconds),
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

    out.begin(series::ACCOUNT_STATE);
    for (row, member) in &accounts {
        out.sample(series::ACCOUNT_STATE, [&row.name, member.state.as_str()], 1);
    }

    out.begin(series::ACCOUNT_VERDICT);
    for (row, _) in &accounts {
        out.sample(series::ACCOUNT_VERDICT, [&row.name], row.verdict as u8);
    }

    // An account that is not loaded can have findings too.
    out.begin(series::ACCOUNT_FINDINGS);
    for row in &diagnosis.accounts {
        for (check, severity) in &row.checks {
            let severity = severity_name(*severity);
            out.sample(series::ACCOUNT_FINDINGS, [&row.name, check, severity], 1);
        }
    }

    out.begin(series::ACCOUNT_QUOTA_BYTES);
    for (row, _) in &accounts {
        out.sample(series::ACCOUNT_QUOTA_BYTES, [&row.name], row.quota_bytes);
    }

    expose_region(region, &accounts, out);
    expose_memory(&accounts, out);
    expose_spending(&accounts, out);

    for (series, figure) in FIGURES {
        out.begin(series);
        for (row, member) in &accounts {
            if let Some(value) = member.usage.as_ref().and_then(figure) {
                out.sample(series, [&row.name], value);
            }
        }
    }
}

/// The host that a client reaches refuses it, wherever its account is.
pub(super) fn expose_refusals(contents: &Contents, refusals: &[Refused], out: &mut Exposition) {
    out.begin(series::ACCOUNT_REFUSED_CONNECTIONS_TOTAL);
    for Refused { account, reason, count, .. } in refusals {
        if let Some(account) = contents.account_by_id(*account) {
            out.sample(
                series::ACCOUNT_REFUSED_CONNECTIONS_TOTAL,
                [account.name().as_str(), reason.as_str()],
                *count,
            );
        }
    }
}

fn expose_memory(accounts: &[(&AccountRow, &Loaded)], out: &mut Exposition) {
    let uses = || accounts.iter().filter_map(|(row, member)| Some((&*row.name, member.memory?)));

    out.begin(series::ACCOUNT_MEMORY_BYTES);
    for (account, memory) in uses() {
        out.sample(series::ACCOUNT_MEMORY_BYTES, [account, "data"], memory.data_bytes);
        out.sample(series::ACCOUNT_MEMORY_BYTES, [account, "clients"], memory.client_bytes);
    }

    out.begin(series::ACCOUNT_MEMORY_LIMIT_BYTES);
    for (account, memory) in uses() {
        let limits = [("data", memory.data_limit_bytes), ("clients", memory.client_limit_bytes)];
        for (kind, limit) in limits.into_iter().filter_map(|(kind, limit)| Some((kind, limit?))) {
            out.sample(series::ACCOUNT_MEMORY_LIMIT_BYTES, [account, kind], limit);
        }
    }
}

fn expose_spending(accounts: &[(&AccountRow, &Loaded)], out: &mut Exposition) {
    let all = || accounts.iter().filter_map(|(row, member)| Some((&*row.name, member.spending?)));

    out.begin(series::ACCOUNT_BACKEND_REQUESTS_TOTAL);
    for (account, spending) in all() {
        out.sample(series::ACCOUNT_BACKEND_REQUESTS_TOTAL, [account], spending.requests);
    }

    out.begin(series::ACCOUNT_REQUEST_UNITS_TOTAL);
    for (account, spending) in all() {
        out.sample(series::ACCOUNT_REQUEST_UNITS_TOTAL, [account], spending.request_units);
    }
}

/// What the accounts do in this host's region. The other regions have their own hosts to scrape.
fn expose_region(region: &str, accounts: &[(&AccountRow, &Loaded)], out: &mut Exposition) {
    out.begin(series::ACCOUNT_REGION_STATE);
    for (row, _) in accounts {
        if let Some(own) = row.regions.iter().find(|it| it.name == region) {
            let state = own.state.as_str();
            out.sample(series::ACCOUNT_REGION_STATE, [&row.name, region, state], 1);
        }
    }

    out.begin(series::ACCOUNT_IS_LEADER);
    for (row, member) in accounts {
        out.sample(series::ACCOUNT_IS_LEADER, [&row.name], u8::from(member.is_leader));
    }

    out.begin(series::ACCOUNT_LAG_SECONDS);
    for (row, member) in accounts {
        if let Some(lag) = member.lag_seconds {
            out.sample(series::ACCOUNT_LAG_SECONDS, [&row.name], lag);
        }
    }
}
