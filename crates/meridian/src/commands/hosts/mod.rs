//! The actions of `meridian host`, which manage the hosts of a service. Without an action the
//! command runs a host, and its flags are read as the server's are.

mod backends;
mod drain;
mod list;
mod rotate_ca;

use super::admin_flags::AdminFlags;
use super::admin_task::{AdminJob, Task};
use super::contract::{Sources, Subcommand, UsageError};

const EXAMPLES: &str = "\
Examples:
  meridian host --data-dir data
  meridian host list
  meridian host drain host-1";

/// Run a host of a multi-tenant service, or manage the hosts
///
/// Without an action it runs a host; "meridian host --help" has the flags for that. An action asks
/// the admin API of any host of the service.
///
/// Exit code of an action: 0 on success, 1 on failure, 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_args = AdminFlags::with_short_name)]
pub(crate) struct HostFlags {
    #[command(subcommand)]
    action: Action,

    #[command(flatten)]
    admin: AdminFlags,
}

#[derive(clap::Subcommand)]
enum Action {
    List(list::List),
    Backends(backends::Backends),
    Drain(drain::DrainFlags),
    Undrain(drain::Undrain),
    Forget(drain::Forget),
    RotateCa(rotate_ca::RotateCa),
}

impl Subcommand for HostFlags {
    type Job = AdminJob;

    fn resolve(self, sources: &Sources<'_>) -> Result<AdminJob, UsageError> {
        let task: Box<dyn Task> = match self.action {
            Action::List(task) => Box::new(task),
            Action::Backends(task) => Box::new(task),
            Action::Drain(flags) => Box::new(flags.resolve()?),
            Action::Undrain(task) => Box::new(task),
            Action::Forget(task) => Box::new(task),
            Action::RotateCa(task) => Box::new(task),
        };
        Ok(AdminJob { admin: self.admin.resolve(sources)?, task })
    }
}
