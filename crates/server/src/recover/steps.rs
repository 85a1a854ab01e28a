//! The steps by which an examined store goes on with one of its states.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use backup::{Progress, TimelineId};
use engine::SystemClock;
use journal::file::{Disk, RealDisk};
use observe::progress::Lines;
use offline::data_dir::{DataDir, Layout};
use offline::restore::{Destination, StoreError};
use offline::timeline::OpenStore;
use recovery::proposal::{Archive, Journal, Member};
use recovery::remains::Origin;
use recovery::targets::{self, Cluster, Directory};
use recovery::{Content, Installed, Plan, Present, Revisions, install};
use state::Revision;

use super::archive::Backups;
use super::{Examination, Place, Recover, file, shared};
use crate::start::{self, Around, StartError, remedy};

/// One thing that a recovery does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Deletes what is left of a damaged shared journal.
    EraseJournal,
    /// Begins a timeline in the shared journal, which all members follow.
    BeginTimeline,
    /// Creates the store anew in an empty shared journal, which no earlier data directory fits.
    FillJournal,
    /// Creates the store in the data directory, which has none.
    FillDirectory,
    /// Makes a new data directory, and keeps the present one under this name.
    ReplaceDirectory(PathBuf),
    /// Gives the directory of a shared journal's member this name, so that it starts without one.
    MoveDirectory(PathBuf),
    /// Deletes the keys whose values are damaged.
    GiveUpValues,
    /// Gives up these timelines of the archive.
    Abandon(Vec<TimelineId>),
}

/// A recovery whose state has been chosen. Nothing is changed until [`Recovery::carry_out`].
pub struct Recovery<'a> {
    /// What it does, in order.
    pub steps: Vec<Step>,
    /// What that does to the keys and the clients; `None` if no step installs a state.
    pub plan: Option<Plan>,
    /// What the operator should know, including the warnings of the plan.
    pub warnings: Vec<String>,
    origin: Origin,
    examination: Examination<'a>,
}

impl<'a> Examination<'a> {
    /// Plans to go on with the state of `origin`, which must be among the candidates.
    ///
    /// # Errors
    /// If that takes something which this command cannot do. The error says what.
    pub fn plan(
        mut self,
        origin: Origin,
        lines: &mut Lines<'_>,
    ) -> Result<Recovery<'a>, StartError> {
        let is_unclaimed = self.backups.as_ref().is_some_and(|it| !it.is_own);
        let is_ahead = matches!(self.facts.archive, Archive::Ahead | Archive::AheadByOther);
        if origin != Origin::Archive && is_unclaimed && is_ahead {
            return Err(StartError::flags(
                "this store has no claim to the archive, so it cannot go on there: give it another \
                 --archive",
            ));
        }

        let steps = match &self.place {
            Place::File(found) => self.steps_on_file(found, origin)?,
            Place::Shared(found) => self.steps_on_shared(found, origin)?,
        };
        let mut warnings = std::mem::take(&mut self.warnings);
        let mut remains = std::mem::take(&mut self.remains);
        let mut plan = None;
        if steps.iter().any(Step::installs) {
            let present = remains.journal.clone().map_or(Present::Nothing, Present::Stored);
            let own = self.backups.as_ref().filter(|it| it.is_own || origin == Origin::Archive);
            remains.heritage = own.map(Backups::heritage);

            let mut source = remains.choose(origin).expect("the origin is a candidate");
            // A new directory has no state to go on from.
            if let (Origin::Journal, Place::File(found)) = (origin, &mut self.place) {
                source.content = Content::Whole(found.take_state()?);
            }
            warnings.extend(
                own.and_then(|it| it.compare_with_newest(self.recover, &mut source, lines)),
            );
            let planned = recovery::plan(source, present, Revisions::NewTimeline)?;
            warnings.extend_from_slice(planned.warnings());
            plan = Some(planned);
        }
        Ok(Recovery { steps, plan, warnings, origin, examination: self })
    }

    fn steps_on_file(&self, found: &file::Found, origin: Origin) -> Result<Vec<Step>, StartError> {
        let dir = &self.recover.config.data_dir;
        let step = match (origin, &self.facts.journal, found) {
            (Origin::Journal, Journal::DamagedValues { .. }, _) => Step::GiveUpValues,
            (Origin::Journal, Journal::Intact(_), _) if self.remains.differ_in_access() => {
                Step::ReplaceDirectory(name_aside(dir)?)
            }
            (Origin::Journal, Journal::Intact(_), _) => self.abandonment(),
            (Origin::Journal, ..) => {
                return Err(StartError::Flags(format!(
                    "the journal cannot be replayed without a value that is lost: run `meridian \
                     salvage {}`, which asks what to assume",
                    remedy::word(dir)
                )));
            }
            _ if Destination::check(dir).is_ok() => Step::FillDirectory,
            (_, Journal::Missing, file::Found::Nothing)
                if !self.recover.data_dir().has_had_store() =>
            {
                return Err(StartError::Flags(format!(
                    "nothing has changed, because {} has files and none of a store: check \
                     --data-dir, or empty that directory",
                    dir.display()
                )));
            }
            _ => Step::ReplaceDirectory(name_aside(dir)?),
        };
        Ok(vec![step])
    }

    fn steps_on_shared(
        &self,
        found: &shared::Found,
        origin: Origin,
    ) -> Result<Vec<Step>, StartError> {
        let move_directory = || name_aside(&self.recover.config.data_dir).map(Step::MoveDirectory);
        let is_member = found.record.role.is_some();

        // A directory that knows the store gives the journal its id back, so that the other members
        // keep theirs.
        let mut fill = vec![Step::FillJournal];
        if is_member && !found.has_placeholders {
            fill = vec![Step::BeginTimeline];
        } else if is_member {
            fill.push(move_directory()?);
        }

        Ok(match (&self.facts.journal, origin) {
            (Journal::Missing, _) => fill,
            (Journal::Damaged(_), _) => [vec![Step::EraseJournal], fill].concat(),
            (Journal::OfOtherStore { .. }, Origin::Journal) => vec![move_directory()?],
            (Journal::OfOtherStore { .. }, _) => vec![Step::BeginTimeline, move_directory()?],
            _ if !self.gives_up_archive(origin) => vec![Step::BeginTimeline],
            // Only the archive is wrong, so the store's clients need not notice anything.
            (Journal::Intact(_), Origin::Journal)
                if self.facts.archive == Archive::AheadByOther
                    && matches!(self.facts.member, Member::Covered | Member::Former)
                    && !self.remains.differ_in_access() =>
            {
                vec![self.abandonment()]
            }
            _ => vec![Step::BeginTimeline, self.abandonment()],
        })
    }

    /// True if the state of `origin` lacks writes of the archive. Their timelines must then be
    /// abandoned, because only that tells a service that its accounts' last backups do not count.
    fn gives_up_archive(&self, origin: Origin) -> bool {
        let mut losses = self.facts.candidate(origin).into_iter().flat_map(|it| &it.losses);
        let is_behind = self.backups.as_ref().is_some_and(|it| !it.missing.is_empty());
        let is_foreign = self.facts.archive == Archive::AheadByOther && origin != Origin::Archive;
        is_behind && (is_foreign || losses.any(|(other, _)| *other == Origin::Archive))
    }

    fn abandonment(&self) -> Step {
        Step::Abandon(self.backups.iter().flat_map(|it| it.missing.clone()).collect())
    }
}

impl Step {
    const fn installs(&self) -> bool {
        matches!(
            self,
            Self::BeginTimeline
                | Self::FillJournal
                | Self::FillDirectory
                | Self::ReplaceDirectory(_)
        )
    }
}

impl Recovery<'_> {
    /// Takes the steps. Returns the installation, if one of them has made one.
    ///
    /// # Errors
    /// If a running store contradicts the examination, or a step fails. Examine the store again.
    pub fn carry_out(self, lines: &mut Lines<'_>) -> Result<Option<Installed<()>>, StartError> {
        let Self { steps, mut plan, origin, mut examination, .. } = self;
        let recover = examination.recover;
        let runtime = &recover.runtime;

        // Members of a shared journal that can be read may well run, and write to its archive.
        let has_journal =
            matches!(&examination.place, Place::Shared(found) if found.store.is_some());
        if let Some(backups) =
            examination.backups.as_ref().filter(|it| it.is_own || origin == Origin::Archive)
            && plan.is_some()
            && (origin == Origin::Archive || !has_journal)
        {
            lines.say("making sure that no running store writes the archive");
            runtime.block_on(backups.check_unused())?;
        }

        let mut installed = None;
        for step in steps {
            let plan = if step.installs() { plan.take() } else { None };
            match (step, plan) {
                (Step::EraseJournal, _) => {
                    runtime.block_on(start::erase_journal(&recover.config))?
                }
                (Step::MoveDirectory(aside), _) => rename(&recover.config.data_dir, &aside)?,
                (Step::GiveUpValues, _) => examination.give_up_values()?,
                (Step::Abandon(_), _) => {
                    let backups = examination.backups.as_ref().expect("the archive is ahead");
                    runtime.block_on(backups.abandon_missing())?;
                }
                (step, plan) => {
                    let plan = plan.expect("one step installs the plan");
                    installed = Some(lines.phase("writing", |progress| {
                        runtime.block_on(examination.install(step, plan, origin, progress))
                    })?);
                }
            }
        }
        Ok(installed)
    }
}

impl Examination<'_> {
    fn give_up_values(&mut self) -> Result<(), StartError> {
        if let Place::File(found) = &mut self.place
            && let file::Found::Salvage(salvage) =
                std::mem::replace(&mut **found, file::Found::Nothing)
        {
            self.recover.runtime.block_on(salvage.give_up())?;
        }
        Ok(())
    }

    async fn install(
        &mut self,
        step: Step,
        plan: Plan,
        origin: Origin,
        progress: Progress<'_>,
    ) -> Result<Installed<()>, StartError> {
        let recover = self.recover;
        let Recover { config, keys, .. } = recover;
        let clock = &SystemClock::new();
        let Place::Shared(found) = &mut self.place else {
            let aside = if let Step::ReplaceDirectory(aside) = step { Some(aside) } else { None };
            return self.write_directory(plan, origin, aside.as_deref(), progress).await;
        };

        if step == Step::FillJournal {
            let journal = start::restore_target(config, keys).await?;
            let target =
                targets::Journal { journal, scratch: Destination::claim(&found.scratch, keys)? };
            return Ok(install(plan, target, clock, progress).await?.without_receipt());
        }

        let examined = found.store.as_ref().map_or(Revision::FIRST, |it| it.state().revision());
        let mut store = match found.store.take() {
            Some(store) => store,
            None => {
                OpenStore::open(start::shared_store(config, keys).await?, &found.scratch).await?
            }
        };

        // The operator has agreed to lose only what the proposal has shown.
        store.catch_up().await?;
        let loses_nothing = self.facts.candidate(origin).is_some_and(|it| it.losses.is_empty());
        if origin != Origin::Journal && loses_nothing && store.state().revision() != examined {
            return Err(StartError::flags(
                "nothing has changed, because running members have written to the journal since it \
                 was examined: run the command again",
            ));
        }

        let around = Around::of(&recover.data_dir(), &found.record, store.objects()).await;
        around.give_ids_back().await?;
        let installed = install(plan, Cluster(store), clock, progress).await?;
        around.remove_outdated().await?;
        Ok(installed.without_receipt())
    }

    /// The new directory is made under the name that the old one is to get, and the two then change
    /// names in one step. So a start finds either of them whole, and never no directory.
    async fn write_directory(
        &self,
        plan: Plan,
        origin: Origin,
        aside: Option<&Path>,
        progress: Progress<'_>,
    ) -> Result<Installed<()>, StartError> {
        let Recover { config, keys, .. } = self.recover;
        let record = self.recover.data_dir().record()?;
        let archived = self.backups.as_ref().and_then(|it| it.identity);
        let identity = match origin {
            _ if self.recover.host_dir.is_some() => None,
            Origin::Archive => archived.or(record.ids()),
            _ => record.ids().or(archived),
        };

        let destination = Destination::claim(aside.unwrap_or(&config.data_dir), keys)?;
        let target = Directory { destination, identity: identity.unwrap_or(config.identity) };
        let installed = install(plan, target, &SystemClock::new(), progress).await?;

        if let Some(aside) = aside {
            // The flags may still name a journal that the store has left.
            DataDir::at(aside).set_moves(record.moves.as_ref())?;
            exchange(&real_path(&config.data_dir)?, aside)?;
        }
        if self.recover.host_dir.is_none() {
            self.recover.data_dir().arrange(Layout::of(config.level))?;
        }
        Ok(installed.without_receipt())
    }
}

fn real_path(dir: &Path) -> Result<PathBuf, StoreError> {
    dir.canonicalize().map_err(|error| StoreError::io(dir, &error))
}

/// A name beside `dir` that is free, or has what an interrupted recovery has left.
fn name_aside(dir: &Path) -> Result<PathBuf, StartError> {
    DataDir::at(dir).refuse_member_elsewhere()?;
    let dir = real_path(dir)?;
    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    if device(&dir) != dir.parent().and_then(device) {
        return Err(StartError::Flags(format!(
            "nothing has changed, because {0} is a mount point and cannot be renamed: move its \
             files into a new folder {0}/data, and use that as --data-dir from now on",
            dir.display()
        )));
    }
    Ok(remedy::names_aside(&dir)
        .find(|it| !it.exists() || DataDir::at(it).is_restoring())
        .unwrap_or(dir))
}

fn exchange(dir: &Path, aside: &Path) -> Result<(), StoreError> {
    if RealDisk.exchange(dir, aside).is_err() {
        // NFS has no such step.
        let between = aside.with_added_extension("new");
        rename(aside, &between)?;
        rename(dir, aside)?;
        return rename(&between, dir);
    }
    sync_parent(aside)
}

fn rename(from: &Path, to: &Path) -> Result<(), StoreError> {
    fs::rename(real_path(from)?, to).map_err(|error| StoreError::io(from, &error))?;
    sync_parent(to)
}

fn sync_parent(path: &Path) -> Result<(), StoreError> {
    let parent = path.parent().unwrap_or(path);
    RealDisk.sync_dir(parent).map_err(|error| StoreError::io(parent, &error))
}
