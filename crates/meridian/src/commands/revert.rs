//! `meridian revert`: gives a converted data directory back to etcd.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::ValueHint;
use offline::conversion::{Revert, Reverted};
use recovery::Difference;
use serde::Serialize;
use server::keys;
use state::State;

use super::changes;
use super::contract::{Job, Sources, Subcommand, UsageError};
use super::directory::{Directory, DirectoryFlags};
use super::output::Console;
use crate::commands::progress;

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

    /// The --wal-dir of that etcd
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    wal_dir: Option<PathBuf>,

    /// Only show what etcd would get
    #[arg(long)]
    dry_run: bool,
}

/// What `meridian revert` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    directory: Directory,
    wal_dir: Option<PathBuf>,
    is_dry_run: bool,
}

/// The JSON of the command.
#[derive(Default, Serialize)]
struct Document {
    /// The revision at which etcd goes on; null if an earlier run had got that far.
    revision: Option<i64>,
    /// The folder with Meridian's files; null after a dry run, or if nothing was left to do.
    aside: Option<String>,
    /// What etcd would get. Only a dry run that finds something to do has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    changes: Option<Difference>,
}

impl Subcommand for RevertFlags {
    type Job = Arguments;

    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        DirectoryFlags::respell(words)
    }

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        Ok(Arguments {
            directory: self.directory.resolve(sources)?,
            wal_dir: self.wal_dir,
            is_dry_run: self.dry_run,
        })
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        self.directory.scratch.clone().choose();
        let done = self.open().and_then(|revert| {
            if self.is_dry_run {
                self.preview(&revert, console);
                return Ok(());
            }
            self.carry_out(revert, console)
        });
        done.inspect_err(|why| console.error(why)).map_or(1, |()| 0)
    }
}

impl Arguments {
    fn open(&self) -> Result<Revert, String> {
        let Directory { path, encryption_config, .. } = &self.directory;
        let keys = keys::load(encryption_config.as_deref()).map_err(|error| error.to_string())?;
        let runtime = tokio::runtime::Runtime::new()
            .map_err(|error| format!("cannot start threads: {error}"))?;
        runtime
            .block_on(Revert::open(path, self.wal_dir.as_deref(), &keys))
            .map_err(|error| error.0)
    }

    fn preview(&self, revert: &Revert, console: &mut Console<'_>) {
        let Some(state) = revert.state() else {
            let text = format!("{} is etcd's already", self.directory.path.display());
            return console.result(&text, &Document::default());
        };
        let difference = Difference::between(&State::new().checkpoint(), &state.checkpoint());
        let text = format!(
            "etcd would go on at revision {}, with:\n{}\nnothing was changed",
            state.revision(),
            changes::table(&difference)
        );
        let revision = Some(state.revision().0);
        let json = Document { revision, aside: None, changes: Some(difference) };
        console.result(&text, &json);
    }

    fn carry_out(&self, revert: Revert, console: &mut Console<'_>) -> Result<(), String> {
        let mut lines = progress::open("revert", console.err, &[])?;
        let reverted = lines.phase("writing etcd's database", |step| revert.carry_out(step));
        let Reverted { revision, aside } = reverted.map_err(|error| error.0)?;
        drop(lines);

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
        let aside = aside.map(|folder| folder.display().to_string());
        console.result(&text, &Document { revision, aside, changes: None });
        Ok(())
    }
}
