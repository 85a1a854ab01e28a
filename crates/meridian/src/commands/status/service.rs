//! The status of a service: the verdict and its causes, then the hosts, then the accounts in sum.

use std::collections::BTreeMap;

use admin::jobs::JobView;
use admin::report::{AccountRow, Backend, Detail, Diagnosis, HostRow};
use admin::{AdminClient, Request};
use basics::{counted, human_size};
use diagnosis::{Verdict, latency};
use wire::doctor::Severity;

use super::text::{encryption_row, headline, notice_names, row, styled_row};
use crate::commands::findings::write_findings;
use crate::commands::jobs;
use crate::commands::layout::{BAD, Cell, DOUBTFUL, GOOD, HEADING, Medium, PLAIN, Sheet, Wrap};
use crate::commands::output::Console;

const NAMES_SHOWN: usize = 5;

/// Prints the status, and returns true if the host that was asked is ready.
pub(super) fn show(admin: &AdminClient, console: &mut Console<'_>) -> Result<bool, String> {
    let found: Diagnosis = admin.call(Request::get("/v1/diagnosis"))?;
    console.result(&text(&found, Medium::of_stdout()), &found);
    Ok(found.is_ready)
}

fn text(found: &Diagnosis, medium: Medium) -> String {
    let mut sheet = Sheet::new(medium);
    let report = found.report();
    let notices = report.findings.iter().filter(|finding| finding.severity() == Severity::Notice);

    headline(&report, &mut sheet);
    write_findings(&report.causes(), Wrap::Always, &mut sheet);
    if !found.hosts.is_empty() {
        hosts(&found.hosts, &mut sheet);
        sheet.gap();
    }

    let asked = format!("host {}", found.examined_by);
    if found.is_ready {
        row("ready", &asked, &mut sheet);
    } else {
        styled_row("not ready", BAD, &asked, &mut sheet);
    }
    if let Some(found_backend) = &found.backend {
        accounts(&found.accounts, &mut sheet);
        jobs(&found.jobs, &mut sheet);
        backend(found_backend, &mut sheet);
        encryption(found_backend, &found.encryption, &mut sheet);
    }
    notice_names(&Vec::from_iter(notices), &mut sheet);
    sheet.finish()
}

/// The cells that both tables of hosts have.
struct HostCells {
    name: Cell,
    state: Cell,
    region: Cell,
    accounts: Cell,
    loaded: Cell,
    version: Cell,
}

impl HostCells {
    fn of(host: &HostRow) -> Self {
        Self {
            name: Cell::new(&host.name, PLAIN),
            state: state(host),
            region: if_known(Some(host.region.clone())),
            accounts: Cell::new(&host.placed.to_string(), PLAIN),
            loaded: if_known(host.loaded.map(|loaded| loaded.to_string())),
            version: Cell::new(&host.version, PLAIN),
        }
    }
}

/// With regions, the table has the distance instead of the client URL, so that a row fits a line.
fn hosts(hosts: &[HostRow], sheet: &mut Sheet) {
    if hosts.iter().all(|host| host.region.is_empty()) {
        hosts_with_urls(hosts, sheet);
    } else {
        hosts_by_region(hosts, sheet);
    }
}

fn hosts_with_urls(hosts: &[HostRow], sheet: &mut Sheet) {
    let headings = ["HOST", "STATE", "REGION", "ACCOUNTS", "LOADED", "VERSION", "CLIENT URL"];
    let mut rows = vec![headings.map(|heading| Cell::new(heading, HEADING))];
    for host in hosts {
        let HostCells { name, state, region, accounts, loaded, version } = HostCells::of(host);
        let url = if_known(host.client_urls.first().cloned());
        rows.push([name, state, region, accounts, loaded, version, url]);
    }
    sheet.table(&rows);
}

fn hosts_by_region(hosts: &[HostRow], sheet: &mut Sheet) {
    let mut by_region: Vec<_> = hosts.iter().collect();
    by_region.sort_by_key(|host| (host.region.is_empty(), &host.region));

    let headings = ["HOST", "STATE", "REGION", "TO JOURNAL", "ACCOUNTS", "LOADED", "VERSION"];
    let mut rows = vec![headings.map(|heading| Cell::new(heading, HEADING))];
    for host in by_region {
        let HostCells { name, state, region, accounts, loaded, version } = HostCells::of(host);
        let distance = if_known(host.journal_distance_seconds.map(latency));
        rows.push([name, state, region, distance, accounts, loaded, version]);
    }
    sheet.table(&rows);
}

fn state(host: &HostRow) -> Cell {
    let style = match host.state.as_str() {
        "up" => GOOD,
        "silent" => BAD,
        _ => DOUBTFUL,
    };
    let role = if host.is_observer { ",observer" } else { "" };
    Cell::new(&format!("{}{role}", host.state), style)
}

fn if_known(text: Option<String>) -> Cell {
    Cell::new(text.as_deref().filter(|text| !text.is_empty()).unwrap_or("-"), PLAIN)
}

fn accounts(accounts: &[AccountRow], sheet: &mut Sheet) {
    if accounts.is_empty() {
        return row("accounts", "none", sheet);
    }
    let mut states: BTreeMap<&str, usize> = BTreeMap::new();
    for account in accounts {
        *states.entry(account.state.as_str()).or_default() += 1;
    }
    let states: Vec<_> = states.iter().map(|(state, count)| format!("{count} {state}")).collect();
    row("accounts", &states.join(", "), sheet);
    unhealthy(accounts, sheet);

    let loaded = accounts.iter().filter_map(|account| account.usage);
    let size = human_size(loaded.clone().map(|usage| usage.size_bytes).sum());
    let keys = counted(loaded.clone().map(|usage| usage.keys).sum::<u64>(), "key");
    let connections = counted(loaded.map(|usage| usage.connections).sum::<u64>(), "connection");
    row("loaded", &format!("{size}, {keys}, {connections}"), sheet);
}

/// Names the accounts with problems, since those that a tenant causes are not in the verdict.
fn unhealthy(accounts: &[AccountRow], sheet: &mut Sheet) {
    for verdict in [Verdict::Critical, Verdict::Warning] {
        let names = accounts.iter().filter(|it| it.verdict == verdict).map(|it| it.name.as_str());
        let names = Vec::from_iter(names);
        let list = match names.split_at(names.len().min(NAMES_SHOWN)) {
            ([], _) => continue,
            (shown, []) => shown.join(", "),
            (shown, rest) => format!("{} and {} more", shown.join(", "), rest.len()),
        };
        row("", &format!("{}: {list}", verdict.name()), sheet);
    }
}

fn jobs(all: &[JobView], sheet: &mut Sheet) {
    let (shown, rest) = all.split_at(all.len().min(NAMES_SHOWN));
    for (number, job) in shown.iter().enumerate() {
        let store = job.account.as_deref().unwrap_or("the catalogue");
        let label = if number == 0 { "jobs" } else { "" };
        row(label, &format!("{store}: {}", jobs::describe(job)), sheet);
    }
    if !rest.is_empty() {
        let overdue = rest.iter().filter(|job| job.is_overdue).count();
        row("", &format!("and {} more, {overdue} of them overdue", rest.len()), sheet);
    }
}

fn backend(backend: &Backend, sheet: &mut Sheet) {
    let journal = match backend.journal.as_str() {
        "file" => format!("files in {}", backend.place),
        kind => format!("{kind} at {}", backend.place),
    };
    row("journal", &journal, sheet);
    row("backup", backend.archive.as_deref().unwrap_or("none"), sheet);
}

fn encryption(backend: &Backend, details: &[Detail], sheet: &mut Sheet) {
    // A host of an earlier release sends no details.
    if details.is_empty() {
        row("encryption", if backend.is_encrypted { "on" } else { "off" }, sheet);
    }
    for Detail { name, text } in details {
        encryption_row(name, text, sheet);
    }
}
