//! `meridian account branch`: makes a new account from a present or earlier state of another.

use account::Name;
use admin::history::model::{Branch, BranchRequest};
use admin::{AdminClient, Request};

use super::job;
use crate::commands::admin_task::Task;
use crate::commands::changes;
use crate::commands::contract::UsageError;
use crate::commands::output::Console;
use crate::commands::selection::SelectionFlags;

const EXAMPLES: &str = "\
Examples:
  meridian account branch shop rehearsal
  meridian account branch shop before --at 2026-03-01T14:30:00Z";

/// Copy an account, as it is now or as it was
///
/// The state comes from the hosts' --archive. Without --at or --revision it has everything that was
/// acknowledged before the command. The copy keeps revisions, leases, users and settings, and gets
/// a CA and an encryption key of its own: no certificate of the source opens it. After an
/// interruption, run the same command again.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct BranchFlags {
    /// The account to copy
    name: Name,

    /// The name of the copy
    new: Name,

    #[command(flatten)]
    selection: SelectionFlags,

    /// Only show what the copy would have
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug)]
pub(super) struct BranchTask {
    source: Name,
    body: BranchRequest,
    is_dry_run: bool,
}

impl BranchFlags {
    pub(super) fn resolve(self) -> Result<BranchTask, UsageError> {
        let at = self.selection.resolve()?.into();
        let body = BranchRequest { name: self.new.to_string(), at };
        Ok(BranchTask { source: self.name, body, is_dry_run: self.dry_run })
    }
}

impl Task for BranchTask {
    fn run(&self, admin: &AdminClient, console: &mut Console<'_>) -> Result<(), String> {
        let query = if self.is_dry_run { "?dry_run=true" } else { "" };
        let request =
            Request::post(format!("/v1/accounts/{}/branch{query}", self.source)).json(&self.body);
        let leaves = job::Leaves::Filling.unless(self.is_dry_run);
        let answer: Branch = job::run(admin, &self.body.name, request, leaves, console.err)?;

        let Branch { name, source, at, changes, warnings } = &answer;
        warnings.iter().for_each(|warning| console.say(&format!("warning: {warning}")));
        let origin = format!("revision {} of {source}, as of {}", at.revision, at.time);
        let text = match changes {
            Some(changes) => format!(
                "From {origin}, {name} would get:\n{}\nnothing was changed",
                changes::table(changes)
            ),
            None => format!(
                "created {name} from {origin}\n\
                 to connect: meridian account credentials {name} --out {name}{}",
                admin.flags()
            ),
        };
        console.result(&text, &answer);
        Ok(())
    }
}
