//! Turns a survey of the journal's segments into findings.

use std::path::Path;

use journal::Slot;
use journal::file::{Survey, Surveyed};

use super::{Anomaly, Report, Segment, Severity};

const RESTORE: &str =
    "keep the directory, check the disk, and run `meridian recover` with the server's flags";

/// Reports the segments and their damage. A checkpoint includes all slots up to `covered`.
pub(super) fn verify(dir: &Path, survey: &Survey, covered: Slot, report: &mut Report) {
    report.log = survey.log;
    report.sealed.clone_from(&survey.sealed);
    for damage in &survey.misnamed {
        let found = Anomaly::quoting(Severity::Damage, &damage.file, damage);
        report.findings.push(
            found
                .means("a server does not start: it may be a journal file that was renamed")
                .advice("restore its original name, or move it out of the directory"),
        );
    }

    for (at, file) in survey.files.iter().enumerate() {
        report.segments.push(Segment {
            file: file.file.clone(),
            bytes: file.size,
            end: file.end,
            first: file.first,
            next: file.next,
        });
        let following = survey.files.get(at + 1).map(|file| file.first);
        report.findings.extend(damaged(file, following, covered));
        report.findings.extend(trailing_data(file));
    }

    if let Some(cut) = &survey.torn {
        let what =
            format!("at byte {}: {} bytes after the last complete entry", cut.offset, cut.bytes);
        let found = Anomaly::new(Severity::Note, &cut.file, what);
        report.findings.push(
            found
                .means(format!(
                    "a torn tail after slot {}: either a crash interrupted an unacknowledged \
                     write, or the very last write is damaged",
                    tail(survey).0.saturating_sub(1)
                ))
                .advice("nothing: the next start cuts it"),
        );
    }

    if survey.files.is_empty() && covered > Slot(0) {
        let found = Anomaly::new(Severity::Damage, dir, "there is no journal file");
        report.findings.push(
            found
                .means(format!("whatever was written after slot {covered} is lost"))
                .advice("bring the files back; or run `meridian recover` with the server's flags"),
        );
    }
}

pub(super) fn tail(survey: &Survey) -> Slot {
    survey.slots().map_or(Slot(1), |slots| slots.end)
}

/// The anomaly for a damaged segment. Its severity depends on whether a checkpoint covers it.
fn damaged(file: &Surveyed, following: Option<Slot>, covered: Slot) -> Option<Anomaly> {
    let damage = file.damage.as_ref()?;
    let anomaly = |severity| Anomaly::quoting(severity, &file.file, damage);
    let Some(following) = following else {
        return Some(
            anomaly(Severity::Damage)
                .means(format!(
                    "acknowledged data may be lost: slot {} and whatever comes after it",
                    file.next
                ))
                .advice(RESTORE),
        );
    };

    let last = Slot(following.0 - 1);
    if last <= covered {
        return Some(
            anomaly(Severity::Harmless)
                .preventing_start()
                .means(format!(
                    "slots {} to {last} cannot be read, and a checkpoint holds all up to slot \
                     {covered}",
                    file.next
                ))
                .advice(format!(
                    "a server does not start before this file and all journal files before it are \
                     moved away; the log then begins at slot {following}, and nothing is missing"
                )),
        );
    }
    let means = format!("acknowledged data is lost: slots {} to {last}", file.next);
    Some(anomaly(Severity::Damage).means(means).advice(RESTORE))
}

fn trailing_data(file: &Surveyed) -> Option<Anomaly> {
    let last = file.trailing_data?;
    let what = format!("at byte {last}: this should be zero, the entries end at byte {}", file.end);
    let found = Anomaly::new(Severity::Harmless, &file.file, what);
    Some(found.means("nothing: these bytes hold no entry").advice("check the disk"))
}
