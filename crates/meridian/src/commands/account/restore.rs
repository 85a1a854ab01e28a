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
use crate::commands::consent::{Consent, ConsentFlags, Declined, Unattended};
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
/// hosts' --archive. Its revision jumps forward and all earlier revisions are compacted, which
/// makes clients list their keys again. An account that is serving is left alone; to take it back
/// in time, use "account rollback". After an interruption, run the same command again. On a
/// terminal it asks first.
///
/// "meridian recover --admin URL" restores only the accounts that have lost something.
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

    #[command(flatten)]
    consent: ConsentFlags,
}

#[derive(Debug)]
pub(super) struct RestoreTask {
    /// `None` for all accounts.
    name: Option<Name>,
    backend: Option<String>,
    body: RestoreRequest,
    consent: Consent,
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
        let consent = self.consent.resolve(Unattended::Proceeds);
        Ok(RestoreTask { name: self.name, backend: self.backend, body, consent })
    }
}

impl Task for RestoreTask {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let list = await_silent_hosts(admin, console)?;
        let names = match &self.name {
            Some(name) => vec![name.as_str()],
            None => {
                let accounts = accounts_in(&list, self.backend.as_deref(), console)?;
                accounts.iter().map(|account| account.name.as_str()).collect()
            }
        };

        if self.consent == Consent::ToBeAsked {
            let previews = restore_each(&names, &self.body, Run::Preview, admin, console);
            if previews.answers.iter().any(|it| matches!(it.outcome, Outcome::Planned { .. })) {
                let question =
                    "Restore so? Each of these loses its history, and its clients list again.";
                self.consent.confirm(console.narration(), question).map_err(Declined::unchanged)?;
            }
        }

        let run = if self.consent == Consent::PreviewOnly { Run::Preview } else { Run::Real };
        if let Some(name) = &self.name {
            let answer = restore(name.as_str(), &self.body, run, admin, console)?;
            report(&answer, console);
            console.result(unchanged(&[&answer]), &answer);
            return Ok(());
        }
        let accounts = restore_each(&names, &self.body, run, admin, console).into_answers()?;
        let text = unchanged(&Vec::from_iter(&accounts));
        console.result(text, &AllRestored { accounts });
        Ok(())
    }
}

/// The last line of a dry run.
fn unchanged(answers: &[&Restore]) -> &'static str {
    let is_planned = answers.iter().any(|it| matches!(it.outcome, Outcome::Planned { .. }));
    if is_planned { "nothing was changed" } else { "" }
}

/// Whether a request changes the account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum Run {
    Preview,
    Real,
}

/// What has become of several accounts.
#[derive(Default)]
pub(in crate::commands) struct Results {
    pub(in crate::commands) answers: Vec<Restore>,
    /// The names of those whose request has failed.
    pub(in crate::commands) failed: Vec<String>,
}

impl Results {
    /// Fails if any request has.
    pub(in crate::commands) fn into_answers(self) -> Result<Vec<Restore>, String> {
        if self.failed.is_empty() {
            return Ok(self.answers);
        }
        let count = counted(self.failed.len(), "account");
        Err(format!("{count} could not be restored: {}", self.failed.join(", ")))
    }
}

/// The accounts that can be restored, of one backend or of all.
pub(in crate::commands) fn accounts_in<'a>(
    list: &'a AccountList,
    backend: Option<&str>,
    console: &mut Console<'_>,
) -> Result<Vec<&'a AccountView>, String> {
    let is_chosen = |it: &&AccountView| backend.is_none() || backend == it.backend.as_deref();
    let mut chosen = Vec::from_iter(list.accounts.iter().filter(is_chosen));
    if let (Some(backend), true) = (backend, chosen.is_empty()) {
        return Err(format!("no account is in a backend {backend}: see `meridian host backends`"));
    }

    for deleted in chosen.iter().filter(|it| it.state == AccountState::Deleted) {
        console.say(&format!("{} is deleted: if you undelete it, restore it then", deleted.name));
    }
    chosen.retain(|it| !matches!(it.state, AccountState::Deleted | AccountState::Erasing));
    Ok(chosen)
}

/// One account that cannot be restored does not keep the others from it.
pub(in crate::commands) fn restore_each(
    names: &[&str],
    body: &RestoreRequest,
    run: Run,
    admin: &AdminClient,
    console: &mut Console<'_>,
) -> Results {
    let mut results = Results::default();
    for name in names {
        match restore(name, body, run, admin, console) {
            Ok(answer) => {
                report(&answer, console);
                results.answers.push(answer);
            }
            Err(why) => {
                console.say(&format!("{name} was not restored: {why}"));
                results.failed.push((*name).to_owned());
            }
        }
    }
    results
}

pub(in crate::commands) fn restore(
    name: &str,
    body: &RestoreRequest,
    run: Run,
    admin: &AdminClient,
    console: &mut Console<'_>,
) -> Result<Restore, String> {
    let query = if run == Run::Preview { "?dry_run=true" } else { "" };
    let request = Request::post(format!("/v1/accounts/{name}/restore{query}")).json(body);
    let leaves = job::Leaves::Filling.unless(run == Run::Preview);
    job::run(admin, name, request, leaves, console.err)
}

pub(in crate::commands) fn report(answer: &Restore, console: &mut Console<'_>) {
    console.say(&describe(&answer.name, answer.outcome));
    if let Some(changes) = &answer.changes {
        console.say(&changes::table(changes));
    }
    answer.warnings.iter().for_each(|warning| console.say(&format!("warning: {warning}")));
}

/// Lists the accounts once every host answers or is marked down, or after [`SILENCE_LIMIT`].
///
/// A restore needs all hosts that are listed as running. A catalogue that was itself restored lists
/// those of the lost service so, until the new ones have probed them for a few seconds.
pub(in crate::commands) fn await_silent_hosts(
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
