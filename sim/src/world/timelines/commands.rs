//! The operator's commands: `repair`, `restore` and `rollback`. Each tells the ledger what it has
//! promised.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use backup::owner::Owner;
use backup::{Restored, Selection, Store, Target, TimelineId};
use engine::Clock;
use journal::FailureSignal;
use object_journal::service;
use offline::restore::{Destination, EmptyJournal};
use offline::timeline::{OpenStore, SharedStore};
use recovery::repair::{Keep, MemberSide, Repair};
use recovery::targets::{Cluster, Journal, Member};
use recovery::{Content, Difference, Present, Revisions, Source, install, plan};
use state::{Revision, State};
use tokio::time::timeout;

use super::bucket::{Bucket, Client};
use super::context::Context;
use super::documents::SiteJournal;
use super::ledger::{self, KEYS};
use super::machine::Machine;
use super::member::{CLUSTER, Spec};
use super::network::{Endpoint, Line};
use crate::runtime::capture;

/// A rollback whose entry is committed.
#[derive(Clone, Copy, Debug)]
pub(super) struct RolledBack {
    /// The last revision before it.
    pub(super) last: Revision,
    /// The first revision of the new timeline.
    pub(super) first: Revision,
}

/// The process of one command. Dropping it kills that process.
pub(super) struct Terminal {
    context: Arc<Context>,
    line: Line,
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.line.cut();
    }
}

impl Terminal {
    pub(super) fn new(context: &Arc<Context>) -> Self {
        Self { context: Arc::clone(context), line: Line::new(None) }
    }

    /// Runs `meridian repair` on a stopped member. Keeps the database's state if the member's is
    /// not whole.
    pub(super) async fn repair(self, machine: &Machine, wanted: Keep) -> Result<(), String> {
        let context = &self.context;
        let spec = &machine.spec;
        let store = self.open_store(spec).await?;
        let repair = Repair::open(store, &spec.checkpoints()).await.map_err(text)?;

        let whole = match repair.comparison().member {
            MemberSide::Whole { side, .. } => Some(side.revision),
            MemberSide::SlotOnly { .. } | MemberSide::Empty => None,
        };
        if let Some((shown, applied)) = whole.zip(machine.last_revision())
            && shown < applied
        {
            capture::fail(format!(
                "repair takes revision {shown} for all that {} had applied, which is {applied}",
                spec.label()
            ));
        }

        let keep = if whole.is_some() { wanted } else { Keep::Database };
        context.say(format_args!("repair on {}: {keep:?}, member at {whole:?}", spec.label()));
        if keep == Keep::Member && repair.comparison().is_repaired {
            // The refusal says to just start the member.
            if repair.plan(keep).is_ok() {
                capture::fail(format!("a second repair on {} undoes the first", spec.label()));
            }
            return Ok(());
        }

        let repaired = repair.plan(keep).map_err(text)?.install().await.map_err(text)?;
        context.say(format_args!("repaired at revision {}", repaired.revision));
        context.ordered.fetch_max(repaired.revision.0, Relaxed);

        let before = repaired.receipt.before.view();
        context.ledger.note_view(before, "the database before a repair");
        let kept = match whole.filter(|_| keep == Keep::Member) {
            Some(revision) => {
                context.counts().repairs_from_member += 1;
                context.ledger.content_of(revision)
            }
            None => {
                context.counts().repairs_from_database += 1;
                Some(ledger::content(before))
            }
        };
        let Some(kept) = kept else { return Ok(()) };
        context.ledger.note_content(repaired.revision, &kept, "the promise of a repair");

        let before = ledger::content(before);
        let difference = |content| Difference::between(&repaired.receipt.before, content);
        let reported = repaired.content.as_ref().map_or(0, |it| difference(it).total.sum());
        let differing = KEYS.iter().filter(|key| before.get(**key) != kept.get(**key)).count();
        if differing as u64 != reported {
            capture::fail(format!("a repair changes {differing} keys, and reports {reported}"));
        }
        Ok(())
    }

    /// Runs `meridian restore` into an empty journal, on a machine with this clock.
    pub(super) async fn restore(
        self,
        archive: &Bucket,
        selection: Selection,
        target: &Bucket,
        clock: &dyn Clock,
    ) -> Result<(), String> {
        let keys = self.context.load_keys();
        let (_, opened) = self.open_journal(target).await?;
        let empty = EmptyJournal::check(opened.clone(), opened, &keys).await.map_err(text)?;
        let scratch = Destination::claim(&self.context.new_folder(), &keys).map_err(text)?;

        let store = self.open_archive(archive);
        let restored = self.rebuild(&store, selection).await?;
        let before = restored.state.revision();
        let content = ledger::content(&restored.state.view());

        let source = Source::of_archive(restored, Owner::of(&store).await.map_err(text)?);
        let plan = plan(source, Present::Nothing, Revisions::NewTimeline).map_err(text)?;
        let target = Journal { journal: empty, scratch };
        let first = install(plan, target, clock, &mut |_, _| {}).await.map_err(text)?.revision;

        self.context.say(format_args!("restored revision {before} as {first}"));
        self.context.counts().restores += 1;
        self.context.ledger.note_content(first, &content, "the promise of a restore");
        Ok(())
    }

    /// Runs `meridian restore --replace` on the machine of a member.
    pub(super) async fn replace(
        self,
        archive: &Bucket,
        selection: Selection,
        spec: &Spec,
    ) -> Result<(), String> {
        let store = self.open_store(spec).await?;
        let store = OpenStore::open(store, &self.context.new_folder()).await.map_err(text)?;
        let archive = self.open_archive(archive);
        let restored = self.rebuild(&archive, selection).await?;
        let content = ledger::content(&restored.state.view());

        let source = Source::of_archive(restored, Owner::of(&archive).await.map_err(text)?);
        let present = Present::Stored(store.state().checkpoint());
        let plan = plan(source, present, Revisions::NewTimeline).map_err(text)?;
        let done =
            install(plan, Cluster(store), &*spec.clock, &mut |_, _| {}).await.map_err(text)?;

        self.context.say(format_args!("replaced the store at revision {}", done.revision));
        self.context.counts().replacements += 1;
        self.context.ordered.fetch_max(done.revision.0, Relaxed);
        self.context.ledger.note_view(done.receipt.before.view(), "the database before a restore");
        self.context.ledger.note_content(done.revision, &content, "the promise of a restore");
        Ok(())
    }

    /// Runs `meridian backup abandon`.
    pub(super) async fn abandon(
        self,
        archive: &Bucket,
        timelines: &[TimelineId],
    ) -> Result<(), String> {
        self.context.say(format_args!("abandon {timelines:?}"));
        let interval = backup::Options::default().interval;
        backup::abandon(&self.open_archive(archive), timelines, interval)
            .await
            .map(drop)
            .map_err(text)
    }

    /// True if a restore into this database is refused.
    pub(super) async fn holds_cluster(self, database: &Bucket) -> bool {
        let Ok((_, opened)) = self.open_journal(database).await else { return false };
        let checked = EmptyJournal::check(opened.clone(), opened, &self.context.load_keys()).await;
        checked.is_err_and(|error| error.0.contains("already holds a cluster"))
    }

    /// Runs `meridian rollback` through a member. A command that is dropped may still take effect.
    pub(super) async fn roll_back(
        self,
        through: &Arc<Endpoint>,
        earlier: State,
    ) -> Result<RolledBack, String> {
        through.engine.check_rollback().map_err(text)?;
        let revision = earlier.revision();
        let content = ledger::content(&earlier.view());
        self.context.say(format_args!("roll back to {revision} through {}", through.label));

        let engine = through.engine.clone();
        let present = Present::Served(engine.inspect(State::checkpoint).await.map_err(text)?);
        let source = Source::of(Content::Whole(earlier));
        let plan = plan(source, present, Revisions::NewTimeline).map_err(text)?;

        let line = self.line.clone();
        let clock = engine.clock();
        let member = Member::new(engine, through.bases.clone(), move || line.is_up());
        let done = install(plan, member, &*clock, &mut |_, _| {}).await.map_err(text)?;
        let done = RolledBack { last: done.receipt.last, first: done.revision };

        self.context.say(format_args!("{done:?}"));
        self.context.counts().rollbacks += 1;
        self.context.ordered.fetch_max(done.first.0, Relaxed);
        self.context.ledger.note_content(done.first, &content, "the promise of a rollback");
        Ok(done)
    }

    /// Rebuilds a state from the archive, and compares it with what clients have seen of its
    /// revision.
    pub(super) async fn rebuild(
        &self,
        store: &Store,
        selection: Selection,
    ) -> Result<Restored, String> {
        let restored = backup::restore(store, selection, &mut |_, _| {}).await.map_err(text)?;
        let source = format!("timeline {} of the archive", restored.timeline);
        self.context.ledger.note_view(&restored.state.view(), &source);

        let found = restored.state.revision();
        if matches!(selection.target, Target::Revision(wanted) if wanted != found) {
            capture::fail(format!("a restore of {} gives revision {found}", selection.target));
        }
        Ok(restored)
    }

    /// Rebuilds a revision. If several timelines have it, takes the newest, as the operator would
    /// with `--timeline`.
    pub(super) async fn rebuild_revision(
        &self,
        archive: &Bucket,
        revision: Revision,
    ) -> Result<Restored, String> {
        let store = self.open_archive(archive);
        let target = Target::Revision(revision);
        let error = match self.rebuild(&store, Selection { target, timeline: None }).await {
            Err(error) if error.contains("--timeline") => error,
            result => return result,
        };

        for timeline in store.catalog().await.map_err(text)?.timelines().rev() {
            let selection = Selection { target, timeline: Some(timeline.id()) };
            if let Ok(restored) = self.rebuild(&store, selection).await {
                return Ok(restored);
            }
        }
        Err(error)
    }

    pub(super) fn open_archive(&self, archive: &Bucket) -> Store {
        let objects = service::open_objects(archive.client(&self.context, &self.line));
        Store::new(Arc::new(objects), self.context.load_keys())
    }

    /// Opens the store with the flags and the clock of a member.
    async fn open_store(&self, spec: &Spec) -> Result<SharedStore, String> {
        let (database, opened) = self.open_journal(&spec.database).await?;
        let encryption = self.context.load_keys().for_other_store();
        encryption.adopt_stored_key();
        Ok(SharedStore {
            journal: encryption.journal(opened.clone()),
            objects: opened,
            encryption,
            database: Some(database),
            clock: spec.clock.clone(),
        })
    }

    async fn open_journal(
        &self,
        database: &Bucket,
    ) -> Result<(Arc<Client>, Arc<SiteJournal>), String> {
        let client = database.client(&self.context, &self.line);
        let opened = SiteJournal::open(client.clone(), CLUSTER, FailureSignal::default()).await;
        Ok((client, Arc::new(opened.map_err(text)?)))
    }
}

/// Runs a command, and now and then kills it within so many milliseconds. Returns `None` unless it
/// has succeeded.
pub(super) async fn perhaps_interrupted<T>(
    context: &Context,
    within: u64,
    command: impl Future<Output = Result<T, String>>,
) -> Option<T> {
    let result = if context.chance(300) {
        timeout(context.millis(0, within), command).await.unwrap_or_else(|_| {
            context.counts().commands_interrupted += 1;
            Err("interrupted".to_owned())
        })
    } else {
        command.await
    };
    result.inspect_err(|error| context.say(format_args!("the command has failed: {error}"))).ok()
}

fn text(error: impl Display) -> String {
    error.to_string()
}
