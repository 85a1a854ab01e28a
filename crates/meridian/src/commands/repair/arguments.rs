//! The command line of `meridian repair`: its own flags, mixed with those of the server.

use std::ffi::OsString;

use config::Config;
use recovery::repair::Keep;

use crate::commands::consent::{Consent, ConsentFlags, Unattended};
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::server_flags;

const EXAMPLES: &str = "\
Examples:
  meridian repair --config-file etcd.yaml
  meridian repair --keep member --data-dir m1 --journal postgres://me@db/etcd";

/// Go on after the journal's database has lost entries
///
/// This is for members that stopped because the database has lost entries: after a failover to a
/// standby that lacked them, or with a restored backup. The member whose flags you give must be
/// stopped. The others may run. "meridian recover" also looks at the archive, and proposes which
/// state to keep.
///
/// Without --keep it only creates the tables of an empty database, and prints what the database
/// has, what this member had applied, and what each choice would lose. Run it on the member with
/// the newest revision.
///
/// With either choice a new timeline begins: the revision jumps forward and all earlier revisions
/// are compacted, which makes watching clients list their keys again. Running members follow by
/// themselves; start the stopped ones as usual. If the command is interrupted, run it again.
///
/// Exit code: 0 if the repair was done or the comparison was printed; 1 if not; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RepairFlags {
    /// The state to go on from; without it, only compare
    #[arg(long, value_name = "SIDE")]
    keep: Option<Side>,

    #[command(flatten)]
    consent: ConsentFlags,

    /// The flags that the member is started with
    ///
    /// Of these, only --data-dir, --journal, --archive, --encryption-config, --memory-limit and
    /// --initial-cluster-token count. As for the server, they may also come from variables or from
    /// --config-file.
    #[arg(value_name = "SERVER_FLAGS")]
    server_flags: Vec<OsString>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Side {
    /// Go on from what the database has
    Database,
    /// Put back what this member had applied
    Member,
}

/// What `meridian repair` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    /// The side whose state is kept; `None` only compares.
    pub(super) keep: Option<Keep>,
    pub(super) consent: Consent,
    /// The member's configuration.
    pub(super) config: Config,
}

impl Subcommand for RepairFlags {
    type Job = Arguments;

    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        server_flags::move_last(words, &["--keep"])
    }

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let config = server_flags::load(&self.server_flags, sources)?;
        let keep = self.keep.map(|side| match side {
            Side::Database => Keep::Database,
            Side::Member => Keep::Member,
        });
        Ok(Arguments { keep, consent: self.consent.resolve(Unattended::Proceeds), config })
    }
}
