//! `meridian revert`: gives a converted data directory back to etcd.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::ValueHint;
use offline::conversion::{Reverted, revert};
use serde_json::json;
use server::keys;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::directory::{Directory, DirectoryFlags};
use super::output::Console;
use super::progress::Lines;

const EXAMPLES: &str = "\
Examples:
  meridian revert /var/lib/etcd";

/// Give a converted data directory back to etcd
///
/// The server converts the data directory of an etcd when it starts there. This command undoes
/// that for a stopped server: the same etcd then starts in the directory, with all writes that were
/// made since. If it is interrupted, run it again.
///
/// Exit code: 0 if the directory is etcd's; 1 if not; 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RevertFlags {
    #[command(flatten)]
    directory: DirectoryFlags,

    /// The --wal-dir of that etcd, which is only read
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    wal_dir: Option<PathBuf>,
}

/// What `meridian revert` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    directory: Directory,
    wal_dir: Option<PathBuf>,
}

impl Subcommand for RevertFlags {
    type Job = Arguments;

    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        DirectoryFlags::respell(words)
    }

    fn resolve(self, _: &Sources<'_>) -> Result<Arguments, UsageError> {
        Ok(Arguments { directory: self.directory.resolve()?, wal_dir: self.wal_dir })
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let Reverted { revision, aside } = match self.revert(console) {
            Ok(reverted) => reverted,
            Err(why) => {
                console.error(&why);
                return 1;
            }
        };

        let at = revision.map(|revision| format!(" at revision {revision}")).unwrap_or_default();
        let mut text = format!(
            "{} is etcd's again{at}: start the same version of etcd with its former flags",
            self.directory.path.display()
        );
        if let Some(aside) = &aside {
            text = format!(
                "{text}\nMeridian's files are in {}; only a second conversion needs them",
                aside.display()
            );
        }
        let revision = revision.map(|revision| revision.0);
        console.result(&text, &json!({ "revision": revision, "aside": aside }));
        0
    }
}

impl Arguments {
    fn revert(&self, console: &mut Console<'_>) -> Result<Reverted, String> {
        let Directory { path, encryption_config } = &self.directory;
        let keys = keys::load(encryption_config.as_deref()).map_err(|error| error.to_string())?;
        let runtime = tokio::runtime::Runtime::new()
            .map_err(|error| format!("cannot start threads: {error}"))?;

        let mut lines = Lines::open("revert", console.err, &[])?;
        let reverted = lines.phase("writing etcd's database", |step| {
            runtime.block_on(revert(path, self.wal_dir.as_deref(), &keys, step))
        });
        reverted.map_err(|error| error.0)
    }
}
