//! The command line of `meridian rollback`.

use remote::Remote;

use super::choice::{Choice, ChoiceFlags};
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::remote_flags::RemoteFlags;

const EXAMPLES: &str = "\
Examples:
  meridian rollback --to 2026-03-01T14:30:00Z --dry-run
  meridian rollback --to \"10m ago\" --namespace shop
  meridian rollback --revision 81234 --yes";

/// Take a running store or some keys back: point-in-time recovery
///
/// The state comes from the members' --archive. The command first shows which keys would change,
/// and asks; without a terminal it needs --yes. Keys and leases go back; users, roles and members
/// stay. The revision jumps forward and all earlier revisions are compacted, which makes clients
/// list their keys again. A second rollback undoes the first.
///
/// Kubernetes' controllers and the holders of locks must forget what they have seen. So the
/// rollback first takes their Leases and locks away, and waits long enough for them to notice.
///
/// The first endpoint that answers does the work. With authentication enabled it needs the root
/// role. --command-timeout limits how long a member may take to begin the rollback, and how long to
/// serve again afterwards.
///
/// Exit code: 0 if the store was rolled back, or after --dry-run; 1 if not, or if that is not
/// known; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RollbackFlags {
    #[command(flatten)]
    choice: ChoiceFlags,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// What `meridian rollback` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) remote: Remote,
    pub(super) choice: Choice,
}

impl Subcommand for RollbackFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let choice = self.choice.resolve()?;
        Ok(Arguments { remote: self.remote.resolve(&[], sources)?, choice })
    }
}
