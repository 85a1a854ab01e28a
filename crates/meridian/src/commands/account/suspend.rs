//! `meridian account suspend` and `resume`: close an account to its clients, and open it again.

use account::Name;
use admin::model::AccountView;
use admin::{AdminClient, Request};

use crate::commands::admin_task::{Task, warn};
use crate::commands::output::Console;

/// Close an account to all clients
///
/// Its connections end. It keeps its data, backup and credentials indefinitely, but its leases
/// expire. Applying its document does not resume it.
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  meridian account suspend shop")]
pub(super) struct Suspend {
    /// The account
    name: Name,
}

/// Let a suspended account take clients again
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  meridian account resume shop")]
pub(super) struct Resume {
    /// The account
    name: Name,
}

impl Task for Suspend {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let view: AccountView =
            admin.call(Request::post(format!("/v1/accounts/{name}/suspend")))?;
        warn(console, &view.warnings);
        let text = format!(
            "Suspended the account {name}. To let it take clients again:\n\n  \
             meridian account resume {name}{}",
            admin.flags()
        );
        console.result(&text, &view);
        Ok(())
    }
}

impl Task for Resume {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let view: AccountView = admin.call(Request::post(format!("/v1/accounts/{name}/resume")))?;
        console.result(&format!("The account {name} takes clients again."), &view);
        Ok(())
    }
}
