//! `meridian backup list`, `verify` and `export`. They only read the archive.

mod arguments;
mod snapshot;

use std::io::Write;

use backup::{Catalog, Error, Report, Store, timestamp};
use engine::{Clock, SystemClock};
use server::archive;
use server::keys;
use tokio::runtime::Runtime;

use self::arguments::Action;
pub use self::arguments::{Arguments, HELP};
use self::snapshot::SnapshotFile;
use super::progress::Lines;
use super::selection;

/// Runs the command and returns its output. Progress goes to `progress`.
///
/// # Errors
/// The archive cannot be read or is damaged, or the file cannot be written.
pub fn run(arguments: &Arguments, progress: &mut dyn Write) -> Result<String, String> {
    let failed = |error: Error| format!("{}: {error}", arguments.url);
    let runtime = Runtime::new().map_err(|error| format!("cannot start threads: {error}"))?;
    let encryption =
        keys::load(arguments.encryption_config.as_deref()).map_err(|error| error.to_string())?;
    let store = Store::new(archive::find(&arguments.url).map_err(failed)?, encryption);
    let mut lines = Lines::open("backup", progress, &arguments.dashboard)?;
    match &arguments.action {
        Action::List => {
            runtime.block_on(store.catalog()).and_then(|catalog| list(&catalog)).map_err(failed)
        }
        Action::Verify => {
            let report =
                lines.phase("verifying", |step| runtime.block_on(backup::verify(&store, step)));
            report.and_then(|report| verdict(&report)).map_err(failed)
        }
        Action::Export { file, selection } => {
            let unwritable = |error| format!("cannot write {}: {error}", file.display());
            let snapshot = SnapshotFile::create(file).map_err(unwritable)?;
            let state =
                selection::rebuild(&runtime, &store, *selection, &mut lines).map_err(failed)?.state;
            lines.phase("writing", |step| snapshot.write(&state, step)).map_err(unwritable)?;
            Ok(format!("exported revision {} to {}", state.revision(), file.display()))
        }
    }
}

fn list(catalog: &Catalog) -> Result<String, Error> {
    catalog.require_backup()?;
    let mut text = String::new();
    for timeline in catalog.timelines() {
        text += &format!("{timeline}\n");
        for checkpoint in timeline.checkpoints() {
            let time = timestamp::format(checkpoint.end.time);
            let revision = checkpoint.end.revision;
            text += &format!(
                "  checkpoint {time:24}  revision {revision}, {} bytes\n",
                checkpoint.bytes
            );
        }
        let bytes: u64 = timeline.segments().iter().map(|segment| segment.bytes).sum();
        text += &format!("  {} segments, {bytes} bytes\n", timeline.segments().len());
    }
    if let Some(proof) = catalog.proof(SystemClock::new().wall()) {
        let time = timestamp::format(proof.time);
        let revision = proof.revision;
        text += &format!("last proof: {time}, at revision {revision}\n");
    }
    Ok(format!("{text}total: {} bytes", catalog.bytes()))
}

/// Fails only for what the operator or a leader can still mend.
fn verdict(report: &Report) -> Result<String, Error> {
    let mut problems = String::new();
    for problem in report.damaged.iter().chain(&report.lacking) {
        problems += &format!("\n  {problem}");
    }
    if !report.damaged.is_empty() {
        problems += "\nMove damaged objects out of the archive: the leader then writes a new \
                     checkpoint if the latest state depends on them.";
    } else if report.lacking.is_some() {
        problems += "\nThe latest state cannot be restored. A running leader writes a new \
                     checkpoint within five minutes, and one that starts does so at once.";
    }

    let holes: String = report.holes.iter().map(|hole| format!("\nwarning: {hole}")).collect();
    if !problems.is_empty() {
        return Err(Error::Damaged(format!("the archive is damaged:{problems}{holes}")));
    }

    let timelines: Vec<String> = report.catalog.timelines().map(ToString::to_string).collect();
    let outcome = if holes.is_empty() {
        "no damage"
    } else {
        "the latest state can be restored, and the missing part of the past expires with the \
         retention"
    };
    let bytes = report.catalog.bytes();
    Ok(format!("{}{holes}\nverified {bytes} bytes: {outcome}", timelines.join("\n")))
}
