//! Copies applied entries from the journal to the archive.
//!
//! It copies no further than the member has applied, although the journal may have more. Only apply
//! tells the revision for a segment's name, and whether an entry has really begun a timeline.

use std::sync::Arc;
use std::time::Duration;

use encryption::WriteKey;
use journal::{Journal, Record, Slot};
use state::{Entry, Revision, Timestamp};

use super::Options;
use super::context::Context;
use super::lineage;
use crate::error::Error;
use crate::name::{Content, KeyId, Link, Name, Point};
use crate::note::Note;
use crate::{segment, store, timestamp};

/// Replaced segments beyond this number are left to retention.
const MAX_REPLACED: usize = 10_000;

/// Fewer segments than this are not worth a second upload.
const MIN_MERGED: usize = 4;

/// The journal counts compressed bytes, and what does not fit into a segment is read again for the
/// next. So a read asks only for this part of a segment.
const EXPANSION: usize = 4;

/// While there is nothing to copy, the archive is confirmed once in so many intervals.
const IDLE_INTERVALS: u32 = 10;

/// How far [`Copier::catch_up`] has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reached {
    /// The archive has every entry that was applied.
    Applied,
    /// The next entry replaces the state by a base that the archive does not have, so the timeline
    /// ends before it. What follows needs a new timeline, with a checkpoint.
    EndOfTimeline,
}

/// The entries of one segment.
#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    /// The clock in the last of them.
    time: Timestamp,
    /// The batch is the one entry with which the clock has gone back.
    is_clock_step: bool,
    /// The entry after them replaces the state by one with this revision.
    next_timeline: Option<Revision>,
}

/// Extends one timeline. A segment for each interval keeps the archive close behind the store, but
/// would make listings and restores slow. So it keeps the latest small segments in memory, and
/// eventually writes them again as one.
pub(super) struct Copier<'a> {
    context: &'a Context,
    /// The key whose name this copier has stored last.
    registered_key: Option<KeyId>,
    /// The entry before the first unmerged segment.
    unmerged_after: Link,
    unmerged_names: Vec<Name>,
    unmerged_payload: Vec<u8>,
}

impl<'a> Copier<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        let unmerged_after = context.head().link;
        Self {
            context,
            registered_key: None,
            unmerged_after,
            unmerged_names: Vec::new(),
            unmerged_payload: Vec::new(),
        }
    }

    /// Copies new entries as often as the options say, until the timeline ends. Returns `None` if
    /// it was closed, or if the journal no longer has the next entry, because a member without the
    /// archive, or a later leader, has trimmed it.
    pub(super) async fn run(mut self) -> Option<Reached> {
        let context = self.context;
        let mut idle = 0;
        let mut uploaded = None;
        while context.is_open() {
            let is_challenged = self.answer_challenge().await;
            let before = context.head();
            let may_wait = !is_challenged && self.may_wait(uploaded);
            let mut result = if may_wait { Ok(Reached::Applied) } else { self.catch_up().await };
            if context.head() != before {
                uploaded = Some(context.options.clock.monotonic());
            }

            // An idle store uploads nothing, and would not notice that its archive is gone.
            idle = if context.head() == before { (idle + 1) % IDLE_INTERVALS } else { 0 };
            if result.is_ok() && idle == IDLE_INTERVALS - 1 {
                result = context.confirm().await.and(result);
            }

            match result {
                Ok(Reached::Applied) => {}
                Ok(end @ Reached::EndOfTimeline) => return Some(end),
                Err(error) => {
                    context.report("copy entries", &error);
                    // Any other failure may pass, and the same entries are tried again.
                    if lineage::has(&*context.journal, context.head().link).await == Ok(false) {
                        break;
                    }
                }
            }
            tokio::time::sleep(context.options.interval).await;
            self.rest().await;
        }
        None
    }

    /// True if there are entries to copy, and the last upload was so recent that they may wait for
    /// another interval.
    fn may_wait(&self, uploaded: Option<Duration>) -> bool {
        let context = self.context;
        let Options { clock, lag, interval, .. } = &context.options;
        context.head().link.slot.0 < context.engine.status().applied.0
            && uploaded.is_some_and(|at| clock.monotonic() + *interval / 2 < at + *lag)
            && lag > interval
    }

    /// Commits an entry if there is a new [challenge](crate::challenge), and says whether it has.
    /// After a failure, the next interval tries again.
    async fn answer_challenge(&self) -> bool {
        let context = self.context;
        if context.binding.service.is_some() {
            return false;
        }

        let number = context.next_challenge();
        let name = Note::Challenge(number).to_string();
        let found = store::get(context.binding.store.objects(), &name).await;
        let is_answered =
            matches!(found, Ok(Some(_))) && context.engine.commit_nothing().await.is_ok();
        if is_answered {
            context.skip_challenges_before(number.saturating_add(1));
        }
        is_answered
    }

    /// Waits for an account's engine to wake, if it rests and the archive has all of its entries.
    async fn rest(&self) {
        let context = self.context;
        let has_work = || {
            let is_behind = context.head().link.slot.0 < context.engine.status().applied.0;
            is_behind || context.is_broken() || !context.is_open()
        };
        let Some(rest) = context.rest(has_work) else { return };
        context.set_complete_until_woken();
        rest.await;
        context.set_complete(context.options.clock.monotonic());
    }

    /// Copies all entries that were applied before the call, as far as they belong to the timeline.
    pub(super) async fn catch_up(&mut self) -> Result<Reached, Error> {
        let began = self.context.options.clock.monotonic();
        // One status gives a slot and the revision that belongs to it.
        let status = self.context.engine.status();
        let applied = Slot(status.applied.0);

        while self.context.head().link.slot < applied {
            let head = self.context.head();
            let batch = self.read(applied, status.revision).await?;
            let last = batch.records.last().map_or(head.link.slot, |last| last.slot);

            // An engine that has stopped at a timeline's entry still has the state before it.
            let has_stopped_there =
                batch.next_timeline.is_some_and(|first| status.revision < first);

            // The revision is known only at the last applied entry. A segment before it gets the
            // previous one's, as a lower bound.
            let is_last = last == applied || has_stopped_there;
            self.write(&batch, if is_last { status.revision } else { head.revision }).await?;

            if has_stopped_there {
                break;
            }
            if batch.next_timeline.is_some() {
                return Ok(Reached::EndOfTimeline);
            }
        }

        if !self.context.is_broken() {
            self.context.set_complete(began);
        }
        Ok(Reached::Applied)
    }

    /// Reads the entries of the next segment, and none after `applied`, at which the store has
    /// `revision`.
    ///
    /// Where the clock goes back, one segment ends before the step and the next has only the entry
    /// after it. Both times are in names then, where a restore to a time finds them without reading
    /// the whole timeline.
    async fn read(&self, applied: Slot, revision: Revision) -> Result<Batch, Error> {
        let head = self.context.head();
        let mut batch = Batch { time: head.time, ..Batch::default() };
        let mut next = head.link.slot.next();
        let mut room = self.context.options.object_bytes;

        while next <= applied && room > 0 {
            let limit = room.min(self.context.options.object_bytes.div_ceil(EXPANSION));
            let records = self.context.journal.read(next, limit).await?;
            if records.is_empty() {
                return Err(lineage::not_readable_yet(next).into());
            }
            for record in records.into_iter().take_while(|record| record.slot <= applied) {
                assert_eq!(record.slot, next, "the archive skips no entry");
                // A segment is compressed as a whole, which saves more than its entries have.
                let damaged =
                    |error| Error::Damaged(format!("slot {next} of the journal: {error}"));
                let record =
                    Record { body: Entry::expand(&record.body).map_err(damaged)?, ..record };
                let entry = Entry::decode(&record.body).map_err(damaged)?;

                // An entry that replaces the state cannot be replayed from this timeline, so the
                // batch ends before it. But if the store has gone on without reaching the
                // timeline's revision, the entry was void or refused, and is copied like any other.
                if let Some(timeline) = entry.timeline()
                    && timeline.base.is_some()
                    && (timeline.first <= revision || record.slot == applied)
                {
                    return Ok(Batch { next_timeline: Some(timeline.first), ..batch });
                }

                if timestamp::goes_back(batch.time, entry.clock) {
                    if batch.records.is_empty() {
                        let records = vec![record];
                        batch = Batch { records, time: entry.clock, is_clock_step: true, ..batch };
                    }
                    return Ok(batch);
                }

                next = next.next();
                room = room.saturating_sub(record.body.len());
                batch.time = entry.clock;
                batch.records.push(record);
                if room == 0 {
                    break;
                }
            }
        }
        Ok(batch)
    }

    async fn write(&mut self, batch: &Batch, revision: Revision) -> Result<(), Error> {
        let Some(last) = batch.records.last() else { return Ok(()) };
        let head = self.context.head();
        let end = Point { timeline: head.timeline, link: last.into(), time: batch.time, revision };
        let mut payload = Vec::new();
        segment::encode(&batch.records, &mut payload);

        // The key is held until the objects are stored, so that a rotation counts it as in use.
        let key = self.write_key().await?;
        if self.unmerged_payload.len() + payload.len() > self.context.options.object_bytes
            || self.unmerged_names.len() >= self.context.options.merge_segments
            || batch.is_clock_step
        {
            self.merge(head, &key).await?;
        }

        let content = Content::Segment { after: head.link };
        let version = self.context.version();
        let name = self.context.upload(end, content, version, &key, &payload).await?.name;
        self.context.note_copied(payload.len() as u64);
        self.context.set_head(end);

        if batch.is_clock_step {
            // A merge would take its time out of the names.
            self.unmerged_after = end.link;
        } else {
            self.unmerged_names.push(name);
            self.unmerged_payload.append(&mut payload);
        }
        Ok(())
    }

    /// The write key, whose name is in the archive on return.
    async fn write_key(&mut self) -> Result<Arc<WriteKey>, Error> {
        let key = self.context.binding.store.write_key()?;
        if self.registered_key != Some(KeyId::of(&key)) {
            self.context.confirm().await?;
            self.context.binding.store.register_key(&key).await?;
            self.registered_key = Some(KeyId::of(&key));
        }
        Ok(key)
    }

    /// Replaces the unmerged segments, which end at `end`, by one.
    async fn merge(&mut self, end: Point, key: &WriteKey) -> Result<(), Error> {
        if self.unmerged_names.len() >= MIN_MERGED {
            // The small segments are handed over for deletion only once the merged one is stored.
            // Until then, and for a while after, the archive has the entries twice.
            let content = Content::Segment { after: self.unmerged_after };
            let version = self.context.version();
            self.context.upload(end, content, version, key, &self.unmerged_payload).await?;
            let mut replaced = self.context.replaced.lock();
            replaced.append(&mut self.unmerged_names);
            replaced.truncate(MAX_REPLACED);
        }

        *self = Self { registered_key: self.registered_key, ..Self::new(self.context) };
        Ok(())
    }
}
