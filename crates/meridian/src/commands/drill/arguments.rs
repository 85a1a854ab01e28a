//! The command line of `meridian drill`.

use std::path::PathBuf;

use backup::Selection;
use clap::ValueHint;
use config::{ArchiveUrl, Listen};
use storage::values::Scratch;

use crate::commands::contract::{Sources, Subcommand, UsageError};
use crate::commands::memory::MemoryFlags;
use crate::commands::progress::ProgressFlags;
use crate::commands::selection::SelectionFlags;

const EXAMPLES: &str = "\
Examples:
  meridian drill s3://bucket/prod
  meridian drill file:///mnt/backup --at \"2h ago\" --data-dir copy";

/// Rehearse the disaster recovery of a store or a whole service
///
/// Restores the archive's state into a new data directory, loads that as a server's start would,
/// and reports how long it took and how recent the data is. For the archive of a service, it does
/// so for every account.
///
/// It only reads the archive, and talks to no member and no database, so it is safe beside
/// production. The restored store has its own cluster id, and does not take over the archive.
///
/// Exit code: 0 if everything was recovered; 1 if not; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DrillFlags {
    /// The --archive of the server or of the hosts
    url: String,

    /// Keep the result in this new directory
    ///
    /// For a service, it will hold one data directory for each account, which a single server can
    /// run. Without the flag, each result is written to a temporary folder and removed.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data_dir: Option<PathBuf>,

    #[command(flatten)]
    selection: SelectionFlags,

    /// The hosts' --service, if it is not the default
    #[arg(long, value_name = "NAME")]
    service: Option<String>,

    /// The keys of the archive and of the result
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    encryption_config: Option<PathBuf>,

    #[command(flatten)]
    memory: MemoryFlags,

    #[command(flatten)]
    progress: ProgressFlags,
}

/// What `meridian drill` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) url: ArchiveUrl,
    /// `None` if nothing is kept.
    pub(super) data_dir: Option<PathBuf>,
    pub(super) selection: Selection,
    pub(super) service: Option<String>,
    pub(super) encryption_config: Option<PathBuf>,
    pub(super) scratch: Scratch,
    pub(super) dashboard: Vec<Listen>,
}

impl Subcommand for DrillFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        Ok(Arguments {
            url: ArchiveUrl::parse(&self.url).map_err(String::from)?,
            selection: self.selection.resolve()?,
            scratch: self.memory.resolve(self.data_dir.as_deref(), sources),
            dashboard: self.progress.resolve()?,
            data_dir: self.data_dir,
            service: self.service,
            encryption_config: self.encryption_config,
        })
    }
}
