//! `meridian account show`: the state, use and settings of one account.

use account::Name;
use admin::history::Backups;
use admin::model::{
    AccountState, AccountView, MemoryUse, RegionView, ResidentReport, ResidentState, StoreReport,
};
use admin::report::Diagnosis;
use admin::service_record::ServiceRecord;
use admin::{AdminClient, ClientError, Code, Request, document};
use basics::{counted, human_size};
use diagnosis::{WentBackJson, latency, now_ms};
use serde::Serialize;
use wire::doctor::{Finding, Severity};

use super::list::region_state;
use super::record;
use crate::commands::admin_task::{Task, warn};
use crate::commands::findings::{write_findings, write_went_back};
use crate::commands::jobs;
use crate::commands::layout::{Cell, HEADING, Medium, PLAIN, Sheet, Wrap};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account show shop
  meridian account show shop --record
  meridian account show shop -w json | jq -r .state";

/// The width of the longest label with its indentation and two spaces.
const LABEL_WIDTH: usize = 24;

/// Show the state, use and settings of an account
///
/// It asks the hosts that have the account loaded, and does not load it. For its document, use
/// "account export".
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Show {
    /// The account
    name: Name,
    /// Show its availability, latency and use by month and day, and its outages
    #[arg(long)]
    record: bool,
}

/// The JSON of the command.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    account: &'a AccountView,
    /// Its own warnings and critical findings. It is also empty if they are not known.
    findings: &'a [Finding],
    /// `None` if it is not known.
    record: Option<&'a ServiceRecord>,
    /// `None` if it has not gone back, or if that is not known.
    went_back: Option<&'a WentBackJson>,
}

impl Task for Show {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let view: AccountView = admin.call(Request::get(format!("/v1/accounts/{}", self.name)))?;
        warn(console, &view.warnings);
        let findings = findings(admin, &self.name).unwrap_or_else(|why| {
            warn(console, &[format!("its findings are not known: {why}")]);
            Vec::new()
        });

        let record = match admin.call(Request::get(format!("/v1/accounts/{}/record", self.name))) {
            Ok(record) => Some(record),
            Err(why) if self.record => return Err(why.into()),
            Err(why) => {
                warn(console, &[format!("its service record is not known: {why}")]);
                None
            }
        };

        let went_back = went_back(admin, &self.name).unwrap_or_else(|why| {
            warn(console, &[format!("its last rollback is not known: {why}")]);
            None
        });

        let shown = Shown {
            account: &view,
            findings: &findings,
            record: record.as_ref(),
            went_back: went_back.as_ref(),
        };
        let mut sheet = Sheet::new(Medium::of_stdout());
        match shown.record {
            Some(record) if self.record => record::write(record, &mut sheet),
            _ => write(&shown, admin.flags(), &mut sheet),
        }
        console.result(&sheet.finish(), &shown);
        Ok(())
    }
}

/// The account's own warnings and critical findings. Doctor has those of its hosts too.
fn findings(admin: &AdminClient, name: &Name) -> Result<Vec<Finding>, String> {
    let path = format!("/v1/diagnosis?account={name}&repeated=true");
    let Diagnosis { mut findings, .. } = admin.call(Request::get(path))?;
    findings.retain(|it| it.severity() != Severity::Notice && !it.accounts.is_empty());
    Ok(findings)
}

fn went_back(admin: &AdminClient, name: &Name) -> Result<Option<WentBackJson>, ClientError> {
    match admin.call::<Backups>(Request::get(format!("/v1/accounts/{name}/backups"))) {
        Ok(backups) => Ok(backups.last_rollback().map(|it| it.with_flags(admin.flags()))),
        // A host of an earlier release lacks the route.
        Err(ClientError::Refused(error)) if error.code == Code::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// `flags` lead the commands in the text to the same service.
fn write(shown: &Shown<'_>, flags: &str, sheet: &mut Sheet) {
    let Shown { account, findings, record, went_back } = *shown;
    let title = Cell::new(&format!("{}: ", account.name), HEADING);
    sheet.entry(&title, &state(account, flags), Wrap::OnTerminal);

    if !findings.is_empty() {
        write_findings(&Vec::from_iter(findings), Wrap::OnTerminal, sheet);
    }

    let label = |name: &str| Cell::new(&format!("  {name}"), PLAIN).padded(LABEL_WIDTH);
    if let Some(went_back) = went_back {
        sheet.gap();
        write_went_back(went_back, now_ms(), label, sheet);
    }

    let mut usage = usage(account);
    usage.extend(record.into_iter().flat_map(record::summary));
    for section in [usage, identity(account, flags), document::summary(&account.document)] {
        sheet.gap();
        for (name, value) in section {
            sheet.entry(&label(name), &value, Wrap::OnTerminal);
        }
    }
}

fn state(account: &AccountView, flags: &str) -> String {
    let name = &account.name;
    let meaning = match account.state {
        AccountState::Serving | AccountState::Loading => return account.state.as_str().into(),
        AccountState::Leaderless => {
            "Only observers have it, so it takes no writes. Start a host without --observer in one \
             of its regions."
                .into()
        }
        AccountState::New => "Its first client makes its store.".into(),
        AccountState::Unloaded => "Its next client makes a host load it.".into(),
        AccountState::Waiting => "No host admits it yet, and its clients wait.".into(),
        AccountState::Failed => format!(
            "If its journal is lost or damaged, run `meridian account restore {name}{flags}`. \
             Otherwise the next client makes its host try again."
        ),
        AccountState::Unplaced => {
            "No host of its regions runs. Start one, or change the regions.".into()
        }
        AccountState::Unknown => "Its host has not said whether it has it loaded.".into(),
        AccountState::Suspended => {
            format!("It takes no clients until `meridian account resume {name}{flags}`.")
        }
        AccountState::Filling => "It serves once it is filled from a backup or a snapshot.".into(),
        AccountState::Deleted => format!(
            "Until {}, `meridian account undelete {name}{flags}` brings it back.",
            account.erase_at.as_deref().unwrap_or("it is erased")
        ),
        AccountState::Erasing => "Its data is being removed.".into(),
    };
    format!("{}. {meaning}", account.state.as_str())
}

fn usage(account: &AccountView) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    if let Some(size) = account.size() {
        lines.push(("size", human_size(size.size_bytes)));
        lines.push(("keys", size.keys.to_string()));
    }
    if let Some(store) = account.store() {
        lines.push(("revision", store.revision.to_string()));
        lines.extend(store.alarms.iter().map(|alarm| ("alarm", alarm.clone())));
        lines.push(("backup", backup(store)));
        lines.push(("throttling", throttling(account)));
        lines.extend(spending(account).map(|text| ("spending", text)));
        let uses = account
            .members
            .values()
            .chain(account.followers.values())
            .filter_map(|member| member.memory);
        lines
            .extend(uses.max_by_key(|it| it.client_bytes).map(|it| ("memory in use", memory(&it))));
    }

    lines.extend(account.jobs.iter().map(|job| ("job", jobs::describe(job))));
    lines.extend(account.regions.iter().map(|region| ("region", describe_region(region))));
    for (host, member) in account.members.iter().chain(&account.followers) {
        lines.push(("host", format!("{host}: {}", describe_member(member))));
    }
    let mut members = account.members.values().chain(account.followers.values());
    let has_leader = members.any(|member| member.store.as_ref().is_some_and(|it| it.is_leader));
    if account.state == AccountState::Serving && !has_leader {
        let text = "none that answers; `meridian doctor` names a host that has failed";
        lines.push(("leader", text.to_owned()));
    }
    let is_meant_to_run = !matches!(account.state, AccountState::Deleted | AccountState::Erasing);
    for host in &account.placement {
        if is_meant_to_run && !account.members.contains_key(host) {
            lines.push(("host", format!("{host}: placed here")));
        }
    }
    lines
}

fn describe_region(region: &RegionView) -> String {
    let mut facts = vec![region_state(region.state).to_owned()];
    if region.has_leader {
        facts.push("leads".to_owned());
    }
    if let Some(distance) = region.journal_distance_seconds {
        facts.push(format!("{} from the journal", latency(distance)));
    }
    if let Some(lag) = region.lag_seconds
        && !region.has_leader
    {
        facts.push(format!("lag {}", latency(lag)));
    }
    format!("{}: {}", region.name, facts.join(", "))
}

fn describe_member(member: &ResidentReport) -> String {
    let stage = match (member.state, &member.store) {
        (ResidentState::Failed, _) => {
            return format!("failed: {}", member.failure.as_deref().unwrap_or("see its log"));
        }
        _ if member.obstacle.is_some() => "waiting",
        (ResidentState::Loading, _) => "loading",
        (ResidentState::Leaving, _) => "leaving",
        (ResidentState::Serving, Some(store)) if store.is_leader => "leader",
        (ResidentState::Serving, _) if member.is_spare => "warm follower",
        (ResidentState::Serving, _) => "follower",
    };
    format!("{stage}, {}", counted(member.connections, "connection"))
}

fn memory(used: &MemoryUse) -> String {
    let part = |bytes, limit: Option<u64>| match limit {
        Some(limit) => format!("{} of {}", human_size(bytes), human_size(limit)),
        None => human_size(bytes),
    };
    let data = part(used.data_bytes, used.data_limit_bytes);
    format!("data {data}, clients {}", part(used.client_bytes, used.client_limit_bytes))
}

fn backup(store: &StoreReport) -> String {
    let Some(backup) = &store.backup else {
        let why = if store.is_leader { "none: its host has no --archive" } else { "not known" };
        return why.into();
    };
    // A store begins at revision 1, so 0 says nothing of what the archive has.
    let progress = match backup.revision {
        0 => "not known until its host has reached the archive".into(),
        revision => format!("up to revision {revision}, {:.1} s behind", backup.lag_seconds),
    };
    match &backup.failure {
        Some(why) => format!("{progress}; failing: {why}"),
        None => progress,
    }
}

fn spending(account: &AccountView) -> Option<String> {
    let members = account.members.values().chain(account.followers.values());
    let all = Vec::from_iter(members.filter_map(|member| member.store.as_ref()?.spending));
    let rate: f64 = all.iter().map(|it| it.request_units_per_second).sum();
    let units: f64 = all.iter().map(|it| it.request_units).sum();
    let requests = counted(all.iter().map(|it| it.requests).sum::<u64>(), "request");
    (!all.is_empty())
        .then(|| format!("{rate:.1} RU/s; {units:.0} RU for {requests} since it was loaded"))
}

fn throttling(account: &AccountView) -> String {
    let all = || {
        account.members.values().chain(account.followers.values()).map(|member| member.throttling)
    };
    let delayed: u64 = all().map(|it| it.delayed).sum();
    let waiting: u64 = all().map(|it| it.waiting).sum();
    let refused: u64 = all().map(|it| it.refused).sum();
    if delayed + waiting + refused == 0 {
        return "none since it was loaded".into();
    }

    let seconds: f64 = all().map(|it| it.delay_seconds).sum();
    format!(
        "{} of {seconds:.1} s in all since it was loaded; {waiting} waiting, {refused} refused",
        counted(delayed, "delay")
    )
}

fn identity(account: &AccountView, flags: &str) -> Vec<(&'static str, String)> {
    let encryption = if account.is_encrypted { "with its own key" } else { "none" };
    let mut lines = vec![
        ("endpoints", account.endpoints.join(",")),
        ("id", account.id.to_string()),
        ("created", account.created.clone()),
        ("encryption", encryption.into()),
    ];
    let preferred = &account.preferred_endpoints;
    if preferred.len() > 1 && *preferred != account.endpoints {
        lines.insert(1, ("preferred", preferred.join(",")));
    }
    match (&account.backend, &account.moving_to) {
        (Some(from), Some(to)) => lines.push(("journal", format!("in {from}, moving to {to}"))),
        (Some(backend), None) => lines.push(("journal", format!("in {backend}"))),
        (None, _) => {}
    }
    if account.is_rotating {
        let command = format!("meridian account revoke {} --old{flags}", account.name);
        lines.push(("credentials", format!("in a rotation, which `{command}` ends")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use account::Document;
    use admin::document::Written;
    use admin::model::{BackupReport, Throttling};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_archive_that_was_not_reached_is_not_called_empty() {
        let with = |revision| {
            let failure = Some("away".to_owned());
            backup(&StoreReport {
                is_leader: true,
                lag_seconds: None,
                revision: 9,
                keys: 1,
                size_bytes: 1,
                alarms: Vec::new(),
                backup: Some(BackupReport { revision, lag_seconds: 5.0, failure }),
                spending: None,
            })
        };
        assert_eq!(with(0), "not known until its host has reached the archive; failing: away");
        assert_eq!(with(7), "up to revision 7, 5.0 s behind; failing: away");
    }

    #[test]
    fn the_spending_of_an_account_is_that_of_its_leader_and_its_followers() {
        let id = "00000000000000ff";
        let member = |requests: u64| {
            let spending = json!({
                "requests": requests, "request_units": 70.0, "request_units_per_second": 1.5,
            });
            let store = json!({
                "is_leader": true, "revision": 1, "keys": 0, "size_bytes": 0, "alarms": [],
                "spending": spending,
            });
            json!({
                "id": id, "name": "shop", "state": "serving", "connections": 1, "store": store,
                "throttling": Throttling::default(),
            })
        };
        let account = json!({
            "id": id, "name": "shop", "state": "serving", "created": "", "endpoints": [],
            "document": Written::from(&Document::new("shop".parse().unwrap())),
            "is_encrypted": false, "is_rotating": false, "placement": ["h1"], "warnings": [],
            "members": { "h1": member(5) }, "followers": { "h2": member(2) },
        });
        assert_eq!(
            spending(&serde_json::from_value(account).unwrap()).as_deref(),
            Some("3.0 RU/s; 140 RU for 7 requests since it was loaded")
        );
    }

    #[test]
    fn an_account_that_only_followers_serve_is_said_to_lack_its_leader() {
        let document = Written::from(&Document::new("shop".parse().unwrap()));
        let lacks_leader = |is_leader| {
            let id = "00000000000000ff";
            let store = json!({
                "is_leader": is_leader, "revision": 1, "keys": 0, "size_bytes": 0, "alarms": [],
            });
            let follower = json!({
                "id": id, "name": "shop", "state": "serving", "connections": 1, "store": store,
                "throttling": Throttling::default(),
            });
            let account = json!({
                "id": id, "name": "shop", "state": "serving", "document": document,
                "created": "", "endpoints": [], "is_encrypted": false, "is_rotating": false,
                "placement": ["h1"], "members": {}, "followers": { "h2": follower }, "warnings": [],
            });
            let lines = usage(&serde_json::from_value(account).unwrap());
            lines.iter().any(|(label, _)| *label == "leader")
        };
        assert_eq!([lacks_leader(false), lacks_leader(true)], [true, false]);
    }
}
