//! Verifies all checkpoints, newest first.

use std::path::Path;

use encryption::Encryption;
use journal::JournalError;
use state::State;
use storage::checkpoint::{self, Loaded};
use storage::values::ValueFolder;
use storage::{DiskPath, OpenError, REPLACE};

use super::{Anomaly, Checkpoint, Progress, Report, Severity};
use crate::restore::StoreError;

/// Returns the state of the newest intact checkpoint. Fails for one that cannot be verified,
/// because a newer version wrote it, its key is missing, or it may not be read.
pub(super) fn read(
    folder: &DiskPath,
    encryption: &Encryption,
    report: &mut Report,
    progress: Progress<'_>,
) -> Result<Option<State>, StoreError> {
    checkpoint::salvaged::check_none_waits(folder)?;
    let listing = checkpoint::list(folder).map_err(|error| StoreError::io(folder, &error))?;

    let mut base: Option<State> = None;
    let sizes = listing.checkpoints.iter().map(|path| path.metadata().map_or(0, |file| file.bytes));
    let of: u64 = sizes.sum();
    let mut done = 0;

    for (age, path) in listing.checkpoints.iter().rev().enumerate() {
        let bytes = path.metadata().map_err(|error| StoreError::io(path, &error))?.bytes;
        let mut read = |offset| progress("reading checkpoints", done + offset, of);
        let mut values = ValueFolder::temporary();
        match checkpoint::load(path, encryption, &mut values, &mut read) {
            Ok(Loaded { state, end, repair, .. }) => {
                if let Some(repair) = &repair {
                    report.findings.push(mended(path, &repair.damage));
                }
                // A file that was cut off is longer once it is mended.
                let bytes = if repair.is_some() { end } else { bytes };
                if base.is_none() {
                    super::values::note_frail(folder, &state, &values, report);
                }
                note(path, bytes, end, &state, report);
                base.get_or_insert(state);
            }
            // These say nothing about the file, so no verdict is better than a wrong one.
            Err(
                error @ (OpenError::Newer(_)
                | OpenError::NoRoom
                | OpenError::Io(_)
                | OpenError::Journal(JournalError::Encrypted(_))),
            ) => {
                return Err(error.into());
            }
            Err(error) => {
                let newest = age == 0;
                report.findings.push(damaged(path, newest, base.as_ref(), &error.into_cause()));
            }
        }
        done += bytes;
        progress("reading checkpoints", done, of);
    }
    report.checkpoints.reverse();
    Ok(base)
}

/// Lists an intact checkpoint, and reports a wrong name or bytes after its `end`.
fn note(path: &Path, bytes: u64, end: u64, state: &State, report: &mut Report) {
    let slot = state.slot();
    let revision = state.revision();
    report.checkpoints.push(Checkpoint { file: path.to_path_buf(), bytes, slot, revision });

    if let Some(named) = checkpoint::slot_of(path).filter(|named| *named != slot) {
        let what = format!("the name says slot {named}, but the content is of slot {slot}");
        let found = Anomaly::new(Severity::Damage, path, what);
        report.findings.push(
            found
                .means("the file was renamed or replaced")
                .advice("restore its name; recovery reads the file with the highest number"),
        );
    }

    if bytes != end {
        let what = format!("{} bytes after its end at byte {end}", bytes.saturating_sub(end));
        let found = Anomaly::new(Severity::Harmless, path, what);
        report.findings.push(found.means("nothing: the checkpoint itself is intact"));
    }
}

fn damaged(path: &Path, newest: bool, base: Option<&State>, what: &str) -> Anomaly {
    if let Some(base) = base {
        return Anomaly::quoting(Severity::Harmless, path, what)
            .means(format!("nothing: a newer checkpoint, of slot {}, is intact", base.slot()))
            .advice("remove it, and check the disk");
    }
    let means = if newest {
        "the server does not start: recovery needs this checkpoint"
    } else {
        "it cannot replace the newer checkpoint"
    };
    let advice = format!(
        "keep the directory and check the disk. A server with --archive replaces the file when it \
         starts. Otherwise {REPLACE}"
    );
    Anomaly::quoting(Severity::Damage, path, what).means(means).advice(advice)
}

fn mended(path: &Path, what: &str) -> Anomaly {
    Anomaly::quoting(Severity::Harmless, path, what)
        .means("nothing: its parity has the right bytes")
        .advice("check the disk; the server repairs the file when it starts")
}

/// Takes back the verdict on damaged checkpoints that the replay has got past without them, as a
/// start will.
pub(super) fn excuse_replayed(report: &mut Report) {
    let Some(reached) = report.reached else { return };
    let intact: Vec<&Path> = report.checkpoints.iter().map(|intact| &*intact.file).collect();
    for anomaly in &mut report.findings {
        let is_replayed = checkpoint::slot_of(&anomaly.file)
            .is_some_and(|slot| reached.from < slot && slot <= reached.slot);
        if is_replayed && !intact.contains(&&*anomaly.file) {
            anomaly.severity = Severity::Harmless;
            anomaly.means = "nothing: the journal still has the entries that lead to it".to_owned();
            anomaly.advice = "check the disk; the server replaces it when it starts".to_owned();
        }
    }
}
