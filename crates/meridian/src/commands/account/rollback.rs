//! `meridian account rollback`: shows what going back would change in one account, asks, and has
//! its host do it.

use account::Name;
use admin::history::model::Rollback;
use admin::{AdminClient, Request};

use super::job;
use crate::commands::admin_task::Task;
use crate::commands::consent::Consent;
use crate::commands::contract::UsageError;
use crate::commands::output::Console;
use crate::commands::rollback::choice::{self, Choice, ChoiceFlags};
use crate::commands::rollback::report::Report;

const EXAMPLES: &str = "\
Examples:
  meridian account rollback shop --to 2026-03-01T14:30:00Z --dry-run
  meridian account rollback shop --to \"10m ago\" --namespace web
  meridian account rollback shop --revision 81234 --yes";

/// Take an account or some keys back: point-in-time recovery
///
/// The state comes from the hosts' --archive, and the other accounts go on serving. The command
/// first shows which keys would change, and asks. Keys and leases go back; users and roles stay.
/// The revision jumps forward and all earlier revisions are compacted, which makes clients list
/// their keys again. A second rollback undoes the first.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RollbackFlags {
    /// The account
    name: Name,

    #[command(flatten)]
    choice: ChoiceFlags,
}

#[derive(Debug)]
pub(super) struct RollbackTask {
    name: Name,
    choice: Choice,
}

impl RollbackFlags {
    pub(super) fn resolve(self) -> Result<RollbackTask, UsageError> {
        Ok(RollbackTask { name: self.name, choice: self.choice.resolve()? })
    }
}

impl Task for RollbackTask {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let Self { name, choice } = self;
        let report = Report {
            subject: name.as_str(),
            command: format!("meridian account rollback {name}"),
            connection: admin.flags().to_owned(),
            scope: choice.scope.as_ref(),
        };
        let send = |query: &str, preview: Option<&Rollback>, console: &mut Console<'_>| {
            let request = Request::post(format!("/v1/accounts/{name}/rollback{query}"));
            job::run::<Rollback>(
                admin,
                name.as_str(),
                request.json(&choice.request(preview)),
                job::Leaves::Rollback.unless(!query.is_empty()),
                console.err,
            )
        };

        // The answer comes only at the end, and a part of the keys needs its preview to be finished
        // after an interruption.
        let mut preview = None;
        if choice.consent != Consent::Given || choice.scope.is_some() {
            let shown = send("?dry_run=true", None, console)?;
            console.say(&report.preview(&shown));
            match choice.consent {
                Consent::PreviewOnly => {
                    console.result(&report.unchanged(&shown), &shown);
                    return Ok(());
                }
                Consent::ToBeAsked => {
                    choice::ask(console.narration(), &report.question())
                        .map_err(|why| why.to_string())?;
                }
                Consent::Given => {}
            }
            drop(writeln!(console.err, "{}", report.beginning(&shown)));
            preview = Some(shown);
        }

        let answer = send("", preview.as_ref(), console)?;
        answer.done.ok_or("the host has answered without a result")?;
        if preview.is_none() {
            console.say(&report.preview(&answer));
        }
        let shown = &preview.as_ref().unwrap_or(&answer).warnings;
        console.result(&report.result(&answer, shown), &answer);
        Ok(())
    }
}
