//! Uploads a checkpoint of the running engine in parts.

use encryption::WriteKey;
use journal::Slot;
use state::{DamagedValue, State};

use super::context::Context;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::name::{Kind, Point, TimelineId};

/// Attempts for each part, so that a short outage does not restart a long upload.
const ATTEMPTS: u32 = 5;

/// Pins the current state and adds it to `timeline`. One part is in memory at a time.
pub(super) async fn upload(
    context: &Context,
    catalog: &Catalog,
    timeline: TimelineId,
) -> Result<Point, Error> {
    // The upload would get as far as the damaged value, again and again.
    if let Some(damaged) = context.engine.status().damage.named.first() {
        return Err(unreadable(damaged));
    }

    let pin = |state: &State| (state.checkpoint(), state.cluster().leader());
    let pinned = context.engine.inspect(pin).await;
    let (checkpoint, leader) = pinned.map_err(|fault| Error::Unavailable(fault.to_string()))?;
    let time = context.now();
    if leader.is_some_and(|leader| leader != context.engine.status().member) {
        return Err(Error::Unavailable("another member has become the leader".to_owned()));
    }
    let link = context.link_at(Slot(checkpoint.position().0)).await?;
    let end = Point { timeline, link, time, revision: checkpoint.view().revision() };

    // An upload by a later leader has a later slot and is left alone.
    let mut abandoned = catalog.loose_parts();
    abandoned.retain(|part| part.end.timeline == timeline && part.end.link.slot <= link.slot);
    context.store.delete_all(abandoned).await?;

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
            Err(error) => context.report("upload a checkpoint", &error),
        }
        tokio::time::sleep(context.options.interval * attempt).await;
    }
    context.upload(end, kind, key, payload).await.map(drop)
}
