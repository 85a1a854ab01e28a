//! `meridian account restore`: brings back accounts whose journals are lost, are damaged, or have
//! lost entries.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use account::Name;
use admin::history::model::{Outcome, Place, Restore, RestoreRequest};
use admin::model::{AccountList, AccountState, AccountView};
use admin::{AdminClient, ClientError, Request};
use basics::counted;
use serde::Serialize;

use super::job;
use crate::commands::admin_task::Task;
use crate::commands::changes;
use crate::commands::contract::UsageError;
use crate::commands::output::Console;
use crate::commands::selection::SelectionFlags;

const EXAMPLES: &str = "\
Examples:
  meridian account restore shop
  meridian account restore --all";

/// How long the command waits for hosts that do not answer, and the pause between two looks.
const SILENCE_LIMIT: Duration = Duration::from_secs(60);
const SILENCE_PAUSE: Duration = Duration::from_millis(500);

/// Bring back an account whose journal is lost or damaged
///
/// The account goes on with the newest state that is left: in its journal, on its host, or in the
/// hosts' --archive. Its revision jumps forward and everything before is compacted, so that clients
/// list again. An account that serves is left alone; to take that back in time, use rollback. A
/// restore that was interrupted is finished by the same command.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RestoreFlags {
    /// The account
    #[arg(required_unless_present = "all")]
    name: Option<Name>,

    /// Restore every account that is not serving now, also the idle ones
    #[arg(long, conflicts_with_all = ["name", "at", "revision", "timeline", "discard_journal"])]
    all: bool,

    /// With --all: only the accounts of this backend
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    backend: Option<String>,

    /// Give up the journal without reading it, if it is damaged
    #[arg(long)]
    discard_journal: bool,

    #[command(flatten)]
    selection: SelectionFlags,

    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug)]
pub(super) struct RestoreTask {
    /// `None` for all accounts.
    name: Option<Name>,
    backend: Option<String>,
    body: RestoreRequest,
    is_dry_run: bool,
}

/// The JSON of `--all`.
#[derive(Serialize)]
struct AllRestored {
    /// What has become of each account that is not deleted.
    accounts: Vec<Restore>,
}

impl RestoreFlags {
    pub(super) fn resolve(self) -> Result<RestoreTask, UsageError> {
        let at = self.selection.resolve()?.into();
        let body = RestoreRequest { at, discard_journal: self.discard_journal };
        Ok(RestoreTask { name: self.name, backend: self.backend, body, is_dry_run: self.dry_run })
    }
}

impl Task for RestoreTask {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let list = await_silent_hosts(admin, console)?;
        let Some(name) = &self.name else { return self.restore_all(&list, admin, console) };
        let answer = self.restore(name.as_str(), admin, console)?;
        console.result("", &answer);
        Ok(())
    }
}

impl RestoreTask {
    /// One account that cannot be restored does not keep the others from it.
    fn restore_all(
        &self,
        list: &AccountList,
        admin: &AdminClient,
        console: &mut Console<'_>,
    ) -> Result<(), String> {
        let is_chosen = |it: &&AccountView| self.backend.is_none() || self.backend == it.backend;
        let chosen = Vec::from_iter(list.accounts.iter().filter(is_chosen));
        if let Some(backend) = self.backend.as_ref().filter(|_| chosen.is_empty()) {
            return Err(format!(
                "no account is in a backend {backend}: see `meridian host backends`"
            ));
        }

        let mut answers = Vec::new();
        let mut failed = Vec::new();
        for account in chosen.into_iter().filter(|it| it.state != AccountState::Erasing) {
            let name = account.name.as_str();
            if account.state == AccountState::Deleted {
                console.say(&format!("{name} is deleted: if you undelete it, restore it then"));
                continue;
            }
            match self.restore(name, admin, console) {
                Ok(answer) => answers.push(answer),
                Err(why) => {
                    console.say(&format!("{name} was not restored: {why}"));
                    failed.push(name);
                }
            }
        }

        if !failed.is_empty() {
            let count = counted(failed.len(), "account");
            return Err(format!("{count} could not be restored: {}", failed.join(", ")));
        }
        console.result("", &AllRestored { accounts: answers });
        Ok(())
    }

    fn restore(
        &self,
        name: &str,
        admin: &AdminClient,
        console: &mut Console<'_>,
    ) -> Result<Restore, String> {
        let query = if self.is_dry_run { "?dry_run=true" } else { "" };
        let request = Request::post(format!("/v1/accounts/{name}/restore{query}")).json(&self.body);
        let leaves = job::Leaves::Filling.unless(self.is_dry_run);
        let answer: Restore = job::run(admin, name, request, leaves, console.err)?;
        console.say(&describe(name, answer.outcome));
        if let Some(changes) = &answer.changes {
            console.say(&changes::table(changes));
        }
        answer.warnings.iter().for_each(|warning| console.say(&format!("warning: {warning}")));
        if matches!(answer.outcome, Outcome::Planned { .. }) {
            console.say("nothing was changed");
        }
        Ok(answer)
    }
}

/// Lists the accounts once every host answers or is marked down, or after [`SILENCE_LIMIT`].
///
/// A restore needs all hosts that are listed as running. A catalogue that was itself restored lists
/// those of the lost service so, until the new ones have probed them for a few seconds.
fn await_silent_hosts(
    admin: &AdminClient,
    console: &mut Console<'_>,
) -> Result<AccountList, ClientError> {
    let deadline = Instant::now() + SILENCE_LIMIT;
    let mut named = BTreeSet::new();
    loop {
        let list: AccountList = admin.call(Request::get("/v1/accounts"))?;
        if list.silent_hosts.is_empty() || Instant::now() >= deadline {
            return Ok(list);
        }

        for host in list.silent_hosts.keys() {
            if named.insert(host.clone()) {
                drop(writeln!(
                    console.err,
                    "waiting until the host {host} answers or is marked down"
                ));
            }
        }
        std::thread::sleep(SILENCE_PAUSE);
    }
}

fn describe(name: &str, outcome: Outcome) -> String {
    match outcome {
        Outcome::Serves => format!("{name} serves, so it was left as it is"),
        Outcome::Unused => format!("{name} has never been used, so it was left as it is"),
        Outcome::Whole => format!("{name} has lost nothing, so it was left as it is"),
        Outcome::Planned { from, kept_revision } => {
            format!("{name} would be restored to revision {kept_revision} from {}", place(from))
        }
        Outcome::Restored { from, kept_revision, revision } => format!(
            "restored {name} to revision {kept_revision} from {}; it goes on at revision \
             {revision}",
            place(from)
        ),
    }
}

const fn place(place: Place) -> &'static str {
    match place {
        Place::Journal => "its journal",
        Place::Host => "its host",
        Place::Archive => "the archive",
    }
}
