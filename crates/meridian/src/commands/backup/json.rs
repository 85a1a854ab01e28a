//! The JSON of `meridian backup`.

use std::collections::BTreeSet;

use backup::{Catalog, Report, Timeline, timestamp};
use serde::Serialize;
use state::{Revision, Timestamp};

use super::report::{segment_bytes, standing};

/// The result of an action.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Document {
    /// Of `list` and `abandon`.
    Listed(Listing),
    /// Of `verify`.
    Verified(Verification),
    /// Of `export`.
    Exported {
        /// The snapshot, as the command line names it.
        file: String,
        /// The state in it.
        #[serde(flatten)]
        at: Moment,
        /// The timeline of that state.
        timeline: u32,
        /// Reasons to check the result.
        warnings: Vec<String>,
    },
}

/// What an archive holds.
#[derive(Serialize)]
pub(super) struct Listing {
    /// The oldest first.
    timelines: Vec<TimelineJson>,
    /// Several timelines are current, so a restore has to name one.
    forked: bool,
    /// The last restore test; null if there was none.
    last_proof: Option<Moment>,
    /// The size of the archive.
    bytes: u64,
}

impl Listing {
    pub(super) fn of(catalog: &Catalog, now: Timestamp) -> Self {
        Self {
            timelines: catalog.timelines().map(|it| TimelineJson::of(catalog, it)).collect(),
            forked: catalog.succession().is_forked(),
            last_proof: catalog.proof(now).map(|proof| Moment::new(proof.revision, proof.time)),
            bytes: catalog.bytes(),
        }
    }
}

/// What `verify` has found. The document has these fields also if the archive is damaged.
#[derive(Serialize)]
pub(super) struct Verification {
    #[serde(flatten)]
    listing: Listing,
    /// The objects that are there but damaged.
    damaged: BTreeSet<String>,
    /// Why the latest state cannot be restored, or null.
    lacking: Option<String>,
    /// The parts of the past that cannot be restored.
    warnings: BTreeSet<String>,
}

impl Verification {
    pub(super) fn of(report: Report, now: Timestamp) -> Self {
        let Report { catalog, damaged, lacking, holes, outstanding } = report;
        let warnings = &holes | &outstanding;
        Self { listing: Listing::of(&catalog, now), damaged, lacking, warnings }
    }
}

#[derive(Serialize)]
struct TimelineJson {
    /// Its number, for `--timeline`.
    timeline: u32,
    /// `current`, `replaced` or `abandoned`.
    state: &'static str,
    /// Its earliest state.
    from: Moment,
    /// Its latest state.
    to: Moment,
    /// The states from which a restore can begin.
    checkpoints: Vec<CheckpointJson>,
    /// The number of objects with entries of the journal.
    segments: usize,
    /// Their size.
    segment_bytes: u64,
}

impl TimelineJson {
    fn of(catalog: &Catalog, timeline: &Timeline) -> Self {
        let start = timeline.start();
        let end = timeline.end();
        let checkpoints = timeline.checkpoints().iter().map(|checkpoint| CheckpointJson {
            at: Moment::new(checkpoint.end.revision, checkpoint.end.time),
            bytes: checkpoint.bytes,
        });
        Self {
            timeline: timeline.id().0,
            state: standing(catalog, timeline),
            from: Moment::new(start.revision, start.time),
            to: Moment::new(end.revision, end.time.max(start.time)),
            checkpoints: checkpoints.collect(),
            segments: timeline.segments().len(),
            segment_bytes: segment_bytes(timeline),
        }
    }
}

#[derive(Serialize)]
struct CheckpointJson {
    #[serde(flatten)]
    at: Moment,
    /// Its size in the archive.
    bytes: u64,
}

/// A point in the history of a store.
#[derive(Serialize)]
pub(super) struct Moment {
    revision: i64,
    /// In the form of RFC 3339.
    time: String,
}

impl Moment {
    pub(super) fn new(revision: Revision, time: Timestamp) -> Self {
        Self { revision: revision.0, time: timestamp::format(time) }
    }
}
