//! `meridian import`: runs the importer, and prints how it has ended.

mod arguments;

use importer::Ending;
use serde_json::json;

use self::arguments::Arguments;
pub(crate) use self::arguments::ImportFlags;
use super::contract::Job;
use super::output::Console;
use super::progress;

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match import(self, console) {
            Ok(Ending::Serves(revision)) => {
                let text =
                    format!("the import is complete: the store serves, at revision {revision}");
                console.result(&text, &json!({ "serves": true, "revision": revision.0 }));
                0
            }
            Ok(Ending::Left(why)) => {
                console.result(&format!("no longer following: {why}"), &json!({ "serves": false }));
                0
            }
            Err(why) => {
                console.error(&why);
                1
            }
        }
    }
}

fn import(arguments: &Arguments, console: &mut Console<'_>) -> Result<Ending, String> {
    let mut lines = progress::open("import", console.err, &arguments.dashboard)?;
    importer::import(&arguments.settings, &mut lines)
}
