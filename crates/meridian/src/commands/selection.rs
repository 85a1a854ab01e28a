//! The flags that choose a state in an archive, and its rebuilding: shared by `restore` and `backup
//! export`.

use backup::{Error, Restored, Selection, Store, Target, TimelineId, timestamp};
use engine::{Clock, SystemClock};
use state::Revision;
use tokio::runtime::Runtime;

use super::progress::Lines;

pub(super) const FLAGS: [&str; 3] = ["at", "revision", "timeline"];

/// Applies one of [`FLAGS`]. The error says what is wrong with the value.
pub(super) fn set(selection: &mut Selection, flag: &str, value: &str) -> Result<(), &'static str> {
    const NUMBER: &str = "expected a positive number";
    match flag {
        "timeline" => selection.timeline = Some(TimelineId(value.parse().map_err(|_| NUMBER)?)),
        _ if selection.target != Target::Latest => {
            return Err("give only one of --at and --revision");
        }
        "revision" => {
            let revision = value.parse().ok().filter(|revision| *revision > 0).ok_or(NUMBER)?;
            selection.target = Target::Revision(Revision(revision));
        }
        _ => {
            let time = timestamp::parse(value);
            let time = time.ok_or("expected a time with its zone, as in 2026-03-01T14:30:00Z")?;
            if time > SystemClock::new().wall() {
                return Err(
                    "that time is in the future; check its zone, or omit --at for the latest state",
                );
            }
            selection.target = Target::Time(time);
        }
    }
    Ok(())
}

/// Rebuilds the selected state and reports the progress.
pub(super) fn rebuild(
    runtime: &Runtime,
    store: &Store,
    selection: Selection,
    lines: &mut Lines<'_>,
) -> Result<Restored, Error> {
    let restored = lines.phase("reading the archive", |step| {
        runtime.block_on(backup::restore(store, selection, step))
    })?;
    for warning in restored.warnings(SystemClock::new().wall()) {
        lines.say(&format!("warning: {warning}"));
    }
    let revision = restored.state.revision();
    let time = timestamp::format(restored.time);
    lines.say(&format!(
        "reached revision {revision} of timeline {}, as of {time}",
        restored.timeline
    ));
    Ok(restored)
}
