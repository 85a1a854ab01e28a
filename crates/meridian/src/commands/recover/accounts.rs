//! Restores the accounts of a running service that have lost something, and no others.

use admin::AdminClient;
use admin::history::model::{Outcome, Place, RestoreRequest};
use admin::model::{AccountState, AccountView};
use basics::counted;

use super::arguments::Arguments;
use super::json::{Document, Status};
use crate::commands::account::restore::{self, Results, Run};
use crate::commands::consent::{Consent, Declined};
use crate::commands::output::Console;

pub(super) fn recover(
    arguments: &Arguments,
    admin: &AdminClient,
    json: &mut Document,
    console: &mut Console<'_>,
) -> Result<Status, String> {
    if arguments.keep.is_some() {
        return Err("each account goes on with its newest state, so leave out --keep, --at, \
                    --revision and --timeline. `meridian account restore NAME` chooses for one"
            .to_owned());
    }
    let list = restore::await_silent_hosts(admin, console)?;
    let accounts = restore::accounts_in(&list, arguments.backend.as_deref(), console)?;

    let Results { answers, failed } = examine(&accounts, admin, console);
    let healthy = accounts.len() - answers.len() - failed.len();
    console.say(&format!("Healthy, and left alone: {}.", counted(healthy, "account")));
    let names = Vec::from_iter(answers.iter().map(|it| it.name.clone()));
    json.accounts = answers;

    let mut results = Results { failed, ..Results::default() };
    let status = if names.is_empty() {
        Status::Healthy
    } else if arguments.consent == Consent::PreviewOnly {
        console.say("nothing was changed");
        Status::Planned
    } else {
        let question = format!("Restore {}?", counted(names.len(), "account"));
        arguments.consent.confirm(console.narration(), &question).map_err(Declined::unchanged)?;

        let names = Vec::from_iter(names.iter().map(String::as_str));
        let done =
            restore::restore_each(&names, &RestoreRequest::default(), Run::Real, admin, console);
        json.accounts = done.answers;
        results.failed.extend(done.failed);
        Status::Recovered
    };
    results.into_answers().map(|_| status)
}

/// Shows and returns the previews of the accounts that need a restore.
fn examine(accounts: &[&AccountView], admin: &AdminClient, console: &mut Console<'_>) -> Results {
    let mut results = Results::default();
    for (done, account) in accounts.iter().enumerate() {
        let name = account.name.as_str();
        drop(writeln!(console.err, "examining {name} ({} of {})", done + 1, accounts.len()));
        match restore::restore(name, &RestoreRequest::default(), Run::Preview, admin, console) {
            Ok(preview) if is_needed(account, preview.outcome) => {
                restore::report(&preview, console);
                results.answers.push(preview);
            }
            Ok(_) => {}
            Err(why) => {
                console.say(&format!("{name} cannot be examined: {why}"));
                results.failed.push(name.to_owned());
            }
        }
    }
    results
}

/// An idle account whose journal has the newest state would only lose its history.
const fn is_needed(account: &AccountView, preview: Outcome) -> bool {
    let is_stopped = matches!(account.state, AccountState::Failed | AccountState::Filling);
    match preview {
        Outcome::Planned { from: Place::Journal, .. } | Outcome::Whole => is_stopped,
        Outcome::Planned { .. } => true,
        _ => false,
    }
}
