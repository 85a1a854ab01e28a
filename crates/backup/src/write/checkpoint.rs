//! Uploads a checkpoint of the running engine in parts.

use encryption::WriteKey;
use state::{Checkpoint, DamagedValue, Entry, State, Timestamp};

use super::context::Context;
use super::lineage;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::{Kind, Link, Point, TimelineId};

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

        let pin = |state: &State| {
            let is_whole = state.undecided().is_none() && state.superseded().is_none();
            is_whole.then(|| state.checkpoint())
        };
        let pinned = context.engine.inspect(pin).await;
        let pinned = pinned.map_err(|fault| Error::Unavailable(fault.to_string()))?;
        let checkpoint =
            pinned.ok_or_else(|| Error::Unavailable("the engine is stopping".into()))?;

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

/// Adds a state to `timeline`, which must be open. One part is in memory at a time.
pub(super) async fn upload(
    context: &Context,
    catalog: &Catalog,
    timeline: TimelineId,
    pinned: Pinned,
) -> Result<Point, Error> {
    let link = pinned.link(context).await?;
    let Pinned { checkpoint, time } = pinned;
    let end = Point { timeline, link, time, revision: checkpoint.view().revision() };

    // An upload by a later leader has a later slot and is left alone.
    let mut abandoned = catalog.loose_parts();
    abandoned.retain(|part| part.end.timeline == timeline && part.end.link.slot <= link.slot);
    context.confirm().await?;
    if let Err(error) = context.store.delete_all(abandoned).await {
        tracing::debug!(%error, "the parts of an interrupted checkpoint stay until they expire");
    }

    let key = context.store.write_key()?;
    context.store.register_key(&key).await?;
    let (mut parts, mut payload) = (0, Vec::new());
    let mut chunks = checkpoint.try_chunks().peekable();
    while let Some(chunk) = chunks.next() {
        payload.extend_from_slice(&chunk.map_err(|damaged| unreadable(&damaged))?);
        if payload.len() >= context.options.object_bytes || chunks.peek().is_none() {
            upload_object(context, end, Kind::Part(parts), &key, &payload).await?;
            payload.clear();
            parts += 1;
        }
    }
    upload_object(context, end, Kind::Checkpoint { parts }, &key, &[]).await?;

    context.set_mended();
    tracing::info!(%timeline, slot = %link.slot, revision = %end.revision, parts, "archived a checkpoint");
    Ok(end)
}

fn unreadable(damaged: &DamagedValue) -> Error {
    Error::Unavailable(format!("no checkpoint is archived while {damaged}"))
}

async fn upload_object(
    context: &Context,
    end: Point,
    kind: Kind,
    key: &WriteKey,
    payload: &[u8],
) -> Result<(), Error> {
    for attempt in 1..ATTEMPTS {
        match context.upload(end, kind, key, payload).await {
            Ok(_) => return Ok(()),
            Err(error) if !context.is_open() => return Err(error),
            Err(error) => context.report("upload a checkpoint", &error),
        }
        tokio::time::sleep(context.options.interval * attempt).await;
    }
    context.upload(end, kind, key, payload).await.map(drop)
}
