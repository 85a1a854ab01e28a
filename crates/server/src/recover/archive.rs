//! What the archive has of a store that is being recovered.

use backup::owner::Owner;
use backup::{
    Binding, Catalog, Clearance, Ends, Error, Heritage, Selection, Store, Target, TimelineId,
};
use config::Identity;
use engine::{Clock, StoreId, SystemClock};
use journal::{Journal, Objects};
use observe::progress::Lines;
use recovery::proposal::Archive;
use recovery::{Difference, Source};
use state::{Checkpoint, Revision, State, View};

use super::Recover;
use crate::start::{Clients, StartError};

/// An archive that has backups.
pub(super) struct Backups {
    store: Store,
    catalog: Catalog,
    owner: Option<Owner>,
    /// The store has the archive's owner, or nothing is left that would tell.
    pub(super) is_own: bool,
    /// The timelines that the journal is behind, newest first.
    pub(super) missing: Vec<TimelineId>,
    /// The timeline of the state that was rebuilt.
    timeline: Option<TimelineId>,
    /// The member that has written that.
    pub(super) identity: Option<Identity>,
}

/// What an archive shows of a state.
#[derive(Clone, Copy)]
pub(super) enum Trace {
    /// The newest timeline has gone through it.
    InNewest,
    /// An earlier timeline has it, and the next may have begun without its last writes.
    InEarlier,
    /// The archive has never had it.
    Absent,
    /// The archive does not reach to its revision, or cannot be read there.
    Unknown,
}

/// A journal that can be read, as its archive knows it.
pub(super) struct Readable<'a> {
    pub(super) journal: &'a dyn Journal,
    /// The objects that bind it to an archive.
    pub(super) local: Option<&'a dyn Objects>,
    pub(super) id: Option<StoreId>,
    pub(super) view: &'a View,
}

impl Backups {
    /// Lists the archive. If that has no backups to work with, the error says why not.
    pub(super) async fn open(recover: &Recover) -> Result<Self, Archive> {
        let config = &recover.config;
        let settings = config.archive.as_ref().ok_or(Archive::NotGiven)?;
        let objects = Clients::default().backups(&settings.url, config).map_err(unreadable)?;
        let store = Store::new(objects, recover.keys.for_other_store());

        let catalog = store.catalog().await.map_err(unreadable)?;
        if catalog.require_backup().is_err() {
            return Err(Archive::Empty);
        }
        let owner = match Owner::of(&store).await {
            Err(Error::Damaged(_)) => None,
            owner => owner.map_err(unreadable)?,
        };
        let missing = Vec::new();
        Ok(Self { store, catalog, owner, is_own: true, missing, timeline: None, identity: None })
    }

    pub(super) fn highest_revision(&self) -> Revision {
        self.catalog.highest_revision().unwrap_or_default()
    }

    /// True if the archive has this owner, or has lost the record of its own.
    pub(super) fn is_of(&self, owner: Option<&Owner>) -> bool {
        owner.is_some() && (self.owner.is_none() || self.owner.as_ref() == owner)
    }

    /// Looks for a timeline that had the keys of `state` at its revision.
    pub(super) fn trace(
        &self,
        recover: &Recover,
        state: &Checkpoint,
        lines: &mut Lines<'_>,
    ) -> Trace {
        let revision = state.view().revision();
        let begun = || self.catalog.timelines().filter(|it| it.start().revision <= revision);
        if begun().next().is_none() || self.highest_revision() < revision {
            return Trace::Unknown;
        }

        let newest = self.catalog.timelines().next_back().map(|it| it.id());
        let mut answer = Trace::Absent;
        for timeline in begun().rev().filter(|it| revision <= it.end().revision) {
            let selection =
                Selection { target: Target::Revision(revision), timeline: Some(timeline.id()) };
            let rebuilt = lines.phase("looking for an earlier state in the archive", |step| {
                recover.runtime.block_on(backup::restore(&self.store, selection, step))
            });
            match rebuilt.map(|it| Difference::between(&it.state.checkpoint(), state)) {
                Ok(difference) if difference.total.sum() == 0 => {
                    let is_newest = Some(timeline.id()) == newest;
                    return if is_newest { Trace::InNewest } else { Trace::InEarlier };
                }
                // The timeline has given that revision to another write, or has jumped over it.
                Ok(_) | Err(Error::Refused(_)) => {}
                Err(_) => answer = Trace::Unknown,
            }
        }
        answer
    }

    /// Compares the archive with a store whose journal cannot be read. `owner` and `id` are what
    /// its data directory remembers.
    pub(super) fn beside_lost(&mut self, owner: Option<&Owner>, id: Option<StoreId>) -> Archive {
        self.is_own = owner.is_none() || self.is_of(owner);
        let Some(id) = id else {
            return if self.is_own { Archive::Ahead } else { Archive::AheadByOther };
        };

        // Of a fork, the store gets its own side.
        self.store.set_writer(id);
        let succession = self.catalog.succession();
        let has_written =
            succession.is_only_of(id) || (succession.is_forked() && succession.has_writer(id));
        if self.is_own && has_written { Archive::Ahead } else { Archive::AheadByOther }
    }

    /// Compares the archive with a journal.
    pub(super) async fn beside(&mut self, store: Readable<'_>) -> Result<Archive, StartError> {
        let Readable { journal, local, id, view } = store;
        let highest = self.highest_revision();
        id.into_iter().for_each(|id| self.store.set_writer(id));

        let mut bound = None;
        if let Some(local) = local {
            let owner = Owner::known_to(local).await.map_err(StartError::part)?;
            bound = owner.filter(|it| self.is_of(Some(it))).zip(Some(local));
        }
        let Some((owner, local)) = bound else {
            self.is_own = false;
            // A copy from before the archive was turned on has its id, but no claim to it.
            return Ok(if id.is_some_and(|id| self.catalog.succession().has_writer(id)) {
                Archive::Ahead
            } else if highest >= view.revision() {
                Archive::AheadByOther
            } else {
                Archive::OfOther
            });
        };

        let ends = Ends::read(local).await.map_err(StartError::part)?;
        let binding = Binding::new(self.store.clone(), owner, ends, Clearance::default());
        let missing = binding.missing(&self.catalog, journal, view).await;
        let missing = missing.map_err(StartError::part)?;
        self.missing = missing.timelines;
        Ok(match (self.missing.is_empty(), missing.are_own) {
            (true, _) => Archive::Covered(highest),
            (false, true) => Archive::Ahead,
            (false, false) => Archive::AheadByOther,
        })
    }

    /// The selected state, if the archive is ahead or a state was named. A failure becomes `fact`.
    pub(super) fn rebuild(
        &mut self,
        recover: &Recover,
        fact: &mut Archive,
        warnings: &mut Vec<String>,
        lines: &mut Lines<'_>,
    ) -> Option<State> {
        let Recover { runtime, selection, .. } = recover;
        let is_named = *selection != Selection::default();
        if !is_named && !matches!(fact, Archive::Ahead | Archive::AheadByOther) {
            return None;
        }

        let store = &self.store;
        let newest = self.catalog.timelines().next_back()?.id();
        let rebuilt = lines.phase("reading the archive", |step| {
            match runtime.block_on(backup::restore(store, *selection, step)) {
                Err(damage @ (Error::Damaged(_) | Error::Missing(_))) if !is_named => {
                    let mut intact =
                        runtime.block_on(backup::newest_intact(store, newest, step))?;
                    intact.skipped.clear();
                    warnings.push(format!(
                        "the archive's state lacks the writes after revision {}: {damage}",
                        intact.state.revision()
                    ));
                    Ok(intact)
                }
                rebuilt => rebuilt,
            }
        });
        let restored = rebuilt.map_err(|error| *fact = unreadable(error)).ok()?;

        warnings.extend(restored.warnings(SystemClock::new().wall()));
        self.timeline = Some(restored.timeline);
        let ids =
            |it: backup::Origin| Identity { member_id: it.member_id, cluster_id: it.cluster_id };
        self.identity = restored.origin.map(ids);
        Some(restored.state)
    }

    /// Tells `source` of the archive's newest state, if an earlier one was named.
    pub(super) fn compare_with_newest(
        &self,
        recover: &Recover,
        source: &mut Source,
        lines: &mut Lines<'_>,
    ) -> Option<String> {
        if recover.selection == Selection::default() {
            return None;
        }
        let timeline = self.timeline?;
        source.set_newest(lines.phase("reading the newest state", |step| {
            recover.runtime.block_on(backup::newest_intact(&self.store, timeline, step))
        }))
    }

    /// What lets the recovered store go on in this archive.
    pub(super) fn heritage(&self) -> Heritage {
        Heritage { owner: self.owner.clone(), ends: Ends::of(&self.catalog) }
    }

    /// Fails if a running store writes the archive. A recovery would then make a second one.
    pub(super) async fn check_unused(&self) -> Result<(), StartError> {
        let interval = backup::Options::default().interval;
        if !backup::is_written(&self.store, interval).await.map_err(StartError::part)? {
            return Ok(());
        }
        Err(StartError::flags(
            "nothing has changed, because a running store writes this archive. If that is the one \
             you want to recover, check --data-dir and --journal. If it does not count, stop it. \
             To make a copy beside it, use `meridian drill`",
        ))
    }

    /// Gives up the timelines that the journal is behind.
    pub(super) async fn abandon_missing(&self) -> Result<(), StartError> {
        let interval = backup::Options::default().interval;
        let abandoned = backup::abandon(&self.store, &self.missing, interval).await;
        abandoned.map(drop).map_err(StartError::part)
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn unreadable(error: Error) -> Archive {
    Archive::Unreadable(error.to_string())
}
