//! `meridian check`: verifies the data directory of a stopped server without changing it. See
//! `docs/reference/backends.md`.

mod json;
mod report;

use std::ffi::OsString;
use std::io;
use std::time::{Duration, Instant};

use observe::jobs::Estimate;
use observe::progress::summary;
use offline::check::Report;
use offline::restore::StoreError;
use server::keys;

use super::contract::{Job, Sources, Subcommand, UsageError};
use super::directory::{Directory, DirectoryFlags};
use super::output::Console;

/// Exit code: no damage. Torn tails and unknown files do not count.
const INTACT: u8 = 0;
/// Exit code: a file is damaged, even if no data is lost.
const DAMAGED: u8 = 1;
/// Exit code: the directory cannot be checked.
const UNREADABLE: u8 = 2;

/// The minimum interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

const EXAMPLES: &str = "\
Examples:
  meridian check /var/lib/meridian
  meridian check copy --encryption-config keys.yaml -w json | jq .findings";

/// Verify every file in a data directory
///
/// Verifies the checkpoints, the journal and the resulting state of a stopped server, and writes
/// nothing. Reports each damaged place with its file, offset, consequence and remedy.
///
/// It locks the directory and needs as much memory as the server. It cannot check a member whose
/// journal is shared. On a host with file journals, give the folder of one store.
///
/// Exit code: 0 for no damage (a write torn by a crash and unknown files do not count); 1 for
/// damage, even if no data is lost; 2 if the directory is unreadable, in use, of a newer version or
/// without a journal, if a key is missing, or for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckFlags {
    #[command(flatten)]
    directory: DirectoryFlags,
}

/// What `meridian check` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    directory: Directory,
}

impl Subcommand for CheckFlags {
    const USAGE_EXIT_CODE: u8 = UNREADABLE;

    type Job = Arguments;

    fn respell(words: Vec<OsString>) -> Vec<OsString> {
        DirectoryFlags::respell(words)
    }

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        Ok(Arguments { directory: self.directory.resolve(sources)? })
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        self.directory.scratch.clone().choose();
        match check(&self.directory, console.err) {
            Ok(found) => {
                let path = &self.directory.path;
                console.result(&report::text(path, &found), &json::Document::of(path, &found));
                if found.is_damaged() { DAMAGED } else { INTACT }
            }
            Err(why) => {
                console.error(&why);
                UNREADABLE
            }
        }
    }
}

/// Examines the directory, and writes the progress to `err`.
fn check(directory: &Directory, err: &mut (dyn io::Write + Send)) -> Result<Report, StoreError> {
    let mut last = Instant::now();
    let mut phase = "";
    let mut estimate = Estimate::default();
    let mut progress = |what: &'static str, done: u64, of: u64| {
        if std::mem::replace(&mut phase, what) != what {
            estimate = Estimate::default();
        }
        estimate.update(Instant::now(), done, of);
        if last.elapsed() >= PROGRESS_INTERVAL {
            last = Instant::now();
            // A closed stderr does not stop the check.
            drop(writeln!(err, "{what}: {}", summary(&estimate, last)));
        }
    };
    examine(directory, &mut progress)
}

fn examine(
    directory: &Directory,
    progress: offline::check::Progress<'_>,
) -> Result<Report, StoreError> {
    let dir = &directory.path;
    let encryption = keys::load(directory.encryption_config.as_deref())
        .map_err(|error| StoreError(error.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.map_err(|error| StoreError(error.to_string()))?;
    runtime.block_on(offline::check::check(dir, &encryption, progress))
}
