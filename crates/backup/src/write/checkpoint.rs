//! Uploads a checkpoint of the running engine in parts.
//!
//! The parts come first, and then an empty object that names their number. A checkpoint exists only
//! with that object, so an interrupted upload is never taken for a backup.

use encryption::WriteKey;
use state::{Checkpoint, DamagedValue, Entry, State, Timestamp};

use super::context::Context;
use super::lineage;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::{Content, Link, Point, TimelineId};
use crate::note::{Ending, Note};

/// Attempts for each part, so that a short outage does not restart a long upload.
const ATTEMPTS: u32 = 5;

/// The leader's state at one moment. It stays readable when the engine goes on or stops.
pub(super) struct Pinned {
    pub(super) checkpoint: Checkpoint,
    time: Timestamp,
}

impl Pinned {
    /// Pins the current state, unless this member is no longer the leader.
    pub(super) async fn now(context: &Context) -> Result<Self, Error> {
        // Reading it would get as far as the damaged value, again and again.
        if let Some(damaged) = context.engine.status().damage.named.first() {
            return Err(unreadable(damaged));
        }

        // A state that has stopped in the middle of an entry, or before the base of a timeline, is
        // not the state at its slot.
        let pin = |state: &State| {
            let is_whole = state.undecided().is_none() && state.superseded().is_none();
            is_whole.then(|| state.checkpoint())
        };
        let pinned = context.engine.inspect(pin).await;
        let pinned = pinned.map_err(|fault| Error::Unavailable(fault.to_string()))?;
        let checkpoint =
            pinned.ok_or_else(|| Error::Unavailable("the engine is stopping".into()))?;

        // The pinned state itself tells who leads at its slot, however old this member's own belief
        // is.
        if checkpoint.cluster().leader().is_some_and(|id| id != context.engine.status().member) {
            return Err(Error::Unavailable("another member has become the leader".to_owned()));
        }
        Ok(Self { checkpoint, time: context.now() })
    }

    /// Dates the state by its last entry, since which it has been current. A timeline that begins
    /// with it then covers all the time in which clients have seen it, however long the archiver
    /// took to get there.
    pub(super) async fn since_last_entry(self, context: &Context) -> Result<Self, Error> {
        let record = lineage::record_at(&*context.journal, self.checkpoint.slot()).await?;
        let time = Entry::decode(&record.body).map_or(self.time, |entry| entry.clock);
        Ok(Self { time, ..self })
    }

    /// The last entry in the state.
    pub(super) async fn link(&self, context: &Context) -> Result<Link, Error> {
        Ok(lineage::link_at(&*context.journal, self.checkpoint.slot()).await?)
    }
}

/// Adds a state to `timeline`, which must be open. One part is in memory at a time. The first
/// checkpoint of a timeline brings the `endings` of those before it.
pub(super) async fn upload(
    context: &Context,
    catalog: &Catalog,
    timeline: TimelineId,
    pinned: Pinned,
    endings: &[Ending],
) -> Result<Point, Error> {
    let link = pinned.link(context).await?;

    // A small state does not wait behind the large ones of other stores.
    let is_large = pinned.checkpoint.view().sizes().in_use > context.options.object_bytes as u64;
    let _turn = if is_large { context.options.large_uploads.take().await } else { None };

    let Pinned { checkpoint, time } = pinned;
    let end = Point { timeline, link, time, revision: checkpoint.view().revision() };

    // Earlier attempts have left parts under other names. An upload by a later leader has a later
    // slot and is left alone.
    let mut abandoned = catalog.loose_parts();
    abandoned.retain(|part| part.end.timeline == timeline && part.end.link.slot <= link.slot);
    context.confirm().await?;
    if let Err(error) = context.binding.store.delete_all(abandoned).await {
        tracing::debug!(%error, "the parts of an interrupted checkpoint stay until they expire");
    }

    let key = context.binding.store.write_key()?;
    context.binding.store.register_key(&key).await?;

    let mut parts = 0;
    let mut payload = Vec::new();
    let mut chunks = checkpoint.try_chunks().peekable();
    while let Some(chunk) = chunks.next() {
        payload.extend_from_slice(&chunk.map_err(|damaged| unreadable(&damaged))?);
        if payload.len() >= context.options.object_bytes || chunks.peek().is_none() {
            upload_object(context, end, Content::Part(parts), &key, &payload).await?;
            payload.clear();
            parts += 1;
        }
    }

    // The endings count only once their timeline exists, so the last object makes all of them take
    // effect together. A timeline that had only some of them would look like a fork.
    for ending in endings {
        context.binding.store.write_note(Note::Ending(*ending)).await?;
    }
    upload_object(context, end, Content::Checkpoint { parts }, &key, &[]).await?;

    context.set_mended();
    tracing::info!(
        %timeline,
        slot = %link.slot,
        revision = %end.revision,
        parts,
        "archived a checkpoint"
    );
    Ok(end)
}

fn unreadable(damaged: &DamagedValue) -> Error {
    Error::Unavailable(format!("no checkpoint is archived while {damaged}"))
}

/// Uploads one object, in up to [`ATTEMPTS`] attempts. Gives up at once if the timeline was closed.
async fn upload_object(
    context: &Context,
    end: Point,
    content: Content,
    key: &WriteKey,
    payload: &[u8],
) -> Result<(), Error> {
    for attempt in 1..ATTEMPTS {
        match context.upload(end, content, key, payload).await {
            Ok(_) => return Ok(()),
            Err(error) if !context.is_open() => return Err(error),
            Err(error) => context.report("upload a checkpoint", &error),
        }
        tokio::time::sleep(context.options.interval * attempt).await;
    }
    context.upload(end, content, key, payload).await.map(drop)
}
