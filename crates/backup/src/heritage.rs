//! What a restore hands to the store that it has filled, so that this may go on in the archive.

use std::collections::BTreeMap;

use boxed::boxed;
use engine::StoreId;
use journal::stored::ARCHIVE_ENDS;
use journal::{Objects, Slot};
use state::Revision;

use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::TimelineId;
use crate::owner::Owner;
use crate::store::{get, put};

/// The last slot of each timeline, as a restore has found them.
///
/// A restored store has none of their entries, and neither has an outdated one. This tells the two
/// apart: the operator has chosen to leave these timelines behind, but no later one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ends(pub(crate) BTreeMap<TimelineId, Slot>);

impl Ends {
    /// Those of a listing.
    #[must_use]
    pub fn of(catalog: &Catalog) -> Self {
        Self(catalog.timelines().map(|it| (it.id(), it.end().link.slot)).collect())
    }

    /// Those for a store at `revision` that goes on from the state of one of the `former` stores.
    /// None if the archive has a later state of them, so that its start says that it is behind.
    ///
    /// The other side of a fork is no such state, and is not replaced either.
    #[must_use]
    pub fn after(catalog: &Catalog, former: &[StoreId], revision: Revision) -> Self {
        let mut succession = catalog.succession().clone();
        former.iter().for_each(|store| succession.prefer(*store));
        let mut current = succession.current().filter_map(|id| catalog.timeline(id));
        if current.any(|timeline| timeline.end().revision > revision) {
            return Self::default();
        }

        let mut ends = Self::of(catalog);
        for (timeline, slot) in &mut ends.0 {
            if succession.is_abandoned(*timeline) {
                *slot = Slot(0);
            }
        }
        ends
    }

    /// Those that a restore has left among `local`; none if the store was never restored.
    ///
    /// # Errors
    /// `local` cannot be read.
    pub async fn read(local: &dyn Objects) -> Result<Self, Error> {
        let text = get(local, ARCHIVE_ENDS).await?.unwrap_or_default();
        let parse = |line: &str| {
            let (timeline, slot) = line.split_once(' ')?;
            Some((TimelineId(timeline.parse().ok()?), Slot(slot.parse().ok()?)))
        };
        Ok(Self(String::from_utf8_lossy(&text).lines().filter_map(parse).collect()))
    }

    async fn write(&self, local: &dyn Objects) -> Result<(), Error> {
        let lines = self.0.iter().map(|(timeline, slot)| format!("{timeline} {}\n", slot.0));
        local.delete(ARCHIVE_ENDS).await?;
        put(local, ARCHIVE_ENDS, lines.collect::<String>().into()).await
    }
}

/// The claim of a restored store to the archive that it is from.
#[derive(Clone, Debug, Default)]
pub struct Heritage {
    /// `None` if the archive has lost its owner.
    pub owner: Option<Owner>,
    /// What the archive had.
    pub ends: Ends,
}

impl Heritage {
    /// Stores it among the `local` objects of a store that has just got its state. A store that is
    /// bound to an archive with another owner is left as it is.
    ///
    /// # Errors
    /// `local` cannot be read or written.
    #[boxed]
    pub async fn give_to(&self, local: &dyn Objects) -> Result<(), Error> {
        if let Some(owner) = &self.owner {
            owner.return_to(local).await?;
            if Owner::of_cluster(local).await? != *owner {
                return Ok(());
            }
        }
        self.ends.write(local).await
    }
}
