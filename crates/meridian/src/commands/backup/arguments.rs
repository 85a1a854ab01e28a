//! The command line of `meridian backup`.

use std::ffi::OsString;
use std::path::PathBuf;

use account::Name;
use backup::{Selection, TimelineId};
use clap::ValueHint;
use config::{ArchiveUrl, Listen};
use storage::values::Scratch;

use crate::commands::consent::{Consent, Unattended};
use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::memory::MemoryFlags;
use crate::commands::progress::ProgressFlags;
use crate::commands::selection::{SelectionFlags, timeline};

const EXAMPLES: &str = "\
Examples:
  meridian backup list file:///mnt/backup
  meridian backup export s3://bucket/prod backup.db --revision 81234";
const LIST_EXAMPLES: &str = "\
Examples:
  meridian backup list file:///mnt/backup
  meridian backup list s3://bucket/prod -w json | jq .last_proof";
const VERIFY_EXAMPLES: &str = "\
Examples:
  meridian backup verify file:///mnt/backup
  meridian backup verify s3://bucket/prod --encryption-config keys.yaml";
const EXPORT_EXAMPLES: &str = "\
Examples:
  meridian backup export file:///mnt/backup backup.db
  meridian backup export s3://bucket/prod backup.db --at 2026-03-01T14:30:00Z
  meridian backup export s3://bucket/service shop.db --account shop";
const ABANDON_EXAMPLES: &str = "\
Examples:
  meridian backup abandon file:///mnt/backup --timeline 2";

/// List, verify, export or abandon the backups in an archive
///
/// The server may be running. Only abandon writes to the archive.
///
/// Exit code: 0 on success; 1 on failure, if an object is damaged, or if an object that the latest
/// state needs is missing; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct BackupFlags {
    #[command(subcommand)]
    action: ActionFlags,

    /// The keys of an encrypted archive
    #[arg(long, global = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    encryption_config: Option<OsString>,

    /// The account, in the archive of a service
    ///
    /// Its encryption key is taken from the backup of the catalogue (the service's list of
    /// accounts), so no host needs to run.
    #[arg(long, global = true, value_name = "NAME")]
    account: Option<Name>,

    /// The hosts' --service [default: meridian]
    #[arg(long, global = true, value_name = "NAME", requires = "account", hide_short_help = true)]
    service: Option<String>,

    #[command(flatten)]
    memory: MemoryFlags,

    #[command(flatten)]
    progress: ProgressFlags,
}

#[derive(clap::Subcommand)]
enum ActionFlags {
    /// Show the times and revisions that can be restored
    ///
    /// It reads only the names of the objects, so it is quick, and does not notice damage.
    #[command(after_help = LIST_EXAMPLES)]
    List {
        /// The server's --archive
        url: String,
    },

    /// Read every object and replay every entry
    ///
    /// It fails if an object is damaged, or if an object that the latest state needs is missing. A
    /// gap in the older history is only a warning.
    #[command(after_help = VERIFY_EXAMPLES)]
    Verify {
        /// The server's --archive
        url: String,
    },

    /// Write a snapshot in the format of etcd
    ///
    /// Both "etcdutl snapshot restore" and "meridian restore" read it. The file is not encrypted.
    #[command(after_help = EXPORT_EXAMPLES)]
    Export {
        /// The server's --archive
        url: String,

        /// The file to write, which must not exist
        #[arg(allow_hyphen_values = true, value_hint = ValueHint::FilePath)]
        file: OsString,

        #[command(flatten)]
        selection: SelectionFlags,
    },

    /// Give up an unwanted timeline, such as that of a rehearsal
    ///
    /// A restore no longer chooses this timeline by default, and a store that is behind it may
    /// start again. The timeline is deleted when the archive's retention has passed. Until then,
    /// you can still restore it with --timeline. You cannot abandon a timeline that a running store
    /// is writing.
    #[command(after_help = ABANDON_EXAMPLES)]
    Abandon {
        /// The server's --archive
        url: String,

        /// The timeline, as "meridian backup list" numbers it; may be repeated
        #[arg(long, required = true, value_name = "N", value_parser = timeline)]
        timeline: Vec<TimelineId>,

        /// Do not ask on a terminal
        #[arg(long)]
        yes: bool,
    },
}

/// A subcommand of `meridian backup`.
#[derive(Debug)]
pub(super) enum Action {
    List,
    Verify,
    Export { file: PathBuf, selection: Selection },
    Abandon(Vec<TimelineId>, Consent),
}

/// What `meridian backup` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) action: Action,
    pub(super) url: ArchiveUrl,
    pub(super) account: Option<Name>,
    pub(super) service: Option<String>,
    pub(super) dashboard: Vec<Listen>,
    pub(super) encryption_config: Option<PathBuf>,
    pub(super) scratch: Scratch,
}

impl Subcommand for BackupFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let (action, url) = match self.action {
            ActionFlags::List { url } => (Action::List, url),
            ActionFlags::Verify { url } => (Action::Verify, url),
            ActionFlags::Abandon { url, timeline, yes } => {
                (Action::Abandon(timeline, Consent::of(yes, Unattended::Proceeds)), url)
            }
            ActionFlags::Export { url, file, selection } => {
                (Action::Export { file: file.into(), selection: selection.resolve()? }, url)
            }
        };
        Ok(Arguments {
            action,
            url: ArchiveUrl::parse(&url).map_err(String::from)?,
            account: self.account,
            service: self.service,
            scratch: self.memory.resolve(None, sources),
            dashboard: self.progress.resolve()?,
            encryption_config: self.encryption_config.map(PathBuf::from),
        })
    }
}
