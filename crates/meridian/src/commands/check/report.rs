//! Formats the report of `meridian check` as text.

use std::fmt::Write;
use std::path::Path;

use basics::{counted, human_size};
use offline::check::{Report, Severity};

/// The report.
pub(super) fn text(dir: &Path, report: &Report) -> String {
    let mut text = String::new();
    // Writing to a string does not fail.
    write(&mut text, dir, report).unwrap_or_default();
    text
}

fn write(out: &mut String, dir: &Path, report: &Report) -> std::fmt::Result {
    writeln!(out, "{}", dir.display())?;
    for checkpoint in &report.checkpoints {
        let slot = checkpoint.slot;
        let revision = checkpoint.revision;
        writeln!(
            out,
            "checkpoint at slot {slot}: revision {revision}, {}",
            human_size(checkpoint.bytes)
        )?;
    }
    journal(out, report)?;
    reached(out, report)?;
    for finding in &report.findings {
        writeln!(out, "{finding}")?;
    }
    let count =
        |severity| report.findings.iter().filter(|found| found.severity == severity).count();
    let lost = count(Severity::Damage);
    let spared = count(Severity::Harmless);
    match (lost, spared) {
        (0, 0) => writeln!(out, "no damage"),
        (0, spared) => writeln!(out, "damaged in {}; no data is lost", counted(spared, "place")),
        (lost, spared) => writeln!(out, "damaged in {}", counted(lost + spared, "place")),
    }
}

fn journal(out: &mut String, report: &Report) -> std::fmt::Result {
    let (Some(oldest), Some(newest)) = (report.segments.first(), report.segments.last()) else {
        return writeln!(out, "journal: no files");
    };
    let files = counted(report.segments.len(), "file");
    let bytes: u64 = report.segments.iter().map(|file| file.bytes).sum();
    let frames: u64 = report.segments.iter().map(|file| file.end).sum();
    let log = report.log.map_or_else(|| "unknown".to_owned(), |log| format!("{log:032x}"));
    let last = newest.next.0.saturating_sub(1);
    writeln!(
        out,
        "journal: {files} of {}, of which {} are written; slots {} to {last}; log {log}",
        human_size(bytes),
        human_size(frames),
        oldest.first,
    )?;
    match &report.sealed {
        Some(successor) => writeln!(out, "the journal is sealed and continues at {}", successor.0),
        None => Ok(()),
    }
}

fn reached(out: &mut String, report: &Report) -> std::fmt::Result {
    let Some(reached) = &report.reached else {
        return writeln!(out, "replayed: nothing, see below");
    };
    let compacted = match reached.compacted.0 {
        never if never < 0 => "never compacted".to_owned(),
        at => format!("compacted at {at}"),
    };
    writeln!(
        out,
        "replayed: from slot {} to {}; revision {} ({compacted}), {}, {}, epoch {}, HashKV {}",
        reached.from,
        reached.slot,
        reached.revision,
        counted(reached.keys, "key"),
        counted(reached.leases, "lease"),
        reached.epoch.0,
        reached.digest.map_or("unknown".to_owned(), |digest| digest.keys.to_string()),
    )?;
    if reached.digests > 0 {
        writeln!(out, "digests in the journal that were computed again: {}", reached.digests)?;
    }
    if reached.void > 0 {
        writeln!(out, "entries of deposed leaders, which have no effect: {}", reached.void)?;
    }
    Ok(())
}
