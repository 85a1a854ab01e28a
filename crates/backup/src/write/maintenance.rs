//! The slow work beside the copier: checkpoints, retention and postponed trims.

use std::time::Duration;

use basics::Retention;
use journal::Slot;
use tokio::time::{Instant, sleep, timeout_at};

use super::checkpoint::{self, Pinned};
use super::context::Context;
use super::expirer::Expirer;
use super::expiry::Ages;
use super::{due, lineage};
use crate::catalog::{Catalog, Checkpoint, Timeline};
use crate::contents::Manifest;
use crate::envelope::Version;
use crate::error::Error;
use crate::name::{KeyId, Name, Point, TimelineId};
use crate::note::Note;

/// The longest time between two listings.
const PERIOD: Duration = Duration::from_secs(300);
/// The pause after a failure, in copy intervals.
const RETRY_INTERVALS: u32 = 10;
/// The challenges that stay, for a writer of the other side of a fork that has yet to see them.
const KEPT_CHALLENGES: usize = 16;

/// The outcome of a round.
enum Next {
    /// A checkpoint may be due after so much more.
    After(Remaining),
    /// The timeline was deleted, or a copy of the cluster has continued it.
    LeaveTimeline,
}

/// The bytes of entries that may still be copied before a checkpoint is due.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Remaining {
    /// As they are stored.
    stored: u64,
    /// Before compression.
    copied: u64,
}

impl Remaining {
    /// The next segment uses it up.
    const ANY: Self = Self { stored: 1, copied: 1 };

    const fn is_used_up(self) -> bool {
        self.stored == 0 || self.copied == 0
    }
}

/// What the newest checkpoint of the timeline consists of.
struct Newest {
    end: Point,
    /// `None` if it is a full one.
    packs: Option<Vec<Name>>,
    /// The stored size of all that it needs.
    stored: u64,
    /// The size of its state.
    size: u64,
}

/// The kind of wait between two rounds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pause {
    /// It ends early when so much more is copied. If nothing is, it lasts for as long as the engine
    /// rests.
    Regular(Remaining),
    /// The round is repeated even if the engine rests.
    AfterFailure,
}

/// What a round has begun with.
struct Mark {
    uploaded: u64,
    copied: u64,
    circumstances: Circumstances,
}

/// Any change of these calls for a round.
#[derive(PartialEq, Eq)]
struct Circumstances {
    key: KeyId,
    is_broken: bool,
    next_challenge: u64,
    inspections: u64,
}

impl Mark {
    fn of(context: &Context) -> Self {
        let uploaded = context.stats.lock().uploaded_bytes;
        let circumstances = Circumstances {
            key: context.binding.store.key(),
            is_broken: context.is_broken(),
            next_challenge: context.next_challenge(),
            inspections: context.inspections(),
        };
        Self { uploaded, copied: context.copied_since_checkpoint(), circumstances }
    }
}

/// The maintenance of one open timeline.
pub(super) struct Maintenance<'a> {
    context: &'a Context,
    /// The newest entry that was applied when the timeline was opened.
    opened_at: Slot,
    /// The last entry that the archive had then, until the segments up to it have been checked.
    inherited: Option<Point>,
    /// The segment with that entry has been read.
    is_end_checked: bool,
    /// The archive has refused to delete segments that a merged one replaces.
    keeps_replaced: bool,
    expirer: Expirer,
    /// `None` until its manifest has been read.
    newest: Option<Newest>,
}

impl<'a> Maintenance<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        let opened_at = Slot(context.engine.status().applied.0);
        Self {
            context,
            opened_at,
            inherited: Some(context.head()),
            is_end_checked: false,
            keeps_replaced: false,
            expirer: Expirer::default(),
            newest: None,
        }
    }

    /// Maintains the archive. Returns when the current timeline cannot be continued.
    pub(super) async fn run(mut self) {
        let context = self.context;
        while context.is_open() {
            // The copier goes on during the round, and what it adds must count for the next one.
            let before = Mark::of(context);
            match self.round().await {
                Ok(Next::LeaveTimeline) => return,
                Ok(Next::After(remaining)) => {
                    let limit = period(context.options.retention);
                    wait(context, &before, Pause::Regular(remaining), limit).await;
                }
                Err(error) => {
                    context.report("maintain the archive", &error);
                    let limit = context.options.interval * RETRY_INTERVALS;
                    wait(context, &before, Pause::AfterFailure, limit).await;
                }
            }
        }
    }

    /// Lists the archive, checks it, deletes what has expired, and writes a checkpoint if one is
    /// due.
    async fn round(&mut self) -> Result<Next, Error> {
        let context = self.context;

        // A listing is not atomic, and the copier goes on meanwhile. It is complete only up to the
        // head at its beginning, so a later head could show a gap that is none.
        let head = context.head();

        // What is deleted follows from this listing, so it has to be one of the right archive.
        context.confirm().await?;
        let catalog = context.binding.store.catalog().await?;
        context.confirm().await?;
        context.stats.lock().stored_bytes = catalog.bytes();

        let Some(timeline) = catalog.timeline(head.timeline) else {
            context.set_broken(Point::default());
            return Ok(Next::LeaveTimeline);
        };

        // Somebody else has written beyond this member's head. That is harmless if it is an entry
        // of this journal, as from another leader. Otherwise a copy of the cluster continues the
        // timeline with another history.
        let listed = timeline.head().link;
        if listed > context.head().link && !lineage::has(&*context.journal, listed).await? {
            return Ok(Next::LeaveTimeline);
        }
        check_chain(context, timeline, head);
        self.check_end(timeline, head).await;
        self.check_packs(&catalog, timeline.newest_checkpoint()).await;
        check_fork(context, &catalog, head.timeline);
        tidy_challenges(context, &catalog).await;

        // Deletions come first, to make room in a full store. A store that forbids them still gets
        // checkpoints.
        let ages = Ages::new(&catalog, timeline, context.options.running_time.now(&catalog));
        if let Err(error) = self.expire(&catalog, timeline, &ages).await {
            context.stats.lock().failures += 1;
            let remedy = "allow deletes, or set --archive-retention to forever or to more than \
                          the time for which the archive locks objects";
            tracing::warn!(%error, remedy, "cannot delete expired backups; the archive grows");
        }
        self.delete_replaced().await;

        let remaining = self.until_checkpoint(timeline, head, &ages);
        if !remaining.is_used_up() && !self.exceeds_level(timeline).await? {
            return Ok(Next::After(remaining));
        }

        // The backlog may have an entry that ends this timeline. The current state would then be of
        // the next one.
        if context.head().link.slot < self.opened_at {
            return Ok(Next::After(Remaining::ANY));
        }

        let pinned = Pinned::now(context).await?;
        checkpoint::upload(context, &catalog, head.timeline, pinned, &[]).await?;
        // The head has not moved, but if the timeline was broken, it counts as archived again.
        context.set_head(context.head());
        Ok(Next::After(Remaining::default()))
    }

    /// Reads the segment that this leader has found at the end of the timeline. A crash of its
    /// writer or of the volume damages that one first, and all later entries would depend on it.
    async fn check_end(&mut self, timeline: &Timeline, head: Point) {
        if self.is_end_checked || self.context.is_broken() {
            return;
        }
        let newest = timeline.newest_checkpoint().end;
        let found = self.inherited.unwrap_or(head).link;
        let last = timeline.chain(newest.link.slot, found).unwrap_or_default().pop();
        let Some(last) = last else { return };

        match self.context.binding.store.read(last.segment.name()).await {
            Err(error @ Error::Damaged(_)) => set_broken_after(self.context, newest, &error),
            // The restore test reports an object that cannot be read.
            _ => self.is_end_checked = true,
        }
    }

    /// Withdraws the figures if the newest checkpoint has lost its manifest or one of its packs.
    async fn check_packs(&mut self, catalog: &Catalog, checkpoint: &Checkpoint) {
        self.newest.take_if(|known| known.end != checkpoint.end);
        if self.newest.is_none() {
            let Checkpoint { end, bytes, .. } = *checkpoint;
            self.newest = match Manifest::read(&self.context.binding.store, checkpoint).await {
                Ok(Some(manifest)) => Some(Newest {
                    end,
                    packs: Some(manifest.objects.iter().map(|object| object.name).collect()),
                    stored: manifest.bytes(checkpoint),
                    size: manifest.packed.size(),
                }),
                Ok(None) => Some(Newest { end, packs: None, stored: bytes, size: bytes }),
                Err(error @ Error::Damaged(_)) => return self.context.set_lost(&error),
                // The next round tries again, and the restore test reports what does not pass.
                Err(_) => None,
            };
        }

        let mut packs = self.newest.iter().flat_map(|newest| newest.packs.iter().flatten());
        if let Some(pack) = packs.find(|pack| !catalog.has(pack)) {
            self.context.set_lost(&Error::Missing(pack.to_string()));
        }
    }

    /// True if a server that is held at a level has run without that hold, so that the earlier
    /// release cannot restore its backup.
    async fn exceeds_level(&mut self, timeline: &Timeline) -> Result<bool, Error> {
        if self.context.version() != Version::First {
            return Ok(false);
        }
        if self.newest.as_ref().is_some_and(|newest| newest.packs.is_some()) {
            return Ok(true);
        }

        // A cluster's level never falls, so its segments need no look.
        if !self.context.engine.status().cluster.members().is_empty() {
            return Ok(false);
        }

        let Some(inherited) = self.inherited else { return Ok(false) };
        let checkpoint = timeline.newest_checkpoint().end.link.slot;
        for step in timeline.chain(checkpoint, inherited.link).unwrap_or_default() {
            if !self.context.binding.store.has_first_version(step.segment.name()).await? {
                return Ok(true);
            }
        }
        self.inherited = None;
        Ok(false)
    }

    /// Checkpoints are spaced by one and a half times the size of the state. In a store that does
    /// not grow, they then cost at most two thirds as much as the entries do.
    ///
    /// The names have only compressed sizes. Entries that compress far better than the state would
    /// make the replay long, so those that this member has copied also count at their real size.
    fn until_checkpoint(&self, timeline: &Timeline, head: Point, ages: &Ages) -> Remaining {
        let context = self.context;
        let newest = timeline.newest_checkpoint();
        // Without a new checkpoint, clear text or a retired key would never expire.
        if newest.key != context.binding.store.key() || context.is_broken() {
            return Remaining::default();
        }

        let retention = context.options.retention;
        let packs = self.newest.as_ref().and_then(|it| it.packs.as_deref()).unwrap_or_default();
        if matches!(retention, Retention::Age(_))
            && due::names_old_pack(newest.end, packs, context.now())
        {
            return Remaining::default();
        }
        if due::has_old_checkpoint(ages, retention) {
            let has_entries = head.link.slot > newest.end.link.slot;
            return if has_entries { Remaining::default() } else { Remaining::ANY };
        }

        // A merged segment can begin before the checkpoint.
        let steps = timeline.chain(newest.end.link.slot, head.link).unwrap_or_default();
        let after = steps.iter().filter(|step| step.segment.after.slot >= newest.end.link.slot);
        let since = after.map(|step| step.segment.bytes).sum();

        let known = self.newest.as_ref();
        let spacing = |size: Option<u64>| {
            let size = size.unwrap_or(newest.bytes);
            (size + size / 2).max(context.options.checkpoint_after)
        };
        Remaining {
            stored: spacing(known.map(|it| it.stored)).saturating_sub(since),
            copied: spacing(known.map(|it| it.size))
                .saturating_sub(context.copied_since_checkpoint()),
        }
    }

    /// Deletes what has expired, and notes what the archive has now.
    async fn expire(
        &mut self,
        catalog: &Catalog,
        own: &Timeline,
        ages: &Ages<'_>,
    ) -> Result<(), Error> {
        let Context { binding, options, .. } = self.context;
        let store = &binding.store;
        if options.retention == Retention::Unlimited {
            return Ok(());
        }

        let deleted = self.expirer.delete_expired(self.context, catalog, own, ages).await;

        // A note that is not written now delays the expiry by a round, and one that is not deleted
        // takes a few bytes.
        let noting = async {
            self.context.confirm().await?;
            for sighting in ages.new_sightings() {
                store.write_note(Note::Sighting(sighting)).await?;
                options.running_time.note(sighting);
            }
            let useless = ages.useless_sightings().into_iter().map(Note::Sighting);
            store.delete_all(useless.collect()).await
        };
        if let Err(error) = noting.await {
            tracing::debug!(%error, "cannot note the age of the archive's objects");
        }
        deleted
    }

    /// Deletes the segments that a merged one has replaced. A bucket that locks new objects refuses
    /// this. That is no failure, because they expire like the others.
    async fn delete_replaced(&mut self) {
        let replaced = std::mem::take(&mut *self.context.replaced.lock());
        if let Err(error) = self.context.binding.store.delete_all(replaced).await
            && !std::mem::replace(&mut self.keeps_replaced, true)
        {
            tracing::info!(%error, "merged segments cannot be deleted, and stay until they expire");
        }
    }
}

/// Withdraws the figures if entries between the newest checkpoint and `head` are missing.
pub(super) fn check_chain(context: &Context, timeline: &Timeline, head: Point) {
    let newest = timeline.newest_checkpoint().end;
    if let Err(error) = timeline.chain(newest.link.slot, head.link) {
        tracing::warn!(%error, "objects were removed from the archive; writing a new checkpoint");
        context.set_broken(timeline.reach(newest));
    } else if let Err(error) = timeline.check_entries(head.link) {
        set_broken_after(context, newest, &error);
    }
}

fn set_broken_after(context: &Context, checkpoint: Point, damage: &Error) {
    tracing::warn!(error = %damage, "an archived segment is damaged; writing a new checkpoint");
    context.set_broken(checkpoint);
}

/// Notes a current timeline other than `own`. An account leaves those of another service to its
/// catalogue, which has forked too.
fn check_fork(context: &Context, catalog: &Catalog, own: TimelineId) {
    let succession = catalog.succession();
    let binding = &context.binding;
    let concerns_store = |other: &TimelineId| {
        binding.service.is_none() || succession.writer(*other) == binding.store.writer()
    };
    let rival = succession.current().filter(|other| *other != own).find(concerns_store);

    let known = std::mem::replace(&mut context.stats.lock().rival, rival);
    if known != rival
        && let Some(rival) = rival
    {
        let remedy = "stop the store that does not count, and give its timeline up with `meridian \
                      backup abandon`";
        tracing::warn!(timeline = %own, %rival, remedy, "the archive has forked");
    }
}

/// Deletes old challenges. If the one that this member waits for was deleted by another, it answers
/// the newest instead.
async fn tidy_challenges(context: &Context, catalog: &Catalog) {
    context.skip_challenges_before(catalog.next_challenge() - 1);
    let old = catalog.challenges().rev().skip(KEPT_CHALLENGES);
    // An archive that refuses this only keeps a few bytes more.
    drop(context.binding.store.delete_all(old.map(Note::Challenge).collect()).await);
}

/// The time between two listings. Ages are measured by them, so a short retention needs more.
fn period(retention: Retention) -> Duration {
    match retention {
        Retention::Age(age) => PERIOD.min(age / 4),
        Retention::Checkpoints(_) | Retention::Unlimited => PERIOD,
    }
}

/// Waits until enough is uploaded since `before`, the circumstances change or `limit` has passed,
/// and trims the journal meanwhile.
async fn wait(context: &Context, before: &Mark, pause: Pause, limit: Duration) {
    let began = Instant::now();
    let is_over = || {
        let now = Mark::of(context);
        let is_enough = matches!(pause, Pause::Regular(Remaining { stored, copied })
            if now.uploaded - before.uploaded >= stored
                || now.copied.saturating_sub(before.copied) >= copied);
        is_enough || began.elapsed() >= limit || now.circumstances != before.circumstances
    };

    loop {
        sleep(context.options.interval).await;
        if let Err(error) = context.journal.trim_postponed().await {
            tracing::warn!(%error, "cannot trim the journal behind the archive");
        }
        if is_over() {
            return;
        }
        if pause != Pause::AfterFailure
            && let Some(rest) = context.rest(is_over)
        {
            // New entries restore only if all before them is still there, so a listing has to
            // follow them even if the engine rests by then.
            if Mark::of(context).uploaded > before.uploaded {
                drop(timeout_at(began + limit, rest).await);
            } else {
                rest.await;
            }
        }
    }
}
