//! `meridian account delete` and `undelete`.

use std::thread::sleep;
use std::time::{Duration, Instant};

use account::{AccountId, Name};
use admin::model::AccountView;
use admin::{AdminClient, ApiError, ClientError, Code, Request};
use serde::Serialize;

use crate::commands::admin_task::{Task, warn};
use crate::commands::consent::{Consent, Unattended};
use crate::commands::output::Console;

const DELETE_EXAMPLES: &str = "\
Examples:
  meridian account delete shop
  meridian account delete rehearsal --erase";
const UNDELETE_EXAMPLES: &str = "\
Examples:
  meridian account undelete shop";

const ERASE_TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Stop serving an account, and erase it later
///
/// Its connections are closed. It keeps its name and its data for the time of "retention.deleted"
/// in its document, seven days by default. An account with "protected: true" is not deleted.
#[derive(clap::Args, Debug)]
#[command(after_help = DELETE_EXAMPLES)]
pub(super) struct Delete {
    /// The account
    name: Name,

    /// Erase its data and backup now, for good; on a terminal it asks first
    #[arg(long)]
    erase: bool,

    /// Erase without asking
    #[arg(long, requires = "erase")]
    yes: bool,
}

/// Bring a deleted account back
///
/// It has its data, settings and credentials as before.
#[derive(clap::Args, Debug)]
#[command(after_help = UNDELETE_EXAMPLES)]
pub(super) struct Undelete {
    /// The account
    name: Name,
}

/// The JSON for an account that is gone, and so has no [`AccountView`].
#[derive(Serialize)]
struct Erased<'a> {
    /// The name, which is free again.
    name: &'a Name,
    /// The id that it had.
    id: AccountId,
    /// Always `erased`.
    state: &'static str,
}

impl Task for Delete {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let mut path = format!("/v1/accounts/{name}?erase={}", self.erase);
        if self.erase && Consent::of(self.yes, Unattended::Proceeds) == Consent::ToBeAsked {
            // The name may pass to another account while the question waits.
            let account: AccountView = admin.call(Request::get(format!("/v1/accounts/{name}")))?;
            path += &format!("&id={}", account.id);
            confirm(&account, console)?;
        }
        let view: AccountView = admin.call(Request::delete(path))?;
        warn(console, &view.warnings);

        let Some(erase_at) = &view.erase_at else {
            wait_until_erased(admin, &view, console)?;
            let json = Erased { name, id: view.id, state: "erased" };
            console.result(&format!("Erased the account {name}."), &json);
            return Ok(());
        };
        let text = format!(
            "Deleted the account {name}. It is erased at {erase_at}. To bring it back before \
             that:\n\n  meridian account undelete {name}{}",
            admin.flags()
        );
        console.result(&text, &view);
        Ok(())
    }
}

/// Fails unless the operator types the account's name.
fn confirm(account: &AccountView, console: &mut Console<'_>) -> Result<(), String> {
    let name = &account.name;
    let question = format!(
        "This erases the account {name} ({}, created {}) and its backup, and cannot be undone.\n\
         To go on, type its name:",
        account.state.as_str(),
        account.created
    );
    let confirmed = Consent::ToBeAsked.confirm_by(console.narration(), &question, name);
    confirmed.map_err(|why| format!("nothing was erased, because {why}"))
}

/// Tells of each obstacle when it appears.
fn wait_until_erased(
    admin: &AdminClient,
    account: &AccountView,
    console: &mut Console<'_>,
) -> Result<(), String> {
    let name = &account.name;
    let begun = Instant::now();
    let mut told: Vec<String> = Vec::new();
    while begun.elapsed() < ERASE_TIMEOUT {
        match admin.call::<AccountView>(Request::get(format!("/v1/accounts/{name}"))) {
            Ok(found) if found.id == account.id => {
                warn(console, found.warnings.iter().filter(|warning| !told.contains(*warning)));
                told = found.warnings;
                sleep(POLL_INTERVAL);
            }
            // Somebody has given the name to a new account already.
            Ok(_) => return Ok(()),
            Err(ClientError::Refused(ApiError { code: Code::NotFound, .. })) => return Ok(()),
            Err(error) => return Err(format!("the hosts go on erasing {name}, but: {error}")),
        }
    }
    Err(format!(
        "the account {name} is not erased after {} minutes; the hosts go on with it, and \
         'meridian account show {name}{}' says what holds it up",
        ERASE_TIMEOUT.as_secs() / 60,
        admin.flags()
    ))
}

impl Task for Undelete {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let name = &self.name;
        let view: AccountView =
            admin.call(Request::post(format!("/v1/accounts/{name}/undelete")))?;
        console.result(&format!("The account {name} takes clients again."), &view);
        Ok(())
    }
}
