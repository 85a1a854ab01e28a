//! `meridian import`: runs the importer, and prints how it has ended.

mod arguments;

use basics::counted;
use importer::{Ending, Preview};
use serde_json::{Value, json};

use self::arguments::Arguments;
pub(crate) use self::arguments::ImportFlags;
use super::contract::Job;
use super::output::Console;
use super::progress;

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let result = match self.is_dry_run {
            true => importer::preview(&self.settings).map(describe),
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

fn import(arguments: &Arguments, console: &mut Console<'_>) -> Result<(String, Value), String> {
    let mut lines = progress::open("import", console.err, &arguments.dashboard)?;
    Ok(match importer::import(&arguments.settings, &mut lines)? {
        Ending::Serves(revision) => (
            format!("the import is complete: the store serves, at revision {revision}"),
            json!({ "serves": true, "revision": revision.0 }),
        ),
        Ending::Left(why) => (format!("no longer following: {why}"), json!({ "serves": false })),
    })
}

fn describe(
    Preview { source, revision, keys, leases, authentication }: Preview,
) -> (String, Value) {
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
    let planned = json!({
        "source": source,
        "revision": revision.0,
        "keys": keys,
        "leases": leases,
        "authentication": authentication,
    });
    (text, json!({ "serves": false, "planned": planned }))
}
