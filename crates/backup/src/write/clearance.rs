//! The right of a process to write to its archive, and the reasons for which it is refused.
//! `applicant` finds out.

use std::fmt;
use std::sync::Arc;

use state::{Revision, Timestamp};
use tokio::sync::watch;

use super::lineage::Lineage;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::TimelineId;
use crate::timestamp;

/// The reason why a store must neither serve nor write to its archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The archive has a later state of the store.
    Behind {
        /// The store's revision.
        revision: Revision,
        /// The timelines that it lacks, newest first.
        timelines: Vec<TimelineId>,
        /// The revision at the end of the first of them.
        archived: Revision,
        /// The time of that end.
        time: Timestamp,
    },
    /// A store with the same id and another journal writes this timeline at present.
    Copy(TimelineId),
    /// The archive is another store's, which has got further than this one.
    Foreign {
        /// This store's revision.
        revision: Revision,
        /// The highest one in the archive.
        archived: Revision,
    },
}

impl Refusal {
    pub(super) fn foreign(catalog: &Catalog, revision: Revision) -> Option<Self> {
        let archived = catalog.highest_revision()?;
        (archived > revision).then_some(Self::Foreign { revision, archived })
    }

    pub(super) fn behind(catalog: &Catalog, lineage: &Lineage, revision: Revision) -> Option<Self> {
        let end = catalog.timeline(*lineage.missing.first()?)?.end();
        let timelines = lineage.missing.clone();
        Some(Self::Behind { revision, timelines, archived: end.revision, time: end.time })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Behind { revision, timelines, archived, time } => write!(
                f,
                "the store is behind its archive: it ends at revision {revision}, and lacks \
                 entries of timeline {}, which had revision {archived} at {}",
                timelines[0],
                timestamp::format(*time)
            ),
            Self::Copy(timeline) => write!(
                f,
                "this is a copy of a store that is running: another process writes timeline \
                 {timeline} of the archive, with entries that this journal lacks"
            ),
            Self::Foreign { revision, archived } => write!(
                f,
                "the archive is in use by another cluster, which has reached revision {archived} \
                 while this one is at {revision}"
            ),
        }
    }
}

/// How far a process has got with its right to write to the archive. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Clearance(Arc<watch::Sender<Stage>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Unchecked,
    /// The store was not behind its archive when it started.
    Checked,
    Cleared,
    Refused(Refusal),
}

impl Clearance {
    /// True until the store has been compared with its archive.
    #[must_use]
    pub fn is_unchecked(&self) -> bool {
        *self.0.borrow() == Stage::Unchecked
    }

    /// True once the process may write.
    #[must_use]
    pub fn is_cleared(&self) -> bool {
        *self.0.borrow() == Stage::Cleared
    }

    /// The reason for which the archiver has stopped the engine, if it has.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        match &*self.0.borrow() {
            Stage::Refused(refusal) => Some(refusal.clone()),
            _ => None,
        }
    }

    pub(super) fn set_checked(&self) {
        if self.is_unchecked() {
            self.0.send_replace(Stage::Checked);
        }
    }

    /// Clears the process, unless there is a `refusal`.
    pub(super) fn decide(&self, refusal: Option<Refusal>) {
        self.0.send_replace(refusal.map_or(Stage::Cleared, Stage::Refused));
    }

    /// Waits until the process is cleared or refused.
    ///
    /// # Errors
    /// If it is refused.
    pub async fn decided(&self) -> Result<(), Error> {
        let is_decided = |stage: &Stage| matches!(stage, Stage::Cleared | Stage::Refused(_));
        drop(self.0.subscribe().wait_for(is_decided).await);
        self.refusal().map_or(Ok(()), |refusal| Err(Error::Refused(refusal.to_string())))
    }
}
