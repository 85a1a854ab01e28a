//! `meridian import`: runs the importer, and prints how it has ended.

mod arguments;

use basics::counted;
use importer::{Ending, Preview};
use serde::Serialize;

use self::arguments::Arguments;
pub(crate) use self::arguments::ImportFlags;
use super::contract::Job;
use super::output::Console;
use super::progress;

/// The JSON of the command.
#[derive(Serialize)]
struct Document {
    /// The import is complete, and the store takes clients.
    serves: bool,
    /// The revision at which it has begun to serve. It is absent unless it serves.
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<i64>,
    /// Only after a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    planned: Option<Planned>,
}

/// What the store would get.
#[derive(Serialize)]
struct Planned {
    /// What the store would remember the source by.
    source: String,
    /// The present revision of the source.
    revision: i64,
    /// The number of keys.
    keys: i64,
    /// The number of leases; null for a kine or a prefix, which bring those of their keys.
    leases: Option<usize>,
    /// Whether authentication is on; null if the source does not tell, or its users stay behind.
    authentication: Option<bool>,
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let result = match self.is_dry_run {
            true => importer::preview(&self.settings).map(describe).map_err(|why| why.to_string()),
            false => import(self, console),
        };
        match result {
            Ok((text, json)) => {
                console.result(&text, &json);
                0
            }
            Err(why) => {
                console.error(&why);
                1
            }
        }
    }
}

fn import(arguments: &Arguments, console: &mut Console<'_>) -> Result<(String, Document), String> {
    let mut lines = progress::open("import", console.err, &arguments.dashboard)?;
    let ending = importer::import(&arguments.settings, &mut lines);
    Ok(match ending.map_err(|why| why.to_string())? {
        Ending::Serves(revision) => (
            format!("the import is complete: the store serves, at revision {revision}"),
            Document { serves: true, revision: Some(revision.0), planned: None },
        ),
        Ending::Left(why) => (
            format!("no longer following: {why}"),
            Document { serves: false, revision: None, planned: None },
        ),
    })
}

fn describe(
    Preview { source, revision, keys, leases, authentication }: Preview,
) -> (String, Document) {
    let rest = match leases {
        Some(leases) => format!(", {}, and its users and roles", counted(leases, "lease")),
        None => " with their leases, and no users".to_owned(),
    };
    let then = match authentication {
        Some(true) => "; authentication stays on",
        Some(false) => "; authentication stays off",
        None => "",
    };
    let text = format!(
        "from {source} at revision {revision}, the store would get {}{rest}{then}\n\
         nothing was changed",
        counted(keys, "key")
    );
    let planned = Planned { source, revision: revision.0, keys, leases, authentication };
    (text, Document { serves: false, revision: None, planned: Some(planned) })
}
