//! What the subcommands that call the admin API of a service have in common.

use std::fmt;

use admin::AdminClient;
use basics::without_controls;

use super::contract::Job;
use super::output::Console;

const FAILED: u8 = 1;

/// The work of one action of `meridian account` or `meridian host`.
pub(in crate::commands) trait Task: fmt::Debug {
    /// Prints its result. An error is printed by the caller, and gives the exit code 1.
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String>;
}

/// A task with the host that it calls.
#[derive(Debug)]
pub(crate) struct AdminJob {
    pub(super) admin: AdminClient,
    pub(super) task: Box<dyn Task>,
}

impl Job for AdminJob {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match self.task.run(&self.admin, console) {
            Ok(()) => 0,
            Err(why) => {
                console.error(&why);
                FAILED
            }
        }
    }
}

/// Prints what the API warns of.
pub(super) fn warn<'a>(console: &mut Console<'_>, warnings: impl IntoIterator<Item = &'a String>) {
    for warning in warnings {
        drop(writeln!(console.err, "warning: {}", without_controls(warning)));
    }
}
