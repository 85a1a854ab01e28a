//! `meridian move`: takes a running store or service to another backend (docs/operate/migrate.md).

mod service;
mod store;

use config::backends::JournalAddress;

pub(in crate::commands) use self::service::describe_move;
use super::admin_flags::AdminFlags;
use super::admin_task::AdminJob;
use super::consent::{Consent, Unattended};
use super::contract::{Job, Sources, Subcommand, UsageError};
use super::output::Console;
use super::remote_flags::RemoteFlags;

const EXAMPLES: &str = "\
Examples:
  meridian move --to 'postgres://meridian@db/meridian?password_file=/etc/pw'
  meridian move --to file
  meridian move --admin http://127.0.0.1:2383 --to postgres://meridian@db/main";

/// Move a running store or service to another backend
///
/// The leader copies the store to an empty journal, has every member check that it can reach the
/// new journal, and seals the old one against further writes. Clients are served meanwhile, and
/// revisions and the cluster id stay. Members remember the new journal, so they need no restart.
/// Update their --journal anyway, because a member that loses its data directory forgets the move.
/// A move that fails or is interrupted before the seal changes nothing.
///
/// It needs a client certificate, the root user, or a loopback endpoint.
///
/// With --admin, the hosts of a service move each account that is in the service's --journal in the
/// same way, and then the catalogue. The move continues if the command or a host is stopped; run
/// the command again to see its progress.
///
/// Exit code: 0 if the store has moved; 1 if not, or if that is not known; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES, mut_arg("admin", AdminFlags::describe_as_choice))]
pub(crate) struct MoveFlags {
    /// The new journal, as for --journal. The members read any files and variables it names
    #[arg(long, value_name = "JOURNAL")]
    to: String,

    /// With --admin: give up the lost target of the current move for good, and move to --to
    /// instead. Accounts already on the lost target stop until `meridian recover` restores them
    #[arg(long, requires = "admin")]
    target_lost: bool,

    /// Do not ask before the target is given up
    #[arg(long, requires = "target_lost")]
    yes: bool,

    #[command(flatten)]
    admin: AdminFlags,

    #[command(flatten)]
    remote: RemoteFlags,
}

/// What is moved.
#[derive(Debug)]
pub(crate) enum Subject {
    Store(store::Arguments),
    Service(AdminJob),
}

impl Subcommand for MoveFlags {
    type Job = Subject;

    fn resolve(self, sources: &Sources<'_>) -> Result<Subject, UsageError> {
        let target = JournalAddress::parse("--to=", &self.to).map_err(|error| error.to_string())?;
        if !self.admin.is_given() {
            let remote = self.remote.resolve(&[], sources)?;
            return Ok(Subject::Store(store::Arguments { to: self.to, remote }));
        }
        if self.remote.has_endpoints() {
            return Err("give --endpoints for a store or --admin for a service, not both".into());
        }
        let loss = self.target_lost.then(|| Consent::of(self.yes, Unattended::Refuses));
        let task = Box::new(service::MoveService { target, loss });
        Ok(Subject::Service(AdminJob { admin: self.admin.resolve(sources)?, task }))
    }
}

impl Job for Subject {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match self {
            Self::Store(job) => job.run(console),
            Self::Service(job) => job.run(console),
        }
    }
}
