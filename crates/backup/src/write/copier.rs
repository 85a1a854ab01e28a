//! Copies applied entries from the journal to the archive.

use std::sync::Arc;

use encryption::WriteKey;
use journal::{Journal, JournalError, Record, Slot};
use state::{Entry, Revision};

use super::context::{Context, not_readable_yet};
use crate::error::Error;
use crate::name::{KeyId, Kind, Link, Name, Point};
use crate::segment;

/// Replaced segments beyond this number are left to retention.
const MAX_REPLACED: usize = 10_000;

/// Fewer segments than this are not worth a second upload.
const MIN_MERGED: usize = 4;

/// Extends one timeline. It keeps the latest small segments in memory and eventually writes them again as one.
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

    /// Copies new entries at every interval. Returns if the journal no longer has the next entry, because a member without
    /// the archive, or a later leader, has trimmed it.
    pub(super) async fn run(mut self) {
        loop {
            if let Err(error) = self.catch_up().await {
                self.context.report("copy entries", &error);
                if self.context.journal_has(self.context.head().link).await == Ok(false) {
                    return;
                }
            }
            tokio::time::sleep(self.context.options.interval).await;
        }
    }

    /// Copies all entries that were applied before the call.
    pub(super) async fn catch_up(&mut self) -> Result<(), Error> {
        let (began, status) = (self.context.now(), self.context.engine.status());
        let applied = Slot(status.applied.0);
        while self.context.head().link.slot < applied {
            let records = self.read(applied).await?;
            let is_last = records.last().is_some_and(|last| last.slot == applied);
            let revision = if is_last { status.revision } else { self.context.head().revision };
            self.write(&records, revision).await?;
        }
        self.context.stats.lock().complete_at = began;
        Ok(())
    }

    /// Reads the entries of the next segment: at least one, and none after `applied`.
    async fn read(&self, applied: Slot) -> Result<Vec<Record>, JournalError> {
        let mut next = self.context.head().link.slot.next();
        let (mut records, mut room) = (Vec::new(), self.context.options.object_bytes);
        while next <= applied && room > 0 {
            let batch = self.context.journal.read(next, room).await?;
            if batch.is_empty() {
                return Err(not_readable_yet(next));
            }
            for record in batch.into_iter().take_while(|record| record.slot <= applied) {
                assert_eq!(record.slot, next, "the archive skips no entry");
                next = next.next();
                room = room.saturating_sub(record.body.len());
                records.push(record);
            }
        }
        Ok(records)
    }

    async fn write(&mut self, records: &[Record], revision: Revision) -> Result<(), Error> {
        let (head, last) = (self.context.head(), records.last().expect("a segment has an entry"));
        let entry = Entry::decode(&last.body);
        let entry = entry.map_err(|error| {
            Error::Damaged(format!("slot {} of the journal: {error}", last.slot))
        })?;
        let end = Point { timeline: head.timeline, link: last.into(), time: entry.clock, revision };
        let mut payload = Vec::new();
        segment::encode(records, &mut payload);
        let key = self.write_key().await?;
        if self.unmerged_payload.len() + payload.len() > self.context.options.object_bytes
            || self.unmerged_names.len() >= self.context.options.merge_segments
        {
            self.merge(head, &key).await?;
        }
        let name =
            self.context.upload(end, Kind::Segment { after: head.link }, &key, &payload).await?;
        self.context.set_head(end);
        self.unmerged_names.push(name);
        self.unmerged_payload.append(&mut payload);
        Ok(())
    }

    async fn write_key(&mut self) -> Result<Arc<WriteKey>, Error> {
        let key = self.context.store.write_key()?;
        if self.registered_key != Some(KeyId::of(&key)) {
            self.context.store.register_key(&key).await?;
            self.registered_key = Some(KeyId::of(&key));
        }
        Ok(key)
    }

    /// Replaces the unmerged segments, which end at `end`, by one.
    async fn merge(&mut self, end: Point, key: &WriteKey) -> Result<(), Error> {
        if self.unmerged_names.len() >= MIN_MERGED {
            let kind = Kind::Segment { after: self.unmerged_after };
            self.context.upload(end, kind, key, &self.unmerged_payload).await?;
            let mut replaced = self.context.replaced.lock();
            replaced.append(&mut self.unmerged_names);
            replaced.truncate(MAX_REPLACED);
        }
        *self = Self { registered_key: self.registered_key, ..Self::new(self.context) };
        Ok(())
    }
}
