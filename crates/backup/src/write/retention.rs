//! Decides which objects have expired. No I/O.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::Duration;

use state::Timestamp;

use crate::catalog::{Catalog, Timeline};
use crate::name::{Kind, Name, TimelineId};
use crate::timestamp;

/// How much history an archive keeps. The newest checkpoint and the entries after it never expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Every moment of this period can be restored.
    Age(Duration),
    /// This many checkpoints are kept, and all entries after the oldest of them.
    Checkpoints(NonZeroUsize),
    /// Nothing expires.
    Unlimited,
}

impl Default for Retention {
    fn default() -> Self {
        Self::Age(Duration::from_secs(7 * 24 * 3600))
    }
}

impl Retention {
    /// The objects that the leader of the timeline `own` may delete, oldest first.
    pub(super) fn expired(self, catalog: &Catalog, own: &Timeline, now: Timestamp) -> Vec<Name> {
        let Some(horizon) = self.horizon(own, now) else { return Vec::new() };
        let ends = end_times(catalog);
        let oldest_needed = |timeline: &Timeline| {
            let ends = timeline.checkpoints().iter().map(|checkpoint| checkpoint.end);
            Some((timeline.id(), ends.take_while(|end| end.time <= horizon).last()?))
        };
        let needed: BTreeMap<_, _> = catalog.timelines().filter_map(oldest_needed).collect();
        let is_expired = |Name { end, kind, .. }: &Name| {
            let is_over = end.timeline != own.id() && ends[&end.timeline] <= horizon;
            is_over
                || needed.get(&end.timeline).is_some_and(|needed| match kind {
                    Kind::Segment { .. } => end.link.slot <= needed.link.slot,
                    Kind::Checkpoint { .. } | Kind::Part(_) => end < needed,
                })
        };
        catalog.names().filter(is_expired).collect()
    }

    /// The oldest time that must stay restorable; `None` if nothing expires.
    fn horizon(self, own: &Timeline, now: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Age(age) => Some(timestamp::before(now, age)),
            Self::Checkpoints(count) => {
                let first = own.checkpoints().len().checked_sub(count.get())?;
                own.checkpoints()[first..].iter().map(|checkpoint| checkpoint.end.time).min()
            }
            Self::Unlimited => None,
        }
    }
}

/// The time until which each timeline describes the cluster: its last object or, if later, the start of the next.
fn end_times(catalog: &Catalog) -> BTreeMap<TimelineId, Timestamp> {
    let next_start = |id| {
        let next = catalog.timelines().find(|timeline| timeline.id() > id);
        next.map(|next| next.start().time).unwrap_or_default()
    };
    let mut ends = BTreeMap::new();
    for Name { end, .. } in catalog.names() {
        let time = ends.entry(end.timeline).or_insert_with(|| next_start(end.timeline));
        *time = end.time.max(*time);
    }
    ends
}
