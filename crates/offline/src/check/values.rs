//! Verifies the values on disk that the state at the end of the journal still needs.

use std::path::Path;

use encryption::Encryption;
use state::{DamagedValue, State, StoredValues, Undecided};
use storage::DiskPath;
use storage::damage::spare;
use storage::values::{self, DamageReport, ValueFolder};

use super::{Anomaly, Progress, Report, Severity};

/// Reads the values and reports the keys of damaged ones. Those that the replay has compacted away
/// do not count.
pub(super) fn verify(
    folder: &DiskPath,
    state: &State,
    report: &mut Report,
    progress: Progress<'_>,
) {
    let view = state.view();
    let stored = StoredValues::of(&view);
    let mut done = 0;
    let mut damaged = 0;
    for file in stored.files() {
        for kv in stored.in_file(file) {
            done += kv.value.len() as u64;
            progress("reading values", done, view.sizes().on_disk);
            let Some(value) = stored.verify(&kv) else { continue };
            damaged += 1;
            if damaged <= DamageReport::MAX_NAMED {
                report.findings.push(lost(&values::path_of(folder, file), &value, stored));
            }
        }
    }

    if damaged > DamageReport::MAX_NAMED {
        let what = format!("{} more values are damaged", damaged - DamageReport::MAX_NAMED);
        let found = Anomaly::new(Severity::Damage, folder, what);
        report.findings.push(found.advice("`meridian salvage DATA-DIR` lists them all"));
    }
}

fn lost(file: &Path, value: &DamagedValue, stored: StoredValues<'_>) -> Anomaly {
    let version = match stored.replaced_at(&value.key, value.at) {
        Some(_) => "an old version",
        None => "its current value",
    };
    Anomaly::quoting(Severity::Damage, file, &value.cause)
        .means(format!(
            "the server refuses a request that reads key \"{}\" at revision {}, {version}, and \
             serves all others",
            value.key.escape_ascii(),
            value.at.main
        ))
        .advice(
            "start the server with its --archive, which heals the value; without an archive, \
             give the value up with `meridian salvage DATA-DIR --yes`",
        )
}

/// Reports the copies of key tables that differ from their value files. They are not synced, so a
/// crash can leave one so, and it is no sign of a failing disk.
pub(super) fn verify_companions(
    folder: &DiskPath,
    state: &State,
    encryption: &Encryption,
    report: &mut Report,
) {
    let view = state.view();
    for file in StoredValues::of(&view).files() {
        let Some(path) = values::damaged_companion(folder, file, encryption) else { continue };
        let what = "this copy of a value file's key table is damaged or incomplete";
        report.findings.push(
            Anomaly::new(Severity::Note, &path, what)
                .means("nothing, as long as the value file beside it is intact")
                .advice("nothing: the server writes it again when it next checks that file"),
        );
    }
}

/// The anomaly for a replay that has stopped at a damaged value.
pub(super) fn undecided(
    folder: &DiskPath,
    undecided: &Undecided,
    encryption: &Encryption,
) -> Anomaly {
    if spare::read(folder, encryption).any(|spare| spare.at == undecided.value.at) {
        return Anomaly::quoting(Severity::Harmless, folder, undecided)
            .means("the entries from that slot on were not replayed; the value has a spare copy")
            .advice("start the server, which writes the copy back, and check again");
    }
    Anomaly::quoting(Severity::Damage, folder, undecided)
        .means("the server starts with the state before that slot, for serializable reads only")
        .advice("start the server with its --archive; without one, run `meridian salvage DATA-DIR`")
}

/// Reports the value files that could be loaded only from another copy of their header and key
/// table.
pub(super) fn note_frail(
    folder: &DiskPath,
    state: &State,
    values: &ValueFolder,
    report: &mut Report,
) {
    let view = state.view();
    let stored = StoredValues::of(&view);
    let broken = values.failed_reads().broken();
    for file in stored.files().filter(|id| values.failed_reads().is_frail(*id)) {
        let path = values::path_of(folder, file);
        let anomaly = match broken.get(&file) {
            // Whether these values are still needed is known only after the replay.
            Some(fault) if stored.in_file(file).any(|kv| kv.read_value().is_err()) => {
                Anomaly::quoting(Severity::Note, &path, fault).means(
                    "its keys have a copy beside it; values that are lost are named separately",
                )
            }
            _ => Anomaly::new(Severity::Harmless, &path, "its header or key table is damaged")
                .means("nothing: there is another copy of both")
                .advice("check the disk; the server writes the file again when it starts"),
        };
        report.findings.push(anomaly);
    }
}
