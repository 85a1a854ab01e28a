//! The flags that choose a state in an archive, shared by all commands that read one.

use backup::{Selection, Target, TimelineId, timestamp};
use engine::{Clock, SystemClock};
use state::{Revision, Timestamp};

/// The flags that choose a state in an archive.
#[derive(clap::Args)]
pub(super) struct SelectionFlags {
    // Lists, so that two states are refused: a store must not be replaced by the wrong one.
    /// Take the archive's state at this time
    ///
    /// Give a time with its zone, as in 2026-03-01T14:30:00Z, or an age, as in "5m ago". The
    /// default is the latest state.
    #[arg(long, alias = "to", value_name = "TIME", value_parser = past_time)]
    at: Vec<Timestamp>,

    /// Take the archive's state at this revision
    #[arg(long, value_name = "N", value_parser = revision)]
    revision: Vec<Revision>,

    /// The timeline, if several have that state
    #[arg(long, value_name = "N", value_parser = timeline, hide_short_help = true)]
    timeline: Option<TimelineId>,
}

impl SelectionFlags {
    pub(super) fn resolve(&self) -> Result<Selection, &'static str> {
        let target = match (self.at.as_slice(), self.revision.as_slice()) {
            ([], []) => Target::Latest,
            ([time], []) => Target::Time(*time),
            ([], [revision]) => Target::Revision(*revision),
            _ => return Err("give only one of --at and --revision, and only once"),
        };
        Ok(Selection { target, timeline: self.timeline })
    }
}

const NOT_A_NUMBER: &str = "expected a positive number";

pub(super) fn revision(text: &str) -> Result<Revision, &'static str> {
    text.parse().ok().filter(|revision| *revision > 0).map(Revision).ok_or(NOT_A_NUMBER)
}

pub(super) fn timeline(text: &str) -> Result<TimelineId, &'static str> {
    text.parse().map(TimelineId).map_err(|_| NOT_A_NUMBER)
}

pub(super) fn past_time(text: &str) -> Result<Timestamp, &'static str> {
    let now = SystemClock::new().wall();
    let time = timestamp::parse_moment(text, now)?;
    if time > now {
        return Err("that time is in the future; check its zone");
    }
    Ok(time)
}
