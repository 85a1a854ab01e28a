//! The text that `meridian backup list` and `verify` print.

use backup::{Catalog, Error, Report, Timeline, timestamp};
use state::Timestamp;

const FORKED: &str = "The archive has forked, so a restore needs --timeline. Give up the timelines \
                      that do not count with `meridian backup abandon`.";

/// A line for each timeline, and a warning if several are current.
pub(super) fn timelines(catalog: &Catalog) -> String {
    let lines = catalog.timelines().map(|timeline| headline(catalog, timeline));
    let warning = catalog.succession().is_forked().then(|| FORKED.to_owned());
    lines.chain(warning).collect::<Vec<_>>().join("\n")
}

/// A timeline's range, and what is special about its standing.
fn headline(catalog: &Catalog, timeline: &Timeline) -> String {
    match standing(catalog, timeline) {
        "abandoned" => format!("{timeline} (abandoned)"),
        "current" if catalog.succession().is_forked() => format!("{timeline} (current)"),
        _ => timeline.to_string(),
    }
}

pub(super) fn standing(catalog: &Catalog, timeline: &Timeline) -> &'static str {
    let succession = catalog.succession();
    if succession.is_abandoned(timeline.id()) {
        "abandoned"
    } else if succession.current().any(|current| current == timeline.id()) {
        "current"
    } else {
        "replaced"
    }
}

pub(super) fn list(catalog: &Catalog, now: Timestamp) -> String {
    let mut text = String::new();
    for timeline in catalog.timelines() {
        text += &format!("{}\n", headline(catalog, timeline));
        for checkpoint in timeline.checkpoints() {
            let time = timestamp::format(checkpoint.end.time);
            let revision = checkpoint.end.revision;
            text += &format!(
                "  checkpoint {time:24}  revision {revision}, {} bytes\n",
                checkpoint.bytes
            );
        }
        let segments = timeline.segments().len();
        text += &format!("  segments: {segments}, with {} bytes\n", segment_bytes(timeline));
    }

    if catalog.succession().is_forked() {
        text += &format!("{FORKED}\n");
    }
    text += &match catalog.proof(now) {
        Some(proof) => {
            let time = timestamp::format(proof.time);
            format!("last restore test: {time}, at revision {}", proof.revision)
        }
        None => "no restore test yet: no member has tested this archive".to_owned(),
    };
    format!("{text}\ntotal: {} bytes", catalog.bytes())
}

pub(super) fn segment_bytes(timeline: &Timeline) -> u64 {
    timeline.segments().iter().map(|segment| segment.bytes).sum()
}

/// Fails only for what the operator or a leader can still mend.
pub(super) fn verdict(report: &Report) -> Result<String, Error> {
    let mut problems = String::new();
    for problem in report.damaged.iter().chain(&report.lacking) {
        problems += &format!("\n  {problem}");
    }
    if report.lacking.is_some() {
        problems += "\nThe latest state cannot be restored.";
    } else if !report.damaged.is_empty() {
        problems += "\nThe latest state can still be restored, without --revision.";
    }
    if !report.damaged.is_empty() {
        problems += "\nMove damaged objects out of the archive while its store is running: the \
                     leader then writes a new checkpoint if the latest state depends on them. If \
                     the store is lost, leave them, because they tell a restore what it lacks.";
    } else if report.lacking.is_some() {
        problems += " A running leader writes a new checkpoint within five minutes, and one that \
                     starts does so at once.";
    }

    let mut warnings: String = report.holes.iter().map(|it| format!("\nwarning: {it}")).collect();
    for end in &report.outstanding {
        warnings += &format!(
            "\nwarning: {end}. If the store is still on that timeline, its leader archives the \
             rest; otherwise those entries are lost"
        );
    }
    if !problems.is_empty() {
        return Err(Error::Damaged(format!("the archive is damaged:{problems}{warnings}")));
    }

    let outcome = if !report.outstanding.is_empty() {
        "no damage in what is there, but the last entries are missing"
    } else if report.holes.is_empty() {
        "no damage"
    } else {
        "the latest state can be restored, and what the warnings name expires with the retention"
    };
    let bytes = report.catalog.bytes();
    Ok(format!("{}{warnings}\nverified {bytes} bytes: {outcome}", timelines(&report.catalog)))
}
