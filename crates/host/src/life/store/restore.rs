//! Brings back a hosted store whose journal is lost, is damaged, or has lost entries.
//!
//! Up to three places have a state of it: the journal, the archive, and the folder of this host's
//! member, which saves its state when it finds that the database has lost entries. The restore goes
//! on with the one that has the highest revision, and of those the latest entry, so it never gives
//! up a write that one of the others has after it. Whichever it is, a new timeline begins, because
//! clients may have seen revisions that none of the three has.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use backup::owner::Owner;
use backup::{Catalog, Heritage, Selection, TimelineId};
use boxed::boxed;
use engine::{Clock, SystemClock};
use journal::stored;
use offline::data_dir::DataDir;
use offline::restore::{Directory, EmptyJournal};
use offline::timeline::{OpenStore, SharedStore};
use recovery::remains::{Extent, Origin, Remains};
use recovery::sources::member::{last_timeline, saved_state};
use recovery::targets::Cluster;
use recovery::{Content, Difference, Plan, Present, Revisions, WRONG_CLOCK};
use server::hosted::{is_foreign, remove_store_folder};
use state::{Checkpoint, Revision, State, Timestamp};

use super::stopped::{HistoryError, Progress, StoppedStore};

/// Whether a restore looks at what the journal still has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseOfJournal {
    /// It is read. The restore is refused if a shared one cannot be, because a database that is
    /// merely away may have more than the archive.
    Compare,
    /// The operator has given it up.
    Discard,
}

/// What an operator asks of a restore.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestoreOptions {
    /// Any but the default chooses that state of the archive.
    pub(crate) selection: Selection,
    /// Whether the journal counts.
    pub(crate) journal: UseOfJournal,
    /// The store has failed, or a restore of it was interrupted.
    pub(crate) is_known_to_fail: bool,
}

/// A restore whose state has been chosen. Nothing is changed until [`Restoration::carry_out`].
pub(crate) struct Restoration<'a> {
    store: &'a StoppedStore,
    work: Work,
    /// Where the state is from.
    pub(crate) origin: Origin,
    /// The revision of that state.
    pub(crate) kept: Revision,
    /// Why that may not be the state that was asked for, and what clients will notice.
    pub(crate) warnings: Vec<String>,
}

enum Work {
    /// The file journal has everything, so no client can have seen more. It only gets its claim to
    /// the archive.
    None(Option<Heritage>),
    /// The store is made anew.
    Fill(Box<Plan>),
    /// A timeline begins in its shared journal.
    Replace(Box<Plan>, Box<OpenStore>),
}

/// What the journal still holds.
enum Found {
    Nothing,
    /// A file journal that is whole up to there.
    File(Box<Checkpoint>),
    Shared(Box<OpenStore>),
}

impl Found {
    fn state(&self) -> Option<Checkpoint> {
        match self {
            Self::Nothing => None,
            Self::File(state) => Some(Checkpoint::clone(state)),
            Self::Shared(store) => Some(store.state().checkpoint()),
        }
    }

    fn extent(&self) -> Option<Extent> {
        self.state().as_ref().map(Extent::of)
    }
}

/// False if an archive has no backup, or if it would ask about abandoned timelines and the others
/// have no more than is `known` elsewhere.
fn may_count(archive: &Catalog, known: Option<Extent>) -> bool {
    if archive.require_backup().is_err() {
        return false;
    }
    let succession = archive.succession();
    let has_abandoned = archive.timelines().any(|it| succession.is_abandoned(it.id()));
    let would_ask = has_abandoned && archive.last_entries().is_empty();

    let kept = archive.timelines().filter(|it| !succession.is_abandoned(it.id()));
    let ends = kept.map(|it| Extent { revision: it.end().revision, clock: it.end().time });
    !would_ask || known.is_none() || ends.max() > known
}

impl StoppedStore {
    /// Reads the three places and chooses among them.
    ///
    /// # Errors
    /// If a place cannot be read, or none has a state.
    pub(crate) async fn plan_restore(
        &self,
        options: RestoreOptions,
        progress: Progress<'_>,
    ) -> Result<Restoration<'_>, HistoryError> {
        let selection = options.selection;
        let is_chosen = selection != Selection::default();
        let listed = match self.config.archive {
            Some(_) => self.archive()?.catalog().await?,
            None => Catalog::default(),
        };
        let journal = match options.journal {
            UseOfJournal::Compare if self.is_shared() => self.read_shared().await?,
            UseOfJournal::Compare => self.read_file().await,
            UseOfJournal::Discard => Found::Nothing,
        };
        let saved = self.saved_state();

        let known = journal.extent().max(saved.as_ref().map(|it| Extent::of(&it.checkpoint())));
        let ends = listed
            .timelines()
            .map(|it| Extent { revision: it.end().revision, clock: it.end().time });
        let lacks_nothing = journal.extent().is_some() && journal.extent() >= known.max(ends.max());
        if is_chosen && lacks_nothing && !options.is_known_to_fail {
            return Err(HistoryError::Whole);
        }

        let archived = if is_chosen || may_count(&listed, known) {
            Some(self.rebuild(selection, &mut *progress).await?)
        } else {
            None
        };
        let ends = archived.as_ref().map(|archived| archived.ends.clone()).unwrap_or_default();
        let heritage = match self.config.archive {
            Some(_) => Some(Heritage { owner: Owner::of(&self.archive()?).await?, ends }),
            None => None,
        };

        let in_archive = archived.as_ref().map(|it| it.highest_revision);
        let in_folder = self.own_checkpoints().map(|folder| last_timeline(&folder));
        let mut remains = Remains {
            journal: journal.state(),
            member: saved,
            highest: listed.highest_revision().max(in_archive).max(in_folder).unwrap_or_default(),
            heritage,
            ..Remains::default()
        };
        let mut warnings = Vec::new();
        let mut archived_at = None;
        if let Some(archived) = archived {
            warnings = archived.warnings(SystemClock::new().wall());
            archived_at = Some((archived.timeline, archived.time));
            remains.archive = Some(archived.state);
        }

        let origin = if is_chosen { Some(Origin::Archive) } else { remains.newest() };
        let origin = origin.ok_or_else(|| self.nothing_left())?;
        let mut source = remains.choose(origin).ok_or_else(|| self.nothing_left())?;
        let kept = match &source.content {
            Content::Whole(state) => state.revision(),
            _ => journal.extent().map(|it| it.revision).unwrap_or_default(),
        };

        match (origin, archived_at) {
            (Origin::Archive, Some((timeline, _))) if is_chosen => {
                let newest = backup::newest_intact(&self.archive()?, timeline, progress).await;
                warnings.extend(source.set_newest(newest));
            }
            (Origin::Archive, Some((timeline, time))) => {
                self.check_not_of_copy(timeline, time, &journal).await?;
            }
            _ => warnings.clear(),
        }
        let mut plan = |source, present| {
            let plan = recovery::plan(source, present, Revisions::NewTimeline)?;
            warnings.extend_from_slice(plan.warnings());
            Ok::<_, HistoryError>(Box::new(plan))
        };
        let work = match journal {
            Found::Shared(store) => {
                Work::Replace(plan(source, Present::Stored(store.state().checkpoint()))?, store)
            }
            Found::File(_) if origin == Origin::Journal => Work::None(source.heritage),
            Found::File(present) => Work::Fill(plan(source, Present::Stored(*present))?),
            Found::Nothing => Work::Fill(plan(source, Present::Nothing)?),
        };
        Ok(Restoration { store: self, work, origin, kept, warnings })
    }

    /// Asks before it takes a state that was archived while the service was on a timeline of the
    /// catalogue that has been abandoned. A copy of the whole service writes under the same name,
    /// so only the time connects the two.
    async fn check_not_of_copy(
        &self,
        timeline: TimelineId,
        time: Timestamp,
        journal: &Found,
    ) -> Result<(), HistoryError> {
        let Some(service) = self.site.catalogue_archive() else { return Ok(()) };
        if !service.catalog().await?.was_astray_at(time) {
            return Ok(());
        }

        let otherwise = if journal.extent().is_some() {
            let abandon = self.site.command_to_abandon(self.name, timeline);
            format!(
                "To keep what the journal has, run {abandon}, and repeat the restore if the \
                 account still fails"
            )
        } else {
            "To restore a moment before the copy ran, add --at".to_owned()
        };
        Err(HistoryError::Refused(format!(
            "nothing has changed, because the archive's newest state may be that of a copy of the \
             service, which ran at that time and was abandoned. {otherwise}. To go \
             on with the archive's state, restore this account by its name with \
             --timeline {timeline}"
        )))
    }

    async fn read_shared(&self) -> Result<Found, HistoryError> {
        let unreadable = |why: &dyn std::fmt::Display| {
            HistoryError::Refused(format!(
                "nothing has changed, because the journal cannot be read: {why}. If its database \
                 is unavailable, try again when it is back. If the journal is damaged, `meridian \
                 account restore` with --discard-journal gives it up"
            ))
        };
        let opened = self.site.open_journal(self.name).await.map_err(|why| unreadable(&why))?;
        let objects = opened.objects.expect("a shared journal stores objects");
        if opened.journal.successor().await.map_err(|why| unreadable(&why))?.is_some() {
            return Err(unreadable(&"the account has just left it, and its new one does not load"));
        }

        // The placeholder of an interrupted restore counts as empty too.
        let journal = Arc::clone(&opened.journal);
        if EmptyJournal::check(journal, Arc::clone(&objects), &self.keys).await.is_ok() {
            return Ok(Found::Nothing);
        }

        let encryption = self.keys.for_other_store();
        let shared = SharedStore {
            journal: encryption.journal(opened.journal),
            objects,
            encryption,
            database: opened.database,
            clock: Arc::new(SystemClock::new()),
        };
        let store = OpenStore::open(shared, &self.work_folder()?).await;
        Ok(Found::Shared(Box::new(store.map_err(|why| unreadable(&why))?)))
    }

    /// A file journal that cannot be read, or is another store's, counts as lost. That destroys
    /// nothing, because its folder is only put aside.
    async fn read_file(&self) -> Found {
        let folder = &self.config.data_dir;
        let data_dir = DataDir::at(folder);
        let is_whole = data_dir.has_segments() && !data_dir.is_restoring();
        if !is_whole || is_foreign(&self.config) {
            return Found::Nothing;
        }
        let replayed = match Directory::open(folder, &self.keys, &mut |_, _| {}) {
            Ok(directory) => directory.replay(&mut |_, _| {}).await,
            Err(error) => Err(error),
        };
        match replayed {
            Ok(state) => Found::File(Box::new(state.checkpoint())),
            Err(error) => {
                tracing::warn!(store = %self.name, %error, "cannot read the journal to restore");
                Found::Nothing
            }
        }
    }

    /// The checkpoint folder of this host's member, if the journal is shared and the host has one.
    fn own_checkpoints(&self) -> Option<PathBuf> {
        let folder = DataDir::at(&self.config.data_dir).checkpoints();
        let is_own = folder.exists() && !is_foreign(&self.config);
        (self.is_shared() && is_own).then_some(folder)
    }

    /// All that this host's member of a shared journal had applied, if its folder has that.
    fn saved_state(&self) -> Option<State> {
        saved_state(&self.own_checkpoints()?, &self.keys).unwrap_or_else(|error| {
            tracing::warn!(store = %self.name, %error, "cannot read the member's saved state");
            None
        })
    }

    fn nothing_left(&self) -> HistoryError {
        let archive = match self.config.archive {
            Some(_) => "the archive has no backup of it: check that --archive is the right one",
            None => "the service has no --archive: if it had one, start the hosts with it again",
        };
        HistoryError::NothingLeft(format!(
            "there is nothing to restore from. The account's journal is empty, damaged or \
             another store's, and {archive}. Otherwise delete the account with --erase, and create \
             it again"
        ))
    }

    /// Moves the folder of a file journal out of the way, in place of one that was moved earlier.
    fn put_folder_aside(&self) -> Result<(), HistoryError> {
        let folder = &self.config.data_dir;
        // What an interrupted restore has left must not take the place of the real journal.
        if !folder.exists() || DataDir::at(folder).is_restoring() {
            return remove_store_folder(folder).map_err(HistoryError::failed);
        }

        let aside = stored::beside(folder, stored::REPLACED);
        remove_store_folder(&aside).map_err(HistoryError::failed)?;
        fs::rename(folder, &aside).map_err(|error| {
            HistoryError::Failed(format!("cannot move {} aside: {error}", folder.display()))
        })
    }
}

impl Restoration<'_> {
    /// What the restore does to the state in the journal; `None` if it leaves the store as it is.
    /// Blocks.
    #[must_use]
    pub(crate) fn difference(&self) -> Option<Difference> {
        match &self.work {
            Work::None(_) => None,
            Work::Fill(plan) | Work::Replace(plan, _) => Some(plan.difference()),
        }
    }

    /// Begins the new timeline.
    ///
    /// # Errors
    /// If the journal or the disk fails. The store may be unusable until a restore has succeeded.
    #[boxed(local)]
    pub(crate) async fn carry_out(self, progress: Progress<'_>) -> Result<Recovered, HistoryError> {
        let Self { store, work, kept, mut warnings, .. } = self;
        let installed = match work {
            Work::None(heritage) => {
                let local = DataDir::at(&store.config.data_dir).archive_objects();
                if let (Some(heritage), Some(local)) = (heritage, local) {
                    heritage.give_to(&local).await.map_err(HistoryError::failed)?;
                }
                return Ok(Recovered { revision: kept, warnings });
            }
            Work::Fill(plan) => {
                if !store.is_shared() {
                    store.put_folder_aside()?;
                }
                store.fill(*plan, progress).await?
            }
            Work::Replace(plan, open) => {
                let clock = open.clock();
                recovery::install(*plan, Cluster(*open), &*clock, progress).await?.without_receipt()
            }
        };

        warnings.extend(installed.is_clock_wrong.then(|| WRONG_CLOCK.to_owned()));
        Ok(Recovered { revision: installed.revision, warnings })
    }
}

/// A finished restore.
#[derive(Clone, Debug)]
pub(crate) struct Recovered {
    /// The revision at which the store goes on.
    pub(crate) revision: Revision,
    /// Those of the [`Restoration`], and any that has come since.
    pub(crate) warnings: Vec<String>,
}
