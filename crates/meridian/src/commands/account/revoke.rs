//! `meridian account revoke`: shuts out certificates that `account credentials` has issued.

use account::{Clients, Name};
use admin::model::{AccountView, Issued, Revocation};
use admin::{AdminClient, Request};

use crate::commands::admin_task::Task;
use crate::commands::contract::UsageError;
use crate::commands::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian account revoke shop --old
  meridian account revoke shop --all";

/// Stop trusting certificates that were issued
///
/// Their connections are closed. The certificates in the account's document are not affected:
/// remove those from the document.
#[derive(clap::Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Revoke {
    /// The account
    name: Name,

    /// Those from before "credentials --rotate"
    #[arg(long)]
    old: bool,

    /// Every one so far
    #[arg(long)]
    all: bool,
}

impl Revoke {
    pub(super) fn checked(self) -> Result<Self, UsageError> {
        if self.old == self.all {
            return Err("give either --old, which ends a rotation, or --all".into());
        }
        Ok(self)
    }
}

impl Task for Revoke {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let issued = if self.all { Issued::All } else { Issued::Old };
        let request = Request::post(format!("/v1/accounts/{name}/revoke"));
        let view: AccountView = admin.call(request.json(&Revocation { issued }))?;

        let mut text = match issued {
            Issued::Old => format!("Revoked the certificates of {name} from before the rotation."),
            Issued::All => format!(
                "Revoked all certificates that were issued for {name}. To get a new one:\n\n  \
                 meridian account credentials {name} --out {name}{}",
                admin.flags()
            ),
        };
        if view.document.clients != Clients::default() {
            text += "\n\nThe clients in its document are still trusted.";
        }
        console.result(&text, &view);
        Ok(())
    }
}
