//! `meridian host list`: a line for each host.

use account::Presence;
use admin::model::{HostList, HostView};
use admin::{AdminClient, Request};
use diagnosis::latency;

use crate::commands::admin_task::{Task, warn};
use crate::commands::layout::{BAD, Cell, DOUBTFUL, GOOD, HEADING, Medium, PLAIN, Sheet};
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian host list
  meridian host list -w json | jq -r '.hosts[].name'";

const HEADINGS: [&str; 10] = [
    "NAME", "STATE", "REGION", "DISTANCE", "PLACED", "LOADED", "CLIENTS", "VERSION", "LEVEL",
    "COMMIT",
];

/// List the hosts, with their state and load
///
/// DISTANCE is a host's round trip to the journal. PLACED is the number of accounts that it is
/// meant to run, LOADED the number that it has in memory, and CLIENTS the number of their
/// connections. LEVEL is the level of the host's release, or its --hold-level; a host on files
/// has none.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {}

impl Task for List {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let list: HostList = admin.call(Request::get("/v1/hosts"))?;
        let silences = list.hosts.iter().filter_map(|host| host.silence.as_ref());
        warn(console, list.warnings.iter().chain(silences));

        let mut rows = vec![HEADINGS.map(|heading| Cell::new(heading, HEADING))];
        rows.extend(list.hosts.iter().map(row));
        let mut sheet = Sheet::new(Medium::of_stdout());
        sheet.wide_table(&rows);
        console.result(&sheet.finish(), &list);
        Ok(())
    }
}

fn row(host: &HostView) -> [Cell; 10] {
    let plain = |text: &str| Cell::new(if text.is_empty() { "-" } else { text }, PLAIN);
    let if_known = |count: Option<u64>| plain(&count.map(|it| it.to_string()).unwrap_or_default());
    [
        plain(&host.name),
        state(host),
        plain(&host.region),
        plain(&host.journal_distance_seconds.map(latency).unwrap_or_default()),
        plain(&host.placed.to_string()),
        if_known(host.loaded),
        if_known(host.connections),
        plain(&host.version),
        if_known(host.level.map(u64::from)),
        plain(host.commit.as_deref().unwrap_or_default()),
    ]
}

fn state(host: &HostView) -> Cell {
    let (word, style) = match host.presence {
        Presence::Up if host.silence.is_some() => ("silent", DOUBTFUL),
        Presence::Up => ("up", GOOD),
        Presence::Suspected => ("suspected", DOUBTFUL),
        Presence::Leaving => ("leaving", PLAIN),
        Presence::Down => ("down", BAD),
    };

    let mut words = vec![word];
    words.extend(host.is_observer.then_some("observer"));
    words.extend(host.is_drained.then_some("drained"));
    Cell::new(&words.join(","), if host.is_drained { PLAIN } else { style })
}
