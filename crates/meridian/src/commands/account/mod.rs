//! `meridian account`: manages the accounts of a service through the admin API of any host.

mod apply;
mod branch;
mod create;
mod credentials;
mod delete;
mod export;
mod job;
mod list;
mod record;
pub(super) mod restore;
mod revoke;
mod rollback;
mod set;
mod show;
mod snapshot;
mod suspend;

use super::admin_flags::AdminFlags;
use super::admin_task::{AdminJob, Task};
use super::contract::{Sources, Subcommand, UsageError};

const EXAMPLES: &str = "\
Examples:
  meridian account create shop
  meridian account credentials shop --out shop";

/// Create, change and look at the accounts of a service
///
/// An account is a whole etcd, served by the hosts of a service (see "meridian host"). Any host
/// takes these commands.
///
/// Exit code: 0 on success, 1 on failure, 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_args = AdminFlags::with_short_name)]
pub(crate) struct AccountFlags {
    #[command(subcommand)]
    action: Action,

    #[command(flatten)]
    admin: AdminFlags,
}

#[derive(clap::Subcommand)]
enum Action {
    Create(Box<create::Create>),
    Credentials(credentials::Issue),
    Apply(apply::Apply),
    Set(set::SetFlags),
    Export(export::Export),
    Snapshot(snapshot::SnapshotFlags),
    List(list::List),
    Show(show::Show),
    Revoke(revoke::Revoke),
    Rollback(rollback::RollbackFlags),
    Branch(branch::BranchFlags),
    Restore(restore::RestoreFlags),
    Suspend(suspend::Suspend),
    Resume(suspend::Resume),
    Delete(delete::Delete),
    Undelete(delete::Undelete),
}

impl Action {
    fn resolve(self) -> Result<Box<dyn Task>, UsageError> {
        let task: Box<dyn Task> = match self {
            Self::Create(task) => task,
            Self::Credentials(task) => Box::new(task),
            Self::Apply(task) => Box::new(task),
            Self::Export(task) => Box::new(task),
            Self::Set(flags) => Box::new(flags.resolve()?),
            Self::Snapshot(flags) => Box::new(flags.resolve()?),
            Self::Suspend(task) => Box::new(task),
            Self::Resume(task) => Box::new(task),
            Self::List(task) => Box::new(task),
            Self::Show(task) => Box::new(task),
            Self::Revoke(task) => Box::new(task.checked()?),
            Self::Rollback(flags) => Box::new(flags.resolve()?),
            Self::Branch(flags) => Box::new(flags.resolve()?),
            Self::Restore(flags) => Box::new(flags.resolve()?),
            Self::Delete(task) => Box::new(task),
            Self::Undelete(task) => Box::new(task),
        };
        Ok(task)
    }
}

impl Subcommand for AccountFlags {
    type Job = AdminJob;

    fn resolve(self, sources: &Sources<'_>) -> Result<AdminJob, UsageError> {
        Ok(AdminJob { admin: self.admin.resolve(sources)?, task: self.action.resolve()? })
    }
}
