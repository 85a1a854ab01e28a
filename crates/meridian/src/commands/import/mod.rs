//! `meridian import`: fills a running, empty store from a running etcd or kine, follows that, and
//! takes over from it (docs/operate/migrate.md).
//!
//! The importer keeps nothing of its own. Where it stands is part of the store's state
//! (`state/src/intake.rs`), so after any failure, and after `kill -9`, it does the same: it
//! connects, begins a new session, reads the phase, and goes on from there.
//!
//! ```text
//! copying --> following --> fencing --> verified --> (the store serves)
//!    ^           |  ^          |           |
//!    +-- behind -+  +------ given up ------+
//! ```

mod arguments;
mod comparison;
mod copy;
mod cut_over;
mod departure;
mod driver;
mod feed;
mod fence;
mod follower;
mod halt;
mod importer;
mod keys;
mod snapshot;
mod source;
mod target;

use serde_json::json;

use self::arguments::Arguments;
pub(crate) use self::arguments::ImportFlags;
use self::driver::Driver;
use self::importer::{Ending, Importer};
use super::contract::Job;
use super::output::Console;
use super::progress::Lines;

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
    let driver = Driver::new().map_err(|error| format!("cannot start threads: {error}"))?;
    let mut lines = Lines::open("import", console.err, &arguments.dashboard)?;
    let ending = Importer::new(&driver, arguments).and_then(|mut it| it.run(&mut lines));

    // Do not wait for blocked threads, such as a DNS lookup.
    driver.runtime.shutdown_background();
    ending
}
