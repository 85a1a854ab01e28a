//! `meridian account list`: a line for each account.

use admin::model::{AccountList, AccountState, AccountView, RegionState, RegionView};
use admin::{AdminClient, Request};
use basics::human_size;
use diagnosis::latency;

use crate::commands::admin_task::{Task, warn};
use crate::commands::layout::{BAD, Cell, DOUBTFUL, GOOD, HEADING, Medium, PLAIN, Sheet};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account list
  meridian account list -w json | jq -r '.accounts[].name'";

const HEADINGS: [&str; 7] = ["NAME", "STATE", "SIZE", "QUOTA", "KEYS", "CLIENTS", "HOSTS"];
const REGION_HEADINGS: [&str; 6] = ["ACCOUNT", "REGION", "STATE", "LEADER", "DISTANCE", "LAG"];

/// List the accounts, with their state and use
///
/// The command loads no account, so an unloaded account shows its last known size and number of
/// keys. CLIENTS counts connections. A second table has the regions that accounts declare, with
/// their round trips to the journal.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {}

impl Task for List {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let list: AccountList = admin.call(Request::get("/v1/accounts"))?;
        warn(console, list.warnings.iter().chain(list.silent_hosts.values()));

        if list.accounts.is_empty() {
            let text = "There is no account yet. Create one with 'meridian account create NAME'.";
            console.result(text, &list);
            return Ok(());
        }

        let mut rows = vec![HEADINGS.map(|heading| Cell::new(heading, HEADING))];
        rows.extend(list.accounts.iter().map(row));
        let mut sheet = Sheet::new(Medium::of_stdout());
        sheet.table(&rows);
        regions(&list.accounts, &mut sheet);
        console.result(&sheet.finish(), &list);
        Ok(())
    }
}

fn row(account: &AccountView) -> [Cell; 7] {
    let plain = |text: &str| Cell::new(text, PLAIN);
    let if_known = |text: Option<String>| plain(text.as_deref().unwrap_or("-"));
    let size = account.size();
    let quota = &account.document.quota;
    let quota = config::parse_size(quota).map_or_else(|_| quota.clone(), human_size);
    let hosts: Vec<&str> = account.members.keys().map(String::as_str).collect();
    [
        plain(&account.name),
        state(account),
        if_known(size.map(|size| human_size(size.size_bytes))),
        plain(&quota),
        if_known(size.map(|size| size.keys.to_string())),
        if_known(account.connections().map(|count| count.to_string())),
        if_known((!hosts.is_empty()).then(|| hosts.join(","))),
    ]
}

/// The state as `status` and the dashboard name it, and an alarm that keeps it from taking writes.
fn state(account: &AccountView) -> Cell {
    if let Some(alarm) = account.store().and_then(|store| store.alarms.last()) {
        return Cell::new(&format!("{} ({alarm})", account.state.as_str()), BAD);
    }
    let style = match account.state {
        AccountState::Serving => GOOD,
        AccountState::Leaderless
        | AccountState::Waiting
        | AccountState::Failed
        | AccountState::Unplaced => BAD,
        AccountState::Suspended | AccountState::Unknown => DOUBTFUL,
        _ => PLAIN,
    };
    Cell::new(account.state.as_str(), style)
}

fn regions(accounts: &[AccountView], sheet: &mut Sheet) {
    let mut rows = vec![REGION_HEADINGS.map(|heading| Cell::new(heading, HEADING))];
    for account in accounts.iter().filter(|account| !account.document.regions.is_empty()) {
        rows.extend(account.regions.iter().map(|region| region_row(&account.name, region)));
    }
    if rows.len() > 1 {
        sheet.gap();
        sheet.table(&rows);
    }
}

fn region_row(account: &str, region: &RegionView) -> [Cell; 6] {
    let time = |seconds: Option<f64>| Cell::new(&seconds.map_or("-".into(), latency), PLAIN);
    let style = match region.state {
        RegionState::Serving => GOOD,
        RegionState::Failed => BAD,
        RegionState::NoHost | RegionState::Unknown => DOUBTFUL,
        RegionState::Copying | RegionState::Draining | RegionState::Unloaded => PLAIN,
    };
    [
        Cell::new(account, PLAIN),
        Cell::new(&region.name, PLAIN),
        Cell::new(region_state(region.state), style),
        Cell::new(if region.has_leader { "yes" } else { "-" }, PLAIN),
        time(region.journal_distance_seconds),
        time(region.lag_seconds),
    ]
}

pub(super) const fn region_state(state: RegionState) -> &'static str {
    match state {
        RegionState::NoHost => "no host",
        state => state.as_str(),
    }
}
